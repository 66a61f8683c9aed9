//! Finds out how the value of an expression depends on the wording of messages.

use super::names::{children, path};
use cel::IdedExpr;
use cel::common::ast::{CallExpr, Expr, LiteralValue, operators as op};

/// The members of an incident and of its events that hold another program's text.
const TEXT_MEMBERS: [&str; 7] = [
    "title",
    "message",
    "template",
    "output",
    "response",
    "error",
    "application",
];
const TESTS: [&str; 5] = ["matches", "contains", "startsWith", "endsWith", "bool"];
const CONVERSIONS: [&str; 4] = ["int", "uint", "double", "size"];
const ORDERINGS: [&str; 4] = [op::LESS, op::LESS_EQUALS, op::GREATER, op::GREATER_EQUALS];

/// What a value has taken from messages. A combination of values has the greatest of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Wording {
    /// Nothing.
    #[default]
    None,
    /// It is the incident or its events, of which only some members are text.
    Record,
    /// A part of the text, such as a name, or the items that the text selects.
    Excerpt,
    /// Whether the text has certain words.
    Test,
    /// A number that was read from the text or counted in it.
    Number,
    /// A limit or a constant that the text has chosen.
    Setting,
}

impl Wording {
    /// Returns what a member of the value has taken from messages.
    pub(crate) fn member(self, name: &str) -> Self {
        match (self, name) {
            (Self::Record, "events" | "fields") => self,
            (Self::Record, _) if TEXT_MEMBERS.contains(&name) => Self::Excerpt,
            (Self::Record, _) => Self::None,
            _ => self,
        }
    }

    /// Returns what an expression has taken from messages, given that of its variables.
    pub(crate) fn of(expression: &str, variables: Variables<'_>) -> Self {
        super::tree(expression).map_or(Self::None, |tree| of_tree(&tree, variables))
    }
}

/// Returns what the variable with a path has taken from messages.
type Variables<'a> = &'a dyn Fn(&[String]) -> Wording;

fn of_tree(tree: &IdedExpr, variables: Variables<'_>) -> Wording {
    if let Some(path) = path(tree) {
        return variables(&path);
    }
    let of = |part| of_tree(part, variables);
    match &tree.expr {
        Expr::Select(select) => of(&select.operand).member(&select.field),
        Expr::Comprehension(each) => {
            let items = of(&each.iter_range);
            let step = of_tree(&each.loop_step, &|path| match path.split_first() {
                Some((name, members)) if *name == each.iter_var => {
                    members.iter().fold(items, |of, name| of.member(name))
                }
                _ => variables(path),
            });
            let selected = Some(items).filter(|items| *items != Wording::Record);
            match (step.max(selected.unwrap_or_default()), &each.accu_init.expr) {
                (Wording::Excerpt, Expr::Literal(_)) if items != Wording::None => Wording::Test,
                (result, _) => result,
            }
        }
        other => {
            let parts: Vec<_> = children(tree).into_iter().map(of).collect();
            let most = parts.iter().copied().max().unwrap_or_default();
            match (other, most) {
                (_, Wording::None | Wording::Setting) => most,
                (Expr::Call(call), _) => of_call(call, &parts, most),
                // The names of a map's members say nothing about their content.
                (Expr::Map(_), Wording::Record) => Wording::Excerpt,
                _ => most,
            }
        }
    }
}

fn of_call(call: &CallExpr, parts: &[Wording], most: Wording) -> Wording {
    let name = call.func_name.as_str();
    let is_literal = |part: &IdedExpr| matches!(part.expr, Expr::Literal(_));
    let is_comparison =
        ORDERINGS.contains(&name) || [op::EQUALS, op::NOT_EQUALS, op::IN].contains(&name);
    match (name, parts, &call.args[..]) {
        (op::INDEX | op::OPT_INDEX | op::OPT_SELECT, [of, index], [_, key]) => match &key.expr {
            Expr::Literal(LiteralValue::String(key)) => of.member(key.inner()),
            Expr::Literal(_) => *of,
            _ if *of == Wording::None && *index > Wording::Record => Wording::Setting,
            _ => most.max(Wording::Excerpt),
        },
        (op::CONDITIONAL, [test, first, second], [_, a, b]) if *test > Wording::Record => {
            // `filter` expands to a conditional whose last branch is its accumulator.
            let is_filter = matches!(&b.expr, Expr::Ident(name) if name.starts_with('@'));
            match *first.max(second) {
                _ if is_verdict(a) || is_verdict(b) => Wording::Test,
                Wording::None if !is_filter => Wording::Setting,
                branches => branches.max(Wording::Excerpt),
            }
        }
        _ if most == Wording::Record && (is_comparison || name == "size") => Wording::None,
        _ if most == Wording::Record => most,
        // Neither the presence of a name nor its place in a measured value depends on wording.
        (op::EQUALS | op::NOT_EQUALS, _, [a, b]) if path(a).is_some() && is_empty(b) => most,
        ("startsWith", [Wording::None, Wording::Excerpt], _) => most,
        // `used > 90 || has_words && used > 10` has 2 limits, and the words choose between them.
        (op::LOGICAL_OR, _, [a, b]) if limited(a).iter().any(|v| limited(b).contains(v)) => {
            Wording::Setting
        }
        _ if ORDERINGS.contains(&name) && !call.args.iter().any(is_literal) => Wording::Setting,
        _ if is_comparison || TESTS.contains(&name) => Wording::Test,
        _ if CONVERSIONS.contains(&name) => Wording::Number,
        _ => most,
    }
}

fn is_empty(part: &IdedExpr) -> bool {
    matches!(&part.expr, Expr::Literal(LiteralValue::String(text)) if text.inner().is_empty())
}

/// Returns whether a branch is `true`, `false` or `null`.
fn is_verdict(branch: &IdedExpr) -> bool {
    use LiteralValue::{Boolean, Null};
    matches!(branch.expr, Expr::Literal(Boolean(_) | Null))
}

/// Returns the variables that an expression compares with a limit.
fn limited(tree: &IdedExpr) -> Vec<Vec<String>> {
    let parts = children(tree).into_iter();
    match &tree.expr {
        Expr::Call(call) if ORDERINGS.contains(&&*call.func_name) => {
            parts.filter_map(path).collect()
        }
        _ => parts.flat_map(limited).collect(),
    }
}
