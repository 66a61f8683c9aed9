//! The step types that control a service, read the journal, run a script, or change the host
//! reversibly.

use super::Action;
use crate::expr::{Env, Template};
use hale_model::Digest;
use serde::Serialize;
use serde_json::Value;
use std::time::Duration;

/// A `service` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ServiceStep {
    /// The operation.
    pub operation: ServiceOperation,
    /// A unit to use instead of the target's.
    pub unit: Option<Template>,
    /// With `test_config`: a command to use instead of the configured or built-in one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub argv: Vec<Template>,
}

/// The operation of a `service` step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ServiceOperation {
    /// Starts the service.
    Start,
    /// Stops the service.
    Stop,
    /// Stops and starts the service.
    Restart,
    /// Reloads its configuration.
    Reload,
    /// Tests its configuration. This is read-only.
    TestConfig,
}

/// The means by which a `service` step controls its service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Control {
    /// A systemd unit.
    Unit(String),
    /// A configured command.
    Command(Vec<String>),
}

impl ServiceStep {
    /// Returns the unit, or else the configured command for the operation.
    ///
    /// # Errors
    /// If there is neither, or `unit` has no value.
    pub fn control(&self, env: &Env) -> Result<Control, String> {
        if let Some(unit) = unit_of(self.unit.as_ref(), env)? {
            return Ok(Control::Unit(unit));
        }
        self.command(env).map(Control::Command).ok_or_else(|| {
            let other = self.command_key().map(|key| format!(" or `{key}`"));
            let other = other.unwrap_or_default();
            format!("the service has no `unit`{other}; set it under `[services.NAME]`")
        })
    }

    /// Returns the configured command for the operation, unless the step is about another unit.
    pub fn command(&self, env: &Env) -> Option<Vec<String>> {
        let key = self.command_key()?;
        let settings = crate::target_settings(env);
        let command = settings.get(key)?;
        if self.unit.is_some() && !is_the_target(&unit_of(self.unit.as_ref(), env).ok()??, env) {
            return None;
        }
        let argv: Vec<String> = serde_json::from_value(command.clone()).ok()?;
        (!argv.is_empty()).then_some(argv)
    }

    fn command_key(&self) -> Option<&'static str> {
        match self.operation {
            ServiceOperation::Start | ServiceOperation::Restart => Some("restart_command"),
            ServiceOperation::Reload => Some("reload_command"),
            ServiceOperation::TestConfig => Some("config_test"),
            ServiceOperation::Stop => None,
        }
    }
}

/// Returns the unit that a step names, or else the target's.
///
/// # Errors
/// If the template has no value.
pub fn unit_of(named: Option<&Template>, env: &Env) -> Result<Option<String>, String> {
    if let Some(unit) = named {
        return unit.render_text(env).map(Some).map_err(|e| e.to_string());
    }
    let settings = crate::target_settings(env);
    let unit = settings.get("unit").and_then(Value::as_str);
    Ok(unit.filter(|unit| !unit.is_empty()).map(str::to_owned))
}

/// Returns whether a unit is the target's, so that the target's settings describe it.
pub fn is_the_target(unit: &str, env: &Env) -> bool {
    let own = unit_of(None, env).unwrap_or_default();
    own.is_some_and(|own| crate::facts::is_same_unit(&own, unit))
}

/// A `journal` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct JournalStep {
    /// A unit to use instead of the target's.
    pub unit: Option<Template>,
    /// Whether to read the kernel's messages instead of a unit's.
    pub kernel: bool,
    /// The maximum age of an entry.
    pub since: Duration,
    /// The lowest priority, as a syslog name.
    pub priority: Option<String>,
    /// A regular expression that a line must match.
    pub pattern: Option<String>,
    /// The maximum number of lines in the result.
    pub limit: u32,
}

/// A `script` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ScriptStep {
    /// The name of a [built-in script](crate::scripts).
    pub script: String,
    /// The hash of its text. It makes the text part of the playbook's digest.
    pub sha256: Digest,
    /// Its arguments.
    pub args: Vec<Template>,
}

/// A `file` step that rolls itself back.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PathStep {
    /// An absolute path, or a list of them.
    pub path: Template,
    /// The change.
    #[serde(flatten)]
    pub operation: PathOperation,
}

/// The change of a [`PathStep`].
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "operation")]
pub enum PathOperation {
    /// Sets the owner.
    Owner {
        /// `USER`, `USER:GROUP`, `USER:` or `:GROUP`, as for `chown`.
        owner: Template,
        /// Whether to include everything below a directory.
        recursive: bool,
        /// The maximum number of changes.
        limit: u32,
    },
    /// Sets the permissions.
    Mode {
        /// An octal or symbolic mode.
        mode: Template,
        /// Whether to include everything below a directory.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        recursive: bool,
        /// The maximum number of changes.
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<u32>,
    },
    /// Ensures that a directory exists.
    Directory {
        /// Its owner.
        owner: Option<Template>,
        /// Its mode.
        mode: Option<Template>,
    },
    /// Renames a file or directory.
    MoveAside {
        /// The directory to move it to, instead of its own.
        #[serde(skip_serializing_if = "Option::is_none")]
        to: Option<Template>,
    },
    /// Replaces lines.
    Edit {
        /// A regular expression that selects the lines.
        pattern: Template,
        /// Their replacement.
        line: Template,
        /// Whether to append the line if none matches.
        append: bool,
        /// A command that must succeed afterwards.
        validate: Vec<Template>,
    },
    /// Replaces the matches of a regular expression in the whole text.
    Replace {
        /// The regular expression.
        pattern: Template,
        /// The replacement, in which `\1` is the first group.
        replacement: Template,
        /// A command that must succeed afterwards.
        validate: Vec<Template>,
    },
    /// Creates a file or replaces its content.
    Write {
        /// The content.
        content: Template,
        /// Its owner.
        owner: Option<Template>,
        /// Its mode.
        mode: Option<Template>,
        /// A command that must succeed afterwards.
        validate: Vec<Template>,
    },
    /// Creates a file from others.
    Copy {
        /// The files to join.
        source: Vec<Template>,
        /// Its owner.
        owner: Option<Template>,
        /// Its mode.
        mode: Option<Template>,
        /// A command that must succeed afterwards.
        validate: Vec<Template>,
    },
    /// Creates or replaces a symbolic link.
    Symlink {
        /// What it points to.
        target: Template,
    },
}

/// A `sysctl` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct SysctlStep {
    /// The kernel parameter.
    pub key: Template,
    /// Its new value. Without one, the step is read-only.
    pub value: Option<Template>,
}

/// A `link` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct LinkStep {
    /// The network interface.
    pub interface: Template,
    /// The operation.
    #[serde(flatten)]
    pub operation: LinkOperation,
}

/// The operation of a `link` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "operation")]
pub enum LinkOperation {
    /// Reads the state.
    Check,
    /// Sets the interface up.
    Up,
    /// Sets the interface down.
    Down,
    /// Sets the MTU.
    SetMtu {
        /// The MTU in bytes.
        mtu: Template,
    },
}

/// A `mount` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct MountStep {
    /// The mount point.
    pub path: Template,
    /// The operation.
    pub operation: MountOperation,
}

/// The operation of a `mount` step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MountOperation {
    /// Reads the state.
    Check,
    /// Mounts the file system as `/etc/fstab` specifies.
    Mount,
    /// Makes a read-only mount writable.
    RemountRw,
}

impl PathStep {
    /// Returns the command that must succeed after the change. It may be empty.
    pub fn validator(&self) -> &[Template] {
        match &self.operation {
            PathOperation::Edit { validate, .. }
            | PathOperation::Replace { validate, .. }
            | PathOperation::Write { validate, .. }
            | PathOperation::Copy { validate, .. } => validate,
            _ => &[],
        }
    }

    /// Returns the step's templates.
    pub fn templates(&self) -> Vec<&Template> {
        let mut all = vec![&self.path];
        match &self.operation {
            PathOperation::Owner { owner: one, .. }
            | PathOperation::Mode { mode: one, .. }
            | PathOperation::Symlink { target: one } => all.push(one),
            PathOperation::Directory { owner, mode } => all.extend(owner.iter().chain(mode)),
            PathOperation::MoveAside { to } => all.extend(to),
            PathOperation::Edit {
                pattern, line: new, ..
            }
            | PathOperation::Replace {
                pattern,
                replacement: new,
                ..
            } => all.extend([pattern, new]),
            PathOperation::Write {
                content,
                owner,
                mode,
                ..
            } => {
                all.extend([content].into_iter().chain(owner).chain(mode));
            }
            PathOperation::Copy {
                source,
                owner,
                mode,
                ..
            } => {
                all.extend(source.iter().chain(owner).chain(mode));
            }
        }
        all.extend(self.validator());
        all
    }
}

impl LinkStep {
    /// Returns the step's templates.
    pub fn templates(&self) -> Vec<&Template> {
        match &self.operation {
            LinkOperation::SetMtu { mtu } => vec![&self.interface, mtu],
            _ => vec![&self.interface],
        }
    }
}

impl Action {
    /// Describes what the action's own rollback restores, as the source of a template. Returns
    /// `None` if the action has no rollback of its own.
    pub fn restores(&self) -> Option<String> {
        let (property, object) = match self {
            Self::MysqlQuery(step) => return step.restores(),
            Self::RedisCommand(step) => return step.restores(),
            Self::Path(step) => match step.operation {
                PathOperation::Owner { .. } => ("owner", &step.path),
                PathOperation::Mode { .. } => ("mode", &step.path),
                PathOperation::MoveAside { .. } => ("name", &step.path),
                PathOperation::Edit { .. } | PathOperation::Replace { .. } => {
                    ("content", &step.path)
                }
                _ => ("state", &step.path),
            },
            Self::Sysctl(step) if step.value.is_some() => ("value", &step.key),
            Self::Link(step) if step.operation != LinkOperation::Check => {
                ("state", &step.interface)
            }
            Self::Mount(step) if step.operation != MountOperation::Check => ("state", &step.path),
            _ => return None,
        };
        Some(format!("the previous {property} of {}", object.as_str()))
    }
}
