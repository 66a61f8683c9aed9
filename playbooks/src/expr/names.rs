//! Finds the variables that an expression reads, and rejects unsupported CEL syntax.

use cel::IdedExpr;
use cel::common::ast::{ComprehensionExpr, EntryExpr, Expr, LiteralValue, operators};
use std::collections::BTreeSet;

/// Rejects protobuf message literals and incomplete syntax trees.
pub(super) fn check(tree: &IdedExpr) -> Result<(), &'static str> {
    match &tree.expr {
        Expr::Unspecified => return Err("the expression is incomplete"),
        Expr::Struct(_) => return Err("message literals are not supported; use a map"),
        Expr::Map(map) => {
            let is_field = |e: &EntryExpr| matches!(e, EntryExpr::StructField(_));
            if map.entries.iter().any(|e| is_field(&e.expr)) {
                return Err("message literals are not supported; use a map");
            }
        }
        _ => {}
    }
    children(tree).into_iter().try_for_each(check)
}

/// Returns the full path of each free variable: `a.b["c"]` is `["a", "b", "c"]`.
pub(super) fn paths(tree: &IdedExpr) -> BTreeSet<Vec<String>> {
    let mut found = BTreeSet::new();
    collect(tree, &mut vec![], &mut found);
    found
}

fn collect(tree: &IdedExpr, bound: &mut Vec<String>, found: &mut BTreeSet<Vec<String>>) {
    if let Some(path) = path(tree) {
        if !bound.contains(&path[0]) {
            found.insert(path);
        }
        return;
    }
    if let Expr::Comprehension(c) = &tree.expr {
        collect(&c.iter_range, bound, found);
        let before = bound.len();
        bound.extend([c.iter_var.clone(), c.accu_var.clone()]);
        bound.extend(c.iter_var2.clone());
        for inner in body(c) {
            collect(inner, bound, found);
        }
        bound.truncate(before);
        return;
    }
    for child in children(tree) {
        collect(child, bound, found);
    }
}

/// Returns the path of a chain of member accesses and constant string indices.
pub(super) fn path(tree: &IdedExpr) -> Option<Vec<String>> {
    match &tree.expr {
        Expr::Ident(name) => Some(vec![name.trim_start_matches('.').to_owned()]),
        Expr::Select(select) => {
            let mut path = path(&select.operand)?;
            path.push(select.field.clone());
            Some(path)
        }
        Expr::Call(call) => match (call.func_name.as_str(), call.args.as_slice()) {
            (operators::INDEX | operators::OPT_INDEX | operators::OPT_SELECT, [of, key]) => {
                let Expr::Literal(LiteralValue::String(key)) = &key.expr else {
                    return None;
                };
                let mut path = path(of)?;
                path.push(key.inner().to_owned());
                Some(path)
            }
            _ => None,
        },
        _ => None,
    }
}

/// Returns the regular expressions that are written as literals.
pub(super) fn patterns(tree: &IdedExpr) -> Vec<String> {
    let parts = children(tree);
    let mut found: Vec<String> = parts.iter().flat_map(|part| patterns(part)).collect();
    if let Expr::Call(call) = &tree.expr
        && super::functions::WITH_PATTERN.contains(&&*call.func_name)
        && let Some(Expr::Literal(LiteralValue::String(text))) = parts.last().map(|p| &p.expr)
    {
        found.push(text.inner().to_owned());
    }
    found
}

/// Returns the path and the literal of each `path == 'a'`, `path != 'a'` and `path in ['a']`.
pub(super) fn comparisons(tree: &IdedExpr) -> Vec<(Vec<String>, String)> {
    let mut found: Vec<_> = children(tree).into_iter().flat_map(comparisons).collect();
    if let Expr::Call(call) = &tree.expr
        && [operators::EQUALS, operators::NOT_EQUALS, operators::IN].contains(&&*call.func_name)
        && let [left, right] = call.args.as_slice()
        && let Some(path) = path(left)
    {
        let values = match &right.expr {
            Expr::List(list) => list.elements.as_slice(),
            _ => std::slice::from_ref(right),
        };
        for value in values {
            if let Expr::Literal(LiteralValue::String(text)) = &value.expr {
                found.push((path.clone(), text.inner().to_owned()));
            }
        }
    }
    found
}

fn body(c: &ComprehensionExpr) -> [&IdedExpr; 4] {
    [&c.accu_init, &c.loop_cond, &c.loop_step, &c.result]
}

/// Returns the direct subexpressions.
pub(super) fn children(tree: &IdedExpr) -> Vec<&IdedExpr> {
    match &tree.expr {
        Expr::Call(call) => call
            .target
            .as_deref()
            .into_iter()
            .chain(&call.args)
            .collect(),
        Expr::Comprehension(c) => std::iter::once(&c.iter_range).chain(body(c)).collect(),
        Expr::List(list) => list.elements.iter().collect(),
        Expr::Map(map) => map.entries.iter().flat_map(|e| entry(&e.expr)).collect(),
        Expr::Struct(s) => s.entries.iter().flat_map(|e| entry(&e.expr)).collect(),
        Expr::Select(select) => vec![&select.operand],
        Expr::Ident(_) | Expr::Literal(_) | Expr::Unspecified => vec![],
    }
}

fn entry(entry: &EntryExpr) -> Vec<&IdedExpr> {
    match entry {
        EntryExpr::StructField(field) => vec![&field.value],
        EntryExpr::MapEntry(entry) => vec![&entry.key, &entry.value],
    }
}
