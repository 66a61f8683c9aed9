//! Built-in playbooks that were never tested, on a real node.

use hale_harness::{Node, Scene, Scratch, Service, library_names};
use serde_json::Value;

/// An experimental alias of `service_restart`, for Sidekiq.
const EXPERIMENTAL: &str = "job_queue_worker_restart";

/// Breaks a Sidekiq on a node that has only these playbooks, and returns the approval request.
fn request(playbooks: &[&str], setting: &str) -> (Scene, Value) {
    let scratch = Scratch::new();
    let marker = scratch.path("sidekiq.broken");
    let service = Service::start(&marker);
    let mut disabled = library_names();
    disabled.retain(|name| !playbooks.contains(&name.as_str()));
    let sections = format!(
        "[telemetry]\ninterval = \"250ms\"\n\
         [services.sidekiq]\nhealth_url = \"{}\"\n\
         restart_command = [\"/bin/rm\", \"-f\", {marker:?}]\n\
         [decision]\nexecute_at = 0.05\nask_at = 0.05\n\
         [playbooks]\ndisabled = {disabled:?}\n{setting}\n",
        service.url()
    );
    let scene = Scene {
        node: Node::new(&scratch, &sections).start(),
        service,
        scratch,
    };
    scene.learn();
    scene.service.break_it();
    let request = scene.pending_approval();
    assert!(scene.service.is_broken());
    (scene, request)
}

fn rationale(request: &Value) -> &str {
    request["rationale"].as_str().unwrap()
}

#[test]
fn a_new_node_requests_the_general_restart_and_still_resolves_the_name() {
    let (scene, request) = request(&[EXPERIMENTAL, "service_restart"], "");
    assert_eq!(request["playbook"], "service_restart");
    assert!(rationale(&request).contains("lacks this product's own safety checks"));
    let view = scene.node.get(&format!("/v1/playbooks/{EXPERIMENTAL}"));
    assert_eq!(view["experimental"], true);
    assert_eq!(view["ranked"], false);
    let run = [
        "playbook",
        "run",
        EXPERIMENTAL,
        "--service",
        "sidekiq",
        "--dry-run",
    ];
    assert!(scene.node.cli(&run).stderr.contains("never tested"));
}

#[test]
fn a_request_says_never_tested_even_if_a_rule_sets_the_level() {
    let rule = format!("[[decision.rules]]\nplaybook = \"{EXPERIMENTAL}\"\nlevel = \"ask\"");
    let (scene, request) = request(&[EXPERIMENTAL], &rule);
    assert_eq!(request["playbook"], EXPERIMENTAL);
    assert!(rationale(&request).contains("never tested"), "{request:#}");
    let shown = scene.node.cli(&["approve"]).stdout;
    let words = Vec::from_iter(shown.split_whitespace()).join(" ");
    assert!(words.contains("was never tested"), "{shown}");
}
