//! Kills the node at each system call with which a restore replaces a file.

use hale_harness::{Playbook, Scene, Scratch, Tampering, WAIT_TIMEOUT, check, wait_until};
use serde_json::json;

const GOOD: &str = "workers = 4\n";
const BROKEN: &str = "workers = 4\nbroken\n";
const TEMPORARY: &str = "etc/.shop.conf.hale-tmp";

#[test]
fn the_file_is_always_one_whole_version_and_the_restore_is_completed() {
    let scratch = Scratch::new();
    let file = scratch.write("etc/shop.conf", GOOD);
    let mut shop = std::process::Command::new("sleep")
        .arg("600")
        .current_dir("/")
        .spawn()
        .unwrap();
    let pid_file = scratch.write("shop.pid", shop.id().to_string());
    Playbook::of("undo", "idle")
        .change()
        .pre_check(check("is_tied", "has(facts.restore)"))
        .step("name: restore\ntype: restore\nactions: ${facts.restore.actions}\nversion: ${facts.restore.version}")
        .verify(check("restored", "steps.restore.count == 1"))
        .write(&scratch);
    let settings = format!(
        "[executor]\nlease_ttl = \"5s\"\n[services.shop]\npid_file = {pid_file:?}\nconfig_paths = [{file:?}]\n\
         config_test = [\"sh\", \"-c\", \"! grep -H broken $0\", {file:?}]\n"
    );
    let mut scene = Scene::prepare("idle", scratch, &settings, "");
    scene.node.start_again();
    wait_until("the service has a snapshot", WAIT_TIMEOUT, || {
        let services = scene.node.get("/v1/changes?service=shop")["services"].clone();
        services[0]["known_good_at"].is_string()
    });
    shop.kill().unwrap();
    shop.wait().unwrap();

    let (rejected, temporary) = (
        scene.node.data_dir().join("rejected"),
        scene.scratch.path(TEMPORARY),
    );
    let directory = scene.scratch.path("etc");
    let points = [
        (&rejected, "/^mkdir", BROKEN),
        (&rejected, "fsync", BROKEN),
        (&temporary, "write", BROKEN),
        (&temporary, "fchown", BROKEN),
        (&temporary, "fsync", BROKEN),
        (&directory, "/^rename", BROKEN),
        (&directory, "fsync", GOOD),
    ];
    for (earlier, (path, calls, expected)) in points.into_iter().enumerate() {
        scene.scratch.write("etc/shop.conf", BROKEN);
        let tampering = Tampering::start(scene.node.pid(), path, calls, "signal=KILL");
        let ended = scene
            .node
            .cli(&["playbook", "run", "undo", "--service", "shop"]);
        wait_until(
            &format!("a kill at {calls}: {ended:?}"),
            WAIT_TIMEOUT,
            || !scene.node.is_running(),
        );
        drop(tampering);
        assert_eq!(scene.scratch.read("etc/shop.conf"), expected, "{calls}");
        scene.node.kill9();
        scene.node.start_again();
        wait_until(
            &format!("the run succeeds after {calls}"),
            WAIT_TIMEOUT,
            || {
                let chain = scene.node.chain();
                let successes = chain
                    .records()
                    .into_iter()
                    .filter(|r| r["outcome"]["status"] == "success");
                successes.count() > earlier && scene.node.get("/v1/leases")["leases"] == json!([])
            },
        );
        assert_eq!(scene.scratch.read("etc/shop.conf"), GOOD);
        assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 1);
    }
}
