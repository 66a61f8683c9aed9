//! Whether undoing an edit would take back a credential or an access rule. No I/O.
//!
//! Hale knows no product's grammar, so this goes by the words of the changed lines. It can only
//! make a restore need approval.

use super::diff::rows::{self, Row, Side};
use super::layout::{self, is_in};
use super::mask;
use hale_model::pattern::Pattern;
use std::collections::BTreeSet;
use std::path::Path;

/// The words of a rule that admits a client. It matters whether an edit adds or removes one.
const GRANTING: &str = "allow allowed allowlist whitelist permit permitted grant trust trusted acl acls \
    require anonymous users admins roles mynetworks origins cors passwd password requirepass";
/// The words of a rule that refuses a client. One that an edit has removed may come back.
const REFUSING: &str = "deny denied denylist blacklist blocklist blocked reject refuse forbid forbidden ban \
    banned revoke revoked crl restrict restrictions auth authc basicauth authentication authorization \
    satisfy verify protect protected privileges security autoindex indexes readonly inaccessible";
/// The words in the name of a file whose every line is such a rule.
const RULE_FILES: &str = "hba ident acl acls access htaccess allow deny users authorized policy ca crl \
    allowlist denylist whitelist blacklist blocklist";
/// The words in the name of a setting that says which version runs.
const VERSIONS: &str = "build commit hash ref release rev revision sha tag version";
const MAX_NAMES: usize = 3;

/// A refusal without such a word.
static REFUSAL: Pattern = Pattern::new(
    r"\b(return|respond|error|redirect\w*|status\w*)\b.*\b(40[134]|410|444)\b|\binternal\s*([;}]|$)|\[F[],]|^\s*(ssl_?protocols?|rename-command|disable_functions)\b",
);
/// A list of networks, or the definition of a login.
static CLIENTS: Pattern = Pattern::new(r"(\d\.\d+|:)/\d{1,3}\b|^\s*user\s+\S+\s+(on|off)\b");
static LISTENER: Pattern = Pattern::new(r"listen|bind|interface|\s-[bl]\s|^-l\s");
static ANY_ADDRESS: Pattern =
    Pattern::new(r#"\b0\.0\.0\.0\b|\[::\]|[\s'"=](\*|::|any)([\s'";:]|$)"#);
static ONE_ADDRESS: Pattern = Pattern::new(r"\b[1-9]\d*\.\d+\.\d+\.\d+\b|localhost|::1\b");
/// An assignment of a literal text, in source code.
static LITERAL: Pattern = Pattern::new(r#"^[^(]*[=:]>?\s*\[?["']|^\s*define\s*\("#);

/// Describes what a return from `new` to `old` would take back.
pub(super) fn of(path: &Path, is_code: bool, old: &str, new: &str) -> Option<String> {
    let mut rows = rows::rows(old, new);
    for row in rows
        .iter_mut()
        .filter(|row| is_code && !LITERAL.matches(row.text))
    {
        row.side = Side::Both;
    }
    let changed = Vec::from_iter(
        rows.iter()
            .filter(|row| row.side != Side::Both && row.has_effect()),
    );
    changed.first()?;
    let file = path.display();
    let is_public = (old.contains("CERTIFICATE-----") || old.contains("PARAMETERS-----"))
        && !old.contains("PRIVATE KEY");
    if mask::is_key_file(path) && !is_public {
        return Some(format!(
            "it would take back a change of the credentials in {file}"
        ));
    }
    let secrets = Vec::from_iter(changed_secrets(&rows).into_iter().take(MAX_NAMES));
    if !secrets.is_empty() && !is_public {
        let names = secrets.join(", ");
        return Some(format!(
            "it would take back a change of a credential ({names}) in {file}"
        ));
    }
    let is_rule = |row: &&&Row<'_>| {
        let parent = row.parent.and_then(|parent| rows.get(parent));
        is_access_rule(row.text, row.side)
            || !is_code && parent.is_some_and(|parent| is_access_rule(parent.text, Side::New))
    };
    let rule = changed.iter().find(is_rule).filter(|_| !is_public);
    match rule.or_else(|| narrowed_listener(&changed)) {
        Some(row) => Some(format!(
            "it would take back a change of an access rule in {file}: {:.80}",
            row.masked.shown.trim()
        )),
        None => (mask::words(layout::name(path))
            .iter()
            .any(|word| is_in(RULE_FILES, word)))
        .then(|| format!("it would take back a change of the access rules in {file}")),
    }
}

/// Returns the names of the secrets that only one version has.
pub(super) fn changed_secrets<'a>(rows: &'a [Row<'_>]) -> BTreeSet<&'a str> {
    let [old, new] = [Side::Old, Side::New].map(|side| {
        let own = rows.iter().filter(|row| row.side == side);
        let named = |row: &'a Row<'_>| {
            row.masked
                .secrets(false)
                .map(move |value| (rows::name(rows, row), value))
                .filter(|(name, value)| row.masked.is_sensitive || !is_commit(name, value))
        };
        BTreeSet::from_iter(own.flat_map(named))
    });
    old.symmetric_difference(&new)
        .map(|(name, _)| *name)
        .collect()
}

/// Returns whether a setting holds a commit, which looks as random as a token does.
fn is_commit(name: &str, value: &str) -> bool {
    let digits = value
        .trim_matches(['"', '\''])
        .rsplit(['@', '-', '+', ':'])
        .next();
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    digits.is_some_and(|digits| (7..=64).contains(&digits.len()) && is_hex(digits))
        && mask::words(name)
            .last()
            .is_some_and(|word| is_in(VERSIONS, word))
}

fn is_access_rule(line: &str, side: Side) -> bool {
    let line = line.split(" #").next().unwrap_or(line);
    let is_added = side == Side::New;
    let known = GRANTING
        .split_whitespace()
        .chain(REFUSING.split_whitespace().filter(|_| is_added));
    let is_known = |word: &String| {
        known
            .clone()
            .any(|known| word == known || is_added && is_misspelling(word, known))
    };
    // The words of a path say nothing about the setting.
    let settings = line
        .split([' ', '\t', '='])
        .filter(|piece| !piece.contains('/'));
    settings.flat_map(mask::words).any(|word| is_known(&word))
        || CLIENTS.matches(line)
        || is_added && REFUSAL.matches(line)
}

/// Returns whether a word has swapped or doubled letters. The typo that broke the service may be in
/// the rule's own keyword.
fn is_misspelling(word: &str, known: &str) -> bool {
    known.len() > 3
        && word.len().abs_diff(known.len()) <= 1
        && word.chars().next() == known.chars().next()
        && BTreeSet::from_iter(word.chars()) == BTreeSet::from_iter(known.chars())
}

/// Returns the row with which an edit has confined a listener to some addresses.
fn narrowed_listener<'a, 'b>(changed: &'a [&'a Row<'b>]) -> Option<&'a &'a Row<'b>> {
    let on = |side| changed.iter().filter(move |row| row.side == side);
    let was_open = on(Side::Old).any(|row| ANY_ADDRESS.matches(row.text));
    let was_confined =
        on(Side::Old).any(|row| LISTENER.matches(row.text) && ONE_ADDRESS.matches(row.text));
    on(Side::New).find(|row| {
        ONE_ADDRESS.matches(row.text) && (was_open || LISTENER.matches(row.text) && !was_confined)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT: &str = "4f9c1d07be52a83c6e1b90d7f3a25c48e0b6d791";

    fn check(name: &str, old: &str, new: &str) -> Option<String> {
        of(&Path::new("/etc/a").join(name), name == "app.py", old, new)
    }

    #[test]
    fn credentials_and_access_rules_are_recognized_in_any_syntax() {
        for (name, old, new, expected) in [
            (
                "a.conf",
                "requirepass swordfish",
                "requirepass hunter2",
                "(requirepass)",
            ),
            (
                "a.env",
                "DB=mysql://a:swordfish@db/a",
                "DB=mysql://a:hunter2@db/a",
                "(DB)",
            ),
            (
                "a.yml",
                "tokens:\n  - swordfish\n  - b",
                "tokens:\n  - b",
                "(tokens)",
            ),
            ("a.ini", "partner = Zq8xT3vLm9Rw", "", "(partner)"),
            (
                "app.py",
                "API_KEY = 'swordfish'",
                "API_KEY = 'hunter2'",
                "(API_KEY)",
            ),
            ("a.env", "", &format!("PARTNER={COMMIT}"), "(PARTNER)"),
            (
                "a.env",
                "",
                &format!("RELEASE_TOKEN={COMMIT}"),
                "(RELEASE_TOKEN)",
            ),
            (
                "a.env",
                "",
                &format!("PASSWORD_HASH={COMMIT}"),
                "(PASSWORD_HASH)",
            ),
            ("userlist.txt", "a b", "", "credentials"),
            ("pg_hba.conf", "local all ada peer", "", "access rules"),
            ("site", "", "location /a/ { deny all }", "access rule"),
            ("site", "", "dney all;", "access rule"),
            ("site", "", "location /a { return 403 }", "access rule"),
            (
                "a.conf",
                "Require all granted",
                "# Require all granted",
                "access rule",
            ),
            (
                "a.conf",
                "allow_anonymous true",
                "allow_anonymous flase",
                "access rule",
            ),
            (
                "a.yml",
                "admins:\n- ada\n- bob",
                "admins:\n- ada",
                "access rule",
            ),
            ("a.conf", "listen 80;", "listen 127.0.0.1:80", "access rule"),
            ("a.env", "HOST=0.0.0.0", "HOST=10.0.0.5", "access rule"),
            ("a.service", "", "IPAddressDeny=any", "access rule"),
        ] {
            let found = check(name, old, new).unwrap_or_default();
            assert!(found.contains(expected), "{old} -> {new}: {found}");
            assert!(!found.contains("swordfish") && !found.contains("hunter2"));
        }
    }

    #[test]
    fn other_edits_reopen_nothing() {
        for (name, old, new) in [
            (
                "a.conf",
                "password x1\ndeny all;",
                "password x1\ndeny all;\nworkres 4",
            ),
            ("a.conf", "deny all;", "# allow all;"),
            ("a.cnf", "key_buffer_size = 16M", "key_buffer_size = 64G"),
            ("a.conf", "listen 127.0.0.1:80;", "listen 127.0.0.1:81;"),
            ("a.conf", "", "access_log /var/log/auth/a.log;"),
            (
                "a.env",
                "DB=mysql://a:hunter2@db/a",
                "DB=mysql://a:hunter2@db:1/a",
            ),
            ("a.env", "", &format!("SENTRY_RELEASE=shop@{COMMIT}")),
            ("a.yml", "", &format!("gitSha: \"{COMMIT}\"")),
            ("dh.pem", "-----BEGIN DH PARAMETERS-----", ""),
            ("app.py", "", "token = require('auth')"),
        ] {
            assert_eq!(check(name, old, new), None, "{new}");
        }
    }
}
