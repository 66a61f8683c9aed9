//! The rules for a program under Supervisor or pm2.

use super::classify::{full_disk, taken_port};
use super::evidence::Evidence;
use super::{Cause, Kind};
use hale_host::manager::State;

/// Returns the cause that the manager shows. Without one, the service's checks decide.
pub(super) fn classify(evidence: &Evidence) -> Option<Cause> {
    let kind = match evidence.program.as_ref()? {
        Err(error) => {
            return Some(Cause::measured(Kind::DependencyDown).because(error.to_string()));
        }
        Ok(State::Running) => return None,
        Ok(State::Starting) => return Some(Cause::measured(Kind::Starting)),
        Ok(State::Stopped) => return Some(Cause::measured(Kind::Stopped)),
        Ok(State::Finished) => return Some(Cause::measured(Kind::Finished)),
        Ok(State::Down) => Kind::Crashed,
        Ok(State::Looping) => Kind::CrashLoop,
    };
    let blocker =
        taken_port(evidence).or_else(|| evidence.logged(|f| f.is_final || kind == Kind::CrashLoop));
    blocker.or_else(|| full_disk(evidence)).or_else(|| {
        Some(Cause {
            evidence: evidence.error_line(),
            ..Cause::measured(kind)
        })
    })
}
