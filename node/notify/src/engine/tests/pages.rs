//! Pages that are refused, that meet a backlog, or that lose their quorum.

use super::*;
use hale_model::{Digest, Urgency};

fn titled(title: &str, urgency: Urgency) -> Notice {
    let mut raised = notice(NoticeKind::Raised, 1);
    (raised.id, raised.title) = (Digest::of(title.as_bytes()), title.into());
    raised.detail.urgency = urgency;
    raised
}

fn is_drained(world: &World) -> bool {
    lock(&world.ledger).outbox().is_drained()
}

#[tokio::test]
async fn a_refused_page_blocks_no_other_and_is_sent_after_a_restart() {
    let world = World::new(1, RULES_WITH_URGENCY).await;
    *lock(&world.status) = Some(|body| body["title"].as_str().unwrap().parse().unwrap());
    let engine = world.start(0);
    engine.submit(titled("400", Urgency::Page)).await;
    let mut worse = titled("200", Urgency::Page);
    worse.detail.is_worse = true;
    engine.submit(worse).await;
    world.expect(&["alert.updated 1"]).await;
    engine.stop(Duration::from_secs(60)).await;
    *lock(&world.status) = None;
    let _restarted = world.start(0);
    world
        .expect(&["alert.updated 1", "alert.triggered 1"])
        .await;
}

#[tokio::test]
async fn a_refused_page_is_dropped_when_its_alert_is_resolved() {
    let world = World::new(1, RULES_WITH_URGENCY).await;
    *lock(&world.status) = Some(|_| 400);
    let engine = world.start(0);
    engine.submit(titled("down", Urgency::Page)).await;
    until(|| engine.status().receivers["webhook.a"].failed > 1).await;
    engine.submit(notice(NoticeKind::Recovered, 1)).await;
    until(|| engine.status().cluster.rejected == 2).await;
}

#[tokio::test]
async fn a_corrected_webhook_url_gets_the_refused_page() {
    for has_no_quorum in [false, true] {
        let world = World::new(1, RULES_WITH_URGENCY).await;
        world.has_no_quorum.store(has_no_quorum, Relaxed);
        *lock(&world.status) = Some(|_| 400);
        let config = |path: &str| -> NotifyConfig {
            let url = format!("{}{path}", world.url.get().unwrap());
            serde_json::from_value(json!({ "webhook_url": url })).unwrap()
        };
        let engine = world.start(0);
        engine.reconfigure(&config("wrong")).unwrap();
        engine.submit(titled("down", Urgency::Page)).await;
        until(|| engine.status().receivers["webhook_url"].failed > 1).await;
        engine.reconfigure(&config("right")).unwrap();
        *lock(&world.status) = None;
        until(|| lock(&world.accepted).len() == 1).await;
    }
}

#[tokio::test]
async fn a_page_that_the_ledger_has_is_sent_once_without_a_quorum() {
    let world = World::new(2, RULES_WITH_URGENCY).await;
    *lock(&world.status) = Some(|_| 503);
    let (_leader, engine) = (world.start(0), world.start(1));
    engine.submit(titled("down", Urgency::Page)).await;
    until(|| engine.status().receivers["webhook.a"].failed > 0).await;
    world.has_no_quorum.store(true, Relaxed);
    *lock(&world.status) = None;
    until(|| engine.status().receivers["webhook.a"].sent > 0).await;
    engine.stop(Duration::ZERO).await;
    let _restarted = world.start(1);
    world.has_no_quorum.store(false, Relaxed);
    until(|| is_drained(&world)).await;
    world.expect(&["alert.triggered 1"]).await;
}

#[tokio::test]
async fn a_proposal_that_commits_after_its_timeout_does_not_page_again() {
    let world = World::new(2, RULES_WITH_URGENCY).await;
    world.has_no_quorum.store(true, Relaxed);
    let (_leader, engine) = (world.start(0), world.start(1));
    engine.submit(titled("down", Urgency::Page)).await;
    let proposed = lock(&engine.state).local.next().cloned().unwrap();
    world.expect(&["alert.triggered 1"]).await;
    world.has_no_quorum.store(false, Relaxed);
    let late = OutboxChange::SubmitDetailed(proposed.into());
    engine.cluster.propose(late).await.unwrap();
    assert!(!is_drained(&world));
    until(|| is_drained(&world)).await;
    world.expect(&["alert.triggered 1"]).await;
}

#[tokio::test]
async fn a_due_page_passes_notices_that_wait_for_other_hosts() {
    let world = World::new(2, RULES_WITH_URGENCY).await;
    let (engine, mut config) = (world.start(0), world.config());
    config.group_wait.0 = Duration::from_secs(300);
    config.deadline.0 = Duration::from_secs(600);
    engine.reconfigure(&config).unwrap();
    engine.submit(notice(NoticeKind::Update, 1)).await;
    let mut page = titled("down", Urgency::Page);
    page.detail.is_due = true;
    engine.submit(page).await;
    until(|| lock(&world.accepted).iter().any(|m| m["urgency"] == "page")).await;
}

#[test]
fn a_full_inbox_takes_a_page_and_an_older_file_is_read() {
    let mut local = Local::default();
    (0..2000).for_each(|_| local.push(titled("slow", Urgency::Notice)));
    local.push(titled("down", Urgency::Page));
    assert!(local.has_new_page());
    let mut file: Value = serde_json::from_slice(&local.encode()).unwrap();
    file.as_object_mut().unwrap().remove("delivered").unwrap();
    for notice in file["inbox"].as_array_mut().unwrap() {
        notice.as_object_mut().unwrap().remove("detail").unwrap();
    }
    assert_eq!(
        Local::decode(file.to_string().as_bytes())
            .next()
            .unwrap()
            .title,
        "slow"
    );
}

#[tokio::test]
async fn an_alert_is_listed_without_a_notifier_or_a_quorum() {
    let world = World::new(1, RULES_WITH_URGENCY).await;
    world.has_no_quorum.store(true, Relaxed);
    let engine = world.start(0);
    engine.reconfigure(&NotifyConfig::default()).unwrap();
    let open = || engine.read_alerts(|all, _| all.alerts().filter(|a| a.is_open()).count());
    engine.submit(titled("down", Urgency::Page)).await;
    until(|| open() == 1).await;
    world.has_no_quorum.store(false, Relaxed);
    until(|| world.open_hosts() == 1).await;
    world.has_no_quorum.store(true, Relaxed);
    engine.submit(notice(NoticeKind::Recovered, 1)).await;
    until(|| open() == 0).await;
}
