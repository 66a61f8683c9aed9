//! Reads the schemas and migration tables of a MySQL or MariaDB server.

use crate::facts::Facts;
use crate::role;
use hale_host::clients::mysql::Server;
use hale_snapshots::known_good::data::schema::MAX_ITEMS;
use hale_snapshots::known_good::data::{MIGRATION_TABLE, READ_TIMEOUT, Schema, Unreadable};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const OWN: &str = "NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";
/// Without one of these on `*.*`, the catalog silently omits definitions.
const PRIVILEGES: [&str; 4] = ["SELECT", "SHOW VIEW", "TRIGGER", "EVENT"];
/// The partitions of a range come and go with time, without a release.
const PARTITION: &str = "IF(partition_method LIKE 'RANGE%', '', CONCAT_WS(' ', partition_name, subpartition_name, partition_description))";

/// Each view of `information_schema` that holds definitions: its name, the column with the database,
/// the column with the object, and the columns that define it. A server has only some of them.
const CATALOG: [&str; 16] = [
    "schemata schema_name schema_name default_character_set_name default_collation_name",
    "tables table_schema table_name table_type engine table_collation create_options table_comment",
    "columns table_schema table_name ordinal_position column_name column_type is_nullable column_default \
     extra generation_expression collation_name srs_id column_comment",
    "statistics table_schema table_name index_name non_unique seq_in_index column_name expression sub_part \
     collation index_type is_visible ignored",
    "table_constraints table_schema table_name constraint_name constraint_type enforced",
    "check_constraints constraint_schema constraint_name table_name check_clause",
    "key_column_usage table_schema table_name constraint_name ordinal_position column_name \
     referenced_table_schema referenced_table_name referenced_column_name",
    "referential_constraints constraint_schema table_name constraint_name update_rule delete_rule",
    "views table_schema table_name view_definition check_option definer security_type algorithm",
    "triggers event_object_schema event_object_table trigger_name event_manipulation action_timing \
     action_order action_statement definer sql_mode",
    "routines routine_schema routine_name routine_type dtd_identifier routine_definition is_deterministic \
     sql_data_access security_type definer sql_mode",
    "parameters specific_schema specific_name routine_type ordinal_position parameter_mode parameter_name dtd_identifier",
    "events event_schema event_name event_definition execute_at interval_value interval_field starts ends \
     status on_completion definer sql_mode",
    "schema_privileges table_schema table_schema grantee privilege_type is_grantable",
    "table_privileges table_schema table_name grantee privilege_type is_grantable",
    "column_privileges table_schema table_name column_name grantee privilege_type is_grantable",
];

/// A server, with its process if that is known.
pub(super) struct Reader(pub(super) Server, pub(super) Option<i32>);

/// The outline of each table, by its database and name.
type Outlines = BTreeMap<[String; 2], String>;

pub(super) async fn read(facts: &Facts) -> Result<Schema, Unreadable> {
    let located = facts.resources.clients.mysql(facts.target());
    let server = located.ok_or("its address is unknown")?.server;
    let main = role::processes(facts, &["mysqld", "mariadbd"]).await.ok();
    let reader = Reader(server, main.map(|(main, _)| main.pid));
    Box::pin(reader.schema()).await
}

impl Reader {
    pub(super) async fn schema(&self) -> Result<Schema, Unreadable> {
        let mut schema = Schema::empty();
        let outlines = self.outlines().await?;
        for (table, outline) in &outlines {
            let name = table.join(".");
            schema.add_outline(&name, outline)?;
            if outline.starts_with("BASE TABLE") && MIGRATION_TABLE.matches(&name) {
                self.add_migrations(&mut schema, table).await?;
            }
        }

        match self.definitions(&outlines).await {
            Ok(rows) => {
                for row in rows {
                    let name = format!("{}.{}", text(&row["db"]), text(&row["name"]));
                    schema.add_definition(&name, &text(&row["definition"]));
                }
            }
            Err(why) => schema.reduce(why.to_string()),
        }
        Ok(schema.bounded())
    }

    /// Returns the rows of each statement.
    async fn query(&self, statements: &str) -> Result<Vec<Vec<Value>>, Unreadable> {
        let Self(server, main) = self;
        let read = Box::pin(server.read(statements, READ_TIMEOUT));
        let batch = role::unless_rejected((*main, server.connect.clone()), read).await;
        let batch = batch.map_err(|error| error.to_string())?;
        match batch.errors.into_iter().next() {
            Some((_, why)) => Err(why.into()),
            None => Ok(batch.results),
        }
    }

    /// Reads the outlines, which must stay as release 0.12 computes them.
    async fn outlines(&self) -> Result<Outlines, Unreadable> {
        let part = |view: &str, fields: &str| {
            format!(
                "SELECT table_schema AS db, table_name AS name, SUM(CRC32(CONCAT_WS(' ', {fields}))) AS definition \
                 FROM information_schema.{view} WHERE table_schema {OWN} GROUP BY 1, 2;\n"
            )
        };
        let statements = [
            // The catalog hides the tables that a login may not read. This fails for such a login.
            "SELECT 1 FROM mysql.db LIMIT 0;\n".into(),
            format!(
                "SELECT table_schema AS db, table_name AS name, table_type AS definition FROM information_schema.tables WHERE table_schema {OWN};\n"
            ),
            part(
                "columns",
                "ordinal_position, column_name, column_type, is_nullable, column_default",
            ),
            part("table_constraints", "constraint_name, constraint_type"),
        ];

        let mut outlines = Outlines::new();
        for row in self.query(&statements.concat()).await?.iter().flatten() {
            let table = [text(&row["db"]), text(&row["name"])];
            *outlines.entry(table).or_default() += &text(&row["definition"]);
        }
        Ok(outlines)
    }

    async fn add_migrations(
        &self,
        schema: &mut Schema,
        table: &[String; 2],
    ) -> Result<(), Unreadable> {
        let statement = format!("SELECT * FROM {} LIMIT {MAX_ITEMS};\n", quoted(table)?);
        for row in self.query(&statement).await?.iter().flatten() {
            let fields = row.as_object().into_iter().flatten();
            let row = Vec::from_iter(fields.map(|(column, value)| (column.as_str(), text(value))));
            schema.add_migration(&table.join("."), &row)?;
        }
        Ok(())
    }

    /// Returns rows with a `db`, a `name` and a `definition`, if the login may see all of them.
    async fn definitions(&self, outlines: &Outlines) -> Result<Vec<Value>, Unreadable> {
        let survey = "SHOW GRANTS;\nSELECT LOWER(CONCAT(table_name, '.', column_name)) AS name \
            FROM information_schema.columns WHERE table_schema = 'information_schema';\n";
        let results = self.query(survey).await?;
        let [grants, columns] = &results[..] else {
            return Err("it did not list its catalog".into());
        };
        let grants = grants
            .iter()
            .filter_map(|row| row.as_object()?.values().next());
        require_privileges(&Vec::from_iter(grants.map(text)))?;

        let columns = BTreeSet::from_iter(columns.iter().map(|row| text(&row["name"])));
        if !columns.contains("columns.column_type") {
            return Err("it did not list its catalog".into());
        }
        let mut statements =
            String::from_iter(CATALOG.iter().filter_map(|view| checksums(view, &columns)));
        statements += &format!(
            "SELECT table_schema AS db, table_name AS name, SUM(DISTINCT CRC32(CONCAT_WS(' ', partition_method, \
             partition_expression, subpartition_method, subpartition_expression, {PARTITION}))) AS definition \
             FROM information_schema.partitions WHERE table_schema {OWN} AND partition_name IS NOT NULL GROUP BY 1, 2;\n\
             SELECT db AS db, routine_name AS name, CRC32(CONCAT_WS(' ', user, host, routine_type, proc_priv)) AS definition \
             FROM mysql.procs_priv WHERE db {OWN};\n"
        );

        // MariaDB keeps the settings of a sequence in its only row.
        for (table, outline) in outlines {
            if outline.starts_with("SEQUENCE") {
                let source = quoted(table)?;
                let [db, name] = table;
                statements += &format!(
                    "SELECT '{db}' AS db, '{name}' AS name, CONCAT_WS(' ', minimum_value, maximum_value, \
                     start_value, increment, cache_size, cycle_option) AS definition FROM {source};\n"
                );
            }
        }
        Ok(self.query(&statements).await?.concat())
    }
}

/// Returns the statement for an entry of [`CATALOG`], unless the server lacks the view.
fn checksums(entry: &str, columns: &BTreeSet<String>) -> Option<String> {
    let words = Vec::from_iter(entry.split_whitespace());
    let [view, db, name, fields @ ..] = &words[..] else {
        return None;
    };
    let exists = |column: &str| columns.contains(&format!("{view}.{column}"));

    // `QUOTE` separates NULL from text, and the columns' collations do not mix.
    let fields = fields.iter().filter(|field| exists(field));
    let fields = Vec::from_iter(fields.map(|field| format!("QUOTE(CAST(`{field}` AS BINARY))")));
    let fields = fields.join(", ");
    exists(db).then(|| {
        format!(
            "SELECT {db} AS db, {name} AS name, SUM(CRC32(CONCAT_WS(' ', '{view}', {fields}))) AS definition \
             FROM information_schema.{view} WHERE {db} {OWN} GROUP BY 1, 2;\n"
        )
    })
}

/// Checks the lines of `SHOW GRANTS`, which include those of the active roles.
pub(super) fn require_privileges(grants: &[String]) -> Result<(), Unreadable> {
    let global = grants
        .iter()
        .filter_map(|line| line.strip_prefix("GRANT ")?.split_once(" ON "))
        .filter(|(_, target)| target.starts_with("*.* "));
    let held = Vec::from_iter(global.flat_map(|(list, _)| list.split(',').map(str::trim)));
    let missing = PRIVILEGES
        .into_iter()
        .filter(|one| !held.contains(one) && !held.contains(&"ALL PRIVILEGES"));
    let missing = Vec::from_iter(missing).join(", ");

    if !missing.is_empty() {
        return Err(format!("Hale's login lacks {missing} on *.*").into());
    }
    if grants.iter().any(|line| line.starts_with("REVOKE ")) {
        return Err("Hale's login is excluded from a database".into());
    }
    Ok(())
}

fn quoted(table: &[String; 2]) -> Result<String, Unreadable> {
    let is_special = |c: char| !c.is_alphanumeric() && !"._-$".contains(c);
    match table.concat().contains(is_special) {
        true => Err("the name of a migration table or sequence has special characters".into()),
        false => Ok(format!("`{}`", table.join("`.`"))),
    }
}

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
