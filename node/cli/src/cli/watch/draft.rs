//! Turns the arguments into the text of a file, and tries the check as a node would read it from that.

use super::WatchArgs;
use super::target::Target;
use crate::cli::CliError;
use hale_config::Config;
use hale_config::found::to_toml;
use hale_model::{ConfigDuration, Digest, redact};
use hale_services::health::Attempt;
use hale_telemetry::sources::checks::try_program;
use serde_json::{Value, json};
use std::path::Path;

const DEFAULT_ACCOUNT: &str = "nobody";
const DEFAULT_TIMEOUT: ConfigDuration = ConfigDuration::secs(5);

/// A check that has not been saved yet.
pub(super) struct Draft {
    pub(super) text: String,
    /// The token of a heartbeat. The file has only its digest.
    pub(super) token: Option<String>,
    config: Config,
}

impl Draft {
    pub(super) fn new(args: &WatchArgs, target: &Target, is_root: bool) -> Result<Self, CliError> {
        let token = args.http.then(new_token).transpose()?;
        let timeout = args.timeout.unwrap_or(DEFAULT_TIMEOUT);

        let (list, mut check) = if let Some(url) = &args.url {
            let check = json!({
                "http": url,
                "expect_body": args.expect,
                "expect_status": args.status,
                "timeout": timeout,
            });
            ("health", check)
        } else if let Some(every) = args.every {
            let check = json!({
                "every": every,
                "grace": args.grace,
                "file": args.file.as_deref().map(absolute).transpose()?,
                "token_digest": token.as_ref().map(|token| Digest::of(token.as_bytes())),
            });
            ("checks", check)
        } else {
            // The node runs in another directory, so a relative path would not work there.
            let mut argv = args.program.clone();
            if let Some(program) = argv.first_mut().filter(|own| own.contains('/')) {
                *program = absolute(Path::new(program))?;
            }

            // A program gets root's privileges only if `--user` asks for them.
            let user = args.user.as_deref().or(is_root.then_some(DEFAULT_ACCOUNT));
            (
                "checks",
                json!({ "argv": argv, "user": user, "timeout": timeout }),
            )
        };

        check["name"] = json!(target.name);
        check["service"] = json!(target.service);
        check["interval"] = json!(args.interval);

        // TOML has no null, so an option that was not given has no key.
        if let Value::Object(keys) = &mut check {
            keys.retain(|_, value| !value.is_null());
        }

        let mut sections = json!({ "telemetry": { list: [check] } });
        if let Some(restart) = &args.restart {
            let unowned =
                || CliError::usage("--restart needs a service", "name one with --service");
            let service = target.service.as_ref().ok_or_else(unowned)?;
            sections["services"] = json!({ service.as_str(): { "restart": restart } });
        }

        let text = format!(
            "# Written by `hale watch`.\n{}\n",
            to_toml(&sections).trim_end()
        );

        // Parsing the text applies the node's own validation to exactly what will be saved.
        let config =
            Config::parse("the new check".as_ref(), &text).and_then(|own| own.settled("localhost"));
        let config =
            config.map_err(|error| CliError::usage(error.summary(), "see `hale watch --help`"))?;
        Ok(Self {
            text,
            token,
            config,
        })
    }

    /// Returns what has passed, or `None` for a heartbeat that has to wait for its first ping.
    pub(super) async fn try_once(&self) -> Result<Option<String>, String> {
        let telemetry = &self.config.telemetry;
        let tried = match (telemetry.checks.first(), telemetry.health.first()) {
            (Some(check), _) if check.takes_pings() => return Ok(None),
            (Some(check), _) => match check.file.as_deref().zip(check.max_age()) {
                Some((file, max_age)) => try_file(file, max_age),
                None => {
                    let account = check.user.as_ref().map(|user| format!(" as {user}"));
                    let run = format!("{}{}", check.argv[0], account.unwrap_or_default());
                    let say = |line: String| {
                        format!("{run}: {line}")
                            .trim_end_matches([':', ' '])
                            .to_owned()
                    };
                    try_program(check).await.map(say).map_err(say)
                }
            },
            (None, Some(check)) => {
                let probe = check.probe(0).map_err(|error| error.to_string())?;
                let attempt = Attempt {
                    timeout: check.timeout.0,
                    reads_body: false,
                };
                let passed = Box::pin(probe.run(attempt)).await;
                passed
                    .map(|()| probe.target())
                    .map_err(|failure| failure.message)
            }
            (None, None) => return Ok(None),
        };

        // A program's output or a URL may hold a secret.
        let redacted = |text: String| redact::output(&text).into_owned();
        tried.map(redacted).map(Some).map_err(redacted)
    }

    /// Says what to do if it does not pass.
    pub(super) fn advice(&self) -> &'static str {
        match self
            .config
            .telemetry
            .checks
            .iter()
            .any(|check| check.user.is_some())
        {
            true => "correct it, name another account with --user, or save it anyway with --force",
            false => "correct it, or save it anyway with --force",
        }
    }
}

fn try_file(file: &Path, max_age: std::time::Duration) -> Result<String, String> {
    let changed_at = file.metadata().and_then(|own| own.modified());
    let changed_at =
        changed_at.map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    let age = changed_at.elapsed().unwrap_or_default();
    let text = format!(
        "{} changed {} ago",
        file.display(),
        hale_model::human::span(age)
    );
    if age <= max_age { Ok(text) } else { Err(text) }
}

fn absolute(path: &Path) -> Result<String, CliError> {
    let whole = std::path::absolute(path).map_err(|source| CliError::file("read", path, source))?;
    let not_text = |_| {
        CliError::usage(
            format!("{} is not valid UTF-8", path.display()),
            "use another path",
        )
    };
    whole.into_os_string().into_string().map_err(not_text)
}

fn new_token() -> Result<String, CliError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)
        .map_err(|error| CliError::failure(format!("cannot create a token: {error}"), ""))?;
    Ok(format!("hale_ping_{:032x}", u128::from_be_bytes(bytes)))
}
