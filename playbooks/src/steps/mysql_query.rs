//! `mysql_query`: runs one statement on a MySQL or MariaDB server.

pub mod statement;

use super::prelude::*;
use statement::Statement;

pub(super) const DEFINITION: Definition =
    Definition::of::<MysqlStep>(Probing::NeedsExpect).with(check);

fields! {
    /// Runs one statement on the target's MySQL or MariaDB server, read-only unless `writes` is
    /// set. `SET GLOBAL` rolls itself back. Result: `{rows, row_count, affected}`.
    pub struct MysqlStep {
        /// The statement, with `?` for a value and `??` for a name. `${…}` is not allowed.
        query: String = must(Want::Text(8000)),
        /// The values of the placeholders, in order.
        bind: Vec<Template> = may(Want::List(&Want::Bound)),
        /// A list. The statement runs once for each item, which fills the first placeholder.
        #[serde(skip_serializing_if = "Option::is_none")]
        for_each: Option<Template> = may(Want::Template),
        /// The exact number of rows expected.
        expect_rows: Option<u64> = may(Want::Whole(0, 1_000_000)),
        /// Whether the statement may change anything. Default false.
        writes: bool = may(Want::Bool),
    }
}

impl StepType for MysqlStep {
    fn flow(&self) -> Flow<'_> {
        // Some global variables hold a statement or a program.
        let used = self.restores().map_or(Use::Value, |_| Use::Code);
        Flow::new(Output::Measured).payload(used, self.for_each.iter().chain(&self.bind))
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Database(Server::Mysql).only_if(self.writes)
    }

    /// Ending sessions is routine. Every other write is a change.
    fn effects(&self, _: &Env) -> Vec<Effect> {
        let statement = Statement::parse(&self.query).ok();
        match statement.map(|s| s.verb()).unwrap_or_default().as_str() {
            _ if !self.writes => vec![],
            "KILL" => vec![],
            "SHUTDOWN" => vec![Effect::Stop(Target::Service), Effect::Reconfigure],
            "RESTART" => vec![Effect::Restart(Target::Service)],
            _ => vec![Effect::Reconfigure],
        }
    }

    fn restores(&self) -> Option<String> {
        let statement = Statement::parse(&self.query).ok()?;
        let variable = statement.global_variable()?;
        Some(format!("the previous value of {variable}"))
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Query(&self.query)
    }
}

fn check(section: &str, node: &Node, _: &Node, findings: &mut Findings) {
    let problem = MysqlStep::parse(node).ok().and_then(|step| problem(&step));
    if let (Some(query), Some((message, instead))) = (node.get("query"), problem) {
        findings.error(query.at, message, instead);
    }
    rules::writes(section, node, findings);
}

/// Returns the problem with the statement, and its fix.
fn problem(step: &MysqlStep) -> Option<(String, &'static str)> {
    if step.query.contains("${") {
        let instead = "use `?` in the query and put `${…}` under `bind:`";
        return Some(("the query interpolates a value into SQL".into(), instead));
    }
    let statement = match Statement::parse(&step.query) {
        Ok(statement) => statement,
        Err(why) => return Some((why, "write one SQL statement, and pass text with `bind:`")),
    };
    let (wanted, given) = (statement.placeholders(), step.templates().len());
    if wanted != given {
        let message = format!("the query has {wanted} placeholders, but {given} values");
        return Some((message, "add one `bind:` value for each `?` and `??`"));
    }
    if step.for_each.is_some() && statement.global_variable().is_some() {
        return Some((
            "`SET GLOBAL` cannot be repeated".into(),
            "remove `for_each`",
        ));
    }
    let message = || format!("this `{}` statement is not read-only", statement.verb());
    (!step.writes && !statement.is_read_only()).then(|| (message(), rules::ALLOW_WRITES))
}
