//! Reads typed values from a document, and derives the shape and parser of a map from one
//! declaration. An invalid value is read as absent, because `check` reports it.

use crate::expr::{Expr, Template};
use crate::language::ScopeKind;
use crate::node::{Kind, Node};
use crate::shape::{Field, Want};
use serde_json::Value;
use std::time::Duration;

/// A map that was declared with `fields!`.
pub(crate) trait Fields: Sized {
    const ABOUT: &'static str;
    const FIELDS: &'static [Field];

    fn parse(node: &Node) -> Result<Self, String>;
}

/// Declares a struct that implements [`Fields`]. Users see its comments in the schema and in lint.
///
/// A field is `NAME [as "KEY"]: TYPE = must|may(WANT) [or DEFAULT]`. Digests cover the serialized
/// struct, so a field that is added later needs `skip_serializing_if`.
macro_rules! fields {
    ($(#[doc = $about:literal])+ $(#[derive $derive:tt])? $vis:vis struct $name:ident {$(
        $(#[doc = $doc:literal])+ $(#[serde $serde:tt])?
        $field:ident $(as $key:literal)?: $type:ty = $need:ident($want:expr) $(or $default:expr)?,
    )*}) => {
        $(#[doc = $about])+
        #[derive(Debug, Clone, PartialEq, serde::Serialize)]
        $(#[derive $derive])?
        $vis struct $name {$(
            $(#[doc = $doc])+ $(#[serde $serde])? $(#[serde(rename = $key)])?
            $vis $field: $type,
        )*}

        impl $crate::fields::Fields for $name {
            const ABOUT: &'static str = concat!($($about),+).trim_ascii();
            const FIELDS: &'static [$crate::shape::Field] = &[$($crate::shape::$need(
                [$($key,)? stringify!($field)][0],
                $want,
                concat!($($doc),+).trim_ascii(),
            )),*];

            fn parse(_node: &$crate::node::Node) -> Result<Self, String> {
                Ok(Self {$($field: {
                    let key = [$($key,)? stringify!($field)][0];
                    $crate::fields::read::<$type>(_node, key, $want, [$($default)?])?
                }),*})
            }
        }
    };
}

/// Declares an enum whose variants a playbook writes as keywords.
macro_rules! keywords {
    ($(#[$meta:meta])* $vis:vis enum $name:ident {
        $($(#[$inner:meta])* $variant:ident = $keyword:literal,)+
    }) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
        $(#[$meta])*
        $vis enum $name {
            $($(#[$inner])* #[serde(rename = $keyword)] $variant,)+
        }

        impl $name {
            pub(crate) const WANT: $crate::shape::Want = $crate::shape::Want::OneOf(&[$($keyword),+]);
        }

        impl $crate::fields::FromNode for $name {
            fn from_node(node: &$crate::node::Node, _: $crate::shape::Want) -> Option<Self> {
                match node.text()? {
                    $($keyword => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

pub(crate) use {fields, keywords};

/// Reads a field, or else takes its declared default or that of its type.
pub(crate) fn read<T: FromNode>(
    node: &Node,
    key: &str,
    want: Want,
    default: impl IntoIterator<Item = T>,
) -> Result<T, String> {
    let given = match want {
        Want::Duration(_) => node.get_or_seconds(key),
        _ => node.get(key),
    };
    let value = given.and_then(|node| T::from_node(node, want));
    required(value.or(default.into_iter().next()).or(T::ABSENT), key)
}

pub(crate) fn required<T>(value: Option<T>, key: &str) -> Result<T, String> {
    value.ok_or_else(|| format!("`{key}` is missing"))
}

impl Node {
    /// Returns the typed value under a key.
    pub(crate) fn field<T: FromNode>(&self, key: &str) -> Option<T> {
        T::from_node(self.get(key)?, Want::Any)
    }

    /// Returns the duration under a key, or under its form with `_seconds`.
    pub(crate) fn duration(&self, key: &str) -> Option<Duration> {
        Duration::from_node(self.get_or_seconds(key)?, Want::Any)
    }
}

/// The type of a field.
pub(crate) trait FromNode: Sized {
    /// The value of a field that is not given.
    const ABSENT: Option<Self> = None;

    fn from_node(node: &Node, want: Want) -> Option<Self>;
}

macro_rules! from_node {
    ($($type:ty $(= $absent:expr)? => |$node:ident| $read:expr,)+) => {$(
        impl FromNode for $type {
            $(const ABSENT: Option<Self> = Some($absent);)?

            fn from_node($node: &Node, _: Want) -> Option<Self> {
                $read
            }
        }
    )+};
}

from_node! {
    String = String::new() => |node| node.text().map(str::to_owned),
    bool = false => |node| node.json().as_bool(),
    Value => |node| Some(node.json()),
    f64 => |node| node.json().as_f64(),
    i32 => |node| node.json().as_i64()?.try_into().ok(),
    u16 => |node| node.json().as_u64()?.try_into().ok(),
    u32 => |node| node.json().as_u64()?.try_into().ok(),
    u64 => |node| node.json().as_u64().or_else(|| crate::quantity::bytes(node.text()?)),
    Duration => |node| match node.text() {
        Some(text) => hale_model::duration::parse(text),
        None => Self::try_from_secs_f64(node.json().as_f64()?).ok(),
    },
    ScopeKind => |node| match node.text()? {
        "host" => Some(Self::Host),
        "service" => Some(Self::Service),
        other => Some(Self::Custom(other.strip_prefix("custom:")?.to_owned())),
    },
    Expr => |node| match &node.kind {
        Kind::Bool(flag) => Self::parse(&flag.to_string()).ok(),
        _ => node.text().map(Self::from_checked),
    },
}

impl FromNode for Template {
    fn from_node(node: &Node, want: Want) -> Option<Self> {
        match (&node.kind, want) {
            // A bound value keeps its type. Any other becomes a string.
            (Kind::Number(_) | Kind::Bool(_), Want::Bound) => {
                Self::parse(&format!("${{{}}}", node.json())).ok()
            }
            (Kind::Number(_) | Kind::Bool(_), _) => Self::parse(&node.json().to_string()).ok(),
            _ => node.text().map(Self::from_checked),
        }
    }
}

impl<T: FromNode> FromNode for Option<T> {
    const ABSENT: Option<Self> = Some(None);

    fn from_node(node: &Node, want: Want) -> Option<Self> {
        T::from_node(node, want).map(Some)
    }
}

impl<T: FromNode> FromNode for Vec<T> {
    const ABSENT: Option<Self> = Some(Vec::new());

    fn from_node(node: &Node, want: Want) -> Option<Self> {
        let is_single = matches!(want, Want::OneOrMore(_)) && !matches!(node.kind, Kind::List(_));
        let items = if is_single {
            std::slice::from_ref(node)
        } else {
            node.items()
        };
        let read = |item| T::from_node(item, want.element());
        Some(items.iter().filter_map(read).collect())
    }
}

impl<T: FromNode> FromNode for Vec<(String, T)> {
    const ABSENT: Option<Self> = Some(Vec::new());

    fn from_node(node: &Node, want: Want) -> Option<Self> {
        let read = |value| T::from_node(value, want.element());
        let entries = node.entries().iter();
        let entries = entries.filter_map(|(key, value)| Some((key.name.clone(), read(value)?)));
        Some(entries.collect())
    }
}
