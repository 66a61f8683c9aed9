//! The configuration test of `test_config`, of `validate`, and of a `command` step that runs one.
//! [`hale_host::config_test`] chooses its account.

use super::{exec_start, product_test};
use crate::actions::ActionError::{self, Failed, Interrupted, Invalid, Refused};
use crate::actions::attempt::blocking;
use crate::actions::{Attempt, Tried, command, systemd_unit};
use crate::plan::cut;
use crate::run::ActionResult;
use hale_host::command::inherited_env;
use hale_host::config_test::{ConfigTest, Prepared};
use hale_host::{Output, Properties, Systemd, systemd};
use hale_model::StepStatus;
use hale_model::config_test::KnownTest;
use hale_playbooks::steps::service::{ServiceStep, is_the_target, unit_of};
use hale_playbooks::{Template, target_settings};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

const PROPERTIES: &str = "Id,ExecStart,Environment,EnvironmentFiles,User,Group,DynamicUser,\
    AmbientCapabilities,RootDirectory,RootImage,RuntimeDirectory,WorkingDirectory";
/// The settings that hold a service's test.
const TEST_SETTINGS: [&str; 3] = ["config_test", "config_check_command", "php_fpm_test"];
const MAX_OUTPUT_BYTES: usize = 8 << 10;
const MAX_MESSAGE_BYTES: usize = 1000;

/// Performs `test_config`.
pub(super) async fn run(attempt: &Attempt<'_>, step: &ServiceStep) -> Tried {
    let service = Service::read(attempt, step.unit.as_ref()).await?;
    let given = Some(attempt.argv(&step.argv)?).filter(|argv| !argv.is_empty());
    let given = given.or_else(|| step.command(attempt.env));
    let is_given = given.is_some();
    let Some(test) = given
        .map(|argv| service.test(argv))
        .or_else(|| service.built_in())
    else {
        return Ok(untested("no test is known for this service"));
    };
    let mut env = inherited_env();
    if !is_given && test.is_units_own {
        env.extend(service.variables);
    }
    let program = test.argv.first().map_or("", String::as_str);
    if !is_installed(program, env.get("PATH")) {
        return match is_given {
            true => Err(Failed(format!(
                "the configuration test `{program}` is not installed"
            ))),
            false => Ok(untested(&format!("`{program}` is not installed"))),
        };
    }
    let prepared = test.prepare().await.map_err(|e| Refused(e.to_string()))?;
    let mut runner = command::runner(&attempt.stop).cwd(Path::new("/").join(&test.directory));
    // The program that drops privileges starts as root, so it must not get the unit's variables.
    if prepared.user.is_none() {
        runner = runner.env(env);
    }
    let output = runner.run(&prepared.argv).await?;
    let mut result = verdict(&test, &prepared, &output)?;
    if attempt.perform.step.expect.is_some() {
        result.status = StepStatus::Success;
    }
    Ok(result)
}

/// Runs the `validate` command of a step that has changed `files`.
pub(in crate::actions) async fn validate(
    attempt: &Attempt<'_>,
    argv: Vec<String>,
    files: Vec<PathBuf>,
) -> ActionResult {
    let prepared = async {
        let mut test = Service::read(attempt, None).await?.test(argv);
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
    let mut test = Service::read(attempt, None).await?.test(argv);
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

/// What is known about the configuration of a step's service.
#[derive(Default)]
struct Service {
    unit: Properties,
    variables: exec_start::Variables,
    /// The product's test for the unit's command line.
    of_unit: Option<Vec<String>>,
    /// The product's test for the file that the target's settings name.
    of_settings: Option<Vec<String>>,
    /// The configuration files in those settings.
    files: Vec<PathBuf>,
}

impl Service {
    async fn read(attempt: &Attempt<'_>, unit: Option<&Template>) -> Result<Self, ActionError> {
        let name = unit_of(unit, attempt.env).map_err(Invalid)?;
        let mut service = Self::default();
        if let Some(name) = name.as_deref().filter(|_| systemd::is_booted()) {
            let systemd = Systemd::new(command::runner(&attempt.stop));
            let shown = systemd
                .show_one(systemd_unit::checked_name(name)?, PROPERTIES)
                .await;
            let unit = shown.map_err(|e| Failed(format!("failed to read the unit {name}: {e}")))?;
            service = blocking(move || Ok(Self::from_unit(unit))).await?;
        }
        if name.is_none_or(|name| is_the_target(&name, attempt.env)) {
            let settings = target_settings(attempt.env);
            let mut products = [("nginx", "-c"), ("haproxy", "-f")].into_iter();
            service.of_settings = products.find_map(|(product, option)| {
                let file = settings.get(&format!("{product}_conf"))?.as_str()?;
                product_test::command_for(product, &[option.to_owned(), file.to_owned()])
            });
            let files = settings
                .iter()
                .filter(|(key, _)| key.ends_with("_conf") || *key == "config_path");
            service.files = files
                .filter_map(|(_, file)| Some(file.as_str()?.into()))
                .collect();
        }
        Ok(service)
    }

    /// Reads a unit's environment files. This blocks.
    fn from_unit(unit: Properties) -> Self {
        // Such a unit has files or a user that exist only inside it.
        let has = |property| !matches!(unit.get(property), "" | "no");
        if ["DynamicUser", "RootDirectory", "RootImage"]
            .into_iter()
            .any(has)
        {
            return Self::default();
        }
        Self {
            variables: exec_start::variables(&unit),
            of_unit: product_test::of_unit(&unit),
            unit,
            ..Self::default()
        }
    }

    /// Returns the product's own test, in the unit's directory and environment.
    fn built_in(&self) -> Option<ConfigTest> {
        let Some(argv) = self.of_unit.clone() else {
            return Some(self.test(self.of_settings.clone()?));
        };
        let directory = Path::new(
            self.unit
                .get("WorkingDirectory")
                .trim_start_matches(['!', '-']),
        );
        let directory = Some(directory)
            .filter(|d| d.is_absolute() && hale_host::path::metadata(d).is_ok_and(|m| m.is_dir()));
        Some(ConfigTest {
            argv,
            directory: directory.map(Path::to_owned).unwrap_or_default(),
            files: exec_start::environment_paths(&self.unit)
                .map(PathBuf::from)
                .collect(),
            related: vec![],
            unit: self.unit.clone(),
            is_units_own: true,
            env: exec_start::environment(&self.unit),
        })
    }

    /// Returns the test that runs a given command.
    fn test(&self, argv: Vec<String>) -> ConfigTest {
        let product = |argv: &[String]| KnownTest::of(argv).map(|known| known.program);
        let mut test = ConfigTest {
            argv,
            ..ConfigTest::default()
        };
        let own = self.of_unit.as_ref().or(self.of_settings.as_ref());
        match product(&test.argv) {
            // An unknown program may read any of the service's files.
            None => {
                test.files.clone_from(&self.files);
                test.related.extend(own.cloned());
                test.unit = self.unit.clone();
            }
            same if same == own.and_then(|argv| product(argv)) => {
                let is_own = |word: &String| {
                    !word.contains('/') || own.is_some_and(|own| own.contains(word))
                };
                test.is_units_own = self.of_unit.is_some() && test.argv.iter().all(is_own);
                test.unit = self.unit.clone();
            }
            Some(_) => {}
        }
        test
    }
}

fn untested(why: &str) -> ActionResult {
    let result = json!({"tested": false, "valid": true, "output": ""});
    ActionResult::success(result, format!("the configuration was not tested: {why}"))
}

fn verdict(test: &ConfigTest, prepared: &Prepared, output: &Output) -> Tried {
    let program = test.argv.first().map_or("", String::as_str);
    if output.was_stopped {
        return Err(Interrupted(format!("`{program}` was interrupted")));
    }
    let text = format!("{}\n{}", output.stderr.trim(), output.stdout.trim());
    let text = cut(&hale_model::redact::text(text.trim()), MAX_OUTPUT_BYTES);
    let valid = output.exit == Some(0);
    let result = json!({"tested": true, "valid": valid, "output": text});
    let user = prepared
        .user
        .as_ref()
        .map(|user| format!(" (tested as {user})"))
        .unwrap_or_default();
    if valid {
        return Ok(ActionResult::success(
            result,
            format!("`{program}` accepts the configuration{user}"),
        ));
    }
    if let Some(path) = missing_runtime_directory(&test.unit, &text) {
        return Ok(untested(&format!("{path} exists only while the unit runs")));
    }
    let reason = cut(&text, MAX_MESSAGE_BYTES).replace('\n', "; ");
    if let Some(rule) = lacking_rights(prepared, &text) {
        return Err(Failed(format!(
            "`{program}` could not test the configuration: {rule}: {reason}"
        )));
    }
    Ok(ActionResult::failed(
        result,
        format!("`{program}` rejects the configuration{user}: {reason}"),
    ))
}

/// Explains a failure that may only show that the test's account has fewer rights than the service.
fn lacking_rights(prepared: &Prepared, output: &str) -> Option<String> {
    let (user, file) = (
        prepared.user.as_ref()?,
        prepared.controlled_file.as_ref()?.display(),
    );
    let output = output.to_lowercase();
    (output.contains("permission denied") || output.contains("not permitted")).then(|| {
        format!("the test ran as {user}, who controls {file}; it runs as root once only root can change the configuration")
    })
}

/// Returns a `RuntimeDirectory=` that the output mentions and that systemd has removed.
fn missing_runtime_directory(unit: &Properties, output: &str) -> Option<String> {
    let mut paths = unit
        .list("RuntimeDirectory")
        .map(|name| format!("/run/{name}"));
    paths.find(|path| output.contains(path) && hale_host::path::is_absent(path))
}

fn is_installed(program: &str, search_path: Option<&String>) -> bool {
    let mut directories = search_path.into_iter().flat_map(|path| path.split(':'));
    directories.any(|directory| hale_host::path::is_file(Path::new(directory).join(program)))
}
