//! The kinds of incident that the simulated hosts have.

use hale_model::OutcomeStatus::{self, Escalated, RolledBack, SelfResolved, Success};

/// A word in the titles of 2 of the 10 scenarios.
pub(crate) const SEARCH_WORD: &str = "connections";

pub(crate) struct Scenario {
    pub(crate) service: &'static str,
    pub(crate) playbook: &'static str,
    pub(crate) metric: &'static str,
    pub(crate) title: &'static str,
    pub(crate) outcome: OutcomeStatus,
}

impl Scenario {
    /// Returns whether the playbook ran, which takes a lease and adds an intent to the audit log.
    pub(crate) fn has_run(&self) -> bool {
        matches!(self.outcome, Success | RolledBack)
    }
}

/// Those with a run have different services, so that a host can hold all their leases at once.
pub(crate) const SCENARIOS: [Scenario; 10] = [
    Scenario {
        service: "postgresql",
        playbook: "postgres_connection_pool_reset",
        metric: "postgres.connections.percent",
        title: "postgresql: connections at 98 % of the limit",
        outcome: Success,
    },
    Scenario {
        service: "checkout-api",
        playbook: "service_restart",
        metric: "health.latency_ms",
        title: "checkout-api: the health check fails with HTTP status 503",
        outcome: Success,
    },
    Scenario {
        service: "journald",
        playbook: "disk_log_cleanup",
        metric: "system.disk.used_percent",
        title: "/var/log is 98 % full and still growing",
        outcome: Success,
    },
    Scenario {
        service: "redis",
        playbook: "redis_memory_purge",
        metric: "redis.memory.percent",
        title: "redis: memory at 98 % of maxmemory",
        outcome: RolledBack,
    },
    Scenario {
        service: "mysql",
        playbook: "mysql_connection_pool_reset",
        metric: "mysql.connections.percent",
        title: "mysql: connections are rising fast",
        outcome: SelfResolved,
    },
    Scenario {
        service: "nginx",
        playbook: "nginx_reload",
        metric: "nginx.errors.rate",
        title: "nginx: the error rate is far above its baseline",
        outcome: SelfResolved,
    },
    Scenario {
        service: "search-api",
        playbook: "service_restart",
        metric: "health.latency_ms",
        title: "search-api: the health check is slow",
        outcome: SelfResolved,
    },
    Scenario {
        service: "backup",
        playbook: "disk_io_saturation_throttle",
        metric: "system.disk.busy_percent",
        title: "the disk nvme0n1 is saturated",
        outcome: SelfResolved,
    },
    Scenario {
        service: "billing-worker",
        playbook: "oom_killed_service_restart",
        metric: "process.memory.percent",
        title: "billing-worker: memory grows steadily",
        outcome: Escalated,
    },
    Scenario {
        service: "haproxy",
        playbook: "haproxy_service_restart",
        metric: "haproxy.queue.length",
        title: "haproxy: requests are queueing for the backend shop",
        outcome: Escalated,
    },
];
