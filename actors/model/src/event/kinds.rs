//! The table of event kinds. docs/events.md is generated from it.

use super::FieldType::{self, Boolean, Integer, OneOf, Text};
use super::{FieldSpec, KindSpec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const fn field(name: &'static str, value: FieldType) -> FieldSpec {
    FieldSpec {
        name,
        value,
        is_optional: false,
    }
}

const fn optional(name: &'static str, value: FieldType) -> FieldSpec {
    FieldSpec {
        name,
        value,
        is_optional: true,
    }
}

macro_rules! kinds {
    ($($(#[$attribute:meta])* $variant:ident $name:literal $about:literal {
        fields: $fields:expr, samples: $samples:expr, phrases: $phrases:expr,
    })*) => {
        /// What an event reports. The kind determines its fields.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum EventKind {
            $(#[doc = $about] $(#[$attribute])* $variant,)*
        }

        impl EventKind {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the definition of the kind.
            pub const fn spec(self) -> &'static KindSpec {
                match self {
                    $(Self::$variant => const {
                        &KindSpec {
                            name: $name,
                            about: $about,
                            fields: &$fields,
                            samples: &$samples,
                            phrases: &$phrases,
                        }
                    },)*
                }
            }
        }
    };
}

const PRODUCT: FieldSpec = field("product", OneOf(&["postgresql", "mysql", "redis"]));
const HEALTH_CAUSES: FieldType = OneOf(&[
    "refused",
    "reset",
    "timeout",
    "no_route",
    "no_socket",
    "http_status",
    "not_http",
    "wrong_body",
    "certificate_expired",
    "rejected",
    "no_pid_file",
    "bad_pid_file",
    "process_gone",
    "process_zombie",
    "process_stopped",
    "port_taken",
    "moved",
    "requests_fail",
    "some_requests_fail",
    "requests_slow",
    "deadlock",
    "new_errors",
    "stalled",
    "handshake",
    "wrong_answer",
    "other",
]);
const CHECK_CAUSES: FieldType = OneOf(&[
    "output",
    "silent",
    "timeout",
    "refused",
    "unresolved",
    "http_error",
    "tls",
    "closed",
]);

kinds! {
    UnitFailed "unit_failed" "A systemd unit failed, or fails after each automatic restart." {
        fields: [
            field("unit", Text),
            field("type", Text),
            field("result", Text),
            optional("exit_status", Integer),
            field("restart_loop", Boolean),
            optional("job", Boolean),
            optional("output", Text),
        ],
        samples: [
            "systemd unit shop.service failed: result exit-code, exit status 203",
            "systemd unit shop.service failed: result timeout",
            "systemd unit shop.service failed: result signal, exit status 11, after each new start",
        ],
        phrases: ["systemd unit * failed", "failed: result", "after each new start"],
    }
    UnitDown "unit_down" "A unit that should run exited, was stopped or is stuck stopping." {
        fields: [
            field("unit", Text),
            field("type", Text),
            field("cause", OneOf(&["exited", "stopped", "stopping"])),
            optional("init_script", Boolean),
        ],
        samples: [
            "systemd unit shop.service is down: it was stopped, is enabled, and nobody starts it again",
            "systemd unit shop.service is down: its process ended by itself with success, and nothing starts it again",
            "systemd unit shop.service is down: it is deactivating and does not come to its end",
            "systemd unit shop.service is down: its daemon has died, and nothing starts it again",
        ],
        phrases: [
            "unit * is down",
            "starts it again",
            "was stopped, is enabled",
            "ended by itself",
            "does not come to its end",
        ],
    }
    UnitSuspended "unit_suspended" "A unit's main process is suspended by a signal." {
        fields: [field("unit", Text)],
        samples: ["systemd unit shop.service hangs: its process is stopped by a signal"],
        phrases: ["unit * hangs", "stopped by a signal"],
    }
    UnitOpenFilesExhausted "unit_open_files_exhausted" "A unit's process has used 98 % of its open-file limit." {
        fields: [
            field("unit", Text),
            field("pid", Integer),
            field("open", Integer),
            field("limit", Integer),
        ],
        samples: ["systemd unit shop.service runs out of file descriptors: its process 4711 has 1024 of 1024 open"],
        phrases: ["runs out of file descriptors"],
    }
    ContainerFailed "container_failed" "A Docker or Podman container exited, is unhealthy, or fails after each automatic restart." {
        fields: [
            field("container", Text),
            field("engine", OneOf(&["docker", "podman"])),
            field("cause", OneOf(&["exited", "oom_killed", "restart_loop", "unhealthy", "stopped", "start_failed"])),
            optional("exit_status", Integer),
        ],
        samples: [
            "docker container shop has exited with status 137",
            "docker container shop is unhealthy: its health check fails",
            "docker container shop ran out of memory",
            "podman container shop keeps crashing",
            "docker container shop is stopped",
        ],
        phrases: [],
    }
    HealthCheckFailed "health_check_failed" "A health check of a service failed." {
        fields: [
            field("check", Text),
            field("service", Text),
            field("cause", HEALTH_CAUSES),
            optional("status", Integer),
            optional("response", Text),
            optional("target", Text),
            optional("clients", Text),
        ],
        samples: [
            "health check shop-http of shop fails: it answers with HTTP status 503",
            "health check shop-http of shop fails: connection refused",
            "health check shop-http of shop fails: no answer within 2s",
            "health check shop-http of shop fails: its certificate has expired",
            "health check shop-http of shop fails: it does not answer in HTTP",
            "health check shop-unix of shop fails: there is no such socket",
            "health check shop-pid of shop fails: its process is gone",
            "health check shop-pid of shop fails: its pid file is not there",
        ],
        phrases: [
            "health check * fails",
            "^health check ",
            "answers with HTTP status",
            "no answer within",
            "its certificate has expired",
            "does not answer in HTTP",
            "there is no such socket",
            "its process is ",
            "its pid file ",
        ],
    }
    CheckFailed "check_failed" "A program in `[[telemetry.checks]]` reported a warning or a critical state." {
        fields: [
            field("check", Text),
            field("state", OneOf(&["warning", "critical"])),
            field("cause", CHECK_CAUSES),
            field("output", Text),
        ],
        samples: [
            "check orders fails: CRITICAL: 1200 orders are waiting",
            "check orders fails: psql did not end within 10s",
            "check orders fails: it says nothing and ends with 2",
        ],
        phrases: ["check * fails", "^check ", "fails: ", "did not end within", "it says nothing"],
    }
    RiskFound "risk_found" "A service still works, but has a risk that an extended repair removes." {
        fields: [field("cause", OneOf(&["certificate", "memory"]))],
        samples: ["shop has an outdated certificate in use, although /etc/shop/cert.pem was renewed"],
        phrases: [],
    }
    FilesystemUnresponsive "filesystem_unresponsive" "A file system has not responded for 2 s, or its NFS mount is stale." {
        fields: [field("mount", Text)],
        samples: ["the file system at /mnt/share does not answer"],
        phrases: ["file system at * does not answer"],
    }
    FilesystemReadOnly "filesystem_read_only" "A file system that was writable is now read-only." {
        fields: [field("mount", Text)],
        samples: ["the file system at /data has become read-only"],
        phrases: ["has become read-only"],
    }
    LinkDown "link_down" "A network interface that has an address was set down." {
        fields: [field("interface", Text)],
        samples: ["network interface eth1 is down: it was set down, has its address still, and nobody sets it up again"],
        phrases: ["it was set down", "nobody sets it up"],
    }
    DatabaseUnavailable "database_unavailable" "A database sensor could not query its server." {
        fields: [
            PRODUCT,
            field("cause", OneOf(&["refused", "timeout", "denied", "other"])),
            optional("error", Text),
        ],
        samples: [
            "the database did not answer within 2s",
            "the database can't be reached: error connecting to server: Connection refused (os error 111)",
            "the database can't be read: ERROR 2002 (HY000): Can't connect to local server through socket '/run/mysqld/mysqld.sock' (2)",
            "redis can't be read: Connection refused (os error 111)",
            "redis did not answer within 2s",
        ],
        phrases: [
            "did not answer within",
            "the database did not answer",
            "database can't be reached",
            "database can't be read",
            "redis can't be read",
        ],
    }
    DatabaseConnectionsExhausted "database_connections_exhausted" "A database server accepts no more connections." {
        fields: [PRODUCT, optional("limit", Integer)],
        samples: [
            "Too many connections: all 151 of the server are taken",
            "all 97 connection slots for ordinary users are taken (97 connections): newcomers are refused",
        ],
        phrases: ["of the server are taken", "slots for ordinary users", "newcomers are refused"],
    }
    ReplicationFailed "replication_failed" "A MySQL replication thread has an error, or a Redis replica has lost its primary." {
        fields: [PRODUCT, optional("thread", OneOf(&["io", "sql"])), optional("error", Text)],
        samples: [
            "replication fails: Last_SQL_Error: Duplicate entry '7'",
            "the replica has lost its master: master_link_status:down",
        ],
        phrases: ["replication fails", "has lost its master"],
    }
    WalArchivingFailed "wal_archiving_failed" "PostgreSQL's last attempt to archive a WAL file failed." {
        fields: [field("failures", Integer), field("file", Text)],
        samples: ["archiving WAL fails: 3 failures, last of file 000000010000000000000001"],
        phrases: ["archiving WAL fails"],
    }
    QueryTooLong "query_too_long" "A PostgreSQL query has run for longer than `longest_query`." {
        fields: [field("application", Text), field("seconds", Integer)],
        samples: ["a query of application reports has been running for 75 s, longer than the 1m it may take"],
        phrases: ["a query of application", "longer than the * it may take"],
    }
    SnapshotFailed "snapshot_failed" "The last Redis snapshot failed." {
        fields: [PRODUCT],
        samples: ["redis can't save its data: rdb_last_bgsave_status:err"],
        phrases: ["can't save its data"],
    }
    ProcessOomKilled "process_oom_killed" "The kernel's OOM killer ended a process." {
        fields: [field("process", Text), field("pid", Integer)],
        samples: ["Out of memory: Killed process 4711 (postgres) total-vm:1kB"],
        phrases: [],
    }
    Kernel "kernel" "The kernel logged another error." {
        fields: [],
        samples: ["I/O error, dev sda, sector 2048"],
        phrases: [],
    }
    RequestsFailing "requests_failing" "Traces show unusual errors in one operation of a service." {
        fields: [field("operation", Text)],
        samples: ["traces show that requests to shop fail: GET /"],
        phrases: ["traces show that"],
    }
    Alert "alert" "An alert from Alertmanager, Uptime Kuma or Gatus is firing." {
        fields: [
            field("name", Text),
            optional("id", Text),
            optional("labels", Text),
            optional("symptom", Text),
            optional("measured_percent", Integer),
            optional("started_at_ms", Integer),
            optional("resolves_within_seconds", Integer),
        ],
        samples: [],
        phrases: [],
    }
    Kubernetes "kubernetes" "Kubernetes reported an event or a condition." {
        fields: [field("name", Text), optional("id", Text), optional("labels", Text)],
        samples: [],
        phrases: [],
    }
    Aws "aws" "AWS reported an event or an alarm." {
        fields: [field("name", Text)],
        samples: [],
        phrases: [],
    }
    ReceiverFailed "receiver_failed" "The StatsD receiver cannot listen on its address." {
        fields: [field("address", Text)],
        samples: [],
        phrases: [],
    }
    AuditLogForked "audit_log_forked" "Checkpoints of the audit log disagree." {
        fields: [],
        samples: [],
        phrases: [],
    }
    ClusterFault "cluster_fault" "Hale's own cluster has a fault, such as a host that is down." {
        fields: [field("fault", Text)],
        samples: [],
        phrases: [],
    }
    Log "log" "Another program logged a line." {
        fields: [],
        samples: ["FATAL: sorry, too many clients already"],
        phrases: [],
    }
    #[default]
    #[serde(other)]
    Unknown "unknown" "The event was recorded by a version of Hale with other kinds, or with none." {
        fields: [],
        samples: [],
        phrases: [],
    }
}
