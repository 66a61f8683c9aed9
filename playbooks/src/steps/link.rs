//! `link`: inspects or changes a network interface.

use super::prelude::*;

pub(super) const DEFINITION: Definition =
    Definition::of::<Written>(Probing::NeedsExpect).with(check);

fields! {
    /// Inspects or changes a network interface, and rolls itself back. Result: `{up, carrier, mtu,
    /// changed}`.
    struct Written {
        /// The interface's name.
        interface: Template = must(Want::Template),
        /// The operation. Default `check`.
        operation: String = may(Want::OneOf(&["check", "up", "down", "set_mtu"])),
        /// With `set_mtu`: the MTU in bytes.
        mtu: Option<Template> = may(Want::Template),
    }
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

impl TryFrom<Written> for Action {
    type Error = String;

    fn try_from(step: Written) -> Result<Self, String> {
        Ok(Self::Link(LinkStep {
            interface: step.interface,
            operation: match step.operation.as_str() {
                "up" => LinkOperation::Up,
                "down" => LinkOperation::Down,
                "set_mtu" => LinkOperation::SetMtu {
                    mtu: required(step.mtu, "mtu")?,
                },
                _ => LinkOperation::Check,
            },
        }))
    }
}

impl StepType for LinkStep {
    fn flow(&self) -> Flow<'_> {
        let flow = Flow::new(Output::Measured).input(Use::Target, [&self.interface]);
        match &self.operation {
            LinkOperation::SetMtu { mtu } => flow.input(Use::Target, [mtu]),
            LinkOperation::Check | LinkOperation::Up | LinkOperation::Down => flow,
        }
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Host.only_if(self.operation != LinkOperation::Check)
    }

    fn effects(&self, env: &Env) -> Vec<Effect> {
        let name = words(&self.interface, env).concat();
        commands::as_change(match self.operation {
            LinkOperation::Check => return vec![],
            LinkOperation::Up => commands::like(&["ip", "link", "set", &name, "up"]),
            LinkOperation::Down | LinkOperation::SetMtu { .. } => vec![],
        })
    }

    fn restores(&self) -> Option<String> {
        let is_change = self.operation != LinkOperation::Check;
        is_change.then(|| format!("the previous state of {}", self.interface.as_str()))
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}

fn check(_: &str, node: &Node, _: &Node, findings: &mut Findings) {
    rules::only_with(node, "check", "set_mtu", &["mtu"], findings);
    if node.word("operation") == "set_mtu" {
        rules::require(node, "operation", "mtu", findings);
    }
}
