//! Queries an embeddings endpoint: in the background for the library, and with a timeout for an
//! incident. If it fails, the embedded model is used and the decision records the reason.

use crate::ranking::Ranker;
use crate::ranking::external::{Cosines, Unusable, Vectors};
use hale_model::port::Port;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Texts per request. Servers accept this many by default.
pub const BATCH: usize = 32;
/// Time after a failure during which decisions skip the endpoint.
const FAILURE_COOLDOWN: Duration = Duration::from_secs(30);
/// Initial delay before a request for library vectors is retried. It doubles after each failure.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
/// Limit on cached incident texts. A lasting incident is evaluated repeatedly.
const MAX_CACHED_TEXTS: usize = 16;

/// One vector per text, or an error message.
pub type Answer = Result<Vec<Vec<f32>>, String>;

/// An external embedding model.
#[derive(Clone)]
pub struct Endpoint {
    /// The name that `hale why` shows.
    pub model: String,
    /// How long a decision waits for a response.
    pub timeout: Duration,
    /// Sends a request. It must have a timeout of its own.
    pub embed: Port<Vec<String>, Answer>,
}

/// An endpoint and its cached responses.
pub(super) struct Client {
    endpoint: Endpoint,
    cache: Mutex<Cache>,
    cleared: Notify,
}

#[derive(Default)]
struct Cache {
    library: Vectors,
    incidents: VecDeque<(String, Vec<Vec<f32>>)>,
    /// The time and reason of the last failure. A valid response clears it.
    failure: Option<(Instant, String)>,
}

impl Client {
    pub(super) fn new(endpoint: Endpoint) -> Self {
        Self {
            endpoint,
            cache: Mutex::default(),
            cleared: Notify::new(),
        }
    }

    pub(super) fn model(&self) -> &str {
        &self.endpoint.model
    }

    /// Fetches the library's vectors, and again whenever the cache is cleared. Never returns.
    pub(super) async fn follow(self: Arc<Self>, ranker: Arc<Ranker>) {
        self.cache().library.retain(&ranker);
        let mut delay = MIN_RETRY_DELAY;
        loop {
            let mut texts = self.cache().library.missing(&ranker);
            if texts.is_empty() {
                tracing::info!(
                    model = self.model(),
                    "the endpoint has embedded all playbooks"
                );
                self.cleared.notified().await;
                continue;
            }
            texts.truncate(BATCH);
            let response = (self.endpoint.embed)(texts.clone()).await;
            if self
                .process(response, |a, v| a.library.insert(texts, v))
                .is_ok()
            {
                delay = MIN_RETRY_DELAY;
            } else {
                tokio::time::sleep(delay).await;
                delay = MAX_RETRY_DELAY.min(delay * 2);
            }
        }
    }

    /// Returns the similarity of a text to each entry of the library.
    pub(super) async fn cosines(&self, ranker: &Ranker, text: String) -> Result<Cosines, String> {
        if let Some(known) = self.cached(ranker, &text) {
            return known;
        }
        let timeout = self.endpoint.timeout;
        let response =
            tokio::time::timeout(timeout, (self.endpoint.embed)(vec![text.clone()])).await;
        let response =
            response.unwrap_or_else(|_| Err(format!("request timed out after {timeout:?}")));
        self.process(response, |cache, vector| {
            let cosines = cache.library.cosines(ranker, vector.clone())?;
            cache.incidents.truncate(MAX_CACHED_TEXTS - 1);
            cache.incidents.push_front((text, vector));
            Ok(cosines)
        })
    }

    fn cached(&self, ranker: &Ranker, text: &str) -> Option<Result<Cosines, String>> {
        let cache = self.cache();
        let is_complete = cache.library.missing(ranker).is_empty();
        let known = cache.incidents.iter().find(|(known, _)| known == text);
        match (known, &cache.failure) {
            (_, Some((_, why))) if !is_complete => Some(Err(why.clone())),
            _ if !is_complete => Some(Err(Unusable::Incomplete.to_string())),
            (Some((_, vector)), _) => cache.library.cosines(ranker, vector.clone()).ok().map(Ok),
            (None, Some((at, why))) if at.elapsed() < FAILURE_COOLDOWN => Some(Err(why.clone())),
            (None, _) => None,
        }
    }

    /// Processes a response, and records whether it was usable.
    fn process<T>(
        &self,
        response: Answer,
        process: impl FnOnce(&mut Cache, Vec<Vec<f32>>) -> Result<T, Unusable>,
    ) -> Result<T, String> {
        let mut cache = self.cache();
        let result = response.and_then(|vectors| {
            process(&mut cache, vectors).map_err(|unusable| {
                // The model has changed, so the cached vectors are no longer comparable.
                if matches!(unusable, Unusable::Dimensions { .. }) {
                    *cache = Cache::default();
                    self.cleared.notify_one();
                }
                unusable.to_string()
            })
        });
        cache.failure = result.as_ref().err().map(|why| {
            let model = self.model();
            tracing::warn!(
                model,
                why,
                "embeddings endpoint failed; using the embedded model"
            );
            (Instant::now(), why.clone())
        });
        result
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embed::Embedder;
    use hale_model::port::port;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    /// A mock endpoint. It hangs if `dimensions` is 0.
    #[derive(Default)]
    struct Mock {
        dimensions: AtomicUsize,
        requests: AtomicUsize,
    }

    async fn connected() -> (Arc<Mock>, Arc<Client>, Arc<Ranker>) {
        let mock = Arc::new(Mock::default());
        mock.dimensions.store(2, Relaxed);
        let server = Arc::clone(&mock);
        let embed = port(move |texts: Vec<String>| {
            server.requests.fetch_add(1, Relaxed);
            let dimensions = server.dimensions.load(Relaxed);
            async move {
                if dimensions == 0 {
                    std::future::pending::<()>().await;
                }
                Ok(vec![vec![1.0; dimensions]; texts.len()])
            }
        });
        let client = Arc::new(Client::new(Endpoint {
            model: "other".into(),
            timeout: Duration::from_secs(2),
            embed,
        }));
        let ranker = Arc::new(Ranker::build(Embedder::embedded().unwrap(), vec![]));
        let early = client.cosines(&ranker, "early".into()).await;
        assert_eq!(early, Err(Unusable::Incomplete.to_string()));
        tokio::spawn(Arc::clone(&client).follow(Arc::clone(&ranker)));
        tokio::time::sleep(MIN_RETRY_DELAY).await;
        mock.requests.store(0, Relaxed);
        (mock, client, ranker)
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_is_followed_by_a_cooldown() {
        let (mock, client, ranker) = connected().await;
        assert!(client.cosines(&ranker, "a".into()).await.is_ok());
        mock.dimensions.store(0, Relaxed);
        for text in ["b", "c"] {
            let failed = client.cosines(&ranker, text.into()).await;
            assert_eq!(failed.unwrap_err(), "request timed out after 2s");
        }
        assert!(client.cosines(&ranker, "a".into()).await.is_ok());
        assert_eq!(mock.requests.load(Relaxed), 2);
        mock.dimensions.store(2, Relaxed);
        tokio::time::sleep(FAILURE_COOLDOWN).await;
        assert!(client.cosines(&ranker, "c".into()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_model_change_embeds_the_library_again() {
        let (mock, client, ranker) = connected().await;
        mock.dimensions.store(3, Relaxed);
        let failed = client.cosines(&ranker, "a".into()).await;
        assert_eq!(
            failed.unwrap_err(),
            "the vector size changed from 2 to 3 dimensions"
        );
        tokio::time::sleep(MIN_RETRY_DELAY).await;
        assert!(client.cosines(&ranker, "a".into()).await.is_ok());
    }
}
