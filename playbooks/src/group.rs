//! The groups of the built-in library. A playbook's directory determines its group.

use serde::{Deserialize, Serialize};

/// Where a playbook belongs, which determines where it is ranked.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Group {
    /// It is not built in.
    #[default]
    Custom,
    /// It treats a cause of any service.
    Core,
    /// It belongs to this product, or to this part of the operating system.
    Product(String),
    /// It is retired in favor of this core playbook.
    Legacy(String),
}

impl Group {
    /// Returns the group of a path that [`crate::library`] lists.
    pub(crate) fn of(path: &str) -> Self {
        match Vec::from_iter(path.split('/'))[..] {
            ["core", _] => Self::Core,
            ["legacy", replacement, _] => Self::Legacy(replacement.into()),
            [product, ..] => Self::Product(product.into()),
            [] => Self::Custom,
        }
    }

    /// Returns its name in responses.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Custom => "custom",
            Self::Core => "core",
            Self::Product(_) => "product",
            Self::Legacy(_) => "legacy",
        }
    }

    /// Returns the playbook that replaces a retired one.
    pub fn replacement(&self) -> Option<&str> {
        match self {
            Self::Legacy(name) => Some(name),
            _ => None,
        }
    }
}
