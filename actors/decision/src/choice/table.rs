//! The table from a measured fault to its remedies. `docs/decisions.md` prints it.

use hale_model::cause::Kind;
use std::time::Duration;

/// What a row is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// An earlier outage with the same evidence ended after starts, restarts or reloads.
    Repeated,
    /// Evidence ties a change to the failure.
    TiedChange,
    /// Any kind of cause is measured.
    AnyCause,
    /// Kubernetes, an alert or a container engine reports a fault of an object.
    Report,
    /// Any resource is exhausted, and has a holder.
    Shortage,
    /// A file system has no space or no inodes left.
    FullDisk,
    /// The service is down, and what made it fail is gone.
    BlockerGone,
    /// The service fails, and an access was denied or an owner or mode has changed.
    Access,
    /// The service ran before a reboot, and has not started since.
    Reboot,
    /// A worker takes no jobs.
    Stall,
    /// The host is out of memory, and the service has outgrown its usual size.
    Memory,
    /// A certificate has been renewed, or has to be.
    Certificate,
    /// A scheduled job has failed.
    Job,
    /// The service fails for this cause.
    Cause(Kind),
    /// Any incident.
    Any,
    /// The service fails, for a cause that does not rule out a restart.
    Failure,
}

/// One entry of a row. It stands for no, one or several playbooks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// The playbook of this name, if it is for the service's product.
    Playbook(&'static str),
    /// A playbook that only this table chooses, and that runs unattended only with `extended_repairs`.
    Extended(Extension),
    /// The playbooks that declare the row's fault, by `treats` or in their signature.
    Declared,
    /// The repairs whose signature has a line that the service logged, if they may run unattended.
    UnattendedRepair,
    /// The same whatever their route, and the product's advice on such a line.
    Repair,
    /// The restart of the service's product.
    OwnRestart,
    /// That restart, or else [`GENERAL_RESTART`].
    Restart,
    /// The best match by text, if that is a custom playbook.
    CustomMatch,
    /// The best match by text.
    BestMatch,
    /// What ended the same outage before.
    Learned,
    /// The playbook [`LAST_RESORT`].
    LastResort,
}

/// An extended repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extension {
    /// The playbook.
    pub name: &'static str,
    /// The time within which a second run in the same scope needs approval.
    pub interval: Duration,
    /// Whether it only starts or restarts services, which the setting `restart` can allow too.
    pub is_restart: bool,
}

/// Returns the extended repair of this name.
pub fn extension(name: &str) -> Option<Extension> {
    let mut all = TABLE.iter().flat_map(|row| row.remedies);
    all.find_map(|remedy| match remedy {
        Remedy::Extended(found) if found.name == name => Some(*found),
        _ => None,
    })
}

/// A fault and its remedies, the least disruptive first.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    /// When the row applies.
    pub fault: Fault,
    /// What Hale tries.
    pub remedies: &'static [Remedy],
}

/// The restart of any service. A rule that restricts it also restricts the other general restarts.
pub const GENERAL_RESTART: &str = "service_restart";
/// The restart of a running service that fails its clients or its check.
pub const FAILING_RESTART: &str = "failing_service_restart";
/// The restart for a cause that no playbook is known to treat.
pub const LAST_RESORT: &str = "service_restart_last_resort";

use Remedy::{
    BestMatch, CustomMatch, Declared, LastResort, OwnRestart, Playbook, Repair, Restart,
    UnattendedRepair,
};

const fn row(fault: Fault, remedies: &'static [Remedy]) -> Row {
    Row { fault, remedies }
}

const fn extended(name: &'static str) -> Remedy {
    once_in(0, name)
}

const fn once_in(hours: u64, name: &'static str) -> Remedy {
    let interval = Duration::from_hours(hours);
    Remedy::Extended(Extension {
        name,
        interval,
        is_restart: false,
    })
}

const fn restart(name: &'static str) -> Remedy {
    restart_once_in(0, name)
}

const fn restart_once_in(hours: u64, name: &'static str) -> Remedy {
    let interval = Duration::from_hours(hours);
    Remedy::Extended(Extension {
        name,
        interval,
        is_restart: true,
    })
}

/// Hale does not fight a tool that changes the owner again.
const OWNER_RESTORE: Remedy = once_in(24, "data_owner_restore");

/// Hale goes through the rows that apply from the top, and takes the first remedy that passes.
pub const TABLE: &[Row] = &[
    row(Fault::Repeated, &[Remedy::Learned]),
    // A repair keeps the rest of the change, which a restore takes back.
    row(
        Fault::TiedChange,
        &[UnattendedRepair, OWNER_RESTORE, Declared],
    ),
    // What an operator wrote for a fault comes before Hale's general remedies.
    row(Fault::AnyCause, &[Declared]),
    row(Fault::Any, &[CustomMatch]),
    row(Fault::Access, &[UnattendedRepair, OWNER_RESTORE]),
    row(Fault::Reboot, &[restart("missing_service_start")]),
    row(Fault::Memory, &[restart("outgrown_service_restart")]),
    // A certificate authority limits the rate of requests.
    row(
        Fault::Certificate,
        &[
            extended("certificate_reload"),
            once_in(24, "certificate_job_run"),
        ],
    ),
    row(Fault::Report, &[Declared]),
    row(
        Fault::FullDisk,
        &[
            // What nothing needs, or what can be had again.
            Playbook("deleted_open_files_release"),
            Playbook("package_cache_clean"),
            Playbook("build_cache_clean"),
            Playbook("tmp_zeros_cleanup"),
            // Old diagnostic records.
            Playbook("old_rotated_logs_delete"),
            Playbook("coredump_cleanup"),
            Playbook("coredump_workdir_cleanup"),
            Playbook("journal_vacuum"),
            Playbook("failed_logins_trim"),
            // A server that still fills the disk, so that a cleanup would not last.
            Playbook("mysql_query_log_off"),
            Playbook("nginx_cache_size_limit"),
            // Current logs, and files that a program may still want.
            extended("docker_container_log_trim"),
            Playbook("disk_log_cleanup"),
            Playbook("shared_memory_cleanup"),
            Playbook("tmp_cleanup"),
            Playbook("inode_cleanup"),
            Playbook("old_kernels_remove"),
        ],
    ),
    row(
        Fault::BlockerGone,
        &[
            OwnRestart,
            Playbook("systemd_obstacle_gone_start"),
            Playbook("systemd_failed_reset"),
            Restart,
        ],
    ),
    row(
        Fault::Cause(Kind::Crashed),
        &[
            Repair,
            Playbook("systemd_socket_restart"),
            Playbook("oom_killed_service_restart"),
            OwnRestart,
            Playbook("systemd_failed_reset"),
            Restart,
        ],
    ),
    row(
        Fault::Cause(Kind::Hung),
        &[
            // Every other service blocks on these two, and they keep their state across a restart.
            Playbook("journald_restart"),
            Playbook("logind_restart"),
            Playbook("stopped_process_continue"),
            // A server whose workers or connections are all in use would be full again after a restart.
            Playbook("apache_worker_scale"),
            Playbook("php_fpm_pool_scale"),
            Playbook("nginx_worker_connections_raise"),
            Playbook("proxy_connection_limit_raise"),
            Playbook("haproxy_connections_release"),
            Repair,
            Playbook("app_worker_hung_restart"),
            Playbook("nats_streams_hang_restart"),
            restart("stuck_store_restart"),
            Restart,
        ],
    ),
    // Whether a stop was deliberate is for the guard on withdrawals to say.
    row(
        Fault::Cause(Kind::Stopped),
        &[Playbook("systemd_unit_masked"), Restart],
    ),
    row(
        Fault::Cause(Kind::PortInUse),
        &[
            Playbook("systemd_leftover_process_end"),
            Playbook("started_by_hand_end"),
            Playbook("port_squatter_end"),
        ],
    ),
    row(
        Fault::Cause(Kind::StaleLock),
        &[
            Playbook("cron_job_rerun"),
            Playbook("app_stuck_lockfile_clear"),
        ],
    ),
    // A job that is delivered again would be interrupted again.
    row(
        Fault::Stall,
        &[restart_once_in(1, "stalled_worker_restart")],
    ),
    // Only their probes know what a job is for, because its name must not decide.
    row(
        Fault::Job,
        &[
            Playbook("password_file_close_to_others"),
            Playbook("cert_renewal_job_retry"),
            Playbook("backup_target_is_back"),
        ],
    ),
    row(Fault::Shortage, &[Declared]),
    row(Fault::Any, &[BestMatch]),
    // Whether a running service may be restarted is for the guard on consent to say.
    row(
        Fault::Failure,
        &[
            Repair,
            Restart,
            restart(FAILING_RESTART),
            restart("stack_restart"),
            LastResort,
        ],
    ),
];

impl Fault {
    /// Returns it as a clause.
    pub const fn description(self) -> &'static str {
        match self {
            Self::Repeated => "an earlier outage had the same evidence",
            Self::TiedChange => "a change is tied to the fault",
            Self::AnyCause => "a cause is measured",
            Self::Report => "a container or Kubernetes object is reported as faulty",
            Self::Shortage => "an exhausted resource has a holder",
            Self::FullDisk => Kind::DiskFull.description(),
            Self::BlockerGone => "what made the service fail is gone",
            Self::Access => "access was denied, or an owner or mode has changed",
            Self::Reboot => "the service is missing since a reboot",
            Self::Stall => "a worker takes no jobs while its queue grows",
            Self::Memory => {
                "the host is out of memory, and the service has outgrown its usual size"
            }
            Self::Certificate => "a certificate is outdated or expires soon",
            Self::Job => "a scheduled job has failed",
            Self::Cause(kind) => kind.description(),
            Self::Any => "any incident",
            Self::Failure => "the service fails, and nothing that was measured rules out a restart",
        }
    }
}
