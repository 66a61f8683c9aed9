//! Tests the rows that nodes outside the Raft group follow. `random` compares whole histories.

use super::*;

impl Ledger {
    /// Returns the ledger as it is after a restart, and checks that a delta can delete each row.
    pub(super) fn reopened(&self) -> Self {
        let mut emptied = self.clone();
        let deletions = self.rows().unwrap().into_iter().map(|(row, _)| (row, None));
        emptied.patch(deletions.collect()).unwrap();
        assert_eq!(emptied.rows().unwrap(), Self::default().rows().unwrap());

        Self::decode(&self.encode().unwrap()).unwrap()
    }
}

#[test]
fn a_delta_with_a_damaged_row_changes_nothing() {
    let mut ledger = cluster();
    let (before, member) = (ledger.encode().unwrap(), *ledger.roster().next().unwrap().0);
    let rows = vec![(Row::Node(member), None), (Row::Head, Some(vec![0xfa; 3]))];
    assert!(matches!(ledger.patch(rows), Err(StateError::Row(_))));
    assert_eq!(ledger.encode().unwrap(), before);
}
