//! `sql_query`: runs one statement on a PostgreSQL server.

use super::prelude::*;

pub(super) const DEFINITION: Definition =
    Definition::of::<SqlStep>(Probing::NeedsExpect).with(check);

fields! {
    /// Runs one statement on a configured database, in a read-only transaction unless `writes` is
    /// set. Result: `{rows, row_count}`.
    pub struct SqlStep {
        /// The statement, with `$1`, `$2`, … as placeholders. `${…}` is not allowed.
        query: String = must(Want::Text(8000)),
        /// The typed values of `$1`, `$2`, ….
        bind: Vec<Template> = may(Want::List(&Want::Bound)),
        /// The name of a configured database. Default: the incident's database.
        database: Option<Template> = may(Want::Template),
        /// The exact number of rows expected.
        expect_rows: Option<u64> = may(Want::Whole(0, 1_000_000)),
        /// Whether the statement may write. Default false.
        writes: bool = may(Want::Bool),
        /// Whether to open a new connection, which verifies that the server accepts one. Default
        /// false.
        new_connection: bool = may(Want::Bool),
        /// Whether to log in to the target's local server as the account that runs it, instead of
        /// to a configured database. Default false.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        as_owner: bool = may(Want::Bool),
        /// With `as_owner`, the database on that server. Default `postgres`.
        #[serde(skip_serializing_if = "Option::is_none")]
        dbname: Option<Template> = may(Want::Template),
        /// With `as_owner`, the server's port. Default: the target's.
        #[serde(skip_serializing_if = "Option::is_none")]
        port: Option<Template> = may(Want::Template),
        /// Whether the query returns the statements to run, in the column `statement`. Default
        /// false.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        generates: bool = may(Want::Bool),
    }
}

impl StepType for SqlStep {
    fn flow(&self) -> Flow<'_> {
        // Only the query decides whether a generated statement quotes its values.
        let bound = if self.generates {
            Use::Code
        } else {
            Use::Value
        };
        Flow::new(Output::Measured)
            .input(Use::Target, &self.database)
            .payload(Use::Target, self.dbname.iter().chain(&self.port))
            .payload(bound, &self.bind)
    }

    fn subject(&self) -> Subject<'_> {
        let server = match self.as_owner {
            true => Server::LocalPostgres(self),
            false => Server::Postgres(self.database.as_ref()),
        };
        Subject::Database(server).only_if(self.writes)
    }

    /// Hale does not parse the statement. The playbook declares its `impact` and what it `reverses`.
    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Query(&self.query)
    }
}

fn check(section: &str, node: &Node, _: &Node, findings: &mut Findings) {
    let Some(query) = node.get("query") else {
        return;
    };
    let text = query.text().unwrap_or_default();
    if text.contains("${") {
        let instead = "use `$1` in the query and put `${…}` under `bind:`";
        findings.error(query.at, "the query interpolates a value into SQL", instead);
    }
    let bare = without_literals(text);
    if bare.trim_end().trim_end_matches(';').contains(';') {
        findings.error(
            query.at,
            "the query has more than 1 statement",
            "use one step per statement",
        );
    }
    let highest = placeholders(&bare);
    let bound = node.get("bind").map_or(0, |b| b.items().len());
    if highest != bound && !text.contains("${") {
        let message =
            format!("the query has {highest} placeholders, but `bind` has {bound} values");
        findings.error(
            query.at,
            message,
            "add one `bind:` value for each of `$1`, `$2`, …",
        );
    }
    let (unused, instead): (&[&str], _) = match node.get("as_owner").is_some_and(Node::is_true) {
        true => (&["database"], "with `as_owner`, use `dbname` and `port`"),
        false => (&["dbname", "port"], "add `as_owner: true`"),
    };
    for value in unused.iter().filter_map(|key| node.get(key)) {
        findings.error(value.at, "the key does not apply to this login", instead);
    }
    rules::writes(section, node, findings);
}

/// Returns the statement without its quoted parts.
fn without_literals(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut quote = None;
    for c in text.chars() {
        match quote {
            Some(q) if c == q => quote = None,
            Some(_) => {}
            None if c == '\'' || c == '"' => quote = Some(c),
            None => out.push(c),
        }
    }
    out
}

/// Returns the highest `n` among the placeholders `$n`.
fn placeholders(text: &str) -> usize {
    text.split('$')
        .skip(1)
        .filter_map(|rest| {
            let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
            rest[..digits].parse().ok()
        })
        .max()
        .unwrap_or(0)
}
