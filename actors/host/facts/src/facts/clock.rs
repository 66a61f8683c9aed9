//! `facts.clock`: the programs that set the clock, and chrony's time sources.

use super::{Facts, Read};
use hale_host::tool::Tool;
use hale_host::{blocking, config_test, proc};
use serde::Serialize;

const DAEMONS: [&str; 6] = [
    "chronyd",
    "ntpd",
    "openntpd",
    "phc2sys",
    "systemd-timesyncd",
    "timemaster",
];
const SOURCE_DIRECTIVES: [&str; 4] = ["server", "pool", "peer", "refclock"];

/// How the host keeps its time. It always applies.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Clock {
    /// The time daemons that are running, such as `chronyd`, `ntpd` or `systemd-timesyncd`.
    pub daemons: Vec<String>,
    /// chrony's time sources, if it responds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chrony: Option<Chrony>,
}

/// chrony's time sources.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Chrony {
    /// The sources that it knows, including offline and unresolved ones.
    pub sources: u64,
    /// The sources that its configuration names, without those of `sourcedir`.
    pub configured_sources: u64,
    /// Whether it has selected a source to follow.
    pub is_synchronized: bool,
}

pub(super) async fn read(_: &Facts) -> Read<Clock> {
    let mut all = blocking(proc::processes).await??;
    all.retain(proc::Process::is_running);
    let runs = move |name: &&str| {
        all.iter()
            .any(|p| p.is_named(name) && proc::is_on_host(p.pid))
    };
    let daemons = blocking(move || DAEMONS.into_iter().filter(runs).collect::<Vec<_>>()).await?;
    let mut chrony = None;
    if daemons.contains(&"chronyd") {
        let (sources, config) =
            tokio::join!(Tool::ChronySources.run(&[]), config_test::chrony_config());
        if let Some(sources) = sources.ok().filter(|output| output.exit == Some(0)) {
            chrony = Some(Chrony::parse(&sources.stdout, &config?.stdout));
        }
    }
    let daemons = daemons.into_iter().map(str::to_owned).collect();
    Ok(Some(Clock { daemons, chrony }))
}

impl Chrony {
    /// Parses `chronyc -c sources` and `chronyd -p`.
    fn parse(sources: &str, config: &str) -> Self {
        let states: Vec<&str> = sources
            .lines()
            .filter_map(|l| l.split(',').nth(1))
            .collect();
        let directives = config.lines().filter_map(|l| l.split_whitespace().next());
        Self {
            sources: states.len() as u64,
            configured_sources: directives.filter(|d| SOURCE_DIRECTIVES.contains(d)).count() as u64,
            is_synchronized: states.contains(&"*"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_and_configured_sources_are_counted() {
        let config = "server 127.0.0.5 iburst minpoll 0 maxpoll 1\n\
                      driftfile /var/lib/chrony/chrony.drift\nmakestep 1 3\n";
        let counts = |sources: &str| {
            let chrony = Chrony::parse(sources, config);
            (
                chrony.sources,
                chrony.configured_sources,
                chrony.is_synchronized,
            )
        };
        let selected = "^,*,127.0.0.5,2,1,377,9,-0.000009167,-0.000006264,0.001027187\n";
        assert_eq!(counts(selected), (1, 1, true));
        assert_eq!(counts(&selected.replace('*', "?")), (1, 1, false));
        assert_eq!(counts(""), (0, 1, false));
    }
}
