//! Estimates the cost of an expression and the size of its value before it is evaluated.
//!
//! CEL always terminates, but `[x].map(y, y + y).map(y, y + y)…` grows exponentially. Each node
//! therefore gets an upper bound on its work and size, using the actual sizes of known values. If
//! the bound is too high, the lists of loops are evaluated and each iteration is estimated.

use super::functions::WITH_PATTERN;
use super::names::{children, path, paths};
use super::{Env, to_json};
use cel::IdedExpr;
use cel::common::ast::{ComprehensionExpr, Expr, LiteralValue};
use serde_json::Value;
use std::cell::Cell;
use std::collections::BTreeMap;

/// The work limit, in values and bytes processed. It corresponds to tens of milliseconds.
const MAX_WORK: f64 = 5e6;

/// The maximum number of regular expressions in an expression. Their first compilation does not
/// count as work, because that would reduce the budget for the strings that they search.
pub(super) const MAX_PATTERNS: usize = 32;
/// The cost of compiling a pattern that may differ in each iteration: a few milliseconds at most.
const PATTERN_WORK: f64 = 2e5;
/// The worst-case cost of a search per byte, which is far above the typical cost.
const MATCH_WORK: f64 = 10.0;

/// An upper bound on a value's size: 1 for each nested value and for each byte of a string.
#[derive(Clone, Copy)]
enum Extent<'a> {
    Known(&'a Value),
    AtMost(f64),
    /// A list's number of items, and the size of each.
    List(f64, f64),
}

struct Bound<'a> {
    work: f64,
    extent: Extent<'a>,
}

type Locals<'a> = [(&'a str, &'a Value)];
/// Evaluates a part of the expression.
type Resolve<'a> = &'a dyn Fn(&IdedExpr, &Locals<'_>) -> Result<cel::Value, String>;

struct Scope<'a> {
    env: &'a Env,
    /// Further variables with known values, innermost last.
    locals: Vec<(&'a str, &'a Value)>,
    /// The number of `locals` that no loop binds.
    given: usize,
    /// The sizes of the macro variables whose values are not known.
    bound: BTreeMap<String, f64>,
    /// While loops are measured: how to evaluate their lists, and the work spent on measuring.
    measure: Option<(Resolve<'a>, &'a Cell<f64>)>,
}

/// Checks that evaluating `tree` stays within the work limit.
pub(super) fn check(
    tree: &IdedExpr,
    env: &Env,
    locals: &Locals<'_>,
    resolve: Resolve<'_>,
) -> Result<(), String> {
    let spent = Cell::new(0.0);
    let fits = |measure| {
        let mut scope = Scope {
            env,
            locals: locals.to_vec(),
            given: locals.len(),
            bound: BTreeMap::new(),
            measure,
        };
        let bounded = estimate(tree, &mut scope);
        bounded.work + bounded.extent.size() <= MAX_WORK
    };
    if fits(None) || fits(Some((resolve, &spent))) {
        return Ok(());
    }
    Err("evaluation could take too long; iterate over less data or avoid nested loops".into())
}

/// Returns the number of calls that take a regular expression.
pub(super) fn patterns(tree: &IdedExpr) -> usize {
    let is_one = matches!(&tree.expr, Expr::Call(call) if WITH_PATTERN.contains(&&*call.func_name));
    usize::from(is_one) + children(tree).into_iter().map(patterns).sum::<usize>()
}

impl Extent<'_> {
    fn size(self) -> f64 {
        match self {
            Self::Known(value) => size(value),
            Self::AtMost(n) => n,
            Self::List(items, each) => 1.0 + items * each,
        }
    }

    /// Returns the number of items and the size of the largest.
    fn items(self) -> (f64, f64) {
        match self {
            Self::Known(Value::Array(items)) => (
                items.len() as f64,
                items.iter().map(size).fold(0.0, f64::max),
            ),
            Self::Known(Value::Object(fields)) => (
                fields.len() as f64,
                fields.keys().map(|k| k.len() as f64).fold(1.0, f64::max),
            ),
            Self::List(items, each) => (items, each),
            other => (other.size(), other.size()),
        }
    }
}

fn size(value: &Value) -> f64 {
    1.0 + match value {
        Value::String(s) => s.len() as f64,
        Value::Array(items) => items.iter().map(size).sum(),
        Value::Object(fields) => fields.iter().map(|(k, v)| k.len() as f64 + size(v)).sum(),
        _ => 0.0,
    }
}

fn estimate<'a>(tree: &IdedExpr, scope: &mut Scope<'a>) -> Bound<'a> {
    if let Some(found) = path(tree) {
        let extent = scope.extent(&found);
        return Bound {
            work: found.len() as f64,
            extent,
        };
    }
    match &tree.expr {
        Expr::Literal(literal) => Bound {
            work: 1.0,
            extent: Extent::AtMost(literal_size(literal)),
        },
        Expr::Comprehension(c) => {
            estimate_iterations(c, scope).unwrap_or_else(|| estimate_loop(c, scope))
        }
        // A member is no larger than the value that contains it.
        Expr::Select(select) => estimate(&select.operand, scope),
        Expr::Call(call) if WITH_PATTERN.contains(&&*call.func_name) => {
            estimate_match(tree, call.func_name != "matches", scope)
        }
        _ => {
            let (mut work, mut size, mut last) = (1.0, 32.0, 1.0);
            for part in children(tree) {
                let part = estimate(part, scope);
                last = part.extent.size();
                work += part.work + last;
                size += last;
            }
            let growth = match &tree.expr {
                Expr::Call(call) => match call.func_name.as_str() {
                    "replace" | "join" => last + 1.0,
                    "split" | "quoteRegex" => 2.0,
                    _ => 1.0,
                },
                _ => 1.0,
            };
            let extent = Extent::AtMost(size * growth);
            Bound { work, extent }
        }
    }
}

fn estimate_match<'a>(tree: &IdedExpr, returns_text: bool, scope: &mut Scope<'a>) -> Bound<'a> {
    let parts = children(tree);
    let (mut work, mut size) = (1.0, 0.0);
    for part in &parts {
        let part = estimate(part, scope);
        size += part.extent.size();
        work += part.work + MATCH_WORK * part.extent.size();
    }
    let is_loop_variable = |read: &Vec<String>| {
        let mut of_loops = scope.locals.iter().skip(scope.given);
        scope.bound.contains_key(&read[0]) || of_loops.any(|(name, _)| *name == read[0])
    };
    if parts
        .last()
        .is_some_and(|pattern| paths(pattern).iter().any(is_loop_variable))
    {
        work += PATTERN_WORK;
    }
    let extent = Extent::AtMost(if returns_text { 2.0 * size } else { 1.0 });
    Bound { work, extent }
}

/// Estimates a loop from its actual items. Returns `None` if they cannot be computed cheaply.
fn estimate_iterations<'a>(c: &ComprehensionExpr, scope: &mut Scope<'a>) -> Option<Bound<'a>> {
    let (resolve, spent) = scope.measure?;
    let is_unknown = |read: &Vec<String>| scope.bound.contains_key(&read[0]);
    if spent.get() > MAX_WORK
        || c.iter_var2.is_some()
        || paths(&c.iter_range).iter().any(is_unknown)
    {
        return None;
    }
    let range = estimate(&c.iter_range, scope);
    let (mut work, mut size) = (range.work + range.extent.size(), 1.0);
    let is_affordable = |more: f64| {
        spent.set(spent.get() + more);
        spent.get() <= MAX_WORK
    };
    let too_much = Bound {
        work: f64::INFINITY,
        extent: Extent::AtMost(1.0),
    };
    if !is_affordable(work) {
        return Some(too_much);
    }
    let items = match resolve(&c.iter_range, &scope.locals).map(|list| to_json(&list)) {
        Ok(Ok(Value::Array(items))) => items,
        Ok(Ok(Value::Object(fields))) => fields.into_iter().map(|(key, _)| key.into()).collect(),
        // The loop does not run then. Inside an outer loop, the cause may be a type lost in JSON.
        Err(_) if scope.locals.len() == scope.given => vec![],
        _ => return None,
    };
    for item in &items {
        let mut iteration = Scope {
            locals: [&scope.locals[..], &[(c.iter_var.as_str(), item)]].concat(),
            bound: scope.bound.clone(),
            ..*scope
        };
        iteration.bound.remove(&c.iter_var);
        iteration.bound.insert(c.accu_var.clone(), 1.0);
        let step = estimate(&c.loop_step, &mut iteration);
        let more = estimate(&c.loop_cond, &mut iteration).work + step.work;
        // Inner loops are already counted, and estimating is cheaper than evaluating.
        if !is_affordable(more / 8.0) {
            return Some(too_much);
        }
        (work, size) = (work + more, size + step.extent.size());
    }
    let is_list = matches!(c.accu_init.expr, Expr::List(_));
    let extent = Extent::AtMost(if is_list { size } else { 1.0 });
    Some(Bound { work, extent })
}

fn estimate_loop<'a>(c: &ComprehensionExpr, scope: &mut Scope<'a>) -> Bound<'a> {
    let range = estimate(&c.iter_range, scope);
    let (iterations, item) = range.extent.items();
    let shadowed = scope.bound.clone();
    scope.bound.insert(c.iter_var.clone(), item);
    if let Some(second) = &c.iter_var2 {
        scope.bound.insert(second.clone(), item);
    }
    // The accumulator grows by one step's value per iteration.
    scope.bound.insert(c.accu_var.clone(), 1.0);
    let step = estimate(&c.loop_step, scope);
    let iteration = estimate(&c.loop_cond, scope).work + step.work;
    scope.bound = shadowed;
    let each = step.extent.size();
    // `filter` and `map` collect one item per iteration.
    let is_list = matches!(c.accu_init.expr, Expr::List(_));
    Bound {
        work: range.work + range.extent.size() + iterations * iteration,
        extent: match is_list {
            true => Extent::List(iterations, each),
            false => Extent::AtMost(1.0 + iterations * each),
        },
    }
}

fn literal_size(literal: &LiteralValue) -> f64 {
    1.0 + match literal {
        LiteralValue::String(s) => s.inner().len() as f64,
        LiteralValue::Bytes(b) => b.inner().len() as f64,
        _ => 0.0,
    }
}

impl<'a> Scope<'a> {
    fn extent(&self, path: &[String]) -> Extent<'a> {
        if let Some(size) = self.bound.get(&path[0]) {
            return Extent::AtMost(*size);
        }
        let local = self.locals.iter().rfind(|(name, _)| *name == path[0]);
        let mut found = local.map(|(_, value)| *value).or(self.env.get(&path[0]));
        for name in &path[1..] {
            found = found.and_then(|v| v.get(name));
        }
        found.map_or(Extent::AtMost(1.0), Extent::Known)
    }
}
