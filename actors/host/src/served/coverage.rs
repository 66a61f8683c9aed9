//! Says what Hale sees of a service, what it would miss, and which setting closes that gap.

use super::{Watch, logs};
use crate::facts::health;
use crate::health::{Probe, learned};
use crate::manager::Managed;

impl Watch {
    /// Returns whether it has, or will have, requests to judge.
    pub fn has_access_log(&self) -> bool {
        self.rates().is_some()
            || self
                .logs
                .iter()
                .any(|(path, tail)| tail.has_requests || logs::is_named(path))
    }

    /// Describes the evidence and its gap. `others` names the evidence from sensors, and `is_proxied`
    /// is true if a proxy logs its requests.
    pub fn coverage(&self, others: &[&str], is_proxied: bool) -> String {
        let probes = health::probes(&self.target);
        let is_learned = |probe: &Probe| matches!(probe, Probe::Passive(server) if learned::is_learned(server.address));
        let mut seen = Vec::from_iter(Managed::of(&self.target).map(|managed| match managed {
            Managed::Unit(_) => "its unit".to_owned(),
            Managed::Container(_) => "its container".to_owned(),
            Managed::Program(..) => "its manager".to_owned(),
        }));
        for probe in probes
            .iter()
            .filter(|probe| !matches!(probe, Probe::Program(_)))
        {
            seen.push(format!(
                "{}{}",
                if is_learned(probe) { "GET / at " } else { "" },
                probe.target()
            ));
        }
        seen.extend(others.iter().map(ToString::to_string));
        let has_log = self.has_access_log();
        let further = [
            (has_log, "its access log"),
            (is_proxied, "its proxy's access log"),
            (self.is_worker, "deadlocks and errors after a start"),
        ];
        seen.extend(
            further
                .into_iter()
                .filter(|(applies, _)| *applies)
                .map(|(_, text)| text.to_owned()),
        );
        let has_request = probes
            .iter()
            .any(|probe| matches!(probe, Probe::Http(_)) || is_learned(probe));
        let name = self.name();
        let gap = match (has_request, has_log || is_proxied) {
            (true, true) => None,
            _ if !others.is_empty() => None,
            (true, false) => Some((
                "failures on other paths",
                format!("`access_log = \"FILE\"` in `[services.{name}]`"),
            )),
            (false, true) => Some((
                "errors while it has few clients",
                format!("`health_url = \"URL\"` in `[services.{name}]`"),
            )),
            (false, false) => {
                let missed = if self.is_worker {
                    "work that stalls or fails silently"
                } else {
                    "errors behind an open port"
                };
                Some((
                    missed,
                    format!(
                        "`[[telemetry.checks]]` with `service = \"{name}\"` and a client's command as `argv`"
                    ),
                ))
            }
        };
        let seen = if seen.is_empty() {
            "only its log and processes".into()
        } else {
            seen.join(", ")
        };
        match gap {
            Some((missed, setting)) => format!("sees {seen}; would miss {missed}; add {setting}"),
            None => format!("sees {seen}"),
        }
    }
}
