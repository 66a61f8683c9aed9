//! Parses YAML, within strict limits, into a tree with positions.
//!
//! Anchors and aliases are refused: no playbook needs them, and they allow exponential expansion.

mod edit;
mod print;

pub(crate) use print::quoted;

use crate::finding::Place;
use serde::Deserialize;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Number, Value};
use serde_saphyr::{DuplicateKeyPolicy, Location, MergeKeyPolicy, Spanned};
use std::fmt;
use std::marker::PhantomData;

/// The longest playbook, in bytes.
pub const MAX_PLAYBOOK_BYTES: usize = 256 << 10;
/// The maximum nesting depth. The language needs 7 levels.
const MAX_DEPTH: usize = 16;
/// The maximum number of values in one playbook.
const MAX_NODES: usize = 10_000;

/// A value and its position.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) at: Place,
    pub(crate) kind: Kind,
    /// Its byte offset in the source.
    offset: Option<usize>,
    /// The source of a number or boolean, if converting it to a string changes it: `+0` becomes
    /// `0`.
    pub(crate) written: Option<String>,
}

/// The value of a node.
#[derive(Debug, Clone)]
pub(crate) enum Kind {
    Null,
    Bool(bool),
    Number(Number),
    Text(String),
    List(Vec<Node>),
    Map(Vec<(Key, Node)>),
}

/// A key of a map and its position.
#[derive(Debug, Clone)]
pub(crate) struct Key {
    pub(crate) at: Place,
    pub(crate) name: String,
}

/// Parses a document.
///
/// # Errors
/// The position and cause of a syntax error or an exceeded limit.
pub(crate) fn read(text: &str) -> Result<Node, (Place, String)> {
    if text.len() > MAX_PLAYBOOK_BYTES {
        let why = format!(
            "the file has {} bytes; the limit is {MAX_PLAYBOOK_BYTES}",
            text.len()
        );
        return Err((Place::START, why));
    }
    let root = serde_saphyr::from_str_with_options::<Spanned<Kind>>(text, options());
    let mut root = root.map(Node::from).map_err(|e| {
        let at = e.location().map_or(Place::START, place);
        (at, error_message(&e.to_string()))
    })?;
    root.record_spelling(text);
    Ok(root)
}

/// Parses a document without positions, which takes half as long.
pub(crate) fn read_placeless(text: &str) -> Option<Node> {
    let root = serde_saphyr::from_str_with_options::<Placeless>(text, options());
    root.ok().map(Item::node)
}

fn options() -> serde_saphyr::Options {
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_events: 4 * MAX_NODES,
            max_aliases: 0,
            max_anchors: 0,
            max_depth: MAX_DEPTH,
            flow_nesting_limit: MAX_DEPTH,
            max_documents: 1,
            max_nodes: MAX_NODES,
            max_total_scalar_bytes: MAX_PLAYBOOK_BYTES,
            max_merge_keys: 0,
        },
        duplicate_keys: DuplicateKeyPolicy::Error,
        merge_keys: MergeKeyPolicy::Error,
        strict_booleans: true,
        with_snippet: false,
    }
}

/// Returns the parser's error message without the names of its settings.
fn error_message(why: &str) -> String {
    let first = why.lines().next().unwrap_or_default();
    let first = first
        .split(", set DuplicateKeyPolicy")
        .next()
        .unwrap_or_default();
    match first {
        w if w.contains("breached: Anchors") || w.contains("breached: Aliases") => {
            "anchors and aliases are not supported".into()
        }
        w if w.contains("budget breached") => {
            "the document is too large or too deeply nested".into()
        }
        w => w.chars().take(300).collect(),
    }
}

fn place(location: Location) -> Place {
    let bounded = |n: u64| u32::try_from(n).unwrap_or(u32::MAX).max(1);
    Place {
        line: bounded(location.line()),
        column: bounded(location.column()),
    }
}

impl From<Spanned<Kind>> for Node {
    fn from(spanned: Spanned<Kind>) -> Self {
        Self {
            offset: spanned
                .referenced
                .span()
                .byte_offset()
                .map(|at| at as usize),
            ..Self::new(place(spanned.referenced), spanned.value)
        }
    }
}

impl Node {
    /// Creates a node that has no source text.
    pub(crate) fn new(at: Place, kind: Kind) -> Self {
        Self {
            at,
            kind,
            offset: None,
            written: None,
        }
    }

    /// Sets `written` for each scalar whose spelling differs from its value.
    fn record_spelling(&mut self, text: &str) {
        let printed = match &mut self.kind {
            Kind::List(items) => {
                return items.iter_mut().for_each(|item| item.record_spelling(text));
            }
            Kind::Map(entries) => {
                return entries
                    .iter_mut()
                    .for_each(|(_, v)| v.record_spelling(text));
            }
            Kind::Number(n) => n.to_string(),
            Kind::Bool(b) => b.to_string(),
            Kind::Null | Kind::Text(_) => return,
        };
        let Some(rest) = self.offset.and_then(|at| text.get(at..)) else {
            return;
        };
        let is_scalar_char = |c: &char| c.is_ascii_alphanumeric() || "+-._".contains(*c);
        let written: String = rest.chars().take_while(is_scalar_char).collect();
        self.written = (written != printed).then_some(written);
    }

    /// Returns whether it is a map.
    pub(crate) fn is_map(&self) -> bool {
        matches!(self.kind, Kind::Map(_))
    }

    /// Returns whether it is the boolean `true`.
    pub(crate) fn is_true(&self) -> bool {
        matches!(self.kind, Kind::Bool(true))
    }

    /// Returns whether it declares an obsolete parameter.
    pub(crate) fn is_obsolete(&self) -> bool {
        self.get("obsolete").is_some_and(Self::is_true)
    }

    /// Returns the value under a key.
    pub(crate) fn get(&self, name: &str) -> Option<&Node> {
        self.entries()
            .iter()
            .find(|(k, _)| k.name == name)
            .map(|(_, v)| v)
    }

    /// Returns the value under a key, or under its form with `_seconds`.
    pub(crate) fn get_or_seconds(&self, name: &str) -> Option<&Node> {
        self.get(name)
            .or_else(|| self.get(&format!("{name}_seconds")))
    }

    /// Returns the string under a key, or else an empty one.
    pub(crate) fn word(&self, name: &str) -> &str {
        self.get(name).and_then(Self::text).unwrap_or_default()
    }

    /// Returns the items of the list under a key, if there is one.
    pub(crate) fn list(&self, name: &str) -> &[Node] {
        self.get(name).map_or(&[], Self::items)
    }

    /// Returns the entries of a map. Other values have none.
    pub(crate) fn entries(&self) -> &[(Key, Node)] {
        match &self.kind {
            Kind::Map(entries) => entries,
            _ => &[],
        }
    }

    /// Returns the items of a list. Other values have none.
    pub(crate) fn items(&self) -> &[Node] {
        match &self.kind {
            Kind::List(items) => items,
            _ => &[],
        }
    }

    /// Returns the value if it is a string.
    pub(crate) fn text(&self) -> Option<&str> {
        match &self.kind {
            Kind::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Converts the value to JSON.
    pub(crate) fn json(&self) -> Value {
        match &self.kind {
            Kind::Null => Value::Null,
            Kind::Bool(b) => Value::Bool(*b),
            Kind::Number(n) => Value::Number(n.clone()),
            Kind::Text(t) => Value::String(t.clone()),
            Kind::List(items) => Value::Array(items.iter().map(Node::json).collect()),
            Kind::Map(entries) => Value::Object(
                entries
                    .iter()
                    .map(|(k, v)| (k.name.clone(), v.json()))
                    .collect(),
            ),
        }
    }

    /// Describes the value for an error message.
    pub(crate) fn describe(&self) -> String {
        match &self.kind {
            Kind::Null => "no value".into(),
            Kind::Bool(b) => format!("`{b}`"),
            Kind::Number(n) => format!("the number {n}"),
            Kind::Text(t) => format!("the string `{}`", t.chars().take(60).collect::<String>()),
            Kind::List(_) => "a list".into(),
            Kind::Map(_) => "a map".into(),
        }
    }
}

/// A child node, deserialized with or without its position.
trait Item: for<'de> Deserialize<'de> {
    /// A map's key.
    type Name: for<'de> Deserialize<'de>;

    fn node(self) -> Node;
    fn key(name: Self::Name) -> Key;
}

impl Item for Spanned<Kind> {
    type Name = Spanned<String>;

    fn node(self) -> Node {
        self.into()
    }

    fn key(name: Self::Name) -> Key {
        Key {
            at: place(name.referenced),
            name: name.value,
        }
    }
}

struct Placeless(Kind);

impl Item for Placeless {
    type Name = String;

    fn node(self) -> Node {
        Node::new(Place::START, self.0)
    }

    fn key(name: Self::Name) -> Key {
        let at = Place::START;
        Key { at, name }
    }
}

impl<'de> Deserialize<'de> for Placeless {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        d.deserialize_any(KindVisitor::<Self>(PhantomData))
            .map(Self)
    }
}

impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        d.deserialize_any(KindVisitor::<Spanned<Self>>(PhantomData))
    }
}

struct KindVisitor<I>(PhantomData<I>);

impl<'de, I: Item> Visitor<'de> for KindVisitor<I> {
    type Value = Kind;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Kind, E> {
        Ok(Kind::Null)
    }

    fn visit_none<E>(self) -> Result<Kind, E> {
        Ok(Kind::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, d: D) -> Result<Kind, D::Error> {
        d.deserialize_any(self)
    }

    fn visit_bool<E>(self, b: bool) -> Result<Kind, E> {
        Ok(Kind::Bool(b))
    }

    fn visit_i64<E>(self, n: i64) -> Result<Kind, E> {
        Ok(Kind::Number(n.into()))
    }

    fn visit_u64<E>(self, n: u64) -> Result<Kind, E> {
        Ok(Kind::Number(n.into()))
    }

    fn visit_f64<E: Error>(self, n: f64) -> Result<Kind, E> {
        Number::from_f64(n)
            .map(Kind::Number)
            .ok_or_else(|| E::custom("a number must be finite"))
    }

    fn visit_str<E>(self, text: &str) -> Result<Kind, E> {
        Ok(Kind::Text(text.to_owned()))
    }

    fn visit_string<E>(self, text: String) -> Result<Kind, E> {
        Ok(Kind::Text(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Kind, A::Error> {
        let mut items = vec![];
        while let Some(item) = seq.next_element::<I>()? {
            items.push(item.node());
        }
        Ok(Kind::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Kind, A::Error> {
        let mut entries = vec![];
        while let Some((key, value)) = map.next_entry::<I::Name, I>()? {
            entries.push((I::key(key), value.node()));
        }
        Ok(Kind::Map(entries))
    }
}
