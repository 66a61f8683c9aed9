//! Logs in as a service's account, for `sql_query` with `as_owner`.
//!
//! Peer authentication needs no client program. For any other login the account runs `psql`, which
//! knows all of its options and reads the account's own password file and certificates.

use super::instance::SESSION_OPTIONS;
use super::{DEFAULT_NAME, Instance, Query};
use crate::clients::{Error, MAX_RESULT_BYTES, Refusal, Rows, options, own_port, shortened};
use crate::{ReadError, Runner, Stop, Target, command};
use hale_model::products::POSTGRESQL_PORT;
use serde_json::Value;

/// A database, as the target's `user` reaches it with the target's `psql_connect`.
#[derive(Debug, Clone)]
pub struct Owner {
    /// The local server, if the options name at most a port.
    instance: Option<Instance>,
    user: String,
    options: Vec<String>,
    database: String,
}

impl Owner {
    /// Reads a target's settings. `port` overrides them.
    pub fn of_target(target: &Target, port: Option<&str>, database: &str) -> Result<Self, Error> {
        let mut options = options(target, "psql_connect").unwrap_or_default();
        let is_local = options.is_empty() || options.len() == 2 && options[0] == "-p";
        let own = own_port(target).unwrap_or(POSTGRESQL_PORT).to_string();
        if let Some(port) = port.or(options.is_empty().then_some(own.as_str())) {
            options.extend(["-p".to_owned(), port.to_owned()]);
        }
        let user = target.text("user").unwrap_or(DEFAULT_NAME);
        let port: Option<u16> = options.last().and_then(|port| port.parse().ok());
        let find = |port| Instance::of_account(user, port, database);
        let instance = port.filter(|_| is_local).map(find).transpose()?;
        Ok(Self {
            instance,
            user: user.into(),
            options,
            database: database.into(),
        })
    }

    /// Returns the server's socket, or the options that name the server.
    pub fn server(&self) -> Vec<String> {
        let socket = |local: &Instance| vec![local.socket().display().to_string()];
        self.instance.as_ref().map_or(self.options.clone(), socket)
    }

    /// Runs a statement with `pg_catalog` as its search path.
    pub async fn run(&self, query: &Query<'_>, stop: Stop) -> Result<Rows, Error> {
        if let Some(instance) = &self.instance {
            match instance.run(query, stop.clone()).await {
                Err(Error::Connect(Refusal::Denied, _)) => {}
                result => return result,
            }
        }
        let own = self.psql(query, stop.clone()).await?;
        if !query.generates {
            return Ok(own);
        }
        let mut last = Rows::default();
        for generated in query.generated(&own)? {
            last = self.psql(&generated, stop.clone()).await?;
        }
        Ok(last)
    }

    async fn psql(&self, query: &Query<'_>, stop: Stop) -> Result<Rows, Error> {
        // psql takes a bare name with `=` for a connection string.
        let name = self.database.replace('\\', r"\\").replace('\'', r"\'");
        let database = format!("--dbname=dbname='{name}' client_encoding=UTF8");
        let mut argv = vec!["runuser", "-u", self.user.as_str(), "--", "psql"];
        argv.extend(self.options.iter().map(String::as_str));
        argv.extend(["-XqAtw", "--set=ON_ERROR_STOP=1", database.as_str()]);
        let (limit, is_read_only) = (query.timeout.as_millis(), !query.writes);
        let session = format!(
            "{SESSION_OPTIONS} -c statement_timeout={limit} -c default_transaction_read_only={is_read_only}"
        );
        let mut env = command::inherited_env();
        env.insert("PGOPTIONS".into(), session);
        let runner = Runner::inherited().env(env).stop(stop);
        let runner = runner.max_output_bytes(MAX_RESULT_BYTES);
        let output = runner.run_with_input(&argv, script(query).as_bytes()).await;
        let output = output.map_err(ReadError::from)?;
        let rows: Result<Vec<Value>, _> = output.stdout.lines().map(serde_json::from_str).collect();
        let count = output.stdout.lines().count() as u64;
        match (output.exit, rows) {
            _ if output.was_stopped => Err(Error::Interrupted),
            (Some(0), Ok(rows)) if output.dropped_bytes == 0 => Ok(Rows::new(rows, count, count)),
            (Some(0), _) => Err(Error::Failed("psql's output is too long or invalid".into())),
            _ => Err(Error::Failed(shortened(output.stderr.trim()))),
        }
    }
}

/// Returns the input that makes psql print each row as JSON.
fn script(query: &Query<'_>) -> String {
    let mut text = query.text.trim().trim_end_matches(';').to_owned();
    let start = text.to_ascii_uppercase();
    let queries = ["SELECT", "WITH", "TABLE", "VALUES"];
    if queries.iter().any(|word| start.starts_with(*word)) {
        text = format!("WITH result AS ({text}\n) SELECT to_jsonb(result.*) FROM result");
    }
    if !query.bind.is_empty() {
        let values: Vec<String> = query.bind.iter().map(literal).collect();
        text = format!("PREPARE q AS {text}\n; EXECUTE q({})", values.join(", "));
    }
    // With `\gexec`, psql does not look for its own commands in the statement.
    format!("SELECT {} \\gexec\n", literal(&Value::String(text)))
}

fn literal(value: &Value) -> String {
    let text = match value {
        Value::Null => return "NULL".into(),
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(Value::to_string).collect();
            format!("{{{}}}", items.join(","))
        }
        other => other.to_string(),
    };
    // psql would drop the rest of a line after a NUL. The server rejects the escaped one.
    let escaped = text.replace('\\', r"\\").replace('\0', r"\000");
    format!("E'{}'", escaped.replace('\'', "''"))
}
