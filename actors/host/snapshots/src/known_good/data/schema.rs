//! The structure of a server's databases, and how two readings of it differ.

use super::Unreadable;
use hale_model::Digest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The limit for the tables and migrations of one server.
pub const MAX_ITEMS: usize = 10_000;
/// A schema must fit into a response to another node, which is limited to 1 MiB.
const MAX_BYTES: usize = 1_000_000;
/// The columns that name a migration.
const NAME_COLUMNS: &str =
    "name migration migration_name migrationid script filename version version_num version_id";

/// The structure of a server's databases. It holds names and digests, and no data.
///
/// It is stored, and sent between nodes of different releases. A change to what a digest
/// covers must therefore give it a new field, or each comparison would report a migration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schema {
    /// The outline of each table, as release 0.12 computes it. That release knows only this and
    /// `migrations`.
    tables: BTreeMap<String, String>,
    /// The name of each migration, by the digest of its row.
    migrations: BTreeMap<String, String>,
    /// A checksum of all definitions that belong to each name, if all could be read.
    #[serde(default)]
    objects: Option<BTreeMap<String, u32>>,
    /// Why they could not.
    #[serde(default)]
    gap: Option<String>,
    /// A table that a migration may be altering. Its new definition is invisible until it commits.
    #[serde(default)]
    pub locked: Option<String>,
}

impl Schema {
    /// Returns the schema of a server without objects, to which a reader adds all that it has.
    pub fn empty() -> Self {
        Self {
            objects: Some(BTreeMap::new()),
            ..Self::default()
        }
    }

    fn has_room(&self) -> Result<(), Unreadable> {
        (self.tables.len() + self.migrations.len() < MAX_ITEMS)
            .then_some(())
            .ok_or_else(|| "it has more than 10,000 tables and migrations".into())
    }

    /// Adds the digest of a table's outline.
    pub fn add_outline(&mut self, name: &str, outline: &str) -> Result<(), Unreadable> {
        self.tables.insert(
            format!("{name:.150}"),
            Digest::of(outline.as_bytes()).short(),
        );
        self.has_room()
    }

    /// Adds one of the definitions that belong to a name. Their order does not matter.
    pub fn add_definition(&mut self, name: &str, definition: &str) {
        let Some(objects) = &mut self.objects else {
            return;
        };
        let digest = Digest::of_parts(&[name.as_bytes(), definition.as_bytes()]);
        let bytes = digest.as_bytes().first_chunk().copied().unwrap_or_default();
        let sum = objects.entry(format!("{name:.150}")).or_default();
        *sum = sum.wrapping_add(u32::from_be_bytes(bytes));
    }

    /// Adds a row of a migration tool's table.
    pub fn add_migration(&mut self, table: &str, row: &[(&str, String)]) -> Result<(), Unreadable> {
        let value = |wanted: &str| {
            row.iter().find(|(column, value)| {
                column.eq_ignore_ascii_case(wanted) && value.contains(char::is_numeric)
            })
        };
        let name = match NAME_COLUMNS.split(' ').find_map(value) {
            Some((_, name)) => format!("the migration {name:.80}"),
            None => format!("a migration in {table:.150}"),
        };
        self.migrations.insert(
            Digest::of(format!("{table}{row:?}").as_bytes()).short(),
            name,
        );
        self.has_room()
    }

    /// Keeps only the outline, which can still show a migration but cannot rule one out.
    pub fn reduce(&mut self, why: String) {
        self.objects = None;
        self.gap = Some(why);
    }

    /// Reduces a schema that is too large for another node.
    pub fn bounded(mut self) -> Self {
        if !serde_json::to_vec(&self).is_ok_and(|json| json.len() <= MAX_BYTES) {
            self.reduce("the names of its objects exceed 1 MB".into());
        }
        self
    }

    /// Returns whether it covers every definition.
    pub fn is_complete(&self) -> bool {
        self.objects.is_some()
    }

    /// Returns whether this may replace a stored schema, because it only adds what that one lacks.
    pub fn completes(&self, old: &Self) -> bool {
        self.is_complete() && !old.is_complete() && self.change_since(old).is_none()
    }

    /// Describes the most telling difference from an earlier schema, in what both of them cover.
    pub fn change_since(&self, old: &Self) -> Option<String> {
        let only = |a: &Self, b: &Self| {
            a.migrations
                .iter()
                .filter(|(row, _)| !b.migrations.contains_key(*row))
                .map(|(_, name)| name.clone())
                .max()
        };
        let changed = match (&self.objects, &old.objects) {
            (Some(new), Some(old)) => first_difference(new, old),
            _ => first_difference(&self.tables, &old.tables),
        };
        let locked = self.locked.as_ref();

        (only(self, old).map(|name| format!("{name} has run")))
            .or(only(old, self).map(|name| format!("{name} was reversed")))
            .or(locked.map(|name| format!("a migration may be altering the locked table {name}")))
            .or(changed.map(|name| format!("a migration has changed the schema of {name}")))
    }

    /// Returns why a comparison with an earlier schema may miss a migration.
    pub fn gap_since(&self, old: &Self) -> Option<&str> {
        if !self.is_complete() {
            let older = "the node on its host reads only part of a schema; upgrade that node";
            return Some(self.gap.as_deref().unwrap_or(older));
        }
        (!old.is_complete()).then_some("the snapshot has only part of its schema")
    }
}

fn first_difference<'a, T: PartialEq>(
    new: &'a BTreeMap<String, T>,
    old: &'a BTreeMap<String, T>,
) -> Option<&'a String> {
    let mut names = new.keys().chain(old.keys());
    names.find(|name| new.get(*name) != old.get(*name))
}
