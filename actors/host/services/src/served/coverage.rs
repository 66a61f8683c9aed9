//! Says what Hale sees of a service, what it would miss, and which setting closes that gap.

use super::Watch;
use super::logs::{self, Tail};
use crate::health::{Probe, configured};
use crate::monitoring::Coverage;
use hale_host::manager::Managed;
use std::path::PathBuf;

impl Watch {
    /// Returns whether Hale has read requests from a log that it still understands.
    pub fn has_access_log(&self) -> bool {
        let mut files = self.reader.logs.values().filter(|tail| tail.has_requests);
        let is_in_journal = self.rates().is_some() && files.clone().next().is_none();
        is_in_journal || files.any(|tail| !tail.has_unknown_format())
    }

    /// Returns the files in its setting `access_log`.
    pub fn configured_logs(&self) -> Vec<PathBuf> {
        logs::configured(&self.target)
    }

    /// Returns the files that are meant to be its access logs, whatever they hold.
    fn access_logs(&self) -> impl Iterator<Item = (&PathBuf, &Tail)> {
        let configured = self.configured_logs();
        self.reader.logs.iter().filter(move |(path, tail)| {
            tail.has_requests || logs::is_named(path) || configured.contains(*path)
        })
    }

    /// Describes an access log that yields no requests, if that leaves a gap.
    fn unread_log(&self) -> Option<String> {
        let mut logs = self.access_logs();
        if let Some((path, _)) = logs.find(|(_, tail)| tail.has_unknown_format()) {
            return Some(format!(
                "finds no request in the lines of {}; use the combined format or JSON there",
                path.display()
            ));
        }

        let (path, _) = self.access_logs().find(|_| !self.has_access_log())?;
        Some(format!("has read no request in {} yet", path.display()))
    }

    /// Describes the evidence and its gap. `others` names the evidence from sensors, and `is_proxied`
    /// is true if a proxy logs its requests.
    pub fn coverage(&self, others: &[&str], is_proxied: bool) -> Coverage {
        let probes = configured::probes(&self.target);
        let proven = self.service.prober.proven();
        let mut seen =
            Vec::from_iter(
                Managed::with_manager(&self.target).map(|managed| match managed {
                    Managed::Unit(_) => "its unit".to_owned(),
                    Managed::Container(_) => "its container".to_owned(),
                    _ => "its manager".to_owned(),
                }),
            );
        let is_listed = |probe: &&Probe| {
            let port = probe.endpoint().map(|(_, port)| port);
            let is_proven = port.is_some() && proven.iter().any(|(own, _)| *own == port);
            !is_proven && !matches!(probe, Probe::Program(_))
        };
        seen.extend(probes.iter().filter(is_listed).map(Probe::target));
        seen.extend(proven.iter().map(|(_, probe)| probe.clone()));
        seen.extend(others.iter().map(ToString::to_string));

        let has_log = self.has_access_log();
        let is_listening = !self.sockets.listeners.is_empty();
        let blindness = self.sockets.blindness.as_ref().filter(|_| is_listening);
        let further = [
            (has_log, "its access log"),
            (is_proxied, "its proxy's access log"),
            (self.is_worker, "deadlocks and errors after a start"),
            (
                is_listening && blindness.is_none(),
                "its closed connections",
            ),
            (self.queues.is_linked, "its queue"),
        ];
        seen.extend(
            further
                .into_iter()
                .filter(|(applies, _)| *applies)
                .map(|(_, text)| text.to_owned()),
        );

        let is_web =
            |(_, probe): &(_, String)| probe.starts_with("HTTP") && !probe.ends_with("doubt");
        let has_request =
            probes.iter().any(|probe| matches!(probe, Probe::Http(_))) || proven.iter().any(is_web);
        let name = self.name();
        let unread = self.unread_log();

        let has_url = probes.iter().any(|probe| matches!(probe, Probe::Http(_)));
        let gap = match (has_request, has_log || is_proxied) {
            _ if !others.is_empty() || self.queues.is_linked => None,
            (true, _) if !has_url => Some((
                "a wrong page with a good status",
                format!("run `hale watch {name} --url URL --expect TEXT`"),
            )),
            (true, true) => None,
            // The gap is that log, and no setting closes it.
            (_, false) if unread.is_some() => None,
            // Hale finds the logs that a service writes, so this one most likely has none to name.
            (true, false) => Some((
                "failures on other paths",
                format!("run `hale watch NAME --service {name} --url URL` for each that matters"),
            )),
            (false, true) => Some((
                "errors while it has few clients",
                format!("run `hale watch {name} --url URL`"),
            )),
            (false, false) if self.is_worker => Some((
                "work that stalls or fails silently",
                format!(
                    "run `hale watch {name} --every 5m --file FILE` with a file that its work changes"
                ),
            )),
            (false, false) => Some((
                match proven.is_empty() {
                    true => "errors behind an open port",
                    false => "errors that only a client's work shows",
                },
                format!(
                    "run `hale watch {name} -- PROGRAM` with a command that does what a client does"
                ),
            )),
        };

        if seen.is_empty() {
            seen.push("only its log and processes".into());
        }
        let gap = gap.map(|(missed, remedy)| format!("would miss {missed}; {remedy}"));
        let blindness = blindness.map(|why| format!("cannot read closed connections: {why}"));
        let gaps = [unread, blindness, gap].into_iter().flatten().collect();
        Coverage { seen, gaps }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_without_an_access_log_is_advised_to_check_more_paths() {
        let mut watch = Watch::default();
        let settings = &mut watch.target.settings;
        settings.insert("name".into(), "shop".into());
        settings.insert("health_url".into(), "http://127.0.0.1:1/health".into());

        let gaps = watch.coverage(&[], false).gaps.join("\n");
        assert!(gaps.contains("--service shop --url URL"), "{gaps}");
        assert!(!gaps.contains("access_log"), "{gaps}");
    }

    #[test]
    fn a_log_is_seen_only_while_its_lines_yield_requests() {
        let path = PathBuf::from("/var/log/shop/access.log");
        let mut watch = Watch::default();
        let mut after = |text: &str, has_requests| {
            let tail = watch.reader.logs.entry(path.clone()).or_default();
            tail.note(text, has_requests);
            watch.coverage(&[], false).to_string()
        };
        let seen = "its access log";
        let unknown = "finds no request in the lines of /var/log/shop/access.log";

        let own = r#"::1 - - [t] "GET / HTTP/1.1" 200 5 "-" "hale""#;
        for text in [String::new(), format!("{own}\n").repeat(50)] {
            let said = after(&text, false);
            assert!(said.ends_with("access.log yet") && !said.contains(seen));
        }

        let said = after(&"a visit\n".repeat(9), false);
        assert!(said.contains(unknown) && !said.contains(seen), "{said}");

        after("", true);
        let said = after(&"  at a stack frame\n".repeat(30), false);
        assert!(said.contains(seen) && !said.contains(unknown), "{said}");

        let said = after(&"a visit\n".repeat(300), false);
        assert!(said.contains(unknown) && !said.contains(seen), "{said}");
    }
}
