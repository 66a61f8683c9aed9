//! Submits checkpoints to outside witnesses, by the C2SP `tlog-witness` protocol.

use super::lock;
use hale_audit::merkle::Subtrees;
use hale_audit::note::{MAX_NOTE_BYTES, Note, SignatureLine, VerifierKey, encode_hash};
use hale_config::ConfigError;
use hale_config::audit::AuditConfig;
use hale_consensus::SegmentChain;
use hale_model::error::root_cause;
use hale_model::port::port;
use reqwest::{StatusCode, Url};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// A checkpoint waits this long for a witness.
const WITNESS_TIMEOUT: Duration = Duration::from_secs(2);
/// A witness that failed is skipped for this long, so that it does not delay every checkpoint.
const FAILURE_DELAY: Duration = Duration::from_secs(10);

/// The outside witnesses that cosign checkpoints.
pub struct Witnesses(Vec<Arc<Witness>>);

struct Witness {
    url: Url,
    key: VerifierKey,
    http: reqwest::Client,
    chain: Arc<SegmentChain>,
    /// The size of the last checkpoint that it cosigned, as far as this node knows.
    size: Mutex<u64>,
    failure: Mutex<Option<(Instant, String)>>,
}

impl Witnesses {
    /// Sets up the configured witnesses.
    pub fn new(config: &AuditConfig, chain: &Arc<SegmentChain>) -> Result<Self, ConfigError> {
        let mut witnesses = vec![];
        for witness in &config.witness {
            let (url, key) = witness.parse()?;
            let http = hale_http::remote().build();
            let http = http.map_err(|e| ConfigError::Field {
                field: "audit.witness".into(),
                why: format!("cannot create an HTTP client: {e}"),
            })?;
            witnesses.push(Arc::new(Witness {
                url,
                key,
                http,
                chain: Arc::clone(chain),
                size: Mutex::default(),
                failure: Mutex::default(),
            }));
        }
        Ok(Self(witnesses))
    }

    /// Returns their public keys.
    pub fn keys(&self) -> impl Iterator<Item = &VerifierKey> {
        self.0.iter().map(|witness| &witness.key)
    }

    /// Returns the failures of the last submissions from this node.
    pub fn problems(&self) -> Vec<String> {
        let problem = |w: &Arc<Witness>| {
            let (_, cause) = lock(&w.failure).clone()?;
            Some(format!(
                "the witness {} did not cosign the audit log: {cause}",
                w.key.name
            ))
        };
        self.0.iter().filter_map(problem).collect()
    }

    /// Returns the port through which the leader submits each checkpoint, if there is a witness.
    pub fn port(&self) -> Option<hale_consensus::checkpoints::Witnesses> {
        let witnesses = Some(self.0.clone()).filter(|witnesses| !witnesses.is_empty())?;
        Some(port(move |note: Note| {
            let requests = witnesses
                .iter()
                .map(|witness| Arc::clone(witness).cosign(note.clone()));
            JoinSet::from_iter(requests).join_all()
        }))
    }
}

impl Witness {
    async fn cosign(self: Arc<Self>, note: Note) -> Option<SignatureLine> {
        if lock(&self.failure)
            .as_ref()
            .is_some_and(|(at, _)| at.elapsed() < FAILURE_DELAY)
        {
            return None;
        }
        let result = tokio::time::timeout(WITNESS_TIMEOUT, self.submit(note)).await;
        let result =
            result.unwrap_or_else(|_| Err(format!("no response within {WITNESS_TIMEOUT:?}")));
        let failure = result.clone().err().map(|cause| (Instant::now(), cause));
        let earlier = std::mem::replace(&mut *lock(&self.failure), failure);
        if let (Err(cause), None) = (&result, earlier) {
            tracing::warn!(
                witness = self.key.name,
                cause,
                "a witness did not cosign a checkpoint; will retry"
            );
        }
        result.ok()
    }

    async fn submit(&self, mut note: Note) -> Result<SignatureLine, String> {
        // The witness needs only the log key's signature, which is the first.
        note.signatures.truncate(1);
        let known = note.tree.size.min(*lock(&self.size));
        let (mut status, mut body) = self.post(known, &note).await?;
        if status == StatusCode::CONFLICT {
            match body.trim().parse::<u64>() {
                Ok(size) if size <= note.tree.size => {
                    (status, body) = self.post(size, &note).await?
                }
                Ok(size) => {
                    return Err(format!(
                        "it has seen {size} entries, more than the log has; the log may have forked"
                    ));
                }
                Err(_) => {
                    return Err(
                        "it has seen another root at this size; the log may have forked".into(),
                    );
                }
            }
        }
        match status {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND | StatusCode::FORBIDDEN => {
                return Err("it does not know this log; give its operator the `log` line of `hale audit trust`".into());
            }
            StatusCode::UNPROCESSABLE_ENTITY => {
                return Err("the log does not extend the checkpoint that it saw last; the log may have forked".into());
            }
            status => return Err(format!("it returned HTTP status {status}")),
        }
        *lock(&self.size) = note.tree.size;
        let mut lines = body
            .lines()
            .filter_map(|line| line.parse::<SignatureLine>().ok());
        let line = lines.find(|line| note.add_verified(&self.key, line.clone()));
        line.ok_or_else(|| "its response has no valid cosignature of the configured key".into())
    }

    async fn post(&self, old: u64, note: &Note) -> Result<(StatusCode, String), String> {
        let log = self.chain.segments().map_err(|e| e.to_string())?;
        let new = note.tree.size;
        let proof = tokio::task::spawn_blocking(move || log.tree().consistency(old, new)).await;
        let proof = proof
            .map_err(|e| e.to_string())?
            .map_err(|e| e.to_string())?;
        let proof: String = proof.iter().map(|hash| encode_hash(hash) + "\n").collect();
        let request = self
            .http
            .post(self.url.clone())
            .body(format!("old {old}\n{proof}\n{note}"));
        let failed = |e: reqwest::Error| root_cause(&e);
        let mut response = request.send().await.map_err(failed)?;
        let mut body = vec![];
        while body.len() < MAX_NOTE_BYTES
            && let Some(chunk) = response.chunk().await.map_err(failed)?
        {
            body.extend_from_slice(&chunk);
        }
        Ok((
            response.status(),
            String::from_utf8_lossy(&body).into_owned(),
        ))
    }
}
