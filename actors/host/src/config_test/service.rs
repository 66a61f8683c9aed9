//! Finds and runs the configuration test of a service.

use super::{ConfigTest, Prepared, exec_start, product_test};
use crate::ReadError::{self, Unreadable};
use crate::command::inherited_env;
use crate::{Output, Properties, Runner, Systemd, systemd};
use hale_model::config_test::KnownTest;
use serde_json::{Map, Value};
use std::path::{Path, PathBuf};

const PROPERTIES: &str = "Id,ExecStart,Environment,EnvironmentFiles,User,Group,DynamicUser,\
    AmbientCapabilities,RootDirectory,RootImage,RuntimeDirectory,WorkingDirectory";
const MAX_OUTPUT_BYTES: usize = 8 << 10;
const MAX_MESSAGE_BYTES: usize = 1000;

/// The result of a configuration test.
#[derive(Debug, Clone)]
pub struct Verdict {
    /// Whether the test accepts the configuration; `None` if it was not tested.
    pub is_valid: Option<bool>,
    /// The redacted output.
    pub output: String,
    /// The result in one line.
    pub message: String,
}

/// What is known about the configuration of a service.
#[derive(Default)]
pub struct Service {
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
    /// Reads a service's unit, if it has one. `settings` are the service's own, or empty.
    ///
    /// # Errors
    /// If systemd does not report the unit.
    pub async fn read(
        unit: Option<&str>,
        settings: &Map<String, Value>,
        runner: Runner,
    ) -> Result<Self, ReadError> {
        let mut service = Self::default();
        if let Some(name) = unit.filter(|_| systemd::is_booted()) {
            let shown = Systemd::new(runner).show_one(name, PROPERTIES).await;
            let unit =
                shown.map_err(|e| Unreadable(format!("failed to read the unit {name}: {e}")))?;
            service = tokio::task::spawn_blocking(move || Self::from_unit(unit)).await?;
        }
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
        Ok(service)
    }

    /// Runs the given test, or else the product's own.
    ///
    /// # Errors
    /// If the test must not or cannot run, or lacks the rights for a verdict.
    pub async fn run(
        self,
        given: Option<Vec<String>>,
        runner: Runner,
    ) -> Result<Verdict, ReadError> {
        let is_given = given.is_some();
        let Some(test) = given
            .map(|argv| self.test(argv))
            .or_else(|| self.built_in())
        else {
            return Ok(untested("no test is known for this service"));
        };
        let mut env = inherited_env();
        if !is_given && test.is_units_own {
            env.extend(self.variables);
        }
        let program = test.argv.first().map_or("", String::as_str);
        if !is_installed(program, env.get("PATH")) {
            return match is_given {
                true => Err(Unreadable(format!(
                    "the configuration test `{program}` is not installed"
                ))),
                false => Ok(untested(&format!("`{program}` is not installed"))),
            };
        }
        let prepared = test
            .prepare()
            .await
            .map_err(|e| ReadError::Denied(e.to_string()))?;
        let mut runner = runner.cwd(Path::new("/").join(&test.directory));
        // The program that drops privileges starts as root, so it must not get the unit's variables.
        if prepared.user.is_none() {
            runner = runner.env(env);
        }
        let output = runner.run(&prepared.argv).await?;
        verdict(&test, &prepared, &output)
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
            .filter(|d| d.is_absolute() && crate::path::metadata(d).is_ok_and(|m| m.is_dir()));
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
    pub fn test(&self, argv: Vec<String>) -> ConfigTest {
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

fn untested(why: &str) -> Verdict {
    Verdict {
        is_valid: None,
        output: String::new(),
        message: format!("the configuration was not tested: {why}"),
    }
}

fn verdict(test: &ConfigTest, prepared: &Prepared, output: &Output) -> Result<Verdict, ReadError> {
    let program = test.argv.first().map_or("", String::as_str);
    if output.was_stopped {
        return Err(ReadError::TimedOut(format!("`{program}` was interrupted")));
    }
    let text = format!("{}\n{}", output.stderr.trim(), output.stdout.trim());
    let mut text = hale_model::redact::text(text.trim()).into_owned();
    text.truncate(text.floor_char_boundary(MAX_OUTPUT_BYTES));
    let reason = text[..text.floor_char_boundary(MAX_MESSAGE_BYTES)].replace('\n', "; ");
    let user = prepared
        .user
        .as_ref()
        .map(|user| format!(" (tested as {user})"));
    let (is_valid, user) = (output.exit == Some(0), user.unwrap_or_default());
    let message = if is_valid {
        format!("`{program}` accepts the configuration{user}")
    } else if let Some(path) = missing_runtime_directory(&test.unit, &text) {
        return Ok(untested(&format!("{path} exists only while the unit runs")));
    } else if let Some(rule) = lacking_rights(prepared, &text) {
        return Err(ReadError::Denied(format!(
            "`{program}` could not test the configuration: {rule}: {reason}"
        )));
    } else {
        format!("`{program}` rejects the configuration{user}: {reason}")
    };
    Ok(Verdict {
        is_valid: Some(is_valid),
        output: text,
        message,
    })
}

/// Explains a failure that may only show that the test's account has fewer rights than the service.
pub fn lacking_rights(prepared: &Prepared, output: &str) -> Option<String> {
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
    paths.find(|path| output.contains(path) && crate::path::is_absent(path))
}

fn is_installed(program: &str, search_path: Option<&String>) -> bool {
    let mut directories = search_path.into_iter().flat_map(|path| path.split(':'));
    directories.any(|directory| crate::path::is_file(Path::new(directory).join(program)))
}
