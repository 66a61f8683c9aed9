//! Recognizes commands that evaluate a product's configuration, for lint and for the executor.

/// A kind of command: the program's names, the arguments that make it a test (none if it always is
/// one), the options that replace its default files, and those files.
type Row = (&'static str, &'static str, &'static str, &'static str);

#[rustfmt::skip]
const TESTS: &[Row] = &[
    // `nginx -s` evaluates the whole configuration to find the PID file.
    ("nginx", "-t -T -tq -qt -Tq -qT -s", "-c", "/etc/nginx/nginx.conf /usr/local/nginx/conf/nginx.conf"),
    ("openresty", "-t -T -tq -qt -Tq -qT -s", "-c", "/usr/local/openresty/nginx/conf/nginx.conf"),
    (
        "apachectl apache2ctl apache httpd", "-t -S -M configtest", "-f",
        "/etc/apache2/apache2.conf /etc/apache2/envvars /etc/httpd/conf/httpd.conf",
    ),
    ("haproxy", "-c", "", ""),
    ("sshd", "-t -T", "-f", "/etc/ssh/sshd_config"),
    (
        "php-fpm", "-t -tt --test", "-y --fpm-config",
        "/etc/php/*/fpm/php-fpm.conf /etc/php/*/fpm/php.ini /etc/php/*/fpm/conf.d /etc/php-fpm.conf",
    ),
    ("lighttpd", "-t -tt -p", "", ""),
    ("caddy", "validate adapt", "--config", "Caddyfile"),
    ("squid", "parse", "-f", "/etc/squid/squid.conf"),
    ("dnsmasq systemd-helper", "--test checkconfig", "-C --conf-file", "/etc/dnsmasq.conf /etc/dnsmasq.d"),
    ("unbound-checkconf", "", "/", "/etc/unbound/unbound.conf"),
    ("named-checkconf", "", "/", "/etc/bind/named.conf /etc/named.conf"),
    ("rsyslogd", "-N", "-f", "/etc/rsyslog.conf"),
    ("postfix", "check", "-c", "/etc/postfix/main.cf /etc/postfix/master.cf"),
    ("promtool", "config rules", "", ""),
    ("amtool", "check-config", "", ""),
    ("nats-server", "-t", "", ""),
    ("consul otelcol otelcol-contrib otelcol-k8s", "validate", "", ""),
    ("mysqld mariadbd", "--help --validate-config", "--defaults-file", "/etc/my.cnf /etc/mysql/my.cnf"),
    ("chronyd", "-p", "-f", "/etc/chrony/chrony.conf /etc/chrony.conf"),
    ("nft", "-c --check", "", ""),
];

/// Programs that run the rest of their arguments with the same privileges.
const WRAPPERS: [&str; 7] = ["timeout", "env", "nice", "ionice", "nohup", "sudo", "exec"];

/// A command that tests or prints a product's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownTest {
    /// The usual name of its program.
    pub program: &'static str,
    /// The files that it reads without naming them, as globs.
    pub default_files: Vec<&'static str>,
}

impl KnownTest {
    /// Recognizes a command line.
    pub fn of(argv: &[impl AsRef<str>]) -> Option<Self> {
        let words = unwrapped(argv);
        let (program, arguments) = words.split_first()?;
        let is_named = |row: &&Row| row.0.split(' ').any(|name| name == name_of(program));
        let (names, markers, options, files) = TESTS.iter().find(is_named)?;
        let is_marker = |word: &&str| markers.split(' ').any(|m| m == unnumbered(word));
        let is_given = |option| arguments.iter().any(|word| word.starts_with(option));
        let uses_defaults = !options.split_whitespace().any(is_given);
        (markers.is_empty() || arguments.iter().any(is_marker)).then_some(Self {
            program: names.split(' ').next()?,
            default_files: files.split_whitespace().filter(|_| uses_defaults).collect(),
        })
    }
}

/// Returns the files that a server's program reads unless it is given others, as globs.
pub fn default_files(program: &str) -> Vec<&'static str> {
    let name = name_of(program);
    let is_it = |known: &str| known.trim_end_matches("-checkconf") == name;
    let rows = TESTS.iter().filter(|row| row.0.split(' ').any(is_it));
    rows.flat_map(|row| row.3.split_whitespace()).collect()
}

/// Returns a command line without the wrappers at its start, such as `timeout 5`.
pub fn unwrapped(argv: &[impl AsRef<str>]) -> Vec<&str> {
    let is_prefix = |word: &&str| {
        WRAPPERS.contains(&name_of(word))
            || word.starts_with(|c: char| c == '-' || c.is_ascii_digit())
            || word.contains('=')
            || matches!(*word, "KILL" | "TERM")
    };
    argv.iter()
        .map(AsRef::as_ref)
        .skip_while(is_prefix)
        .collect()
}

/// Returns a program's name without its directory and version.
pub fn name_of(program: &str) -> &str {
    unnumbered(program.rsplit('/').next().unwrap_or(program))
}

fn unnumbered(word: &str) -> &str {
    word.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.')
}
