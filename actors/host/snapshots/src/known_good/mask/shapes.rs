//! The shapes of names and values that may be shown.

use crate::known_good::layout::{is_below, is_in};
use hale_model::pattern::Pattern;
use hale_model::redact::MASK;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

/// A name that contains one of these, or has one of the words, introduces a secret.
const SENSITIVE_PARTS: [&str; 18] = [
    "pass", "pwd", "secret", "token", "key", "auth", "cred", "salt", "cookie", "bearer", "licen",
    "signat", "signing", "communit", "hmac", "pepper", "rootpw", "bindpw",
];
const SENSITIVE_WORDS: &str = "pw pin psk otp code seed value sid cvv rename";
/// A name that ends with one of these has a value that describes the deployment.
const DESCRIPTIVE_WORDS: &str = "port host hostname listen bind server address addr upstream backend \
    user group level loglevel mode policy type format method engine driver restart size timeout interval \
    workers threads processes connections buffers mem memory maxmemory maxclients limit max min nofile \
    dir directory path file filename logfile root include import from module location index database \
    dbname encoding timezone after before wants requires by version section class def";
/// A name that ends with one of these has the names of modules as its values.
const MODULE_WORDS: &str = "apps module modules plugin plugins extension extensions middleware \
    backends libraries";
/// A line with more words is a description. A passphrase has up to this many.
const MAX_PASSPHRASE_WORDS: usize = 8;
const KEYWORDS: &str = "on off yes no true false none null auto default always never all any debug info \
    notice warn warning error ssl http http2 https tcp udp localhost default_server backup down check \
    local host peer trust reject md5 scram-sha-256 replication infinity unlimited global defaults daemon \
    import permanent $host $uri $scheme $remote_addr $request_uri * - +=";
const ROOTS: &str = "/bin /data /dev /etc /home /lib /mnt /opt /run /sbin /srv /tmp /usr /var";

static NUMBER: Pattern =
    Pattern::new(r"^[-:]?\d{1,5}(\.\d{1,3})?(%|[kmgt]i?b?|[mu]?s|min|[bhdw])?$");
static HOST: Pattern = Pattern::new(
    r"^[a-z0-9.-]+\.(com|net|org|io|internal|local|lan|example|invalid|test)(:\d{1,5})?$|^(localhost|\*|[\d.]{7,15}):\d{1,6}$",
);
/// A unit, a file of a common type, or a WSGI application.
static OBJECT: Pattern = Pattern::new(
    r"\.(service|socket|target|timer|mount|conf|cfg|ini|ya?ml|json|toml|py|js|so|html|log|pid|sock|db|rdb|aof)$|:app(lication)?$",
);
static ENDPOINT: Pattern = Pattern::new(r"^[a-z0-9._:\[\]-]+:\d{2,5}$");
/// A reference to an environment variable, as far as a value extends.
static VARIABLE: Pattern = Pattern::new(
    r#"^(\$\{|(os\.environ(\.get)?|(os\.|system\.)?getenv|(process\.)?env(\.[a-z]+)?)[\[(.]["']?)(?-i:[A-Z][A-Z_]*)["']?$"#,
);
static URL: Pattern =
    Pattern::new(r"^([a-z][a-z0-9+:]{1,20}://)(.*@|)([a-z0-9._-]*(?::\d{1,6})?)(/.*|\?.*|)$");

/// Splits `maxPoolSize` and `MAX_POOL_SIZE` into lower-case words.
pub(in crate::known_good) fn words(name: &str) -> Vec<String> {
    let (mut spaced, mut previous) = (String::new(), ' ');
    for c in name.chars() {
        if c.is_ascii_uppercase() && previous.is_ascii_lowercase() {
            spaced.push(' ');
        }
        spaced.push(if c.is_alphanumeric() {
            c.to_ascii_lowercase()
        } else {
            ' '
        });
        previous = c;
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Returns whether a name is that of nginx's `proxy_pass` or a relative, even with a typo.
fn is_forwarding(name: &str) -> bool {
    let (module, rest) = name.split_once('_').unwrap_or_default();
    is_in("proxy fastcgi uwsgi scgi grpc", module) && rest.trim_end_matches('s') == "pa"
}

pub(super) fn is_sensitive(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    !is_forwarding(name) && SENSITIVE_PARTS.iter().any(|part| lower.contains(part))
        || words(name).iter().any(|word| is_in(SENSITIVE_WORDS, word))
}

fn is_descriptive(name: &str) -> bool {
    let words = words(name);
    name == "server_name"
        || words
            .last()
            .is_some_and(|word| is_in(DESCRIPTIVE_WORDS, word))
        || words
            .first()
            .is_some_and(|word| is_in("max min limit", word))
}

/// Returns whether a text consists of words and short numbers, unlike a generated one.
pub(super) fn is_plain(text: &str) -> bool {
    let is_word = |word: &String| {
        let letters = word.trim_matches(|c: char| c.is_ascii_digit());
        let mut consonants = letters.split(['a', 'e', 'i', 'o', 'u', 'y']);
        word.len() <= 5
            || letters.len() <= 20
                && word.len() - letters.len() <= 3
                && letters.chars().all(|c| c.is_ascii_lowercase())
                && consonants.all(|run| run.len() <= 5)
    };
    let has_random_case = |part: &str| {
        let humps = words(part).len();
        humps > 2 && part.len() < humps * 3 + 1
    };
    text.len() <= 120
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_-./*".contains(c))
        && words(text).iter().all(is_word)
        && !text.split(['_', '-', '.', '/']).any(has_random_case)
}

/// Returns whether a word may be shown as the name of a setting.
pub(super) fn is_name(word: &str) -> bool {
    let word = word.trim_start_matches(['$', '!', '/']);
    let has_digits = |w: &String| {
        w.len() > 4 && w.contains(char::is_numeric) && !is_in("http2 http3 oauth2 sha256", w)
    };
    word.len() <= 48
        && word
            .trim_start_matches('-')
            .starts_with(char::is_alphabetic)
        && word.matches(char::is_numeric).count() <= 3
        && is_plain(word)
        && !words(word).iter().any(has_digits)
}

/// Returns whether a value is unlikely to occur in a message unless that quotes it.
pub(super) fn is_opaque(value: &str) -> bool {
    let is_mixed = value.contains(char::is_numeric) && value.contains(char::is_alphabetic);
    !value.starts_with(['/', '$'])
        && !value.contains(' ')
        && (is_mixed || !is_plain(value) || value.len() >= 20)
}

/// Returns whether a word is a name, or one with a number, such as `worker2`. Without an assignment,
/// that could be a password.
pub(super) fn is_assigned_name(word: &str) -> bool {
    word.matches(char::is_numeric).count() <= 3
        && is_plain(word)
        && is_name(&word.replace(char::is_numeric, ""))
}

/// Returns whether a value is one ordinary word, of any length.
pub(super) fn is_prose(value: &str) -> bool {
    value.chars().all(|c| c.is_ascii_alphabetic()) && is_plain(value)
}

/// Returns whether a value has nothing but ordinary words, punctuation and markup.
pub(super) fn has_only_words(value: &str) -> bool {
    let mut words = value.split(|c| " .,;:()\"'/<>=".contains(c));
    words.all(is_prose)
}

/// Returns whether a line is a description, in which `password` introduces no secret.
pub(super) fn is_sentence(line: &str) -> bool {
    let is_word = |word: &&str| is_prose(word.trim_end_matches(['.', ',']));
    line.split_whitespace().filter(is_word).count() > MAX_PASSPHRASE_WORDS
}

/// Returns whether a setting's values are the names of modules, as those of `INSTALLED_APPS` are.
pub(super) fn lists_modules(name: &str) -> bool {
    let last = words(name).pop();
    last.is_some_and(|word| is_in(MODULE_WORDS, &word))
}

/// Returns whether a value could be the name of a module, a package or a class.
pub(super) fn is_module(value: &str) -> bool {
    is_plain(value.trim_start_matches('@')) && !is_generated(value)
}

/// Returns whether a value only names the environment variable that holds it.
pub(super) fn is_variable(value: &str) -> bool {
    VARIABLE.matches(value)
}

pub(super) fn is_word(value: &str) -> bool {
    value.len() < 12 && value.chars().all(char::is_alphabetic)
}

/// Returns whether a value looks like a token or a generated password, whatever its name is.
pub(super) fn is_generated(value: &str) -> bool {
    let is_random = |part: &str| {
        let numbers = part
            .split(char::is_alphabetic)
            .filter(|run| !run.is_empty())
            .count();
        part.len() >= 8 && (numbers > 2 || numbers > 0 && !is_plain(part))
    };
    let mut parts = value.split(|c: char| !c.is_ascii_alphanumeric());
    parts.any(|part| is_random(part) && part.contains(char::is_alphabetic))
}

/// Returns whether a value under the name of a secret is rather a size, a place or a class.
pub(super) fn is_setting(value: &str) -> bool {
    let is_class = value.matches('.').count() >= 2
        && value.chars().all(|c| c.is_alphabetic() || "._".contains(c));
    is_class || is_harmless(value) || is_rooted(value)
}

pub(super) fn is_number(value: &str) -> bool {
    NUMBER.matches(value)
}

/// Returns whether a value looks like a host and port, which errors name for their own reasons.
pub(super) fn is_endpoint(value: &str) -> bool {
    ENDPOINT.matches(value)
}

/// Returns whether a value is a path in one of the system's directories.
pub(super) fn is_rooted(value: &str) -> bool {
    is_below(Path::new(value), ROOTS)
}

fn is_path(value: &str) -> bool {
    let path = value.trim_start_matches("unix:").trim_start_matches('-');
    // A release is often named by its date.
    let is_part = |part: &str| is_plain(part) || part.chars().all(|c| c.is_ascii_digit());
    path == "/" || is_rooted(path) && path.split('/').all(is_part)
}

/// Returns whether a value may be shown under any name that does not introduce a secret.
pub(super) fn is_harmless(value: &str) -> bool {
    let network = value.split_once('/').filter(|(_, bits)| bits.len() <= 3);
    value.is_empty()
        || is_in(KEYWORDS, &value.to_ascii_lowercase())
        || is_number(value)
        || network
            .map_or(value, |(address, _)| address)
            .parse::<IpAddr>()
            .is_ok()
        || value.parse::<SocketAddr>().is_ok()
        || HOST.matches(value) && value.split(':').all(is_plain)
        || OBJECT.matches(value)
            && value.split(['@', ':']).all(is_plain)
            && !(value.contains('@') && value.contains(':'))
        || is_path(value)
}

/// Returns whether a value is the path of a secret, and not the secret itself.
pub(super) fn is_key_path(name: &str, value: &str) -> bool {
    is_path(value)
        && words(name)
            .last()
            .is_some_and(|word| is_in("key keyfile file path dir", word))
}

/// Returns what may be shown of the value that follows a name, and adds the rest to `hidden`.
pub(super) fn show(name: &str, value: &str, hidden: &mut Vec<String>) -> Option<String> {
    let is_digits = |text: &str| text.len() <= 12 && text.chars().all(|c| c.is_ascii_digit());
    let host = value
        .rsplit_once(':')
        .filter(|(_, port)| port.len() <= 5 && is_digits(port));
    let is_simple = is_digits(value) || is_plain(host.map_or(value, |(host, _)| host));
    if is_harmless(value) || is_descriptive(name) && is_simple && !is_sensitive(value) {
        return Some(value.to_owned());
    }
    let [scheme, login, host, rest] = URL.groups(value)[..] else {
        return None;
    };
    if !host.split(':').all(is_plain) || login.contains('?') {
        return None;
    }
    let password = login
        .trim_end_matches('@')
        .split(':')
        .skip(usize::from(login.contains(':')));
    hidden.extend(
        password
            .chain(rest.split(['/', '?', '&']))
            .filter(|p| !p.is_empty())
            .map(str::to_owned),
    );
    let login = if login.is_empty() {
        String::new()
    } else {
        format!("{MASK}@")
    };
    let rest = if rest.len() <= 1 {
        rest.to_owned()
    } else {
        format!("/{MASK}")
    };
    Some(format!("{scheme}{login}{host}{rest}"))
}
