//! `value`: names the values of expressions.

use super::prelude::*;
use crate::expr::EvalError;
use crate::fields::FromNode;
use serde_json::{Map, Value};

pub(super) const DEFINITION: Definition = Definition::of::<ValueStep>(Probing::NeedsExpect);

fields! {
    /// Names the values of expressions. Result: one field per name.
    pub struct ValueStep {
        /// CEL expressions by name. Each can read the earlier ones in `result`.
        values: Vec<NamedValue> = must(Want::Map(&Want::Condition(&["result"]))),
        /// How the playbook has verified paths from a log or file. Hale then does not test them.
        #[serde(skip_serializing_if = "Option::is_none")]
        verified: Option<String> = may(LINE),
    }
}

/// One entry of a [`ValueStep`].
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct NamedValue {
    /// The field of the result.
    pub name: String,
    /// Its value.
    pub expression: Expr,
}

impl FromNode for Vec<NamedValue> {
    fn from_node(node: &Node, want: Want) -> Option<Self> {
        let entries = Vec::<(String, Expr)>::from_node(node, want)?;
        let named = |(name, expression)| NamedValue { name, expression };
        Some(entries.into_iter().map(named).collect())
    }
}

impl ValueStep {
    /// Returns the step's result.
    ///
    /// # Errors
    /// If an expression has no value.
    pub fn evaluate(&self, env: &Env) -> Result<Value, EvalError> {
        let mut result = Value::Object(Map::new());
        for NamedValue { name, expression } in &self.values {
            result[name] = expression.prepare(env)?.evaluate(&[("result", &result)])?;
        }
        Ok(result)
    }
}

impl StepType for ValueStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Values(self))
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}
