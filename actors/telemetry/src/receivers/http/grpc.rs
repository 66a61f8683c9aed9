//! Unary gRPC calls. tonic does the framing, inflating and status codes; messages stay bytes.

use super::{Handler, MAX_BODY_BYTES, Refusal, Request};
use crate::inflate::{InflateError, gzip_size};
use bytes::{Buf, BufMut, Bytes};
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use http_body_util::Full;
use std::future::{Ready, ready};
use tonic::body::Body;
use tonic::codec::{Codec, CompressionEncoding, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::{Grpc, UnaryService};
use tonic::{Code, Status};

/// Returns whether a content type is that of gRPC with protobuf messages.
pub(super) fn is_grpc(content_type: &str) -> bool {
    matches!(content_type, "application/grpc" | "application/grpc+proto")
}

/// Runs a call whose whole body is in `request`. It blocks the thread.
pub(super) fn call(
    handler: &dyn Handler,
    head: Parts,
    mut request: Request,
) -> Result<http::Response<Body>, Refusal> {
    // tonic would fill a buffer up to the limit first. A frame has a flag and a 4-byte length.
    if let [1, _, _, _, _, compressed @ ..] = request.body.as_slice()
        && gzip_size(compressed, MAX_BODY_BYTES) == Err(InflateError::TooLarge)
    {
        return Err(Refusal::too_large("the inflated message"));
    }
    let frames = Full::new(Bytes::from(std::mem::take(&mut request.body)));
    let mut server = Grpc::new(Raw::default())
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MAX_BODY_BYTES);
    let mut refusal = None;
    let service = Call {
        handler,
        request: &mut request,
        refusal: &mut refusal,
    };
    let call = server.unary(service, http::Request::from_parts(head, frames));
    let response = tokio::runtime::Handle::current().block_on(call);
    if let Some(refusal) = refusal {
        return Err(refusal);
    }
    // Only a failed call has its status in the headers.
    let Some(status) = Status::from_header_map(response.headers()) else {
        return Ok(response);
    };
    let (code, reason) = match status.code() {
        Code::ResourceExhausted | Code::OutOfRange => {
            return Err(Refusal::too_large("the inflated message"));
        }
        Code::Unimplemented => (StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported"),
        _ => (StatusCode::BAD_REQUEST, "malformed"),
    };
    Err(Refusal::new(code, reason, status.message()))
}

/// Returns the response that reports a refusal. Of these codes, senders retry only `UNAVAILABLE`.
pub(super) fn refuse(refusal: &Refusal) -> http::Response<Body> {
    let status = Status::new(code(refusal.status), &refusal.message);
    let mut response = status.into_http::<Body>();
    let encodings = HeaderValue::from_static("gzip,identity");
    let headers = response.headers_mut();
    headers.insert("grpc-accept-encoding", encodings);
    response
}

fn code(status: StatusCode) -> Code {
    match status {
        StatusCode::BAD_REQUEST => Code::InvalidArgument,
        StatusCode::UNAUTHORIZED => Code::Unauthenticated,
        StatusCode::FORBIDDEN => Code::PermissionDenied,
        StatusCode::NOT_FOUND
        | StatusCode::METHOD_NOT_ALLOWED
        | StatusCode::UNSUPPORTED_MEDIA_TYPE => Code::Unimplemented,
        StatusCode::PAYLOAD_TOO_LARGE => Code::ResourceExhausted,
        StatusCode::SERVICE_UNAVAILABLE => Code::Unavailable,
        _ => Code::Internal,
    }
}

/// Passes the message of one call to the handler.
struct Call<'a> {
    handler: &'a dyn Handler,
    request: &'a mut Request,
    refusal: &'a mut Option<Refusal>,
}

impl UnaryService<Vec<u8>> for Call<'_> {
    type Response = Vec<u8>;
    type Future = Ready<Result<tonic::Response<Vec<u8>>, Status>>;

    fn call(&mut self, message: tonic::Request<Vec<u8>>) -> Self::Future {
        let handled = self.handler.handle(Request {
            path: std::mem::take(&mut self.request.path),
            content_type: std::mem::take(&mut self.request.content_type),
            body: message.into_inner(),
            is_local: self.request.is_local,
            sender: self.request.sender,
            at: self.request.at,
        });
        let body = handled.map(|response| response.body);
        let body = body.unwrap_or_else(|refusal| {
            *self.refusal = Some(refusal);
            Vec::new()
        });
        ready(Ok(tonic::Response::new(body)))
    }
}

/// A codec that leaves messages encoded.
#[derive(Default)]
struct Raw {
    has_decoded: bool,
}

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self::default()
    }

    fn decoder(&mut self) -> Self {
        Self::default()
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, into: &mut EncodeBuf<'_>) -> Result<(), Status> {
        into.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        // tonic would inflate any number of further messages, only to discard them.
        if std::mem::replace(&mut self.has_decoded, true) {
            return Err(Status::invalid_argument("a unary call has one message"));
        }
        Ok(Some(from.copy_to_bytes(from.remaining()).into()))
    }
}
