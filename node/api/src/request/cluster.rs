//! Requests that manage the cluster: join tokens, member removal, leadership and budgets.

use super::{MAX_BY_BYTES, MAX_REASON_BYTES, Validate, rules, validate_line, validate_operator};
use crate::problem::{Code, Problem};
use crate::response::{BudgetLimitView, MemberView};
use hale_model::id::InvalidId;
use hale_model::ledger::{HostPattern, MAX_HOST_PATTERNS};
use hale_model::{HostName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The maximum TTL of a join token, in seconds: 3,650 days.
pub const MAX_TOKEN_SECONDS: u64 = 3650 * 86_400;
/// The maximum number of nodes that may join with one token.
pub const MAX_TOKEN_USES: u64 = 1_000_000;
/// The same limits for a token without host patterns.
const MAX_OPEN_TOKEN_SECONDS: u64 = 30 * 86_400;
const MAX_OPEN_TOKEN_USES: u64 = 1000;
/// The maximum limit of a budget.
pub const MAX_BUDGET: u64 = 1_000_000;
/// The maximum limit of an hourly budget. The ledger rejects a higher one.
const MAX_BUDGET_PER_HOUR: u64 = 10_000;
/// The minimum length of a node ID prefix. It equals the length that commands display.
const MIN_PREFIX_DIGITS: usize = 8;

/// A reference to a member: its host name, or at least 8 leading hex digits of its node ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberName(HostName);

impl FromStr for MemberName {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        Ok(Self(HostName::new(text)?))
    }
}

impl fmt::Display for MemberName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl MemberName {
    /// Finds the member. A host name takes precedence over an ID prefix, and a current member over
    /// a removed one.
    ///
    /// # Errors
    /// If no member or more than one matches.
    pub fn among<'a>(&self, members: &'a [MemberView]) -> Result<&'a MemberView, Problem> {
        let of_host = |m: &&MemberView| m.host == self.0;
        let of_key = |m: &&MemberView| self.is_prefix_of(m);
        let mut found: Vec<&MemberView> = members.iter().filter(of_host).collect();
        if found.is_empty() {
            found = members.iter().filter(of_key).collect();
        }
        if found.iter().any(|m| !m.removed) {
            found.retain(|m| !m.removed);
        }
        match found.as_slice() {
            [one] => Ok(one),
            [] => Err(Problem::not_found(
                "member",
                self,
                "run `hale members`; use a host name or at least 8 digits of a node ID",
            )),
            several => {
                let keys: Vec<String> = several.iter().map(|m| m.node.to_string()).collect();
                Err(Problem::new(
                    Code::Invalid,
                    format!("{self} matches {} members: {}", keys.len(), keys.join(", ")),
                    "use more digits of the node ID",
                ))
            }
        }
    }

    fn is_prefix_of(&self, member: &MemberView) -> bool {
        let digits = self.0.as_str().to_ascii_lowercase();
        digits.len() >= MIN_PREFIX_DIGITS && member.node.to_string().starts_with(&digits)
    }
}

/// A request to create a join token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateTokenRequest {
    /// The token's TTL. More than 30 days requires `hosts`.
    #[serde(default = "default_ttl_seconds")]
    #[schemars(range(min = 1, max = MAX_TOKEN_SECONDS))]
    pub ttl_seconds: u64,
    /// The number of nodes that may join with the token. More than 1,000 requires `hosts`.
    #[serde(default = "default_uses")]
    #[schemars(range(min = 1, max = MAX_TOKEN_USES))]
    pub uses: u64,
    /// The names under which hosts may join, in which `*` stands for any text. By default, any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<String>", length(max = MAX_HOST_PATTERNS))]
    pub hosts: Vec<HostPattern>,
    /// Whether a host may take the name of a member that is dead or stopped. By default, it may.
    #[serde(default = "default_may_replace", skip_serializing_if = "Clone::clone")]
    pub may_replace: bool,
    /// Whether its hosts may vote although it has `hosts`. Otherwise they vote only while fewer than
    /// 3 other members may.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_vote: bool,
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
}

impl CreateTokenRequest {
    /// Returns whether the token would exceed 30 days or 1,000 uses without a limit on host names.
    pub fn lacks_hosts(&self) -> bool {
        self.hosts.is_empty()
            && (self.ttl_seconds > MAX_OPEN_TOKEN_SECONDS || self.uses > MAX_OPEN_TOKEN_USES)
    }
}

const fn default_may_replace() -> bool {
    true
}

const fn default_ttl_seconds() -> u64 {
    3600
}

const fn default_uses() -> u64 {
    1
}

/// A request that only identifies the operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ByRequest {
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
}

/// A request to remove a node from the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveRequest {
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
    /// The reason, for the audit log.
    #[serde(default)]
    #[schemars(length(max = MAX_REASON_BYTES), pattern(rules::LINE))]
    pub reason: String,
}

/// A request to transfer Raft leadership to another voter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    /// The new leader's host name, or at least 8 digits of its node ID. Defaults to the most
    /// up-to-date voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<HostName>")]
    pub to: Option<String>,
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
}

impl TransferRequest {
    /// Returns the requested leader, if one was specified.
    ///
    /// # Errors
    /// If `to` is not a valid host name or node ID prefix.
    pub fn member(&self) -> Result<Option<MemberName>, Problem> {
        let parsed = self.to.as_deref().map(str::parse).transpose();
        parsed.map_err(|e: InvalidId| {
            Problem::invalid(e.to_string(), "run `hale voters` to list the voters")
        })
    }
}

/// A request to create or replace a budget. Exactly one of `at_most`, `percent` and `per_hour` is
/// required.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = rules::one_limit)]
pub struct SetBudgetRequest {
    /// The budget's name.
    #[schemars(pattern(rules::SHORT_NAME))]
    pub name: String,
    /// The service whose executions count. Defaults to all executions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The maximum number of concurrent executions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_BUDGET))]
    pub at_most: Option<u64>,
    /// The maximum number of concurrent executions, as a percentage of the hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub percent: Option<u64>,
    /// The maximum number of executions started per hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_BUDGET_PER_HOUR))]
    pub per_hour: Option<u64>,
    /// The operator's name, for the audit log.
    #[schemars(length(min = 1, max = MAX_BY_BYTES))]
    pub by: String,
}

impl SetBudgetRequest {
    /// Returns the requested limit.
    ///
    /// # Errors
    /// Unless exactly one of the 3 limits is set.
    pub fn limit(&self) -> Result<BudgetLimitView, Problem> {
        match (self.at_most, self.percent, self.per_hour) {
            (Some(n), None, None) => Ok(BudgetLimitView::AtMost(n)),
            (None, Some(n), None) => Ok(BudgetLimitView::Percent(n)),
            (None, None, Some(n)) => Ok(BudgetLimitView::PerHour(n)),
            _ => Err(Problem::invalid(
                "a budget requires exactly one of `at_most`, `percent` and `per_hour`",
                "hale budget set NAME with one of --at-most N, --percent P, --per-hour N",
            )),
        }
    }
}

fn validate_range(field: &str, n: u64, max: u64) -> Result<(), Problem> {
    if (1..=max).contains(&n) {
        return Ok(());
    }
    Err(Problem::invalid(
        format!("`{field}` is {n}; it must be from 1 to {max}"),
        format!("correct `{field}`"),
    ))
}

/// Checks that a token, budget or window name is safe in a URL path and in a terminal.
pub(crate) fn validate_name(field: &str, name: &str) -> Result<(), Problem> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
    if (1..=64).contains(&name.len()) && name.chars().all(fits) {
        return Ok(());
    }
    let shown: String = name.chars().filter(|c| !c.is_control()).take(40).collect();
    Err(Problem::invalid(
        format!("invalid {field} `{shown}`: expected 1 to 64 ASCII letters, digits or -_.:"),
        "use a valid name",
    ))
}

impl Validate for CreateTokenRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_range("ttl_seconds", self.ttl_seconds, MAX_TOKEN_SECONDS)?;
        validate_range("uses", self.uses, MAX_TOKEN_USES)?;
        if self.hosts.len() > MAX_HOST_PATTERNS {
            return Err(Problem::invalid(
                format!("`hosts` has more than {MAX_HOST_PATTERNS} patterns"),
                "use fewer patterns, or several tokens",
            ));
        }
        if self.lacks_hosts() {
            return Err(Problem::invalid(
                "`ttl_seconds` of more than 30 days, or `uses` above 1,000, requires `hosts`",
                "add the names that may join, such as `web-*`",
            ));
        }
        Ok(())
    }
}

impl Validate for ByRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)
    }
}

impl Validate for RemoveRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_line("reason", &self.reason, MAX_REASON_BYTES)
    }
}

impl Validate for TransferRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        self.member().map(drop)
    }
}

impl Validate for SetBudgetRequest {
    fn validate(&self) -> Result<(), Problem> {
        validate_operator(&self.by)?;
        validate_name("budget name", &self.name)?;
        match self.limit()? {
            BudgetLimitView::AtMost(n) => validate_range("at_most", n, MAX_BUDGET),
            BudgetLimitView::Percent(n) => validate_range("percent", n, 100),
            BudgetLimitView::PerHour(n) => validate_range("per_hour", n, MAX_BUDGET_PER_HOUR),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::response::{MemberState, Seat};
    use hale_model::NodeId;

    fn member(key: u8, host: &str, removed: bool) -> MemberView {
        let mut bytes = [7; 32];
        bytes[4] = key;
        MemberView {
            node: NodeId::from_bytes(bytes),
            host: HostName::new(host).unwrap(),
            addr: None,
            http: None,
            state: MemberState::Alive,
            incarnation: 0,
            zone: None,
            version: None,
            tags: Default::default(),
            seat: Seat::None,
            voter: None,
            ephemeral: false,
            stopped: false,
            chain_entries: None,
            chain_tip: None,
            is_self: false,
            removed,
        }
    }

    #[test]
    fn a_member_is_found_by_host_name_or_id_prefix() {
        let members = [
            member(1, "db-01", true),
            member(2, "db-01", false),
            member(3, "db-02", false),
            member(4, "0707070703", false),
        ];
        let find = |name: &str| {
            let name: MemberName = name.parse().unwrap();
            name.among(&members).map(|m| m.node.as_bytes()[4])
        };
        assert_eq!(
            find("db-01").unwrap(),
            2,
            "a current member takes precedence"
        );
        assert_eq!(find("db-02").unwrap(), 3);
        assert_eq!(find("0707070701").unwrap(), 1, "a removed one is found");
        assert_eq!(find("0707070702").unwrap(), 2);
        assert_eq!(find("0707070703").unwrap(), 4, "a host's name comes first");
        assert_eq!(find("070707").unwrap_err().code, Code::NotFound);
        let several = find("07070707").unwrap_err();
        assert_eq!(several.code, Code::Invalid);
        assert!(several.message.contains("3 members"), "{several}");
        assert!("no spaces".parse::<MemberName>().is_err());
    }

    #[test]
    fn a_budget_has_exactly_one_limit_within_bounds() {
        let set = |at_most, percent, per_hour| {
            SetBudgetRequest {
                name: "web".into(),
                service: None,
                at_most,
                percent,
                per_hour,
                by: "ana".into(),
            }
            .validate()
        };
        assert!(set(Some(2), None, None).is_ok());
        assert!(set(None, Some(100), None).is_ok());
        assert!(set(None, None, Some(6)).is_ok());
        for wrong in [
            set(None, None, None),
            set(Some(1), Some(1), None),
            set(Some(0), None, None),
            set(None, Some(101), None),
            set(None, None, Some(10_001)),
        ] {
            assert_eq!(wrong.unwrap_err().code, Code::Invalid);
        }
    }

    #[test]
    fn a_token_defaults_to_one_hour_and_one_use() {
        let request: CreateTokenRequest = serde_json::from_str(r#"{"by":"ana"}"#).unwrap();
        assert_eq!((request.ttl_seconds, request.uses), (3600, 1));
        assert!(request.validate().is_ok());
        let forever = CreateTokenRequest {
            ttl_seconds: MAX_TOKEN_SECONDS + 1,
            ..request
        };
        assert!(
            forever
                .validate()
                .unwrap_err()
                .message
                .contains("ttl_seconds")
        );
    }
}
