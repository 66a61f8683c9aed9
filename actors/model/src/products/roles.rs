//! What programs and ports are used for. Unlike [`PRODUCTS`](super::PRODUCTS), these tables are
//! not inputs to ranking.

use super::{default_listener, name_of_program, of_service};

/// The ports of RabbitMQ for AMQP and STOMP, with and without TLS.
pub const RABBITMQ_PORTS: &[u16] = &[5671, 5672, 61613, 61614];
/// Message brokers: the name, the default ports, and the server's process names.
pub const BROKERS: [(&str, &[u16], &[&str]); 6] = [
    ("rabbitmq", RABBITMQ_PORTS, &[]),
    ("nats", &[4222], &["nats-server"]),
    ("redis", &[6379], &["redis-server", "valkey-server"]),
    ("mqtt", &[1883, 8883], &["mosquitto"]),
    ("activemq", &[61616], &[]),
    ("beanstalkd", &[11300], &["beanstalkd"]),
];
/// Web servers and caches whose responses may come from another server.
pub const WEB_PROXIES: [&str; 4] = ["apache", "caddy", "squid", "varnish"];

/// Usual ports of databases, besides those in the product table.
const DATABASE_PORTS: [u16; 7] = [1433, 1521, 3307, 5433, 8123, 27018, 27019];
/// Default ports of log and metric collectors, which never respond.
const COLLECTOR_PORTS: [u16; 6] = [514, 601, 2003, 5044, 12201, 24224];

/// Ports of servers that hold none of a client's data: web, proxy, mail, names, directory and telemetry.
const STATELESS_PORTS: [u16; 17] = [
    25, 53, 80, 123, 389, 443, 465, 587, 636, 3128, 4317, 4318, 8000, 8080, 8125, 8126, 8443,
];
/// The start of the kernel's default range for the local end of a connection.
const MIN_EPHEMERAL_PORT: u16 = 32_768;

/// Products that run applications.
const RUNTIMES: [&str; 5] = ["java", "php fpm", "celery", "sidekiq", "resque"];
/// Infrastructure that is not in the product table.
const OTHER_INFRASTRUCTURE: &str = "beanstalkd cron crond crio dbus dragonfly emqx hale k3s \
    mosquitto pm2 podman rsyslogd supervisor supervisord systemd";
/// Units that are part of the operating system, or that run other services or users' sessions.
const SYSTEM_UNITS: &str = "NetworkManager acpid atd auditd autofs avahi-daemon chrony chronyd \
    containerd cron crond crio cups cups-browsed dbus dbus-broker dhclient dhcpcd docker dropbear \
    epmd fail2ban firewalld gdm getty gssproxy hale ifup incus inetd irqbalance iscsid k3s \
    k3s-agent kubelet libvirtd lightdm lvm2-lvmpolld lxcfs lxd mcelog multipathd network \
    networking nfs-mountd nomad nscd nslcd ntp ntpd ntpsec pcscd podman polkit rc-local \
    rke2-agent rke2-server rpc-gssd rpc-statd rpcbind rsyslog sddm serial-getty snapd ssh sshd \
    sssd supervisor supervisord syslog syslog-ng tuned user uuidd virtlockd virtlogd virtqemud \
    winbind wpa_supplicant xinetd";
const SYSTEM_UNIT_PREFIXES: &str = "cloud-init pm2- snap.docker. snap.lxd. sssd- systemd-";
const COPIERS: &str =
    "borg bsdtar cp cpio criu dd ddrescue lvcreate mv rclone restic rsync tar xfsdump";
const OTHER_FILE_TOOLS: &str = "7z aria2c aws bar bzip2 cat curl dump duplicity gsutil gzip lftp \
    lz4 mbuffer nc ncat pax pigz pv rdiff-backup s3cmd scp sftp-server sha256sum socat ssh tee \
    unzip wget xz zip zstd \
    aria_chk innochecksum mariabackup mariadb-backup myisamchk xtrabackup \
    initdb pg_checksums pg_combinebackup pg_filedump pg_resetwal pg_rewind pg_upgrade pgbackrest \
    redis-check-aof redis-check-rdb influx_inspect promtool etcdutl sqlite3";

fn lists(names: &str, name: &str) -> bool {
    names.split(' ').any(|listed| listed == name)
}

/// Returns whether a service unit, named without its type, is Hale's or the operating system's, or
/// runs other services.
pub fn is_system_unit(name: &str) -> bool {
    let template = name.split('@').next().unwrap_or(name);
    lists(SYSTEM_UNITS, template) || SYSTEM_UNIT_PREFIXES.split(' ').any(|p| name.starts_with(p))
}

/// Returns whether a unit is the system's own SSH server.
pub fn is_ssh_unit(unit: &str) -> bool {
    matches!(unit, "ssh.service" | "sshd.service")
}

/// Returns whether a program copies files or takes snapshots.
pub fn is_copier(program: &str) -> bool {
    lists(COPIERS, program)
}

/// Returns whether a program copies, reads or rewrites a service's files as a whole.
pub fn is_file_tool(program: &str) -> bool {
    is_copier(program) || lists(OTHER_FILE_TOOLS, program)
}

/// Returns whether this is the usual port of an SQL server, or of a pool in front of one.
pub fn is_sql_port(port: u16) -> bool {
    [1433, 1521, 3306, 3307, 5432, 5433, 6033, 6432, 26257].contains(&port)
}

/// Returns whether a server on this port may be a store or a queue.
pub fn may_hold_data(port: u16) -> bool {
    !STATELESS_PORTS.contains(&port)
        && !COLLECTOR_PORTS.contains(&port)
        && port < MIN_EPHEMERAL_PORT
}

/// Returns whether a healthy server on this port may take long to respond, or never do.
pub fn may_respond_late(port: u16) -> bool {
    DATABASE_PORTS.contains(&port)
        || COLLECTOR_PORTS.contains(&port)
        || default_listener(port).is_some()
}

/// Returns whether a unit and its program are an application, as opposed to a data store, proxy,
/// supervisor or other infrastructure that is known by name.
pub fn is_application(unit: &str, program: &str) -> bool {
    let is_infrastructure = |name: &str| {
        let product = name_of_program(name).and_then(of_service);
        let first_word = name.split(['-', '.', '@']).next().unwrap_or_default();
        product.is_some_and(|product| !RUNTIMES.contains(&product.name()))
            || lists(OTHER_INFRASTRUCTURE, first_word)
    };
    !unit.starts_with("user@") && !is_infrastructure(unit) && !is_infrastructure(program)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn infrastructure_is_known_by_its_unit_or_its_program() {
        assert!(is_application("shop.service", "python3") && is_application("tomcat9", "java"));
        for (unit, program) in [
            ("orders-db.service", "postgres"),
            ("kafka.service", "java"),
            ("docker.service", "docker-proxy"),
            ("supervisor.service", "python3"),
            ("logs.service", "rsyslogd"),
            ("user@1000.service", "node"),
        ] {
            assert!(!is_application(unit, program), "{unit}");
        }
    }
}
