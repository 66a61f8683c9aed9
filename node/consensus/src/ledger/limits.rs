//! The ledger's size limits. They are part of the state machine, so changing one requires a new
//! rules version.

/// The maximum number of open grants in the cluster, live or expired.
pub const MAX_OPEN_GRANTS: usize = 4096;
/// The maximum number of open grants per node, so that one node cannot starve the others.
pub const MAX_OPEN_GRANTS_PER_NODE: usize = 64;
/// The maximum number of approvals that are pending, or granted but unused.
pub const MAX_OPEN_APPROVALS: usize = 256;
/// The maximum number of open approvals per node.
pub const MAX_OPEN_APPROVALS_PER_NODE: usize = 32;
/// The number of closed approvals retained for display.
pub const MAX_ENDED_APPROVALS: usize = 256;
/// The maximum number of nodes on the roster.
pub const MAX_NODES: usize = 8192;
/// The maximum number of playbook and service pairs with a history. Further pairs are not counted.
pub const MAX_HISTORIES: usize = 4096;
/// The number of closed grants and appended records retained to detect retries.
pub const MAX_RECENT: usize = 1024;
/// The allowed TTL of a lease, in milliseconds: 1 second to 1 day.
pub const TTL_MS: std::ops::RangeInclusive<u64> = 1_000..=86_400_000;
/// The allowed TTL of an approval, in milliseconds: 1 second to 1 week.
pub const APPROVAL_TTL_MS: std::ops::RangeInclusive<u64> = 1_000..=604_800_000;
/// The largest plan in an approval request, in bytes.
pub const MAX_PLAN_BYTES: usize = 64 << 10;
/// The longest text a command carries (a reason, a rationale, a version, a custom scope), in bytes.
pub const MAX_TEXT_BYTES: usize = 4096;
/// The longest name of a person, in bytes.
pub const MAX_BY_BYTES: usize = 255;
/// The number of removed nodes that are remembered to prevent them from rejoining.
pub const MAX_REMOVED: usize = 4096;
/// The maximum number of join tokens, including retained inactive ones.
pub const MAX_TOKENS: usize = 64;
/// How many nodes may join with one token.
pub const TOKEN_USES: std::ops::RangeInclusive<u32> = 1..=10_000;
/// The allowed TTL of a join token, in milliseconds: 1 second to 30 days.
pub const TOKEN_TTL_MS: std::ops::RangeInclusive<u64> = 1_000..=2_592_000_000;
/// How many nodes may join with a token that is limited to host patterns.
pub const LASTING_TOKEN_USES: std::ops::RangeInclusive<u32> = 1..=1_000_000;
/// The allowed TTL of such a token, in milliseconds: 1 second to 3,650 days.
pub const LASTING_TOKEN_TTL_MS: std::ops::RangeInclusive<u64> = 1_000..=315_360_000_000;
/// The maximum number of queued executions in the cluster.
pub const MAX_WAITING: usize = 1024;
/// The maximum number of queued executions per node.
pub const MAX_WAITING_PER_NODE: usize = 64;
/// A queued execution loses its position after this long without a written request. The run of a
/// dead node thus delays others for as long as its lease would by default.
pub const WAIT_TTL: std::time::Duration = std::time::Duration::from_secs(30);
/// The maximum number of budgets.
pub const MAX_BUDGETS: usize = 128;
/// The longest name of a budget, in bytes.
pub const MAX_BUDGET_NAME_BYTES: usize = 64;
/// The highest limit of an hourly budget, which bounds its stored charges.
pub const MAX_PER_HOUR: u32 = 10_000;
/// The time on the leader's clock after which a charge to an hourly budget is refunded.
pub const REFILL_AFTER: std::time::Duration = std::time::Duration::from_secs(3600);
/// The maximum number of shared leases in the cluster.
pub const MAX_SHARED_LEASES: usize = 4096;
/// The maximum number of shared leases per node.
pub const MAX_SHARED_LEASES_PER_NODE: usize = 64;
/// The allowed TTL of a shared lease, in milliseconds. It is short because it delays remediation.
pub const SHARED_TTL_MS: std::ops::RangeInclusive<u64> = 1_000..=30_000;
/// The longest name of an environment, in bytes.
pub const MAX_ENVIRONMENT_BYTES: usize = 64;
/// The maximum number of environments per playbook and service. Further ones earn no autonomy.
pub const MAX_ENVIRONMENTS: usize = 32;
/// The maximum number of root-cause notes. A new one replaces the one that was closed first.
pub const MAX_NOTES: usize = 1024;
/// The maximum number of open root-cause notes per host.
pub const MAX_NOTES_PER_HOST: usize = 32;
/// The maximum number of maintenance windows. A new one replaces the one that ended first.
pub const MAX_WINDOWS: usize = 1024;
/// The maximum number of silences. A new one replaces the one that expired first.
pub const MAX_SILENCES: usize = 256;
/// The maximum number of notifiers of one node.
pub const MAX_RECEIVERS: usize = 32;
/// The largest encoded notice or silence, in bytes.
pub const MAX_NOTICE_BYTES: usize = 24 << 10;
/// The largest notice with its detail, in bytes of JSON.
pub const MAX_DETAILED_BYTES: usize = 32 << 10;
/// The largest encoded alert that the ledger takes over from a node, in bytes.
pub const MAX_ADOPTED_BYTES: usize = 256 << 10;
/// The maximum number of archives with receipts.
pub const MAX_ARCHIVES: usize = 4;
/// The maximum number of receipts of one archive. Beyond it, the oldest are merged.
pub const MAX_RECEIPTS: usize = 1024;
/// The longest destination, key or version ID in a receipt, in bytes.
pub const MAX_RECEIPT_FIELD_BYTES: usize = 1024;
/// The maximum number of users with a token.
pub const MAX_USERS: usize = 2048;
/// The maximum number of OIDC sessions.
pub const MAX_SESSIONS: usize = 4096;
/// The maximum number of sessions of one person. A further login ends the oldest.
pub const MAX_SESSIONS_PER_PERSON: usize = 16;
/// The maximum number of approval policies.
pub const MAX_POLICIES: usize = 64;
/// The maximum size of a host's tags, in bytes.
pub const MAX_TAG_BYTES: usize = 4096;
/// The largest `user` or `access` entry, in bytes.
pub const MAX_ACCESS_ENTRY_BYTES: usize = 40 << 10;
/// The number of commands signed by tokens that are remembered. Older ones are refused.
pub const MAX_APPLIED_PROOFS: usize = 1024;
/// Names of playbooks that were ever published. Further names are not remembered.
pub const MAX_PUBLISHED_NAMES: usize = 4096;
/// The maximum number of signals of one upstream. A new one replaces the oldest that has ended.
pub const MAX_SIGNALS: usize = 2048;
/// The maximum number of series of one upstream. A new one replaces the oldest.
pub const MAX_RELAYED_SERIES: usize = 500;
/// The maximum number of status entries of one upstream.
pub const MAX_SOURCE_STATUSES: usize = 16;
/// The maximum number of standing approvals that have not ended.
pub const MAX_STANDING: usize = 1024;
/// The number of hosts whose last run a standing approval keeps.
pub const MAX_STANDING_RUNS: usize = 64;
/// The maximum number of learned fixes. A new one replaces the oldest.
pub const MAX_LEARNED: usize = 1024;
/// The largest encoded learned fix, in bytes.
pub const MAX_LEARNED_BYTES: usize = 16 << 10;
