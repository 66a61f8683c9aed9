//! Calls the API with a visitor's token.

use crate::Console;
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, header};
use axum::response::Response;
use hale_api::console::Peer;
use hale_api::{Code, ErrorBody, Problem};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;

/// The largest response that a page reads.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// The API as one visitor sees it.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) console: Arc<Console>,
    pub(crate) peer: Peer,
    pub(crate) token: String,
}

impl Client {
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Problem> {
        decode(&read(self.open(path).await?).await?)
    }

    pub(crate) async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Value,
    ) -> Result<T, Problem> {
        decode(&read(self.call(method, path, body.to_string().into()).await?).await?)
    }

    /// Returns a successful response whose body has not been read.
    pub(crate) async fn open(&self, path: &str) -> Result<Response, Problem> {
        self.call(Method::GET, path, Body::empty()).await
    }

    async fn call(&self, method: Method, path: &str, body: Body) -> Result<Response, Problem> {
        let request = Request::builder().method(method).uri(path);
        let request = request.header(header::AUTHORIZATION, format!("Bearer {}", self.token));
        let request = request.body(body).map_err(|_| {
            let message = "the address is too long, or the token has invalid characters";
            Problem::new(Code::BadRequest, message, "correct it and retry")
        })?;
        let _permit = self.console.api_calls.acquire().await;
        let response = self.console.api.call(self.peer, request).await;
        if response.status().is_success() {
            return Ok(response);
        }
        let ErrorBody { error } = decode(&read(response).await?)?;
        let code = Code::ALL.into_iter().find(|c| c.as_str() == error.code);
        let code = code.unwrap_or(Code::Internal);
        Err(Problem::new(code, error.message, error.next))
    }
}

async fn read(response: Response) -> Result<Vec<u8>, Problem> {
    let bytes = to_bytes(response.into_body(), MAX_RESPONSE_BYTES).await;
    let failed = |error| Problem::internal(format!("failed to read the API's response: {error}"));
    bytes.map(Vec::from).map_err(failed)
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(bytes)
        .map_err(|error| Problem::internal(format!("failed to decode the API's response: {error}")))
}
