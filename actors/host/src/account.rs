//! The names of local accounts and groups.

use std::collections::BTreeMap;

/// Returns the name of a local account.
pub fn name(uid: u32) -> Option<String> {
    Names::of_users().0.remove(&uid)
}

/// The names of local users or groups.
pub struct Names(BTreeMap<u32, String>);

impl Names {
    /// Reads `/etc/passwd`.
    pub fn of_users() -> Self {
        Self::read("/etc/passwd")
    }

    /// Reads `/etc/group`.
    pub fn of_groups() -> Self {
        Self::read("/etc/group")
    }

    /// Returns the first name with this ID, or else the ID.
    pub fn get(&self, id: u32) -> String {
        self.0.get(&id).cloned().unwrap_or_else(|| id.to_string())
    }

    /// Returns the ID for a name or a number.
    pub fn id(&self, name: &str) -> Option<u32> {
        let named = self.0.iter().find(|(_, known)| *known == name);
        named.map(|(id, _)| *id).or_else(|| name.parse().ok())
    }

    fn read(path: &str) -> Self {
        let bytes = std::fs::read(path).unwrap_or_default();
        let entry = |line: &str| {
            let mut fields = line.split(':');
            let name = fields.next()?.to_owned();
            Some((fields.nth(1)?.parse().ok()?, name))
        };
        Self(
            String::from_utf8_lossy(&bytes)
                .lines()
                .rev()
                .filter_map(entry)
                .collect(),
        )
    }
}
