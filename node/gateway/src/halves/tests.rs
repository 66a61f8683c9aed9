use super::*;
use crate::config::Limits;
use hale_model::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex, split};

const MAX_FRAME: usize = 1 << 20;

type Ends = (BoxRead, BoxWrite, DuplexStream, Arc<Shutdown>, Arc<Flow>);

fn filtered() -> (Ends, Arc<Mutex<Option<Option<Refusal>>>>) {
    let (near, far) = duplex(4096);
    let (shutdown, flow) = (Arc::<Shutdown>::default(), Arc::<Flow>::default());
    let ended = Arc::new(Mutex::new(None));
    let reported = ended.clone();
    let filter = FrameFilter::new(&NodeId::from_bytes([7; 32]), &Limits::default());
    let filtered = FilteredStream::new(
        "1".to_owned(),
        split(near),
        (filter, flow.clone()),
        MAX_FRAME,
        shutdown.clone(),
        move |why| *reported.lock().unwrap() = Some(why),
    );
    let (read, write) = Box::new(filtered).split();
    ((read, write, far, shutdown, flow), ended)
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u64).to_be_bytes()[..], message].concat()
}

/// Encodes a call with a payload of this size, using 3-byte lengths.
fn call(bytes: u32) -> Vec<u8> {
    let varint = |n: u32| [n as u8 | 0x80, (n >> 7) as u8 | 0x80, (n >> 14) as u8];
    let payload = [&[0x12][..], &varint(bytes), &vec![7; bytes as usize]].concat();
    let inner = [&[0x12][..], &varint(payload.len() as u32), &payload].concat();
    [&[0x12][..], &varint(inner.len() as u32), &inner].concat()
}

#[tokio::test]
async fn fragmented_frames_pass_unchanged() {
    let ((mut read, _write, mut far, ..), _) = filtered();
    let sent: Vec<u8> = [3, 490, 512, 30_000, 1]
        .iter()
        .flat_map(|n| framed(&call(*n)))
        .collect();
    let expected = sent.clone();
    tokio::spawn(async move {
        for piece in sent.chunks(7) {
            far.write_all(piece).await.unwrap();
        }
    });
    let mut got = vec![];
    read.read_to_end(&mut got).await.unwrap();
    assert!(got == expected, "{} of {}", got.len(), expected.len());
}

#[tokio::test]
async fn an_invalid_frame_ends_the_session_without_being_forwarded() {
    for frame in [
        framed(b"nonsense"),
        framed(&[]),
        u64::MAX.to_be_bytes().to_vec(),
    ] {
        let ((mut read, mut write, mut far, ..), ended) = filtered();
        far.write_all(&frame).await.unwrap();
        let mut got = vec![];
        read.read_to_end(&mut got).await.unwrap();
        assert_eq!(got, b"");
        assert!(write.write_all(b"x").await.is_err());
        drop(read);
        let why = *ended.lock().unwrap();
        assert!(matches!(why, Some(Some(Refusal::Frame(_)))), "{why:?}");
    }
}

#[tokio::test]
async fn shutdown_wakes_and_ends_both_halves() {
    let ((mut read, mut write, _far, shutdown, _), ended) = filtered();
    let reads = tokio::spawn(async move { read.read_u8().await.is_err() });
    // This exceeds the peer's buffer, so the write blocks.
    let writes = tokio::spawn(async move { write.write_all(&[0; 9000]).await.is_err() });
    tokio::task::yield_now().await;
    shutdown.trigger();
    assert!(reads.await.unwrap() && writes.await.unwrap());
    assert_eq!(*ended.lock().unwrap(), Some(None));
}

#[tokio::test]
async fn fragmented_writes_are_counted() {
    let ((_read, mut write, mut far, _, flow), _) = filtered();
    for _ in 0..3 {
        flow.queue_request();
    }
    let bytes: Vec<u8> = [1, 600, 20_000]
        .iter()
        .flat_map(|n| framed(&call(*n)))
        .collect();
    let total = bytes.len();
    let reader = tokio::spawn(async move {
        let mut got = vec![0; total];
        far.read_exact(&mut got).await.unwrap();
    });
    for piece in bytes.chunks(11) {
        write.write_all(piece).await.unwrap();
    }
    reader.await.unwrap();
    assert_eq!(flow.unsent(), 0);
}
