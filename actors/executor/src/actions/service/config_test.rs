//! The configuration test of `test_config`, of `validate`, and of a `command` step that runs one.
//! [`hale_host::config_test`] chooses its account.

use crate::actions::ActionError::{self, Invalid, Refused};
use crate::actions::{Attempt, Tried, command, systemd_unit};
use crate::run::ActionResult;
use hale_host::Properties;
use hale_host::config_test::{Service, lacking_rights};
use hale_model::config_test::KnownTest;
use hale_playbooks::steps::service::{ServiceStep, is_the_target, unit_of};
use hale_playbooks::{Template, target_settings};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::PathBuf;

/// The settings that hold a service's test.
const TEST_SETTINGS: [&str; 3] = ["config_test", "config_check_command", "php_fpm_test"];

/// Performs `test_config`.
pub(in crate::actions) async fn run(attempt: &Attempt<'_>, step: &ServiceStep) -> Tried {
    let service = service(attempt, step.unit.as_ref()).await?;
    let given = Some(attempt.argv(&step.argv)?).filter(|argv| !argv.is_empty());
    let given = given.or_else(|| step.command(attempt.env));
    let verdict = Box::pin(service.run(given, command::runner(&attempt.stop))).await?;
    let (tested, valid) = (verdict.is_valid.is_some(), verdict.is_valid != Some(false));
    let result = json!({"tested": tested, "valid": valid, "output": verdict.output});
    Ok(match valid || attempt.perform.step.expect.is_some() {
        true => ActionResult::success(result, verdict.message),
        false => ActionResult::failed(result, verdict.message),
    })
}

/// Runs the `validate` command of a step that has changed `files`.
pub(in crate::actions) async fn validate(
    attempt: &Attempt<'_>,
    argv: Vec<String>,
    files: Vec<PathBuf>,
) -> ActionResult {
    let prepared = async {
        let mut test = service(attempt, None).await?.test(argv);
        if !is_test(attempt, &test.argv) {
            // The step may have changed a file that the unit's user cannot read.
            test.unit = Properties::default();
        }
        test.files.extend(files);
        test.prepare().await.map_err(|e| Refused(e.to_string()))
    };
    let prepared = match prepared.await {
        Ok(prepared) => prepared,
        Err(refusal) => return ActionResult::failed(Value::Null, refusal),
    };
    let mut result = attempt.command(prepared.argv.clone()).await;
    if let Some(rule) = lacking_rights(&prepared, &result.result.to_string()) {
        result.message = format!("{}; {rule}", result.message);
    }
    result
}

/// Returns the command line of a `command` step, which drops privileges if it is a test that must.
pub(in crate::actions) async fn confined(
    attempt: &Attempt<'_>,
    argv: Vec<String>,
    directory: &str,
) -> Result<Vec<String>, ActionError> {
    if !is_test(attempt, &argv) {
        return Ok(argv);
    }
    let mut test = service(attempt, None).await?.test(argv);
    test.directory = directory.into();
    Ok(test
        .prepare()
        .await
        .map_err(|e| Refused(e.to_string()))?
        .argv)
}

/// Returns whether a command is a product's test or the one that the target's settings name.
fn is_test(attempt: &Attempt<'_>, argv: &[String]) -> bool {
    let settings = target_settings(attempt.env);
    let command = |key: &&str| Vec::<String>::deserialize(settings.get(*key)?).ok();
    let mut configured = TEST_SETTINGS.iter().filter_map(command);
    KnownTest::of(argv).is_some()
        || configured.any(|test| !test.is_empty() && argv.ends_with(&test))
}

/// Reads what is known about the configuration of a step's service.
async fn service(attempt: &Attempt<'_>, unit: Option<&Template>) -> Result<Service, ActionError> {
    let name = unit_of(unit, attempt.env).map_err(Invalid)?;
    let name = name
        .as_deref()
        .map(systemd_unit::checked_name)
        .transpose()?;
    let mut settings = target_settings(attempt.env);
    if name.is_some_and(|name| !is_the_target(name, attempt.env)) {
        settings.clear();
    }
    Ok(Service::read(name, &settings, command::runner(&attempt.stop)).await?)
}
