//! Tests the actor through its ports: batches, results and persistence across restarts.

use hale_baseline::actor::{Arguments, BaselineActor, Message, SavedRows};
use hale_baseline::host::Row;
use hale_baseline::{BaselineConfig, Phase, SeriesFilter};
use hale_model::port::port;
use hale_model::{Batch, Harm, Observed, Sample, SeriesKey, Severity, Timestamp};
use ractor::{Actor, ActorRef, call_t};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

const MONDAY: i64 = 1_769_990_400;
const TIMEOUT_MS: u64 = 60_000;

/// A mock store and a mock receiver of results.
#[derive(Clone, Default)]
struct Mocks {
    observed: Arc<Mutex<Vec<Observed>>>,
    stored: Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>,
    store_fails: Arc<Mutex<bool>>,
}

impl Mocks {
    fn arguments(&self, config: BaselineConfig) -> Arguments {
        let (seen, to_load, to_save) = (self.clone(), self.clone(), self.clone());
        Arguments {
            config,
            next: port(move |o: Observed| {
                seen.observed.lock().unwrap().push(o);
                async {}
            }),
            load: port(move |()| {
                let rows: SavedRows = to_load.stored.lock().unwrap().clone().into_iter().collect();
                async { Ok(rows) }
            }),
            save: port(move |rows: Vec<Row>| {
                let fails = *to_save.store_fails.lock().unwrap();
                let mut stored = to_save.stored.lock().unwrap();
                for (key, value) in rows.into_iter().filter(|_| !fails) {
                    match value {
                        Some(value) => drop(stored.insert(key, value)),
                        None => drop(stored.remove(&key)),
                    }
                }
                async move {
                    if fails {
                        Err("the disk is full".to_owned())
                    } else {
                        Ok(())
                    }
                }
            }),
        }
    }

    async fn start(&self, config: BaselineConfig) -> ActorRef<Message> {
        Actor::spawn(None, BaselineActor, self.arguments(config))
            .await
            .unwrap()
            .0
    }

    fn last(&self) -> Observed {
        self.observed.lock().unwrap().last().cloned().unwrap()
    }
}

fn up() -> SeriesKey {
    SeriesKey::new("health.up").with("check", "web")
}

fn batch(second: i64, samples: Vec<Sample>) -> Box<Batch> {
    Box::new(Batch {
        host: "web-01".parse().unwrap(),
        at: Timestamp::from_secs(MONDAY + second),
        samples,
        events: vec![],
        snapshot: serde_json::json!({"host": "web-01"}),
        dropped: 0,
        is_extra: false,
    })
}

fn health(value: f64) -> Sample {
    Sample::gauge(up(), value)
        .up_to(1.0)
        .harm(Harm::Low)
        .of(&"web".parse().unwrap())
}

async fn observe(actor: &ActorRef<Message>, second: i64, samples: Vec<Sample>) {
    call_t!(actor, Message::Observe, TIMEOUT_MS, batch(second, samples)).unwrap();
}

/// Observes a health check that passes for 10 s and then fails for 10 s.
async fn observe_outage(actor: &ActorRef<Message>) {
    for second in 0..20 {
        let value = if second < 10 { 1.0 } else { 0.0 };
        observe(actor, second, vec![health(value)]).await;
    }
}

async fn all_series(actor: &ActorRef<Message>) -> Vec<hale_baseline::SeriesView> {
    let all = SeriesFilter::default();
    call_t!(actor, Message::Baselines, TIMEOUT_MS, all).unwrap()
}

fn cpu_of(name: &str, value: f64) -> Sample {
    let series = SeriesKey::new("process.cpu_percent").with("name", name);
    let cpu = Sample::gauge(series, value).up_to(200.0).harm(Harm::High);
    Sample {
        from_zero: true,
        ..cpu.lasting(30)
    }
}

#[tokio::test]
async fn a_new_busy_process_is_reported_after_its_minimum_duration() {
    let mocks = Mocks::default();
    let actor = mocks.start(BaselineConfig::default()).await;
    for second in 0..20 {
        observe(&actor, second, vec![cpu_of("shop", 3.0)]).await;
    }
    for second in 20..100 {
        let spins = 99.0 + (second % 3) as f64;
        let peak = if second < 45 { spins } else { 0.0 };
        let all = [("shop", 3.0), ("report", spins), ("packer", peak)];
        let samples = all.map(|(name, value)| cpu_of(name, value));
        observe(&actor, second, samples.to_vec()).await;
        let reported = mocks.last().anomalies;
        let names: Vec<_> = reported
            .iter()
            .map(|a| &a.reading.series.labels["name"])
            .collect();
        if second < 49 {
            assert!(names.is_empty(), "{names:?} after {second} s");
        } else {
            assert_eq!(names, ["report"], "after {second} s");
            assert_eq!(reported[0].severity, Severity::Critical);
        }
    }
    actor.stop_and_wait(None, None).await.unwrap();
}

#[tokio::test]
async fn a_failing_check_is_reported_within_two_cycles_and_clears_on_recovery() {
    let mocks = Mocks::default();
    let actor = mocks.start(BaselineConfig::default()).await;
    for second in 0..6 {
        observe(&actor, second, vec![health(1.0)]).await;
        assert!(mocks.last().anomalies.is_empty());
    }
    observe(&actor, 6, vec![health(0.0)]).await;
    observe(&actor, 7, vec![health(0.0)]).await;
    let reported = mocks.last();
    let anomaly = &reported.anomalies[0];
    assert_eq!(
        (anomaly.severity, anomaly.confidence),
        (Severity::Critical, 1.0)
    );
    assert_eq!(anomaly.since, Timestamp::from_secs(MONDAY + 6));
    assert_eq!(
        anomaly.reading.service.as_ref().map(|s| s.as_str()),
        Some("web")
    );
    let mut cleared = vec![];
    for second in 8..12 {
        observe(&actor, second, vec![health(1.0)]).await;
        cleared.extend(mocks.last().cleared);
    }
    assert_eq!(cleared, [up()]);
    assert!(mocks.last().anomalies.is_empty());
    actor.stop_and_wait(None, None).await.unwrap();
}

#[tokio::test]
async fn baselines_survive_a_restart() {
    let mocks = Mocks::default();
    let actor = mocks.start(BaselineConfig::default()).await;
    for second in 0..60 {
        observe(&actor, second, vec![health(1.0)]).await;
    }
    actor.stop_and_wait(None, None).await.unwrap();
    assert_eq!(mocks.stored.lock().unwrap().len(), 1);

    mocks
        .stored
        .lock()
        .unwrap()
        .insert(b"rotten".to_vec(), vec![1, 2, 3]);
    let actor = mocks.start(BaselineConfig::default()).await;
    observe(&actor, 90, vec![health(0.0)]).await;
    observe(&actor, 91, vec![health(0.0)]).await;
    assert_eq!(mocks.last().anomalies.len(), 1, "no warm-up is needed");
    let views = all_series(&actor).await;
    assert_eq!((views.len(), views[0].phase), (1, Phase::Learning));
    assert!(views[0].latest.is_some_and(|m| m.baseline.samples >= 40));
    actor.stop_and_wait(None, None).await.unwrap();
    assert!(
        !mocks
            .stored
            .lock()
            .unwrap()
            .contains_key(&b"rotten".to_vec())
    );
}

#[tokio::test]
async fn a_failed_save_is_retried() {
    let mocks = Mocks::default();
    *mocks.store_fails.lock().unwrap() = true;
    let actor = mocks.start(BaselineConfig::default()).await;
    observe(&actor, 0, vec![health(1.0)]).await;
    let failed = call_t!(actor, |reply| Message::Save(Some(reply)), TIMEOUT_MS).unwrap();
    assert_eq!(failed, Err("the disk is full".to_owned()));
    *mocks.store_fails.lock().unwrap() = false;
    call_t!(actor, |reply| Message::Save(Some(reply)), TIMEOUT_MS)
        .unwrap()
        .unwrap();
    assert_eq!(mocks.stored.lock().unwrap().len(), 1);
    actor.stop_and_wait(None, None).await.unwrap();
}

#[tokio::test]
async fn a_stalled_periodic_save_delays_no_cycle_and_is_repeated_after_it_fails() {
    let mocks = Mocks::default();
    let mut arguments = mocks.arguments(BaselineConfig::default());
    let (fail, stalled) = tokio::sync::oneshot::channel::<()>();
    let (stalled, store) = (Mutex::new(Some(stalled)), arguments.save);
    arguments.save = Arc::new(move |rows| match stalled.lock().unwrap().take() {
        Some(stalled) => Box::pin(async { stalled.await.map_err(|e| e.to_string()) }),
        None => store(rows),
    });
    let (actor, _) = Actor::spawn(None, BaselineActor, arguments).await.unwrap();
    observe(&actor, 0, vec![health(1.0)]).await;
    for second in 1..3 {
        actor.cast(Message::Save(None)).unwrap();
        observe(&actor, second, vec![cpu_of("shop", 3.0)]).await;
    }
    assert_eq!(all_series(&actor).await.len(), 2);
    assert!(!fail.is_closed() && mocks.stored.lock().unwrap().is_empty());
    drop(fail);
    actor.stop_and_wait(None, None).await.unwrap();
    assert_eq!(mocks.stored.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn series_beyond_the_limit_are_evicted_and_counted() {
    let mocks = Mocks::default();
    let config = BaselineConfig {
        max_series: 32,
        ..BaselineConfig::default()
    };
    let actor = mocks.start(config).await;
    for second in 0..100 {
        let fresh = SeriesKey::new("custom.flood").with("n", second.to_string());
        observe(&actor, second, vec![health(1.0), Sample::gauge(fresh, 1.0)]).await;
    }
    let counts = call_t!(actor, Message::Counts, TIMEOUT_MS).unwrap();
    assert!(
        counts.series <= 32 && counts.series as u64 + counts.evicted == 101,
        "{counts:?}"
    );
    let filter = SeriesFilter {
        series: Some("health.*".into()),
        service: Some("web".into()),
    };
    let kept = call_t!(actor, Message::Baselines, TIMEOUT_MS, filter).unwrap();
    assert_eq!(kept.len(), 1, "an active series must not be evicted");
    actor.stop_and_wait(None, None).await.unwrap();
}

#[tokio::test]
async fn the_anomaly_of_a_stale_series_is_cleared() {
    let mocks = Mocks::default();
    let actor = mocks.start(BaselineConfig::default()).await;
    observe_outage(&actor).await;
    assert_eq!(mocks.last().anomalies.len(), 1);
    observe(&actor, 60, vec![]).await;
    assert_eq!(mocks.last().anomalies.len(), 1, "not stale yet");
    observe(&actor, 120, vec![]).await;
    assert_eq!(mocks.last().cleared, [up()]);
    actor.stop_and_wait(None, None).await.unwrap();
}

#[tokio::test]
async fn an_excluded_period_is_not_learned() {
    let mocks = Mocks::default();
    let actor = mocks.start(BaselineConfig::default()).await;
    for second in 0..30 {
        observe(&actor, second, vec![health(1.0)]).await;
    }
    let from = Timestamp::from_secs(MONDAY + 30);
    let until = Timestamp::from_secs(MONDAY + 60);
    let filter = SeriesFilter {
        service: Some("web".into()),
        ..SeriesFilter::default()
    };
    actor
        .cast(Message::Exclude {
            filter,
            from,
            until,
            reply: None,
        })
        .unwrap();
    observe(&actor, 31, vec![health(1.0)]).await;
    let views = all_series(&actor).await;
    assert!(views[0].latest.is_some_and(|m| m.held_back));
    observe(&actor, 61, vec![health(1.0)]).await;
    let views = all_series(&actor).await;
    assert!(views[0].latest.is_some_and(|m| !m.held_back));
    actor.stop_and_wait(None, None).await.unwrap();
}

#[tokio::test]
async fn an_ignored_series_is_listed_but_never_reported() {
    let mocks = Mocks::default();
    let config = serde_json::from_value(serde_json::json!({
        "overrides": [{"series": "health.*", "service": "web", "ignore": true}]
    }));
    let actor = mocks.start(config.unwrap()).await;
    observe_outage(&actor).await;
    assert!(mocks.last().anomalies.is_empty());
    let views = all_series(&actor).await;
    assert_eq!(views[0].sensitivity, None);
    assert!(views[0].latest.is_some_and(|m| m.sigma < -5.0));
    actor.stop_and_wait(None, None).await.unwrap();
}
