//! Incidents that send nothing still appear in the statistics and in the daily digest.

use hale_harness::{Scene, Scratch, WAIT_TIMEOUT, wait_for, webhook};
use hale_model::Timestamp;
use serde_json::Value;
use std::time::Duration;

#[test]
fn an_unannounced_incident_survives_a_restart_and_reaches_the_digest() {
    let (url, messages) = webhook();
    let notify = format!("[notify]\nwebhook_url = \"{url}\"\ndigest = false\n");
    let mut scene = Scene::prepare("echo", Scratch::new(), &notify, "");
    scene.node.start_again();
    scene.learn();
    let window = ["maintenance", "start", "--for", "1h", "--reason", "deploy"];
    assert_eq!(scene.node.cli(&window).code, Some(0));
    scene.service.break_it();

    // A check that has failed only once is a deviation without harm, which does not count.
    wait_for("the failure counts", WAIT_TIMEOUT, || {
        let stats = scene.node.get("/v1/stats?service=echo");
        (stats["total"]["incidents"] == 1).then_some(())
    });
    let now: Timestamp = wait_for("the incident is listed", WAIT_TIMEOUT, || {
        let digest = scene.node.get("/v1/digest");
        digest["groups"]
            .as_array()?
            .iter()
            .find(|group| group["service"] == "echo")?;
        digest["until"].as_str()?.parse().ok()
    });

    scene.node.stop();
    let next_minute = now.plus(Duration::from_secs(60)).to_string();
    let setting = format!("digest = {:?}", &next_minute[11..16]);
    let sections = scene.node.sections().replace("digest = false", &setting);
    scene.node.reconfigure(&sections);
    scene.node.start_again();
    let total: Value = scene.node.get("/v1/stats?service=echo")["total"].take();
    assert!(
        total["incidents"] == 1 && total["pages_per_host_week"] == 0.0,
        "{total}"
    );
    assert!(
        total["time_to_detect"]["median_seconds"].as_f64() > Some(0.0),
        "{total}"
    );
    let message = messages.recv_timeout(Duration::from_secs(240)).unwrap();
    assert!(
        message.contains("Daily digest") && message.contains("echo"),
        "{message}"
    );
}
