//! How a failing service differs from the same service on healthy hosts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What differs, most telling first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PeerDifferenceKind")]
pub enum Kind {
    /// The target of a link on the way to the program or the working directory.
    Release,
    /// The version of the program's package.
    Package,
    /// The container's image.
    Image,
    /// A variable that the unit or an environment file sets.
    Variable,
    /// The unit, a drop-in or an environment file.
    Definition,
    /// A configuration file.
    Configuration,
    /// The program, or the code beside it.
    Program,
}

/// Something that the healthy hosts of a service have in common, and the failing one does not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerDifference {
    /// What differs.
    pub kind: Kind,
    /// The link, package, variable or file.
    pub subject: String,
    /// The difference in one line, such as `web-3 runs release 42; the 7 healthy hosts run 41`.
    pub summary: String,
    /// The failing host's version. Null for a file or a variable.
    pub version: Option<String>,
    /// The healthy hosts' version. Null for a file or a variable.
    pub healthy_version: Option<String>,
    /// The number of healthy hosts that were compared.
    pub healthy_hosts: usize,
}
