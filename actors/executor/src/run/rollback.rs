//! Selects and orders the steps of a rollback.

pub(crate) mod running_state;

use hale_playbooks::Env;
use hale_playbooks::language::{Action, Playbook, Step};
use hale_playbooks::steps::undo::UndoStep;

/// A step of a rollback.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    /// Its number in the journal. The playbook's own steps come first.
    pub(crate) index: usize,
    pub(crate) step: Step,
}

impl Entry {
    /// Describes what is missing if the step does not succeed.
    pub(crate) fn purpose(&self, env: &Env) -> String {
        let Action::Undo(UndoStep { restores }) = &self.step.action else {
            return format!("run `{}`", self.step.name);
        };
        let what = restores.render_text(env);
        format!("restore {}", what.as_deref().unwrap_or(restores.as_str()))
    }
}

/// Returns the rollback entries for the steps that may have run, in reverse step order. Entries
/// that are not tied to a step come last.
pub(crate) fn order(playbook: &Playbook, ran: &[usize]) -> Vec<usize> {
    let entries = || playbook.rollback.iter().enumerate();
    let names = ran
        .iter()
        .rev()
        .filter_map(|i| playbook.steps.get(*i))
        .map(|s| s.name.as_str());
    let mut order: Vec<usize> = names
        .flat_map(|name| entries().filter(move |(_, e)| e.undoes.as_deref() == Some(name)))
        .map(|(i, _)| i)
        .collect();
    order.extend(
        entries()
            .filter(|(_, e)| e.undoes.is_none())
            .map(|(i, _)| i),
    );
    order
}

/// Returns whether any of the steps that ran may have changed the host.
pub(crate) fn has_touched(playbook: &Playbook, ran: &[usize]) -> bool {
    ran.iter()
        .filter_map(|i| playbook.steps.get(*i))
        .any(Step::may_change)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::samples;

    fn names(ran: &[usize]) -> Vec<String> {
        let playbook = samples::playbook();
        order(&playbook, ran)
            .into_iter()
            .map(|i| playbook.rollback[i].name.clone())
            .collect()
    }

    #[test]
    fn steps_are_undone_in_reverse_order_before_general_entries() {
        assert_eq!(names(&[0, 1]), ["undo_second", "undo_first", "undo_always"]);
        assert_eq!(names(&[1, 0]), ["undo_first", "undo_second", "undo_always"]);
    }

    #[test]
    fn a_step_that_did_not_run_is_not_undone() {
        assert_eq!(names(&[0]), ["undo_first", "undo_always"]);
    }

    #[test]
    fn a_read_only_check_is_not_a_change() {
        assert!(!samples::check("look").may_change());
        assert!(samples::command("act").may_change());
    }
}
