//! An embeddings endpoint is asked for the library's texts in the background, and for an incident's within a
//! bound. No decision depends on it: where it fails the embedded model reads, and the decision says why.

use crate::external::{Cosines, Unusable, Vectors};
use crate::rank::Ranker;
use hale_model::port::Port;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// So many texts go with one request: what servers take by default.
pub const BATCH: usize = 32;
/// After a failure no decision waits for it for so long.
const FAILURE_COOLDOWN: Duration = Duration::from_secs(30);
/// The first wait before the library's texts are asked for again; each further one is twice as long.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
/// So many texts of incidents are remembered: one that lasts is decided on again and again.
const MAX_CACHED_TEXTS: usize = 16;

/// A vector for each text, or why there is none.
pub type Answer = Result<Vec<Vec<f32>>, String>;

/// Another model than the embedded one.
#[derive(Clone)]
pub struct Endpoint {
    /// What it is called in `why`.
    pub model: String,
    /// How long a decision waits for it.
    pub timeout: Duration,
    /// Asks it; bounded in time by itself.
    pub embed: Port<Vec<String>, Answer>,
}

/// An endpoint with what it has answered.
pub(super) struct Asked {
    endpoint: Endpoint,
    answers: Mutex<Answers>,
    is_emptied: Notify,
}

#[derive(Default)]
struct Answers {
    library: Vectors,
    incidents: VecDeque<(String, Vec<Vec<f32>>)>,
    /// When it last failed, and how; none since it answered.
    failure: Option<(Instant, String)>,
}

impl Asked {
    pub(super) fn new(endpoint: Endpoint) -> Self {
        Self {
            endpoint,
            answers: Mutex::default(),
            is_emptied: Notify::new(),
        }
    }

    pub(super) fn model(&self) -> &str {
        &self.endpoint.model
    }

    /// Has a vector for each text of this library as soon as it can; never ends.
    pub(super) async fn follow(self: Arc<Self>, ranker: Arc<Ranker>) {
        self.answers().library.retain(&ranker);
        let mut wait = MIN_RETRY_DELAY;
        loop {
            let mut texts = self.answers().library.missing(&ranker);
            if texts.is_empty() {
                tracing::info!(
                    model = self.model(),
                    "the playbooks are embedded by the endpoint"
                );
                self.is_emptied.notified().await;
                continue;
            }
            texts.truncate(BATCH);
            let answer = (self.endpoint.embed)(texts.clone()).await;
            if self.take(answer, |a, v| a.library.insert(texts, v)).is_ok() {
                wait = MIN_RETRY_DELAY;
            } else {
                tokio::time::sleep(wait).await;
                wait = MAX_RETRY_DELAY.min(wait * 2);
            }
        }
    }

    /// How near the library's entries are to a text, or why that is not known.
    pub(super) async fn cosines(&self, ranker: &Ranker, text: String) -> Result<Cosines, String> {
        if let Some(known) = self.without_asking(ranker, &text) {
            return known;
        }
        let within = self.endpoint.timeout;
        let answer = tokio::time::timeout(within, (self.endpoint.embed)(vec![text.clone()])).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("request timed out after {within:?}")));
        self.take(answer, |answers, vector| {
            let cosines = answers.library.cosines(ranker, vector.clone())?;
            answers.incidents.truncate(MAX_CACHED_TEXTS - 1);
            answers.incidents.push_front((text, vector));
            Ok(cosines)
        })
    }

    fn without_asking(&self, ranker: &Ranker, text: &str) -> Option<Result<Cosines, String>> {
        let answers = self.answers();
        let is_complete = answers.library.missing(ranker).is_empty();
        let known = answers.incidents.iter().find(|(known, _)| known == text);
        match (known, &answers.failure) {
            (_, Some((_, why))) if !is_complete => Some(Err(why.clone())),
            _ if !is_complete => Some(Err(Unusable::Incomplete.to_string())),
            (Some((_, vector)), _) => answers.library.cosines(ranker, vector.clone()).ok().map(Ok),
            (None, Some((at, why))) if at.elapsed() < FAILURE_COOLDOWN => Some(Err(why.clone())),
            (None, _) => None,
        }
    }

    /// Takes in an answer, and remembers whether it was of use.
    fn take<T>(
        &self,
        answer: Answer,
        take: impl FnOnce(&mut Answers, Vec<Vec<f32>>) -> Result<T, Unusable>,
    ) -> Result<T, String> {
        let mut answers = self.answers();
        let taken = answer.and_then(|vectors| {
            take(&mut answers, vectors).map_err(|unusable| {
                // Another model stands behind the name: nothing that the former said can be compared.
                if matches!(unusable, Unusable::Dimensions { .. }) {
                    *answers = Answers::default();
                    self.is_emptied.notify_one();
                }
                unusable.to_string()
            })
        });
        answers.failure = taken.as_ref().err().map(|why| {
            let model = self.model();
            tracing::warn!(
                model,
                why,
                "embeddings endpoint failed; using the embedded model"
            );
            (Instant::now(), why.clone())
        });
        taken
    }

    fn answers(&self) -> MutexGuard<'_, Answers> {
        self.answers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embed::Embedder;
    use hale_model::port::port;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    /// An endpoint whose vectors have so many dimensions; with none it hangs.
    #[derive(Default)]
    struct Served {
        dimensions: AtomicUsize,
        requests: AtomicUsize,
    }

    async fn followed() -> (Arc<Served>, Arc<Asked>, Arc<Ranker>) {
        let served = Arc::new(Served::default());
        served.dimensions.store(2, Relaxed);
        let server = Arc::clone(&served);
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
        let asked = Arc::new(Asked::new(Endpoint {
            model: "other".into(),
            timeout: Duration::from_secs(2),
            embed,
        }));
        let ranker = Arc::new(Ranker::build(Embedder::embedded().unwrap(), vec![]));
        let early = asked.cosines(&ranker, "early".into()).await;
        assert_eq!(early, Err(Unusable::Incomplete.to_string()));
        tokio::spawn(Arc::clone(&asked).follow(Arc::clone(&ranker)));
        tokio::time::sleep(MIN_RETRY_DELAY).await;
        served.requests.store(0, Relaxed);
        (served, asked, ranker)
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_hangs_is_waited_for_once_and_asked_again_after_a_rest() {
        let (served, asked, ranker) = followed().await;
        assert!(asked.cosines(&ranker, "a".into()).await.is_ok());
        served.dimensions.store(0, Relaxed);
        for text in ["b", "c"] {
            let failed = asked.cosines(&ranker, text.into()).await;
            assert_eq!(failed.unwrap_err(), "request timed out after 2s");
        }
        assert!(asked.cosines(&ranker, "a".into()).await.is_ok());
        assert_eq!(served.requests.load(Relaxed), 2);
        served.dimensions.store(2, Relaxed);
        tokio::time::sleep(FAILURE_COOLDOWN).await;
        assert!(asked.cosines(&ranker, "c".into()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn another_model_behind_the_name_embeds_the_library_anew() {
        let (served, asked, ranker) = followed().await;
        served.dimensions.store(3, Relaxed);
        let failed = asked.cosines(&ranker, "a".into()).await;
        assert_eq!(
            failed.unwrap_err(),
            "the vector size changed from 2 to 3 dimensions"
        );
        tokio::time::sleep(MIN_RETRY_DELAY).await;
        assert!(asked.cosines(&ranker, "a".into()).await.is_ok());
    }
}
