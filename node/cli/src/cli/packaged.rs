//! The systemd unit of the packages. Where it is installed, a printed command must lead to that unit,
//! because `hale node` would run a node in the terminal, without its configuration.

use super::args::Globals;
use super::config::DEFAULT_FILE;
use hale_config::Config;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

pub(super) const UNIT: &str = "hale.service";
const ENVIRONMENT_FILE: &str = "/etc/hale/hale.env";
const DEFAULT_DATA_DIR: &str = "/var/lib/hale";

pub(super) fn is_installed() -> bool {
    hale_host::systemd::is_installed(UNIT)
}

/// Returns the data directory of the unit's node, if the unit is installed.
pub(super) fn data_dir() -> Option<PathBuf> {
    is_installed().then(|| {
        let config = Config::read(Path::new(DEFAULT_FILE)).ok();
        let configured = config.and_then(|config| config.node.data_dir);
        let environment = std::fs::read_to_string(ENVIRONMENT_FILE).unwrap_or_default();
        (data_dir_in(&environment).or(configured)).unwrap_or_else(|| DEFAULT_DATA_DIR.into())
    })
}

/// Returns the API's address on this host, if root listens there. Any account could take a free port,
/// and would get the caller's token.
pub(super) fn local_address() -> Option<SocketAddr> {
    let config = Config::read(Path::new(DEFAULT_FILE)).unwrap_or_default();
    let mut address = config.node.listen;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }

    let listeners = hale_host::proc::net::listeners_on(address.port()).ok()?;
    let is_roots = !listeners.is_empty() && listeners.iter().all(|one| one.uid == 0);
    (is_roots && address.ip().is_loopback()).then_some(address)
}

/// Returns the directory that an environment file sets. The last assignment counts (systemd.exec(5)).
fn data_dir_in(environment: &str) -> Option<PathBuf> {
    let mut lines = environment.lines().rev().map(str::trim);
    let value = lines.find_map(|line| line.strip_prefix("HALE_DATA_DIR="))?;
    Some(value.trim_matches(['"', '\'']).into())
}

/// Returns the unit's configuration file, if a command acts on the unit's node.
pub(super) fn config_file(globals: &Globals) -> Option<PathBuf> {
    let (own, file) = (data_dir()?, Path::new(DEFAULT_FILE));
    let is_selected = globals.data_dir.as_ref().is_none_or(|dir| *dir == own);
    let is_root = rustix::process::geteuid().is_root();
    (is_selected && is_root && file.exists()).then(|| file.to_owned())
}

/// Returns how to start the node of a data directory. `options` are those that each start must repeat.
pub(super) fn start_command(dir: &Path, options: &str) -> String {
    if data_dir().is_none_or(|own| own != dir) {
        return format!("hale node --data-dir {}{options}", dir.display());
    }
    let start = "systemctl enable hale && systemctl restart hale";
    match options.replace(&format!(" --config {DEFAULT_FILE}"), "") {
        rest if rest.is_empty() => start.to_owned(),
        rest => format!(
            "{start}\n  The unit takes no options, so first set this in {DEFAULT_FILE}:{rest}"
        ),
    }
}

/// Returns what to do about a data directory in which no node has run.
pub(super) fn next_without_node(dir: &Path) -> String {
    match data_dir() {
        None => "start one with `hale node`, or select one with --data-dir, or with --addr and --token".into(),
        Some(own) if own == dir => "start it with `systemctl enable --now hale`, or join a cluster with `hale join --systemd`".into(),
        Some(own) if rustix::process::geteuid().is_root() => format!("select the node of {UNIT} with `--data-dir {}`", own.display()),
        Some(_) => "run the command with sudo, or with a token in HALE_TOKEN; add --addr unless the node runs on its usual port".into(),
    }
}

/// Returns the command that starts a stopped node of this host.
pub(super) fn restart_command() -> &'static str {
    match is_installed() {
        true => "sudo systemctl start hale",
        false => "hale node",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_assignment_in_the_environment_file_names_the_data_directory() {
        let file = "HALE_DATA_DIR=/old\nHALE_DATA_DIR=\"/srv/hale\"\n#HALE_DATA_DIR=/unused\n";
        assert_eq!(data_dir_in(file), Some("/srv/hale".into()));
        assert_eq!(data_dir_in("HALE_LOG=debug\n"), None);
    }
}
