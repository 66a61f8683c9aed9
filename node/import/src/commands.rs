//! Recognizes the commands that control a service, and the service that a plugin checks.

use crate::inventory::Clue;

/// The monitoring plugins that connect to a server: their option for the port, and its default.
const PLUGINS: [(&str, char, Option<u16>); 17] = [
    ("check_curl", 'p', Some(80)),
    ("check_ftp", 'p', Some(21)),
    ("check_http", 'p', Some(80)),
    ("check_imap", 'p', Some(143)),
    ("check_ldap", 'p', Some(389)),
    ("check_ldaps", 'p', Some(636)),
    ("check_mysql", 'P', Some(3306)),
    ("check_mysql_query", 'P', Some(3306)),
    ("check_nntp", 'p', Some(119)),
    ("check_pgsql", 'P', Some(5432)),
    ("check_pop", 'p', Some(110)),
    ("check_simap", 'p', Some(993)),
    ("check_smtp", 'p', Some(25)),
    ("check_spop", 'p', Some(995)),
    ("check_ssh", 'p', Some(22)),
    ("check_ssmtp", 'p', Some(465)),
    ("check_tcp", 'p', None),
];
/// The endings that a check's name adds to that of its service.
const NAME_SUFFIXES: [&str; 8] = [
    "alive", "check", "health", "proc", "process", "procs", "running", "status",
];

/// Returns a program's name without its directory.
pub(crate) fn base_name(program: &str) -> &str {
    program.rsplit('/').next().unwrap_or(program)
}

/// Returns the service and the verb of a command such as `systemctl restart shop`.
pub(crate) fn controlled_by(argv: &[String]) -> Option<(Clue, String)> {
    let words = argv.iter().map(String::as_str);
    let words = Vec::from_iter(words.skip_while(|word| matches!(base_name(word), "sudo" | "env")));
    let (program, arguments) = words.split_first()?;

    // A user's own manager has other units than the system's.
    if arguments.contains(&"--user") {
        return None;
    }
    let mut operands = arguments.to_vec();
    operands.retain(|word| !word.starts_with('-'));

    let is_init_script = program.starts_with("/etc/") && program.contains("/init.d/");
    let name = base_name(program);

    // `systemctl` and the other managers take the verb first, but `service` takes it last.
    let (clue, verb) = match operands[..] {
        [script] if matches!(name, "sh" | "bash") && arguments.contains(&"-c") => {
            return controlled_by(&shlex::split(script)?);
        }
        [verb] if is_init_script => (Clue::Unit(name.into()), verb),
        [first, second] => match name {
            "systemctl" => (Clue::Unit(second.into()), first),
            "service" | "invoke-rc.d" => (Clue::Unit(first.into()), second),
            "docker" | "podman" | "supervisorctl" | "pm2" | "monit" => {
                (Clue::Name(second.into()), first)
            }
            _ => return None,
        },
        _ => return None,
    };
    Some((clue, verb.to_owned()))
}

/// Returns what the arguments of a check program show of its service.
pub(crate) fn checked_by(argv: &[String]) -> Vec<Clue> {
    let program = argv.first().map_or("", |program| base_name(program));

    if let Some((clue, _)) = controlled_by(argv) {
        return vec![clue];
    }
    if program == "check_procs" {
        let process = option(argv, 'C', "command");
        return Vec::from_iter(process.map(|name| Clue::Name(name.into())));
    }
    if let Some((_, letter, default)) = PLUGINS.iter().find(|(name, ..)| *name == program) {
        return Vec::from_iter(plugin_address(argv, program, *letter, *default));
    }

    // Any other program may have a URL, or the usual options of a plugin.
    let urls = argv.iter().filter_map(|word| url::Url::parse(word).ok());
    let mut clues = Vec::from_iter(urls.filter_map(|url| Clue::of_url(&url)));
    if let Some(host) = option(argv, 'H', "hostname").filter(|_| program.starts_with("check_")) {
        let port = option(argv, 'p', "port").and_then(|port| port.parse().ok());
        clues.push(Clue::Address(host.into(), port.unwrap_or_default()));
    }
    clues
}

fn plugin_address(argv: &[String], plugin: &str, letter: char, port: Option<u16>) -> Option<Clue> {
    let is_http = matches!(plugin, "check_http" | "check_curl");
    let is_tls = |word: &String| word.starts_with("-S") || word.starts_with("--ssl");
    let default = match is_http && argv.iter().any(is_tls) {
        true => Some(443),
        false => port,
    };

    // A server works even if its certificate is about to expire.
    if is_http && option(argv, 'C', "certificate").is_some() {
        return None;
    }

    // `check_ssh` takes its host as the last argument too.
    let operand = match argv {
        [.., before, last] if plugin == "check_ssh" && !before.starts_with('-') => Some(last),
        _ => None,
    };
    let host = option(argv, 'I', "IP-address").filter(|_| is_http);
    let host = host
        .or(option(argv, 'H', "hostname"))
        .or(operand.map(String::as_str));

    let port = match option(argv, letter, "port") {
        Some(port) => port.parse().ok(),
        None => default,
    };
    Some(Clue::Address(host.unwrap_or("localhost").into(), port?))
}

/// Returns the value of an option in any spelling of getopt_long(3).
pub(crate) fn option<'a>(argv: &'a [String], letter: char, name: &str) -> Option<&'a str> {
    let short = format!("-{letter}");
    let long = format!("--{name}");
    argv.iter().enumerate().find_map(|(at, word)| {
        if *word == short || *word == long {
            return argv.get(at + 1).map(String::as_str);
        }
        let joined = word.strip_prefix(&long).and_then(|v| v.strip_prefix('='));
        joined.or(word.strip_prefix(&short))
    })
}

/// Returns the service that a name such as `check_shop_health` suggests.
pub(crate) fn named_by(check: &str) -> Clue {
    let lowercase = check.to_ascii_lowercase();
    let name = match lowercase.split_once(['_', '-']) {
        Some(("check", rest)) => rest,
        _ => &lowercase,
    };
    Clue::Name(match name.rsplit_once(['_', '-']) {
        Some((rest, suffix)) if NAME_SUFFIXES.contains(&suffix) => rest.into(),
        _ => name.into(),
    })
}
