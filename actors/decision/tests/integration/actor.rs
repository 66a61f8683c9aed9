//! The actor with real tasks: rounds in, decisions out, and a restart in between.

use crate::common::{cycle, exhausted_pool, unhealthy_service};
use hale_decision::actor::{
    Arguments, Decided, DecisionActor, DiagnosisAsked, Kept, Message, Ports,
};
use hale_decision::confidence::Policy;
use hale_decision::incident::{Change, Settings};
use hale_model::ledger::History;
use hale_model::port::port;
use hale_model::{
    Diagnosis, Digest, EventSource, Finding, Incident, IncidentState, Level, Observed,
    PlaybookName, Route,
};
use hale_playbooks::{Playbook, Proof, ScopeKind, Signature};
use ractor::{Actor, ActorRef, call_t};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};

const WITHIN_MS: u64 = 20_000;

fn playbooks() -> Vec<Playbook> {
    let playbook = |entry: hale_decision::catalogue::Entry| Playbook {
        name: entry.name,
        version: entry.version,
        description: entry.description,
        tags: vec![],
        summary: None,
        alias_of: None,
        obsolete_parameters: vec![],
        requires: vec![],
        impact: hale_playbooks::Impact::Routine,
        remedy: entry.remedy,
        idempotent: true,
        services: entry.services,
        aliases: entry.aliases,
        not_when: entry.not_when,
        signature: Signature {
            series: entry.series,
            events: entry.events,
            logs: entry.logs.iter().map(|r| r.as_str().to_owned()).collect(),
        },
        max_route: Route::Execute,
        scope: ScopeKind::Service,
        max_duration: Duration::from_secs(60),
        proof: Proof::Proven,
        target: vec![],
        diagnose: vec![],
        parameters: vec![],
        pre_execution_checks: vec![],
        steps: vec![],
        verification: vec![],
        rollback: vec![],
        no_rollback_reason: None,
        references: vec![],
        digest: Digest::ZERO,
    };
    crate::common::library().into_iter().map(playbook).collect()
}

type Disk = Arc<Mutex<BTreeMap<String, Vec<u8>>>>;

struct House {
    actor: ActorRef<Message>,
    decided: mpsc::Receiver<Decided>,
    changed: mpsc::Receiver<Change>,
}

async fn house(disk: Disk, policy: Policy) -> House {
    house_behind(disk, policy, Arc::new(Semaphore::new(1 << 20))).await
}

/// One whose ledger answers a question for each permit.
async fn house_behind(disk: Disk, policy: Policy, door: Arc<Semaphore>) -> House {
    house_that_shows(disk, policy, door, &[]).await
}

/// One where a probe of each of these playbooks finds what it is for.
async fn house_that_shows(
    disk: Disk,
    policy: Policy,
    door: Arc<Semaphore>,
    shown: &'static [&'static str],
) -> House {
    let find = move |asked: DiagnosisAsked| {
        let finding = Finding {
            probe: "its_state".into(),
            found: Some(true),
            is_strong: true,
            rules_out: false,
            timed_out: false,
            saw: "as expected".into(),
            facts: Default::default(),
            took_ms: 1,
        };
        let found = asked.playbooks.into_iter();
        let found = found.filter(|name| shown.contains(&name.as_str()));
        Diagnosis {
            found: found.map(|name| (name, vec![finding.clone()])).collect(),
            share: None,
        }
    };
    let (decided_in, decided) = mpsc::channel(16);
    let (changed_in, changed) = mpsc::channel(64);
    let (load, save) = (Arc::clone(&disk), disk);
    let ports = Ports {
        decided: port(move |d| {
            let to = decided_in.clone();
            async move { to.send(d).await.unwrap_or_default() }
        }),
        escalate: port(|_| async {}),
        maintenance: port(|_| async { None }),
        changed: port(move |c| {
            let to = changed_in.clone();
            async move { to.send(c).await.unwrap_or_default() }
        }),
        history: port(|_: (PlaybookName, _)| async { History::default() }),
        policy: port(move |_| {
            let (policy, door) = (policy.clone(), Arc::clone(&door));
            async move {
                door.acquire().await.unwrap().forget();
                policy
            }
        }),
        diagnose: port(move |asked| {
            let found = find(asked);
            async { Some(found) }
        }),
        consumers: port(|_| async {
            vec![crate::common::consumer(
                "connections",
                "application checkout 89 connections",
            )]
        }),
        load: port(move |()| {
            let all: Vec<_> = load.lock().unwrap().clone().into_iter().collect();
            async move { all }
        }),
        save: port(move |kept: Vec<Kept>| {
            let mut disk = save.lock().unwrap();
            for (key, value) in kept {
                match value {
                    Some(bytes) => disk.insert(key, bytes),
                    None => disk.remove(&key),
                };
            }
            async { true }
        }),
    };
    let arguments = Arguments {
        settings: Settings::default(),
        software: BTreeMap::new(),
        playbooks: playbooks().iter().map(Into::into).collect(),
        endpoint: None,
        ports,
    };
    let (actor, _) = Actor::spawn(None, DecisionActor, arguments).await.unwrap();
    House {
        actor,
        decided,
        changed,
    }
}

impl House {
    async fn observe(&self, observed: Observed) {
        call_t!(
            self.actor,
            |reply| Message::Observe(Box::new(observed), reply),
            WITHIN_MS
        )
        .unwrap();
    }

    async fn next_decision(&mut self) -> Decided {
        tokio::time::timeout(Duration::from_millis(WITHIN_MS), self.decided.recv())
            .await
            .unwrap()
            .unwrap()
    }
}

#[tokio::test]
async fn signals_become_one_decision_that_can_be_asked_for() {
    let mut house = house(Disk::default(), Policy::default()).await;
    let (anomalies, events) = exhausted_pool();
    for second in 0..4 {
        house
            .observe(cycle(second, anomalies.clone(), events.clone()))
            .await;
    }
    let decided = house.next_decision().await;
    assert_eq!(
        decided.decision.route,
        Route::Execute,
        "{}",
        decided.decision.rationale
    );
    assert_eq!(
        decided.decision.chosen().unwrap().playbook.as_str(),
        "postgres_connection_pool_reset"
    );
    assert!(decided.decision.took_us > 0 && !decided.incident.top_consumers.is_empty());
    assert!(matches!(
        house.changed.recv().await.unwrap(),
        Change::Opened(_)
    ));

    let id = decided.incident.id.clone();
    let listed: Vec<Incident> = call_t!(house.actor, Message::ListIncidents, WITHIN_MS).unwrap();
    assert_eq!(listed.iter().map(|i| &i.id).collect::<Vec<_>>(), [&id]);
    let why = call_t!(house.actor, |r| Message::Why(id.clone(), r), WITHIN_MS)
        .unwrap()
        .unwrap();
    assert!(why.narrative.contains("too many clients already"));
    assert_eq!(
        why.decisions
            .last()
            .unwrap()
            .gates
            .iter()
            .filter(|g| !g.passed)
            .count(),
        0
    );

    house.actor.cast(Message::Verified(id.clone())).unwrap();
    for second in 4..10 {
        house.observe(cycle(second, vec![], vec![])).await;
    }
    let ended = loop {
        if let Change::Resolved(incident) = house.changed.recv().await.unwrap() {
            break incident;
        }
    };
    assert_eq!((ended.id, ended.state), (id, IncidentState::Resolved));
    // Rounds that bring nothing new are not decided on again.
    assert!(house.decided.try_recv().is_err());
    house.actor.stop(None);
}

#[tokio::test]
async fn a_playbook_that_declined_is_chosen_again_only_when_more_goes_wrong() {
    let mut house = house(Disk::default(), Policy::default()).await;
    let (anomalies, events) = exhausted_pool();
    for second in 0..2 {
        house
            .observe(cycle(second, anomalies.clone(), events.clone()))
            .await;
    }
    let first = house.next_decision().await;
    assert_eq!(first.decision.route, Route::Execute);
    let id = first.incident.id;
    house.actor.cast(Message::Declined(id.clone())).unwrap();
    let decisions = loop {
        let why = call_t!(house.actor, |r| Message::Why(id.clone(), r), WITHIN_MS).unwrap();
        let decisions = why.unwrap().decisions;
        if decisions.len() > 1 {
            break decisions;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    let chosen = |n: usize| decisions[n].chosen().unwrap().playbook.clone();
    assert_eq!(chosen(0), chosen(1));
    assert!(house.decided.try_recv().is_err());

    // More has gone wrong since: now it may be the right one.
    let mut worse = anomalies;
    let mut another = worse[0].clone();
    another.reading.series.metric = "database.locks_waiting".into();
    worse.push(another);
    house.observe(cycle(9, worse, events)).await;
    let again = house.next_decision().await;
    assert_eq!(again.decision.chosen().unwrap().playbook, chosen(0));
    house.actor.stop(None);
}

#[tokio::test]
async fn a_playbook_that_declined_looks_again_once_what_it_saw_may_have_passed() {
    let mut house = house(Disk::default(), Policy::default()).await;
    let (anomalies, events) = exhausted_pool();
    for second in 0..2 {
        house
            .observe(cycle(second, anomalies.clone(), events.clone()))
            .await;
    }
    let first = house.next_decision().await;
    let id = first.incident.id.clone();
    house.actor.cast(Message::Declined(id.clone())).unwrap();
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert!(house.decided.try_recv().is_err());
    let again = house.next_decision().await;
    let chosen = |d: &Decided| d.decision.chosen().unwrap().playbook.clone();
    assert_eq!(
        (chosen(&again), again.decision.route),
        (chosen(&first), Route::Execute)
    );
    house.actor.stop(None);
}

#[tokio::test]
async fn a_playbook_that_declined_is_chosen_again_when_something_else_was_mended() {
    let mut house = house(Disk::default(), Policy::default()).await;
    let (anomalies, events) = exhausted_pool();
    let (others, its_events) = unhealthy_service();
    let all = (
        [anomalies.clone(), others].concat(),
        [events.clone(), its_events].concat(),
    );
    for second in 0..2 {
        house
            .observe(cycle(second, all.0.clone(), all.1.clone()))
            .await;
    }
    let both = [house.next_decision().await, house.next_decision().await];
    let is_of_the_pool = |d: &&Decided| d.incident.service == anomalies[0].reading.service;
    let pool = both.iter().find(is_of_the_pool).unwrap();
    let id = pool.incident.id.clone();
    house.actor.cast(Message::Declined(id.clone())).unwrap();
    let fixed = both.iter().find(|d| !is_of_the_pool(d)).unwrap();
    let verified = Message::Verified(fixed.incident.id.clone());
    house.actor.cast(verified).unwrap();
    // The other service is well again; its last words are older than what ends an incident.
    for second in 90..95 {
        house
            .observe(cycle(second, anomalies.clone(), events.clone()))
            .await;
    }
    let again = house.next_decision().await;
    assert_eq!(again.incident.id, id);
    assert_eq!(again.decision.route, Route::Execute);
    house.actor.stop(None);
}

#[tokio::test]
async fn after_a_playbook_gave_up_another_is_looked_for_once_more() {
    let mut house = house(Disk::default(), Policy::default()).await;
    let (anomalies, events) = exhausted_pool();
    for second in 0..2 {
        house
            .observe(cycle(second, anomalies.clone(), events.clone()))
            .await;
    }
    let id = house.next_decision().await.incident.id;
    house.actor.cast(Message::GaveUp(id.clone())).unwrap();
    let began = std::time::Instant::now();
    loop {
        let why = call_t!(house.actor, |r| Message::Why(id.clone(), r), WITHIN_MS).unwrap();
        if why.unwrap().decisions.len() > 1 {
            break;
        }
        assert!(began.elapsed() < Duration::from_millis(WITHIN_MS));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // The same again is no news to anybody.
    assert!(house.decided.try_recv().is_err());
    house.actor.stop(None);
}

#[tokio::test]
async fn after_a_run_in_vain_another_runs_only_if_the_host_speaks_for_it() {
    const SHOWN: &[&str] = &[
        "postgres_connection_pool_reset",
        "postgres_idle_in_transaction_kill",
    ];
    for (shown, another) in [(SHOWN, Some(SHOWN[1])), (&SHOWN[..1], None)] {
        let door = Arc::new(Semaphore::new(1 << 20));
        let mut house = house_that_shows(Disk::default(), Policy::default(), door, shown).await;
        let (mut anomalies, events) = exhausted_pool();
        for (series, value) in [
            ("database.connections_idle_in_transaction", 40.0),
            ("database.longest_transaction_seconds", 900.0),
        ] {
            anomalies.push(crate::common::anomaly(
                series,
                Some("postgresql"),
                value,
                0.1,
                9.0,
            ));
        }
        for second in 0..2 {
            house
                .observe(cycle(second, anomalies.clone(), events.clone()))
                .await;
        }
        let first = house.next_decision().await;
        let chosen = |d: &Decided| d.decision.chosen().unwrap().playbook.to_string();
        assert_eq!(
            (chosen(&first).as_str(), first.decision.route),
            (SHOWN[0], Route::Execute)
        );
        let id = first.incident.id.clone();
        house.actor.cast(Message::Ineffective(id.clone())).unwrap();
        if let Some(another) = another {
            let next = house.next_decision().await;
            assert_eq!(
                (chosen(&next).as_str(), next.decision.route),
                (another, Route::Execute)
            );
            // That did not help either: nothing is left, and nothing is tried twice.
            house.actor.cast(Message::Ineffective(id.clone())).unwrap();
        }
        let decisions = 2 + usize::from(another.is_some());
        loop {
            let why = call_t!(house.actor, |r| Message::Why(id.clone(), r), WITHIN_MS).unwrap();
            if why.unwrap().decisions.len() == decisions {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        assert!(house.decided.try_recv().is_err());
        house.actor.stop(None);
    }
}

#[tokio::test]
async fn where_a_check_fails_after_a_success_people_are_told() {
    let mut house = house(Disk::default(), Policy::default()).await;
    let (anomalies, events) = unhealthy_service();
    let check = events[0].origin.clone();
    let failing = |second| {
        let mut cycle = cycle(second, anomalies.clone(), vec![]);
        cycle.snapshot = serde_json::json!({"metrics": {"health": {"up": {&check: 0.0}}}});
        cycle
    };
    house.observe(cycle(0, anomalies.clone(), events)).await;
    house.observe(failing(1)).await;
    let first = house.next_decision().await;
    assert_eq!(first.decision.route, Route::Execute);
    let id = first.incident.id.clone();
    house.actor.cast(Message::Succeeded(id.clone())).unwrap();
    for second in 2..8 {
        house.observe(failing(second)).await;
    }
    assert!(
        house.decided.try_recv().is_err(),
        "it may need its time to come up"
    );
    tokio::time::sleep(Duration::from_secs(15)).await;
    house.observe(failing(23)).await;
    let next = house.next_decision().await;
    assert_eq!(next.incident.id, id);
    assert_ne!(next.decision.route, Route::Execute);
    house.observe(failing(24)).await;
    assert!(house.decided.try_recv().is_err(), "told once");
    // More goes wrong: what was in vain is not tried again.
    let mut worse = failing(25);
    let mut another = worse.anomalies[0].clone();
    another.reading.series.metric = "health.latency_seconds".into();
    worse.anomalies.push(another);
    house.observe(worse).await;
    let again = tokio::time::timeout(Duration::from_secs(3), house.decided.recv()).await;
    assert!(again.is_err(), "{again:?}");
    house.actor.stop(None);
}

#[tokio::test]
async fn what_already_runs_for_another_incident_of_the_host_is_waited_for() {
    const SHOWN: &[&str] = &["disk_log_cleanup"];
    let door = Arc::new(Semaphore::new(1 << 20));
    let mut house = house_that_shows(Disk::default(), Policy::default(), door, SHOWN).await;
    let full = |mount: &str| {
        let (mut anomalies, _) = crate::common::runaway_log();
        for anomaly in &mut anomalies {
            let labels = &mut anomaly.reading.series.labels;
            labels.insert("mount".into(), mount.into());
        }
        anomalies
    };
    let both = [full("/srv"), full("/home")].concat();
    house.observe(cycle(0, full("/srv"), vec![])).await;
    house.observe(cycle(1, full("/srv"), vec![])).await;
    let first = house.next_decision().await;
    assert_eq!(first.decision.route, Route::Execute);
    for second in 2..4 {
        house.observe(cycle(second, both.clone(), vec![])).await;
    }
    let early = tokio::time::timeout(Duration::from_secs(2), house.decided.recv()).await;
    assert!(early.is_err(), "{early:?}");
    let listed: Vec<Incident> = call_t!(house.actor, Message::ListIncidents, WITHIN_MS).unwrap();
    assert_eq!(listed.len(), 2);
    // Once the first has ended, what is left of the other is acted on.
    house
        .actor
        .cast(Message::Ineffective(first.incident.id.clone()))
        .unwrap();
    let next = house.next_decision().await;
    assert_ne!(next.incident.id, first.incident.id);
    assert_eq!(next.decision.route, Route::Execute);
    house.actor.stop(None);
}

#[tokio::test]
async fn what_comes_while_it_is_decided_is_part_of_what_is_decided_on() {
    let door = Arc::new(Semaphore::new(0));
    let mut house = house_behind(Disk::default(), Policy::default(), Arc::clone(&door)).await;
    let (anomalies, events) = exhausted_pool();
    house.observe(cycle(0, vec![], events[..1].to_vec())).await;
    house.changed.recv().await.unwrap();
    // Now it is being decided on, and waits for the ledger.
    tokio::time::sleep(Duration::from_secs(1)).await;
    house.observe(cycle(1, anomalies.clone(), events)).await;
    door.add_permits(8);
    let decided = house.next_decision().await;
    assert_eq!(decided.incident.anomalies.len(), anomalies.len());
    assert_eq!(decided.decision.route, Route::Execute);
    assert!(house.decided.try_recv().is_err());
    house.actor.stop(None);
}

#[tokio::test]
async fn a_human_is_asked_only_after_what_comes_a_moment_later() {
    let policy = Policy {
        max_route: Route::Ask,
        ..Policy::default()
    };
    let mut house = house(Disk::default(), policy.clone()).await;
    let (anomalies, events) = exhausted_pool();
    house.observe(cycle(0, vec![], events[..1].to_vec())).await;
    house.changed.recv().await.unwrap();
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert!(house.decided.try_recv().is_err());
    house
        .observe(cycle(1, anomalies.clone(), events.clone()))
        .await;
    let decided = house.next_decision().await;
    assert_eq!(decided.decision.route, Route::Ask);
    assert_eq!(decided.incident.anomalies.len(), anomalies.len());
    assert!(house.decided.try_recv().is_err());
    house.actor.stop(None);
    // Where nothing more comes a human is asked all the same.
    let mut alone = self::house(Disk::default(), policy).await;
    let began = std::time::Instant::now();
    alone.observe(cycle(0, vec![], events[..1].to_vec())).await;
    let decided = alone.next_decision().await;
    assert_eq!(decided.decision.route, Route::Ask);
    assert!(began.elapsed() >= Duration::from_secs(2));
    alone.actor.stop(None);
}

#[tokio::test]
async fn a_value_out_of_the_ordinary_that_fits_nothing_is_told_to_nobody_at_once() {
    let mut house = house(Disk::default(), Policy::default()).await;
    let odd = crate::common::anomaly("custom.basket_size", None, 900.0, 12.0, 9.0);
    for second in 0..4 {
        house
            .observe(cycle(second, vec![odd.clone()], vec![]))
            .await;
    }
    house.changed.recv().await.unwrap();
    let told = tokio::time::timeout(Duration::from_secs(4), house.decided.recv()).await;
    assert!(told.is_err(), "{told:?}");
    // What is logged makes it news.
    let event = crate::common::event(
        EventSource::Log,
        None,
        Level::Error,
        "the basket of the shop can not be saved",
    );
    house.observe(cycle(8, vec![odd], vec![event])).await;
    assert_eq!(house.next_decision().await.decision.route, Route::Escalate);
    house.actor.stop(None);
}

#[tokio::test]
async fn a_restart_remembers_what_is_open_and_does_not_decide_it_again() {
    let disk = Disk::default();
    let (anomalies, events) = exhausted_pool();
    let mut before = house(Arc::clone(&disk), Policy::default()).await;
    for second in 0..3 {
        before
            .observe(cycle(second, anomalies.clone(), events.clone()))
            .await;
    }
    let id = before.next_decision().await.incident.id;
    before.actor.stop_and_wait(None, None).await.unwrap();

    let mut after = house(disk, Policy::default()).await;
    after.observe(cycle(5, anomalies, events)).await;
    let incident = call_t!(after.actor, |r| Message::Incident(id.clone(), r), WITHIN_MS)
        .unwrap()
        .unwrap();
    assert_eq!(incident.state, IncidentState::Open);
    let why = call_t!(after.actor, |r| Message::Why(id, r), WITHIN_MS)
        .unwrap()
        .unwrap();
    assert_eq!(why.decisions.len(), 1);
    assert!(after.decided.try_recv().is_err());
    after.actor.stop(None);
}

#[tokio::test]
async fn with_no_playbook_everything_goes_to_a_person_until_some_are_loaded() {
    let mut house = house(Disk::default(), Policy::default()).await;
    house.actor.cast(Message::Reload(vec![])).unwrap();
    while call_t!(house.actor, Message::Indexed, WITHIN_MS).unwrap() != Some(0) {
        tokio::task::yield_now().await;
    }
    let (anomalies, events) = exhausted_pool();
    for second in 0..2 {
        house
            .observe(cycle(second, anomalies.clone(), events.clone()))
            .await;
    }
    let decided = house.next_decision().await;
    assert_eq!(
        (decided.decision.route, decided.decision.chosen()),
        (Route::Escalate, None)
    );
    house.actor.stop(None);
}
