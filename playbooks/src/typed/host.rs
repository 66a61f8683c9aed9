//! Parses the step types of [`crate::language::host`], and derives their rollback steps.

use super::{DEFAULT_TIMEOUT, flag, needed, one_or_more, span, template, templates, text, whole};
use crate::expr::Template;
use crate::language::host::{
    JournalStep, LinkOperation, LinkStep, MountOperation, MountStep, PathOperation, PathStep,
    ScriptStep, ServiceOperation, ServiceStep, SysctlStep,
};
use crate::language::{Action, FailAction, Step};
use crate::node::Node;
use hale_model::Digest;
use std::time::Duration;

const DEFAULT_JOURNAL_AGE: Duration = Duration::from_secs(300);

/// Returns the action, or `None` if the step has another type or operation.
pub(super) fn action(node: &Node) -> Result<Option<Action>, String> {
    let operation = text(node, "operation").unwrap_or_default();
    let required = |name| needed(template(node, name), name);
    Ok(Some(
        match text(node, "type").unwrap_or_default().as_str() {
            "service" => Action::Service(service(node, &operation)),
            "journal" => Action::Journal(JournalStep {
                unit: template(node, "unit"),
                kernel: flag(node, "kernel").unwrap_or(false),
                since: span(node, "since").unwrap_or(DEFAULT_JOURNAL_AGE),
                priority: text(node, "priority"),
                pattern: text(node, "pattern"),
                limit: whole(node, "limit").unwrap_or(100),
            }),
            "script" => {
                let script = text(node, "script").unwrap_or_default();
                let source = needed(crate::scripts::text(&script), "script")?;
                Action::Script(ScriptStep {
                    script,
                    sha256: Digest::of(source.as_bytes()),
                    args: templates(node.get("args")),
                })
            }
            "file" => match path_operation(node, &operation)? {
                Some(operation) => Action::Path(PathStep {
                    path: required("path")?,
                    operation,
                }),
                None => return Ok(None),
            },
            "sysctl" => Action::Sysctl(SysctlStep {
                key: required("key")?,
                value: template(node, "value"),
            }),
            "link" => Action::Link(LinkStep {
                interface: required("interface")?,
                operation: match operation.as_str() {
                    "up" => LinkOperation::Up,
                    "down" => LinkOperation::Down,
                    "set_mtu" => LinkOperation::SetMtu {
                        mtu: required("mtu")?,
                    },
                    _ => LinkOperation::Check,
                },
            }),
            "mount" => Action::Mount(MountStep {
                path: required("path")?,
                operation: match operation.as_str() {
                    "mount" => MountOperation::Mount,
                    "remount_rw" => MountOperation::RemountRw,
                    _ => MountOperation::Check,
                },
            }),
            _ => return Ok(None),
        },
    ))
}

fn service(node: &Node, operation: &str) -> ServiceStep {
    ServiceStep {
        operation: match operation {
            "start" => ServiceOperation::Start,
            "stop" => ServiceOperation::Stop,
            "restart" => ServiceOperation::Restart,
            "reload" => ServiceOperation::Reload,
            _ => ServiceOperation::TestConfig,
        },
        unit: template(node, "unit"),
        argv: one_or_more(node.get("argv")),
    }
}

fn path_operation(node: &Node, operation: &str) -> Result<Option<PathOperation>, String> {
    let required = |name| needed(template(node, name), name);
    let (owner, mode) = (template(node, "owner"), template(node, "mode"));
    let validate = templates(node.get("validate"));
    Ok(Some(match operation {
        "owner" => PathOperation::Owner {
            owner: required("owner")?,
            recursive: flag(node, "recursive").unwrap_or(false),
            limit: whole(node, "limit").unwrap_or(1000),
        },
        "mode" => PathOperation::Mode {
            mode: required("mode")?,
            recursive: flag(node, "recursive").unwrap_or(false),
            limit: whole(node, "limit"),
        },
        "directory" => PathOperation::Directory { owner, mode },
        "move_aside" => PathOperation::MoveAside {
            to: template(node, "to"),
        },
        "edit" => PathOperation::Edit {
            pattern: required("pattern")?,
            line: required("line")?,
            append: flag(node, "append").unwrap_or(false),
            validate,
        },
        "replace" => PathOperation::Replace {
            pattern: required("pattern")?,
            replacement: required("replacement")?,
            validate,
        },
        "write" => PathOperation::Write {
            content: required("content")?,
            owner,
            mode,
            validate,
        },
        "copy" => PathOperation::Copy {
            source: one_or_more(node.get("source")),
            owner,
            mode,
            validate,
        },
        "symlink" => PathOperation::Symlink {
            target: required("target")?,
        },
        _ => return Ok(None),
    }))
}

/// Returns a rollback step for each step that rolls itself back.
pub(super) fn undo_steps(root: &Node) -> Result<Vec<Step>, String> {
    let undo = |step: &Step| {
        let restores = Template::parse(&step.action.restores()?).ok()?;
        Some(Step {
            name: format!("undo_{}", step.name),
            action: Action::Undo { restores },
            reason: None,
            when: None,
            expect: None,
            timeout: step.timeout.max(DEFAULT_TIMEOUT),
            // In a rollback, this records the failure and continues with the earlier steps.
            fail_action: FailAction::Rollback,
            max_wait: Duration::ZERO,
            retries: 0,
            undoes: Some(step.name.clone()),
            impact: None,
            reverses: None,
            chosen_paths: vec![],
            ..step.clone()
        })
    };
    let nodes = root.get("steps").map_or(&[][..], Node::items);
    let fails = FailAction::Rollback;
    let mut all = vec![];
    for node in nodes {
        all.extend(undo(&super::step(node, super::Habits { fails })?));
    }
    Ok(all)
}
