//! A data disk that fills and empties while the node works.

use hale_harness::{Disk, Playbook, Scene, Scratch, WAIT_TIMEOUT, check, command, wait_until};
use hale_model::Digest;
use std::time::{Duration, Instant};

const SETTINGS: &str = "[breakers]\nruns_per_hour = 1000\n[baseline]\nsave_every_seconds = 1\n";

/// Each round has a service of its own, because Hale stops repairing a fault that keeps returning.
#[expect(
    clippy::disallowed_methods,
    reason = "the seeded moments are the input of the test"
)]
fn fill_and_free(rounds: u8) {
    let (scratch, mut settings) = (Scratch::new(), SETTINGS.to_owned());
    let services = Vec::from_iter((0..rounds * 2).map(|n| {
        let (name, broken) = (
            format!("shop{n}"),
            scratch.text_path(&format!("{n}.broken")),
        );
        let service = hale_harness::Service::start(broken.as_ref());
        settings += &format!("[services.{name}]\nhealth_url = \"{}\"\n", service.url());
        Playbook::of(&format!("{name}_revive"), &name)
            .step(command("repair", &["/bin/rm", "-f", &broken]))
            .verify(check("repaired", "steps.repair.exit == 0"))
            .write(&scratch);
        service
    }));
    let mut scene = Scene::prepare("idle", scratch, &settings, "");
    let Some(disk) = Disk::small("a full data disk", &scene.node.data_dir(), 420) else {
        return;
    };
    scene.node.start_again();
    scene.learn();
    for (round, [during, after]) in services.as_chunks().0.iter().enumerate() {
        let seed = Digest::of(&round.to_be_bytes());
        let [delay, length] = [0, 1].map(|at| Duration::from_millis(seed.as_bytes()[at].into()));
        // The disk fills at some point of this incident, and also takes the space that Hale releases.
        during.break_it();
        std::thread::sleep(delay * 8);
        let end = Instant::now() + length * 24 + Duration::from_secs(2);
        while Instant::now() < end {
            disk.top_up();
            std::thread::sleep(Duration::from_millis(5));
        }
        disk.empty();
        after.break_it();
        wait_until(
            &format!("round {round} ends with a fix"),
            WAIT_TIMEOUT,
            || !after.is_broken(),
        );
    }
    assert!(scene.node.log().contains("No space left on device"));
    assert_eq!(scene.node.get("/readyz")["ready"], true);
    scene.node.stop();
    scene.node.start_again();
    assert_eq!(scene.node.get("/v1/audit/verify")["valid"], true);
}

#[test]
fn a_node_fixes_a_fault_after_its_disk_was_full() {
    fill_and_free(3);
}

#[test]
#[ignore = "slow: run with tests/slow"]
fn a_node_fixes_a_fault_after_each_of_20_full_disks() {
    fill_and_free(20);
}
