//! Metric families, and what their declared types mean for each of their series.

use super::label;
use crate::metrics::Kind;
use hale_model::sender::Sender;
use hale_model::series::MAX_LABEL_BYTES;
use std::collections::HashMap;

/// The maximum number of families whose type is remembered.
const MAX_FAMILIES: usize = 50_000;

/// The declared type of a family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    /// The sender declares no type.
    Unknown,
    /// A cumulative count.
    Counter,
    /// A gauge, info, state set or gauge histogram.
    Gauge,
    /// A cumulative histogram.
    Histogram,
    /// A summary.
    Summary,
}

impl Type {
    /// Parses the type in a `# TYPE` line or in the metadata API.
    pub fn parse(name: &str) -> Self {
        match name {
            "counter" => Self::Counter,
            "gauge" | "info" | "stateset" | "gaugehistogram" => Self::Gauge,
            "histogram" => Self::Histogram,
            "summary" => Self::Summary,
            _ => Self::Unknown,
        }
    }

    /// Converts the `MetricType` of either version of remote write.
    pub(crate) fn from_wire(number: u64) -> Self {
        match number {
            1 => Self::Counter,
            2 | 4 | 6 | 7 => Self::Gauge,
            3 => Self::Histogram,
            5 => Self::Summary,
            _ => Self::Unknown,
        }
    }

    fn suffixes(self) -> &'static [&'static str] {
        match self {
            Self::Unknown => &[],
            Self::Counter => &["_total", "_created"],
            Self::Gauge => &["_info", "_bucket", "_gcount", "_gsum"],
            Self::Histogram => &["_bucket", "_sum", "_count", "_created"],
            Self::Summary => &["_sum", "_count", "_created"],
        }
    }
}

/// The place of a series name in its family.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Member<'a> {
    pub(crate) name: &'a str,
    pub(crate) family: &'a str,
    family_type: Type,
}

impl<'a> Member<'a> {
    /// Returns the member for a series whose type is declared with it.
    pub(crate) fn new(name: &'a str, family_type: Type) -> Self {
        let has_parts = matches!(family_type, Type::Histogram | Type::Summary);
        let mut suffixes = family_type.suffixes().iter().filter(|_| has_parts);
        let family = suffixes
            .find_map(|suffix| name.strip_suffix(suffix))
            .unwrap_or(name);
        Self {
            name,
            family,
            family_type,
        }
    }

    /// Returns the series' kind with a parameter of 0, or `None` if it is not a measurement.
    pub(crate) fn kind(&self) -> Option<Kind> {
        Some(match (self.family_type, &self.name[self.family.len()..]) {
            (_, "_created") | (Type::Gauge, "_bucket") => return None,
            (Type::Counter, _) => Kind::Counter,
            (Type::Gauge, _) => Kind::Gauge,
            (Type::Histogram, "_bucket") => Kind::Bucket(0.0),
            (_, "_sum") => Kind::Sum,
            (_, "_count") => Kind::Count,
            (Type::Summary, _) => Kind::Quantile(0.0),
            (Type::Unknown | Type::Histogram, _) => Kind::Untyped,
        })
    }

    /// Returns the metric's name and the kind, and removes the label that the kind absorbs.
    pub(crate) fn resolve(&self, labels: &mut Vec<(&str, &str)>) -> Option<(&'a str, Kind)> {
        let mut take = |name: &str| {
            let number = label(labels, name)?
                .parse()
                .ok()
                .filter(|n: &f64| !n.is_nan());
            labels.retain(|(key, _)| *key != name);
            number
        };
        Some(match self.kind()? {
            Kind::Bucket(_) => (self.family, Kind::Bucket(take("le")?)),
            Kind::Quantile(_) => (self.family, Kind::Quantile(take("quantile")?)),
            kind @ (Kind::Sum | Kind::Count) => (self.family, kind),
            kind => (self.name, kind),
        })
    }
}

/// The declared types, by family name.
#[derive(Debug, Default)]
pub struct Families(HashMap<Box<str>, (Type, Sender)>);

impl Families {
    /// Records a family's type.
    pub fn declare(&mut self, family: &str, family_type: Type) {
        self.declare_as(Sender::Trusted, family, family_type);
    }

    /// Returns the sender that declared a family's type.
    pub(crate) fn sender(&self, family: &str) -> Sender {
        self.0.get(family).map_or(Sender::Trusted, |known| known.1)
    }

    /// Records a type that a sender pushed. Repeating another sender's declaration changes nothing.
    pub(crate) fn declare_as(&mut self, sender: Sender, family: &str, family_type: Type) {
        if let Some(known) = self.0.get_mut(family) {
            if known.0 != family_type || sender == Sender::Trusted {
                *known = (family_type, sender);
            }
        } else if self.0.len() < MAX_FAMILIES && family.len() <= MAX_LABEL_BYTES {
            self.0.insert(family.into(), (family_type, sender));
        }
    }

    /// Returns whether a series name is a cumulative count, or `None` if no type is declared for it.
    pub fn is_cumulative(&self, name: &str) -> Option<bool> {
        match self.member(name)?.kind() {
            Some(Kind::Untyped) => None,
            Some(Kind::Counter | Kind::Bucket(_) | Kind::Sum | Kind::Count) => Some(true),
            _ => Some(false),
        }
    }

    /// Finds the family of a series name. A suffix counts only if a declared family has it.
    pub(crate) fn member<'a>(&self, name: &'a str) -> Option<Member<'a>> {
        let (family, family_type) = self.0.get(name).map(|t| (name, t.0)).or_else(|| {
            let (family, suffix) = name.split_at(name.rfind('_')?);
            let family_type = self.0.get(family)?.0;
            family_type
                .suffixes()
                .contains(&suffix)
                .then_some((family, family_type))
        })?;
        Some(Member {
            name,
            family,
            family_type,
        })
    }
}
