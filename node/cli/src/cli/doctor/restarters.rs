//! Warns about the other programs that restart a service that Hale repairs.

use super::{Finding, Verdict};
use hale_config::Config;
use hale_import::Host;
use hale_import::restarters::{self, Overlap};
use hale_model::NodeMode;
use hale_model::error::with_causes;

pub(super) fn check(config: Option<&Config>) -> Vec<Finding> {
    // A node that only observes restarts nothing, which is how one is tried beside Monit.
    let Some(config) = config.filter(|config| config.decision.mode() != NodeMode::Observe) else {
        return vec![];
    };
    let host = Host::read(config.clone());

    let mut findings = match restarters::monit(&host) {
        Ok(overlaps) => overlaps.iter().map(of_monit).collect(),
        Err(error) => vec![Finding::new(
            Verdict::Skipped,
            format!("Monit runs, but Hale {}", with_causes(&error)),
            "run this as root, and test Monit's files with `monit -t`",
        )],
    };
    findings.extend(restarters::autoheal(&host).iter().map(of_autoheal));
    findings
}

fn of_monit(Overlap { service, origin }: &Overlap) -> Finding {
    Finding::new(
        Verdict::Warning,
        format!("Monit restarts {service} too, and may do so during a repair ({origin})"),
        "take over its checks with `hale import monit`; then remove the entry or give it \
         `mode passive`, and run `monit reload`",
    )
}

fn of_autoheal(Overlap { service, origin }: &Overlap) -> Finding {
    Finding::new(
        Verdict::Warning,
        format!(
            "autoheal restarts {service} too, and may do so during a repair (container {origin})"
        ),
        "Hale acts on the same health check, so remove autoheal or leave this container out of it",
    )
}
