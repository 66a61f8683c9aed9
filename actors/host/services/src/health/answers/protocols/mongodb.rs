//! MongoDB's `ping`, which needs no login.

use super::dialog::Dialog;
use super::wrong;
use crate::health::Failure;
use tokio::io::AsyncReadExt;

const OP_MSG: u32 = 2013;
/// The header's length, request ID, ID of the request that it answers, and operation.
const HEADER_BYTES: usize = 16;
/// No flags, and one section with the document `{ping: 1, $db: "admin"}`.
const PING: &[u8] = b"\0\0\0\0\0\x1e\0\0\0\x10ping\0\x01\0\0\0\x02$db\0\x06\0\0\0admin\0\0";

pub(super) async fn run(dialog: &mut Dialog) -> Result<(), Failure> {
    let header = [(HEADER_BYTES + PING.len()) as u32, 1, 0, OP_MSG].map(u32::to_le_bytes);
    dialog.send(&[header.as_flattened(), PING].concat()).await?;

    let mut reply = [0; HEADER_BYTES];
    dialog.stream.read_exact(&mut reply).await?;
    match reply.ends_with(&OP_MSG.to_le_bytes()) {
        true => Ok(()),
        false => Err(wrong("it does not answer in MongoDB's protocol")),
    }
}
