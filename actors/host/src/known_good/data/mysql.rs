//! Reads the schemas and migration tables of a MySQL or MariaDB server.

use super::{MAX_ITEMS, MIGRATION_TABLE, READ_TIMEOUT, Schema};
use crate::facts::Facts;
use crate::known_good::role;
use serde_json::Value;
use std::collections::BTreeMap;

const OWN: &str = "NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";

fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

pub(super) async fn read(facts: &Facts) -> Result<Schema, super::Unreadable> {
    let server = facts
        .clients
        .mysql(facts.target())
        .ok_or("its address is unknown")?
        .server;
    let main = role::processes(facts, &["mysqld", "mariadbd"])
        .await
        .ok()
        .map(|(main, _)| main.pid);
    let query = async |statements: String| {
        let read = Box::pin(server.read(&statements, READ_TIMEOUT));
        let batch = role::unless_rejected((main, server.connect.clone()), read)
            .await
            .map_err(|error| error.to_string())?;
        batch
            .errors
            .into_iter()
            .next()
            .map_or(Ok(batch.results), |(_, why)| Err(why))
    };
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
    let (mut tables, mut schema) = (BTreeMap::<[String; 2], String>::new(), Schema::default());
    for row in query(statements.concat()).await?.iter().flatten() {
        *tables
            .entry([text(&row["db"]), text(&row["name"])])
            .or_default() += &text(&row["definition"]);
    }
    for (parts, definition) in tables {
        let name = parts.join(".");
        schema.add_table(&name, &definition)?;
        if definition.starts_with("BASE TABLE") && MIGRATION_TABLE.matches(&name) {
            if name.contains(|c: char| !c.is_alphanumeric() && !"._-$".contains(c)) {
                return Err("the name of a migration table has special characters".into());
            }
            for row in query(format!(
                "SELECT * FROM `{}` LIMIT {MAX_ITEMS};\n",
                parts.join("`.`")
            ))
            .await?
            .iter()
            .flatten()
            {
                let row = Vec::from_iter(
                    row.as_object()
                        .into_iter()
                        .flatten()
                        .map(|(column, value)| (column.as_str(), text(value))),
                );
                schema.add_migration(&name, &row)?;
            }
        }
    }
    Ok(schema)
}
