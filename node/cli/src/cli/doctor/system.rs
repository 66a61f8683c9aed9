//! Checks the kernel, systemd, the proxy variables and the programs that most playbooks use.

use super::{Finding, Verdict};
use hale_host::programs::{self, Version};
use rustix::process::{PidfdFlags, getpid, pidfd_open};

/// The version in RHEL 8.
const MIN_SYSTEMD: u32 = 239;
/// Common programs, with the packages that provide them.
const PROGRAMS: [(&str, &str); 12] = [
    ("awk", "gawk"),
    ("curl", "curl"),
    ("find", "findutils"),
    ("getent", "libc-bin or glibc-common"),
    ("grep", "grep"),
    ("gzip", "gzip"),
    ("ip", "iproute2 or iproute"),
    ("ps", "procps or procps-ng"),
    ("runuser", "util-linux"),
    ("sed", "sed"),
    ("ss", "iproute2 or iproute"),
    ("timeout", "coreutils"),
];

pub(super) async fn check() -> Vec<Finding> {
    let systemd = match hale_host::systemd::is_booted() {
        true => running_systemd(programs::version("systemctl").await),
        false => Finding::new(
            Verdict::Warning,
            "systemd is not running, so Hale cannot watch or restart units",
            "set `restart_command` under `[services.NAME]` for each service; in a container, give \
             Hale access to the host",
        ),
    };
    let mut findings = vec![kernel(), systemd];
    for problem in hale_http::ProxyRule::from_environment().problems() {
        let fix = "correct or unset the variable, here and in the node's environment";
        findings.push(Finding::new(Verdict::Warning, problem.as_str(), fix));
    }
    for (program, package) in PROGRAMS {
        if !programs::is_installed(program).await {
            findings.push(Finding::new(
                Verdict::Warning,
                format!("{program} is not in PATH, so playbooks that need it are not offered"),
                format!("install {package}, or add its directory to PATH"),
            ));
        }
    }
    findings
}

/// Tries the newest system call that Hale needs, because distributions backport it.
fn kernel() -> Finding {
    let uname = rustix::system::uname();
    let (release, machine) = (
        uname.release().to_string_lossy(),
        uname.machine().to_string_lossy(),
    );
    match pidfd_open(getpid(), PidfdFlags::empty()) {
        Ok(_) => Finding::ok(format!("Linux {release} on {machine}")),
        Err(error) => Finding::new(
            Verdict::Warning,
            format!("playbooks cannot signal processes on Linux {release}: pidfd_open: {error}"),
            "use Linux 5.3 or later, and allow pidfd_open in a container's seccomp profile",
        ),
    }
}

fn running_systemd(version: Option<Version>) -> Finding {
    match version {
        Some(version) if version.is_below(&[MIN_SYSTEMD]) => Finding::new(
            Verdict::Warning,
            format!("systemd {} is not supported", version.text),
            format!("use a system with systemd {MIN_SYSTEMD} or later"),
        ),
        Some(version) => Finding::ok(format!("systemd {}", version.text)),
        None => Finding::new(
            Verdict::Warning,
            "systemd is running, but `systemctl --version` fails, so Hale cannot control units",
            "add the directory of the host's systemctl to PATH",
        ),
    }
}
