//! Checks the user and the capabilities of the node, or of this process if no node is running.

use super::{Finding, Verdict};
use hale_host::proc;

/// The capabilities that remediations use: their bits (capabilities(7)) and what they allow.
const CAPABILITIES: [(u32, &str, &str); 10] = [
    (0, "CAP_CHOWN", "change owners"),
    (1, "CAP_DAC_OVERRIDE", "use other users' files"),
    (3, "CAP_FOWNER", "change modes"),
    (5, "CAP_KILL", "signal other users' processes"),
    (6, "CAP_SETGID", "switch groups"),
    (7, "CAP_SETUID", "switch users"),
    (12, "CAP_NET_ADMIN", "configure the network"),
    (19, "CAP_SYS_PTRACE", "inspect other users' processes"),
    (21, "CAP_SYS_ADMIN", "mount file systems"),
    (34, "CAP_SYSLOG", "read the kernel's messages"),
];

pub(super) fn check(node: Option<i32>) -> Vec<Finding> {
    let (subject, process) = match node {
        Some(pid) => ("the node", proc::of(pid)),
        None => ("this command", proc::own()),
    };
    vec![match process.status() {
        Ok(status) => judge(subject, status.euid, status.capeff),
        Err(error) => Finding::new(Verdict::Failed, error.to_string(), "mount /proc"),
    }]
}

/// Judges the effective user and capabilities of a process.
fn judge(subject: &str, uid: u32, effective: u64) -> Finding {
    if uid != 0 {
        return Finding::new(
            Verdict::Warning,
            format!("{subject} runs as user {uid}, so it can repair only that user's services"),
            "run the node and this command as root",
        );
    }
    let missing = CAPABILITIES
        .iter()
        .filter(|(bit, ..)| effective >> bit & 1 == 0);
    let (names, uses): (Vec<_>, Vec<_>) = missing.map(|(_, name, allows)| (*name, *allows)).unzip();
    match names.is_empty() {
        true => Finding::ok(format!(
            "{subject} runs as root, with the capabilities it needs"
        )),
        false => Finding::new(
            Verdict::Warning,
            format!("{subject} runs as root, but cannot {}", uses.join(", ")),
            format!(
                "grant {} in the unit's CapabilityBoundingSet= or the container's settings",
                names.join(", ")
            ),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_capabilities_are_listed() {
        let of = |mask| judge("it", 0, mask);
        assert_eq!(of(0x01ff_ffff_ffff).status, Verdict::Ok);
        // The default set of a Docker container.
        let fix = of(0xa804_25fb).fix.unwrap();
        assert!(
            fix.contains("grant CAP_NET_ADMIN, CAP_SYS_PTRACE, CAP_SYS_ADMIN, CAP_SYSLOG in"),
            "{fix}"
        );
        assert_eq!(judge("it", 7, u64::MAX).status, Verdict::Warning);
    }
}
