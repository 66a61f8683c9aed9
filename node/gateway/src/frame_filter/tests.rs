use super::*;
use hale_model::NodeId;

const AGE: Duration = Duration::from_secs(1);

/// Encodes a length-delimited field.
fn wrap(number: u8, inner: &[u8]) -> Vec<u8> {
    let mut out = vec![number << 3 | 2];
    let mut len = inner.len();
    while len >= 0x80 {
        out.push(len as u8 | 0x80);
        len >>= 7;
    }
    out.push(len as u8);
    out.extend_from_slice(inner);
    out
}

fn peer() -> NodeId {
    NodeId::from_bytes([7; 32])
}

fn filter() -> FrameFilter {
    FrameFilter::new(&peer(), &Limits::default())
}

fn check(filter: &mut FrameFilter, frame: &[u8], flow: &Flow) -> Result<(), Refusal> {
    let head = &frame[..frame.len().min(HEAD_BYTES)];
    filter.check(AGE, frame.len(), head, flow)
}

fn name(name: &str) -> Vec<u8> {
    let message = [wrap(1, name.as_bytes()), vec![0x20, 5]].concat();
    wrap(1, &wrap(1, &message))
}

fn call(bytes: usize) -> Vec<u8> {
    wrap(
        2,
        &wrap(2, &[vec![0x08, 3], wrap(2, &vec![0; bytes])].concat()),
    )
}

fn reply(bytes: usize) -> Vec<u8> {
    let fields = [vec![0x08, 3, 0x10, 9], wrap(3, &vec![0; bytes])].concat();
    wrap(2, &wrap(3, &fields))
}

#[test]
fn a_peer_must_use_its_authenticated_name() {
    let flow = Flow::default();
    assert_eq!(
        check(&mut filter(), &name(&name_of(&peer())), &flow),
        Ok(())
    );
    let other = name_of(&NodeId::from_bytes([8; 32]));
    for claim in ["", "hale@", &other] {
        let result = check(&mut filter(), &name(claim), &flow);
        assert_eq!(result, Err(Refusal::WrongName), "{claim}");
    }
    // With 2 names the last would win; with none, the name would be empty.
    let both = [
        wrap(1, name_of(&peer()).as_bytes()),
        wrap(1, other.as_bytes()),
    ];
    for message in [both.concat(), vec![0x20, 5]] {
        let challenge = wrap(1, &wrap(4, &message));
        let result = check(&mut filter(), &challenge, &flow);
        assert_eq!(result, Err(Refusal::WrongName));
    }
}

#[test]
fn handshake_messages_are_limited() {
    let (mut filter, flow) = (filter(), Flow::default());
    let status = wrap(1, &wrap(2, &[]));
    for _ in 0..MAX_AUTH_MESSAGES {
        assert_eq!(check(&mut filter, &status, &flow), Ok(()));
    }
    assert!(check(&mut filter, &status, &flow).is_err());
}

#[test]
fn only_gateway_frames_pass() {
    let flow = Flow::default();
    for refused in [
        vec![],
        vec![0xff; 20],
        wrap(9, b"x"),
        wrap(2, &wrap(1, b"a cast")),
        wrap(3, &wrap(7, b"who else is there")),
        wrap(3, &wrap(8, b"these are")),
        wrap(3, &wrap(1, &[0; MAX_CONTROL_BYTES + 1])),
        // A second message after the inspected one.
        [wrap(3, &wrap(9, &[])), wrap(2, &wrap(1, b"a cast"))].concat(),
        wrap(2, &[wrap(2, b"call"), wrap(1, b"a cast")].concat()),
    ] {
        assert!(
            check(&mut filter(), &refused, &flow).is_err(),
            "{refused:?}"
        );
    }
    for passed in [1, 2, 5, 6, 9, 3, 4] {
        let frame = wrap(3, &wrap(passed, b""));
        assert_eq!(check(&mut filter(), &frame, &flow), Ok(()));
    }
}

#[test]
fn announcements_and_pings_are_limited() {
    let (mut filter, flow) = (filter(), Flow::default());
    let (spawn, ping) = (wrap(3, &wrap(1, b"")), wrap(3, &wrap(3, b"")));
    let passed = |filter: &mut FrameFilter, frame: &[u8]| {
        (0..1000)
            .filter(|_| check(filter, frame, &flow).is_ok())
            .count()
    };
    assert_eq!(passed(&mut filter, &spawn), MAX_ANNOUNCEMENTS as usize);
    let allowed = (MAX_PING_BURST + MAX_PINGS_PER_SECOND) as usize;
    assert_eq!(passed(&mut filter, &ping), allowed);
}

#[test]
fn outstanding_requests_are_limited() {
    let (mut filter, flow) = (filter(), Flow::default());
    let request = call(100);
    let limit = 4 * Limits::default().per_peer;
    for _ in 0..limit {
        assert_eq!(check(&mut filter, &request, &flow), Ok(()));
    }
    flow.queue_response(5);
    let response = reply(5);
    flow.written(response.len(), &response);
    assert_eq!((flow.outstanding(), flow.waiting()), (limit as u64 - 1, 0));
    assert_eq!(check(&mut filter, &request, &flow), Ok(()));
    assert!(check(&mut filter, &request, &flow).is_err());
}

#[test]
fn unsolicited_responses_are_rejected() {
    let (mut filter, flow) = (filter(), Flow::default());
    assert!(check(&mut filter, &reply(1), &flow).is_err());
    let flow = Flow::default();
    flow.queue_request();
    assert_eq!(flow.unsent(), 1);
    flow.written(call(3).len(), &call(3));
    assert_eq!(flow.unsent(), 0);
    assert_eq!(check(&mut filter, &reply(1), &flow), Ok(()));
    assert!(check(&mut filter, &reply(1), &flow).is_err());
}

#[test]
fn request_and_response_sizes_are_limited() {
    let limits = Limits::default();
    let (mut filter, flow) = (filter(), Flow::default());
    flow.queue_request();
    let largest = call(limits.request_bytes + crate::message::HEAD_BYTES);
    assert_eq!(check(&mut filter, &largest, &flow), Ok(()));
    let response = reply(limits.response_bytes + 1);
    assert_eq!(check(&mut filter, &response, &flow), Ok(()));
    assert!(response.len() <= max_frame_bytes(&limits));
    let too_large = call(limits.request_bytes + crate::message::HEAD_BYTES + MAX_OVERHEAD_BYTES);
    assert!(check(&mut filter, &too_large, &flow).is_err());
}
