//! The events that the membership simulation records for its oracle.

use hale_model::ledger::VoterPreference;
use serde::Serialize;
use std::collections::BTreeSet;

/// A set of node indices.
pub type Nodes = BTreeSet<usize>;

/// A timestamped event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Happened {
    /// Milliseconds since the start, unaffected by the nodes' clock skew.
    pub at_ms: u64,
    /// The event.
    #[serde(flatten)]
    pub what: What,
}

/// An event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case", tag = "what")]
pub enum What {
    /// The policy for Raft roles in this simulation.
    Policy {
        /// The maximum number of voters.
        voters: usize,
        /// The number of learners once the voter set is full.
        learners: usize,
    },
    /// A node started for the first time.
    Comes {
        /// The node.
        node: usize,
        /// Its host name.
        host: String,
        /// Its failure domain.
        zone: usize,
        /// Whether it may join: it has a valid token or is the first node, and its clock is correct.
        invited: bool,
    },
    /// A join token was created.
    Token {
        /// The token's ID.
        token: String,
        /// The token's use limit.
        uses: u32,
    },
    /// A node was added to the roster.
    Enrolled {
        /// The node.
        node: usize,
        /// The token that it used, or `None` for the first node.
        token: Option<String>,
    },
    /// A node was removed from the roster.
    Removed {
        /// The node.
        node: usize,
    },
    /// A node was removed from the roster for its absence. It may join again.
    Expired {
        /// The node.
        node: usize,
    },
    /// The ledger recorded a node's settings.
    Declared {
        /// The node.
        node: usize,
        /// Its voter preference, if any.
        voter: Option<VoterPreference>,
        /// Whether its host is ephemeral.
        is_ephemeral: bool,
    },
    /// A node began a clean stop.
    Stops {
        /// The node.
        node: usize,
    },
    /// A node became reachable.
    Up {
        /// The node.
        node: usize,
    },
    /// A node stopped or became unreachable.
    Down {
        /// The node.
        node: usize,
    },
    /// A node became the leader.
    Leads {
        /// The node.
        node: usize,
        /// The term.
        term: u64,
    },
    /// A leader started a membership change.
    Begins {
        /// The term.
        term: u64,
        /// A description of the change.
        change: String,
        /// The resulting voters, or `None` if they stay the same.
        voters: Option<Nodes>,
        /// Whether this completes a joint configuration that an earlier leader started.
        finishes: bool,
    },
    /// The latest change of this term was committed or lost.
    Ends {
        /// The term.
        term: u64,
    },
    /// A new configuration of the Raft group took effect.
    Group {
        /// The voters.
        voters: Nodes,
        /// The learners.
        learners: Nodes,
    },
    /// A fault was injected. The oracle ignores this event.
    Fault {
        /// A description of the fault.
        fault: String,
    },
    /// The faults have ended. Only clean stops follow.
    Quiet,
    /// The cluster has had time to settle.
    Over,
}
