//! Names of settings, variables and command-line options whose value is a secret.

use super::MASK;

/// The last word of a secret's name ends with one of these: `PGPASSWORD`, `client_secret`.
const ENDINGS: &str = "password passwd passphrase pwd secret token credential credentials apikey \
    accesskey secretkey privatekey requirepass masterauth sessionid sessid storepass keypass";
/// Or it is one of these.
const WORDS: &str = "pass pw psk ssn cvv cvc";
/// Or it is `key` after one of these.
const KEY_KINDS: &str = "secret api access private encryption signing master license licence account \
    auth app client session shared subscription";
/// These words may follow without changing the meaning: `SECRET_KEY_BASE`, `password_hash`.
const SUFFIXES: &str = "base hash value confirm confirmation";

/// Options that take a password, by the programs that have them. MySQL's `-p` is written without a
/// space and is handled apart.
pub(super) const PASSWORD_OPTIONS: [(&str, &str); 4] = [
    ("redis-cli|valkey-cli", "-a"),
    ("sshpass|mongo|mongosh|mongodump|mongorestore|login", "-p"),
    ("ldapsearch|ldapmodify|ldapadd", "-w"),
    ("ipmitool", "-P"),
];

fn is_in(list: &str, word: &str) -> bool {
    list.split_ascii_whitespace().any(|known| known == word)
}

/// Splits `DB_PASS`, `--db-pass` and `dbPass2` into `db` and `pass`.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::with_capacity(name.len() + 4);
    let mut after_lowercase = false;
    for c in name.chars() {
        if c.is_ascii_uppercase() && after_lowercase {
            spaced.push(' ');
        }
        after_lowercase = c.is_ascii_lowercase();
        spaced.push(match c.is_ascii_alphabetic() {
            true => c.to_ascii_lowercase(),
            false => ' ',
        });
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Returns whether a setting, variable or option of this name holds a secret.
pub(super) fn is_secret(name: &str) -> bool {
    let mut words = words(name);
    while words.last().is_some_and(|word| is_in(SUFFIXES, word)) {
        words.pop();
    }
    let Some(last) = words.pop() else {
        return false;
    };
    match (words.last().map(String::as_str), last.as_str()) {
        // `--no-password` and `--ask-pass` are switches; `proxy_pass` is an address.
        (Some("no" | "ask" | "skip" | "proxy" | "fastcgi" | "uwsgi"), "pass") => false,
        (Some("no" | "ask" | "skip"), _) => false,
        (Some(kind), "key") => is_in(KEY_KINDS, kind),
        (Some(_), "auth") => !name.contains(|c: char| c.is_ascii_lowercase()),
        (Some("amz" | "goog"), "signature") => true,
        (_, last) => {
            let mut endings = ENDINGS.split_ascii_whitespace();
            is_in(WORDS, last) || endings.any(|ending| last.ends_with(ending))
        }
    }
}

/// Returns the positions of the secrets in an argument list, each with its replacement.
pub(super) fn secret_arguments(argv: &[&str]) -> Vec<(usize, String)> {
    let programs = || argv.iter().filter_map(|word| word.rsplit('/').next());
    let runs = |names: &str| programs().any(|program| names.split('|').any(|name| name == program));
    // A list of a MySQL client's options may come without the program.
    let is_mysql = programs().any(|p| p.starts_with("mysql") || p.starts_with("mariadb"))
        || argv.first().is_some_and(|first| first.starts_with('-'));
    let is_curl = runs("curl");
    let options = PASSWORD_OPTIONS.iter().filter(|(names, _)| runs(names));
    let options: Vec<&str> = options.map(|(_, option)| *option).collect();
    let secret = |index: usize, word: &str| {
        let before = index.checked_sub(1).map_or("", |before| argv[before]);
        let is_name = before.starts_with('-') || argv.len() == 2;
        let is_named = is_name && !before.contains(['=', ' ', '/']) && is_secret(before);
        match word.split_once(':') {
            _ if is_mysql && word.len() > 2 && word.starts_with("-p") => Some(format!("-p{MASK}")),
            _ if word.is_empty() || word.starts_with("--") => None,
            _ if is_named || options.contains(&before) => Some(MASK.to_owned()),
            Some((user, _)) if is_curl && matches!(before, "-u" | "--user") => {
                Some(format!("{user}:{MASK}"))
            }
            _ => None,
        }
    };
    let found = argv.iter().enumerate();
    found
        .filter_map(|(index, word)| Some((index, secret(index, word)?)))
        .collect()
}
