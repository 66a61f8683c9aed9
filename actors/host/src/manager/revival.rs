//! What a manager would start again after a reboot. Everything here blocks.

use super::Supervisor;
use crate::time::timestamp;
use crate::{path, systemd};
use hale_model::Timestamp;
use serde::Deserialize;

/// What pm2 has saved about a program. It saves on request, and when it receives SIGTERM.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Saved {
    /// When it saved its programs.
    pub at: Timestamp,
    /// Whether the program was among them and was not stopped.
    pub is_wanted: bool,
}

/// An entry of `dump.pm2`, without its environment.
#[derive(Deserialize)]
struct Dumped {
    name: String,
    status: String,
}

impl Supervisor {
    /// Returns what the manager has saved about a program, if it is pm2.
    pub fn saved(&self, program: &str) -> Option<Saved> {
        let Self::Pm2(home) = self else {
            return None;
        };
        let file = home.join("dump.pm2");
        let all: Vec<Dumped> = serde_json::from_slice(&path::read(&file).ok()?).ok()?;
        let is_wanted = |one: &Dumped| one.name == program && one.status != "stopped";
        Some(Saved {
            at: timestamp(path::metadata(&file).ok()?.modified().ok()?),
            is_wanted: all.iter().any(is_wanted),
        })
    }

    /// Returns the programs that pm2 would start from its saved list.
    pub fn saved_programs(&self) -> Vec<String> {
        let Self::Pm2(home) = self else {
            return vec![];
        };
        let bytes = path::read(home.join("dump.pm2")).unwrap_or_default();
        let all: Vec<Dumped> = serde_json::from_slice(&bytes).unwrap_or_default();
        let wanted = all.into_iter().filter(|one| one.status != "stopped");
        wanted.map(|one| one.name).collect()
    }

    /// Says why a program has not started, given whether its manager responds.
    pub fn why_not_started(&self, responds: bool) -> &'static str {
        match (self, responds) {
            (Self::Pm2(_), false) => "nothing starts pm2 at boot; see `pm2 startup`",
            (Self::Pm2(_), true) => "pm2 has not resurrected it; see `pm2 save`",
            (Self::Supervisord(_), false) => "nothing has started Supervisor",
            (Self::Supervisord(_), true) => "Supervisor has not started it; see `autostart`",
            (Self::User(_), false) => {
                "its account's systemd does not run; see `loginctl enable-linger`"
            }
            (Self::User(_), true) => "its user unit is not enabled",
        }
    }

    /// Returns the command that starts a program that the manager does not list, if there is one.
    /// `restart` is the command that restarts it otherwise.
    pub fn revival(
        &self,
        program: &str,
        restart: &[String],
        responds: bool,
    ) -> Option<Vec<String>> {
        if matches!(self, Self::User(_)) {
            return responds.then(|| restart.to_vec());
        }
        self.saved(program).filter(|saved| saved.is_wanted)?;
        let [client @ .., _, _] = restart else {
            return None;
        };

        // The client starts a daemon, which must not become a part of the node's unit.
        let has_scopes = systemd::is_booted() && rustix::process::geteuid().is_root();
        let scope = systemd::scope_prefix().into_iter().filter(|_| has_scopes);
        let client = client.iter().map(String::as_str);
        Some(
            scope
                .chain(client)
                .chain(["resurrect"])
                .map(Into::into)
                .collect(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_program_that_pm2_saved_while_it_ran_is_resurrected() {
        let home = tempfile::tempdir().unwrap();
        let dump =
            r#"[{"name": "shop", "status": "online"}, {"name": "old", "status": "stopped"}]"#;
        std::fs::write(home.path().join("dump.pm2"), dump).unwrap();
        let revival = |program: &str| {
            let restart = ["pm2", "restart", program].map(String::from);
            Supervisor::Pm2(home.path().into()).revival(program, &restart, false)
        };
        assert!(
            revival("shop")
                .unwrap()
                .join(" ")
                .ends_with("pm2 resurrect")
        );
        assert_eq!((revival("old"), revival("new")), (None, None));
    }
}
