//! Calls CloudWatch and SQS through the AWS JSON protocol.

use crate::sensors::reader::{self, cause, plain_url};
use crate::sources::aws::AwsConfig;
use bytes::Bytes;
use hale_aws::Signer;
use hale_http::Roots;
use hale_model::error::with_causes;
use serde_json::Value;
use std::time::Duration;

/// Outlasts a long poll.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(35);
/// Holds 10 SQS messages of the largest size, with their escapes.
const MAX_RESPONSE_BYTES: usize = 32 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Service {
    CloudWatch,
    Sqs,
}

impl Service {
    /// Returns the name in IAM actions, the name in signatures and the prefix of `X-Amz-Target`.
    fn names(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::CloudWatch => ("cloudwatch", "monitoring", "GraniteServiceVersion20100801"),
            Self::Sqs => ("sqs", "sqs", "AmazonSQS"),
        }
    }
}

/// A client for one service.
pub(super) struct Client<'a> {
    config: &'a AwsConfig,
    service: Service,
    /// Dropped after a failure, so that replaced credentials are loaded.
    session: Option<Session>,
}

struct Session {
    endpoint: String,
    http: reqwest::Client,
    signer: Signer,
}

impl<'a> Client<'a> {
    pub(super) fn new(config: &'a AwsConfig, service: Service) -> Self {
        Self {
            config,
            service,
            session: None,
        }
    }

    /// Returns the response to an action, or an error that names it.
    pub(super) async fn call(&mut self, action: &str, input: &Value) -> Result<Value, String> {
        let (iam, _, prefix) = self.service.names();
        let failed = |cause: String| format!("{iam}:{action} failed: {cause}");
        let session = self.session.take().map_or_else(|| self.connect(), Ok);
        let session = session.map_err(failed)?;
        let output = session.post(format!("{prefix}.{action}"), input).await;
        let output = output.map_err(failed)?;
        self.session = Some(session);
        Ok(output)
    }

    fn connect(&self) -> Result<Session, String> {
        let (config, (iam, name, _)) = (self.config, self.service.names());
        let is_sqs = self.service == Service::Sqs;
        let region = match is_sqs {
            true => config.queue_region().or(config.region.clone()),
            false => config.region.clone().or(config.queue_region()),
        };
        let region = region.or_else(hale_aws::default_region);
        let region = region.ok_or("the region is unknown; set telemetry.aws.region")?;
        let queue = config.queue_url.as_deref().filter(|_| is_sqs);
        let endpoint = (config.endpoint.clone())
            .or_else(|| hale_aws::default_endpoint(&iam.to_uppercase()))
            .or_else(|| Some(plain_url(queue?)?.origin().ascii_serialization()))
            .unwrap_or_else(|| format!("https://{name}.{region}.{}", hale_aws::domain(&region)));
        let endpoint = plain_url(&endpoint).ok_or("the endpoint is not a plain HTTP(S) URL")?;
        let http = reader::client(Roots::System).build().map_err(cause)?;
        Ok(Session {
            endpoint: endpoint.into(),
            signer: Signer::new(name, &region, config.profile.as_deref(), http.clone()),
            http,
        })
    }
}

impl Session {
    async fn post(&self, target: String, input: &Value) -> Result<Value, String> {
        let request = http::Request::post(&self.endpoint)
            .header("content-type", "application/x-amz-json-1.0")
            .header("x-amz-target", target)
            .body(Bytes::from(input.to_string()))
            .map_err(|e| with_causes(&e))?;
        let request = self.signer.sign(request).await.map_err(|e| {
            let hint = "set AWS_ACCESS_KEY_ID or telemetry.aws.profile, or attach a role";
            format!("no AWS credentials ({hint}): {}", with_causes(&e))
        })?;
        let mut request = reqwest::Request::try_from(request).map_err(cause)?;
        *request.timeout_mut() = Some(REQUEST_TIMEOUT);
        let response = self.http.execute(request).await;
        let response = response.map_err(|e| format!("{}: {}", self.endpoint, cause(e)))?;
        let status = response.status();
        let body = reader::body(response, MAX_RESPONSE_BYTES).await?;
        let body = body.ok_or(format!("the response exceeds {MAX_RESPONSE_BYTES} bytes"))?;
        if !status.is_success() {
            return Err(refusal(status.as_u16(), &body));
        }
        let output = serde_json::from_slice(&body).ok().filter(Value::is_object);
        output.ok_or_else(|| "the response is not a JSON object".to_owned())
    }
}

/// Describes an error response. Only the first line of its message is kept, because the rest of a
/// signature error quotes the request with its session token.
pub(crate) fn refusal(status: u16, body: &[u8]) -> String {
    let error: Value = serde_json::from_slice(body).unwrap_or_default();
    let code = error["__type"].as_str().and_then(|t| t.rsplit('#').next());
    let message = error["message"].as_str().or(error["Message"].as_str());
    let parts = [code, message.and_then(|m| m.lines().next())];
    let parts = parts.into_iter().flatten();
    parts.fold(format!("HTTP {status}"), |all, part| {
        format!("{all}: {part}")
    })
}
