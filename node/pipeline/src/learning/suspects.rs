//! Remembers the changes with which a service failed. One that a person takes back leaves no difference from
//! the snapshot, and their restart would then look like the whole fix. No I/O.

use hale_model::change::{Change, Part, State};

const MAX_SUSPECTS: usize = 16;

/// The latest untried change of each file, release or image.
#[derive(Debug, Clone, Default)]
pub(super) struct Suspects(Vec<Change>);

impl Suspects {
    pub(super) fn add(&mut self, measured: &[Change]) {
        // Listeners, roles and temporary directories come and go with a restart.
        let is_suspect = |change: &&Change| {
            change.state != State::Good
                && change.rejected_at.is_none()
                && !matches!(change.part, Part::Network | Part::Role)
                && (change.part != Part::Directory || change.evidence.is_some())
        };
        for change in measured.iter().filter(is_suspect) {
            self.0.retain(|known| known.subject != change.subject);
            if self.0.len() < MAX_SUSPECTS {
                self.0.push(change.clone());
            }
        }
    }

    /// Says what has become of those that are no longer in place, each as a clause.
    pub(super) fn removed(&self, current: &[Change]) -> Vec<String> {
        let describe = |old: &Change| {
            let same = current.iter().filter(|one| one.subject == old.subject);
            match same.max_by_key(|one| one.at) {
                Some(latest) if latest.at == old.at => None,
                Some(latest) if latest.at > old.at => Some(latest.summary.clone()),
                _ => Some(format!("{} was changed back", old.subject)),
            }
        };
        self.0.iter().filter_map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Timestamp;

    fn change(part: &str, subject: &str, second: i64, state: &str) -> Change {
        let change = serde_json::json!({
            "service": "shop", "at": Timestamp::from_secs(second), "part": part, "kind": "modified",
            "state": state, "subject": subject, "summary": format!("{subject} changed at {second}"),
        });
        serde_json::from_value(change).unwrap()
    }

    #[test]
    fn a_suspect_that_was_taken_back_or_replaced_is_part_of_the_fix() {
        let image = |second, state| change("definition", "container image", second, state);
        let mut suspects = Suspects::default();
        suspects.add(&[
            image(50, "unverified"),
            change("network", "ports", 51, "unverified"),
        ]);

        // The last measurement of an outage may already see the service as it was.
        suspects.add(&[]);
        let back = ["container image was changed back"];
        assert_eq!(suspects.removed(&[]), back);
        assert_eq!(suspects.removed(&[image(10, "good")]), back);
        assert_eq!(
            suspects.removed(&[image(90, "good")]),
            ["container image changed at 90"]
        );

        // If the service works with it, the restart was all that it needed.
        assert!(suspects.removed(&[image(50, "good")]).is_empty());
    }
}
