//! Derives a product's own configuration test from the command line of its unit.

use super::exec_start;
use crate::Properties;

/// A product's test: the daemon's names, the command, and the daemon's options that select its
/// configuration. A command that starts with `_` runs the daemon itself. The options are passed on,
/// except that one marked with `@` gives only its value.
type Row = (&'static str, &'static str, &'static str);

const TESTS: &[Row] = &[
    ("nginx openresty", "_ -t -q", "-c -p -e -g"),
    (
        "apachectl apache2ctl apache httpd",
        "_ -t",
        "-f -d -D -C -c",
    ),
    ("haproxy", "_ -c", "-f -C -L"),
    ("sshd", "_ -t", "-f -h -o"),
    ("php-fpm", "_ -t", "-y --fpm-config -c -p"),
    ("lighttpd", "_ -tt", "-f"),
    ("caddy", "_ validate", "--config --adapter --envfile"),
    ("squid", "_ -k parse", "-f"),
    // Debian starts dnsmasq through a script that adds options.
    ("init.d/dnsmasq dnsmasq/systemd-helper", "_ checkconfig", ""),
    ("dnsmasq", "_ --test", "-C --conf-file -7 --conf-dir"),
    ("unbound", "unbound-checkconf", "@-c"),
    ("named", "named-checkconf", "-t @-c"),
    ("rsyslogd", "_ -N1", "-f"),
    ("postfix", "postfix check", ""),
    ("prometheus", "promtool check config", "@--config.file"),
    (
        "alertmanager prometheus-alertmanager",
        "amtool check-config",
        "@--config.file",
    ),
];
/// The files that Debian's builds read by default, for tests that require a path.
const DEFAULT_FILES: [(&str, &str); 2] = [
    ("promtool", "/etc/prometheus/prometheus.yml"),
    ("amtool", "/etc/prometheus/alertmanager.yml"),
];

/// Returns the test for the program that a unit starts. This blocks.
pub(super) fn of_unit(unit: &Properties) -> Option<Vec<String>> {
    let (mut program, arguments) = exec_start::command_line(unit, &exec_start::variables(unit))?;
    if matches!(unit.id(), "postfix.service" | "postfix@-.service") {
        program = "postfix".into();
    }
    let mut argv = command_for(&program, &arguments)?;
    if let Some((_, file)) = DEFAULT_FILES.iter().find(|(tool, _)| *tool == argv[0])
        && !arguments
            .iter()
            .any(|word| word.starts_with("--config.file"))
    {
        argv.push(crate::path::is_file(file).then(|| (*file).to_owned())?);
    }
    Some(argv)
}

/// Returns the test command for a daemon with these arguments.
pub(super) fn command_for(program: &str, arguments: &[String]) -> Option<Vec<String>> {
    let path = format!(
        "/{}",
        program.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.')
    );
    let is_named = |name: &str| {
        path.ends_with(&format!("/{name}")) && (name.contains('/') || !path.contains("/init.d/"))
    };
    let (_, test, options) = TESTS.iter().find(|row| row.0.split(' ').any(is_named))?;
    let word = |word: &str| {
        if word == "_" {
            program.to_owned()
        } else {
            word.to_owned()
        }
    };
    let mut argv: Vec<String> = test.split(' ').map(word).collect();
    let mut operands = vec![];
    // An option's value extends to the next option, because it may contain spaces.
    for group in arguments.chunk_by(|_, next| !next.starts_with('-')) {
        let text = group.join(" ");
        for option in options.split_whitespace() {
            let name = option.trim_start_matches('@');
            match value_of(name, &text) {
                Some(value) if option != name => operands.push(value.to_owned()),
                Some(value) if text.starts_with(&format!("{name}=")) => {
                    argv.push(format!("{name}={value}"))
                }
                Some(value) => argv.extend([name.to_owned(), value.to_owned()]),
                None => {}
            }
        }
    }
    argv.extend(operands);
    Some(argv)
}

/// Returns the value in `-cVALUE`, `-c VALUE`, `--name=VALUE` or `--name VALUE`.
fn value_of<'a>(option: &str, text: &'a str) -> Option<&'a str> {
    let rest = text.strip_prefix(option)?;
    let value = rest.strip_prefix([' ', '=']);
    value
        .or((option.len() == 2).then_some(rest))
        .filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_reads_the_configuration_that_the_daemon_reads() {
        for (line, expected) in [
            (
                "/usr/sbin/nginx -g daemon on; master_process on; -c /srv/a b.conf",
                "/usr/sbin/nginx|-t|-q|-g|daemon on; master_process on;|-c|/srv/a b.conf",
            ),
            ("/usr/sbin/apachectl start", "/usr/sbin/apachectl|-t"),
            (
                "/usr/sbin/httpd -DSSL -k start",
                "/usr/sbin/httpd|-t|-D|SSL",
            ),
            (
                "/usr/sbin/haproxy -Ws -f /a -f /b -p /run/pid",
                "/usr/sbin/haproxy|-c|-f|/a|-f|/b",
            ),
            (
                "/usr/sbin/php-fpm8.2 --nodaemonize --fpm-config /etc/fpm.conf",
                "/usr/sbin/php-fpm8.2|-t|--fpm-config|/etc/fpm.conf",
            ),
            (
                "/usr/sbin/dnsmasq -k --conf-file=/a",
                "/usr/sbin/dnsmasq|--test|--conf-file=/a",
            ),
            (
                "/etc/init.d/dnsmasq systemd-exec",
                "/etc/init.d/dnsmasq|checkconfig",
            ),
            (
                "/usr/sbin/named -f -c /a -t /jail",
                "named-checkconf|-t|/jail|/a",
            ),
            (
                "/usr/bin/prometheus --config.file=/a",
                "promtool|check|config|/a",
            ),
            ("/usr/bin/prometheus-node-exporter", ""),
            ("/etc/init.d/nginx start", ""),
            ("/usr/bin/docker run nginx", ""),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let argv = command_for(&words[0], &words[1..]).unwrap_or_default();
            assert_eq!(argv.join("|"), expected);
            assert_eq!(
                hale_model::config_test::KnownTest::of(&argv).is_none(),
                argv.is_empty(),
                "{line}"
            );
        }
    }
}
