//! A user's own playbook controls units and has no `rollback`.

use super::{Node, playbook};
use hale_harness::{check, command};

/// An instance of `app@` copies the setting that it starts with to `/run/loaded-INSTANCE`.
const UNITS: &str = r"
printf old > /etc/app.conf
cd /etc/systemd/system
printf '[Service]\nExecStartPre=/bin/cp /etc/app.conf /run/loaded-%%i\nExecStart=/bin/sleep 600\n' > app@.service
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n' > setup.service
systemctl daemon-reload
systemctl start app@restarted app@stopped";

#[test]
fn a_rollback_restores_the_state_of_each_unit_or_names_the_one_it_left() {
    let unit = |name: &str, verb: &str, unit: &str| {
        format!("name: {name}\ntype: systemd_unit\noperation: {verb}\nunit: {unit}.service")
    };
    let playbook = playbook()
        .change()
        .scope("host")
        .step(unit("stop", "stop", "app@stopped"))
        .step("name: edit\ntype: file\noperation: write\npath: /etc/app.conf\ncontent: new")
        .step(command(
            "restart",
            &["systemctl", "restart", "app@restarted"],
        ))
        .step(unit("start", "start", "app@started"))
        .step(unit("set_up", "start", "setup"))
        .verify(check("never", "false"));
    let Some(node) = Node::start(playbook, "") else {
        return;
    };
    node.shell(UNITS);
    node.run_playbook();
    let record = node.record();
    assert_eq!(record["outcome"]["status"], "failed", "{record:#}");
    let reason = record["outcome"]["reason"].as_str().unwrap();
    assert!(
        reason.ends_with("left to do: restore the running state of setup.service"),
        "{reason}"
    );
    let states = node.shell("echo $(systemctl is-active app@{restarted,stopped,started})");
    assert_eq!(states, "active active inactive");
    let loaded = node.shell("cat /etc/app.conf /run/loaded-{restarted,stopped,started}");
    assert_eq!(loaded, "oldoldoldnew");
}
