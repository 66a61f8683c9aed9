//! Checks the user and the capabilities of the node, or of this process if no node is running.

use super::{Finding, Verdict};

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
    let (subject, path) = match node {
        Some(pid) => ("the node", format!("/proc/{pid}/status")),
        None => ("this command", "/proc/self/status".to_owned()),
    };
    let status = std::fs::read_to_string(&path).unwrap_or_default();
    vec![judge(subject, &status).unwrap_or_else(|| {
        Finding::new(
            Verdict::Failed,
            format!("cannot read {path}"),
            "mount /proc",
        )
    })]
}

/// Judges the text of `/proc/PID/status`. Returns `None` if it lacks a field.
fn judge(subject: &str, status: &str) -> Option<Finding> {
    let field = |name: &str, column: usize| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().nth(column)
    };
    let (uid, effective) = (field("Uid:", 1)?, field("CapEff:", 0)?);
    let effective = u64::from_str_radix(effective, 16).ok()?;
    if uid != "0" {
        return Some(Finding::new(
            Verdict::Warning,
            format!("{subject} runs as user {uid}, so it can repair only that user's services"),
            "run the node and this command as root",
        ));
    }
    let missing = CAPABILITIES
        .iter()
        .filter(|(bit, ..)| effective >> bit & 1 == 0);
    let (names, uses): (Vec<_>, Vec<_>) = missing.map(|(_, name, allows)| (*name, *allows)).unzip();
    Some(match names.is_empty() {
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
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_capabilities_that_root_lacks_are_listed() {
        let of = |mask| judge("it", &format!("Uid:\t7\t0\t0\t0\nCapEff:\t{mask}\n")).unwrap();
        assert_eq!(of("000001ffffffffff").status, Verdict::Ok);
        // The default set of a Docker container.
        let fix = of("00000000a80425fb").fix.unwrap();
        assert!(
            fix.contains("grant CAP_NET_ADMIN, CAP_SYS_PTRACE, CAP_SYS_ADMIN, CAP_SYSLOG in"),
            "{fix}"
        );
        assert_eq!(judge("it", ""), None);
    }
}
