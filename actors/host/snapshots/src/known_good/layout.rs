//! What the name and location of a file suggest about its use.

use super::Purpose;
use hale_host::files::log_name;
use std::path::Path;

/// Directories that belong to no single service.
const SHARED: &str = "/ /bin /boot /etc /etc/default /etc/pki /etc/ssl /etc/ssl/certs /home /lib /media \
    /mnt /opt /root /run /run/lock /sbin /srv /tmp /usr /usr/bin /usr/lib /usr/libexec /usr/local \
    /usr/local/bin /usr/local/etc /usr/local/lib /usr/local/sbin /usr/sbin /usr/share /var /var/cache \
    /var/lib /var/log /var/run /var/spool /var/tmp";
/// Extensions of configuration files.
const SETTINGS: &str = "conf cfg cnf config ini env toml properties hcl vcl acl";
const CODE: &str = "py js mjs cjs ts rb ru php pl sh lua jar war dll";
const KEYS: &str = "pem key crt cer p12 pfx jks keytab";
/// The directories whose entries are people's home directories.
const HOMES: &str = "/home /var/home /usr/home /export/home";
/// What an account keeps beside its code, and no deploy brings: keys, logins and mail.
const PRIVATE: &str = ".aws .git-credentials .gnupg .kube .maildir .my.cnf .netrc .password-store \
    .pgpass .ssh .sshkeys Maildir";
/// Extensions of what editors, package managers and restores leave beside a file.
const LEFTOVERS: &str =
    "bak old orig swp swx tmp new save rpmnew rpmsave pyc lock pid sock db sqlite";

/// Returns whether a list that is separated by spaces contains a word.
pub fn is_in(list: &str, word: &str) -> bool {
    list.split_ascii_whitespace().any(|known| known == word)
}

/// Returns whether a path is below one of the roots, which are separated by spaces.
pub fn is_below(path: &Path, roots: &str) -> bool {
    roots.split_ascii_whitespace().any(|r| path.starts_with(r))
}

/// Returns the last component of a path, or an empty string.
pub fn name(path: &Path) -> &str {
    let name = path.file_name().and_then(|name| name.to_str());
    name.unwrap_or_default()
}

pub(crate) fn has_extension(path: &Path, list: &str) -> bool {
    let parts = name(path).rsplit_once('.');
    parts.is_some_and(|(_, extension)| is_in(list, extension))
}

/// Returns whether two names, with or without `.service`, are those of one unit.
pub fn is_same_unit(a: &str, b: &str) -> bool {
    a.trim_end_matches(".service") == b.trim_end_matches(".service")
}

/// Returns whether a directory is one that many programs share.
pub fn is_shared(path: &Path) -> bool {
    SHARED
        .split_ascii_whitespace()
        .any(|d| path == Path::new(d))
}

pub(super) fn is_home(path: &Path) -> bool {
    let parent = path.parent().and_then(Path::to_str);
    parent.is_some_and(|parent| is_in(HOMES, parent))
}

/// Returns whether a tree ignores the entries with this name.
pub(super) fn is_private(name: &str) -> bool {
    is_in(PRIVATE, name) || name.starts_with('.') && name.ends_with("_history")
}

/// Returns whether a file in a home directory is a key, a store of secrets or mail. A tree keeps
/// only its digest.
pub(super) fn is_personal(path: &Path) -> bool {
    let name = name(path);
    let mut words = name.split(['.', '-', '_']);
    let is_secret = is_key(path) && name.contains("key")
        || has_extension(path, "p12 pfx jks keytab kdbx gpg eml mbox")
        || is_in("id_rsa id_ecdsa id_ed25519 mbox", name)
        || words.any(|word| is_in("cred credentials secret secrets", word)) && !is_code(path);
    is_secret && (is_below(path, HOMES) || path.starts_with("/root"))
}

/// Returns whether a path can be part of a snapshot.
pub(super) fn is_recordable(path: &Path) -> bool {
    path.is_absolute()
        && path.to_str().is_some_and(|p| !p.contains(char::is_control))
        && !hale_host::proc::is_kernel_path(path)
        && (!path.starts_with("/dev") || path.starts_with("/dev/shm"))
        && !is_below(path, "/run/credentials /run/systemd/transient")
}

/// Returns whether systemd rewrites a file at each `daemon-reload`, so that its age shows no edit.
pub(crate) fn is_generator_output(path: &Path) -> bool {
    is_below(
        path,
        "/run/systemd/generator /run/systemd/generator.early /run/systemd/generator.late",
    )
}

/// Returns whether the name of an option, variable or file refers to configuration.
pub(super) fn names_settings(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let words = ["conf", "cfg", "settings", "defaults-"];
    words.iter().any(|word| name.contains(word))
}

/// Returns whether a file is configuration wherever it is. Formats that also hold data or code
/// need a name that shows it.
pub(crate) fn is_settings(path: &Path) -> bool {
    let is_ambiguous = has_extension(path, "json yaml yml xml py js rb php");
    has_extension(path, SETTINGS)
        || is_environment(path)
        || is_ambiguous && (names_settings(name(path)) || path.starts_with("/etc"))
}

pub(super) fn is_environment(path: &Path) -> bool {
    let mut words = name(path).split(['.', '-', '_']);
    words.any(|word| is_in("env envvars environment", word)) && !is_code(path)
        || is_below(path, "/etc/default /etc/sysconfig")
}

/// Returns whether only the package manager normally writes there.
pub(crate) fn is_packaged(path: &Path) -> bool {
    is_below(path, "/usr /lib /lib64 /bin /sbin") && !is_below(path, "/usr/local /usr/src")
}

/// Returns whether a server reads such a file for each request.
pub(super) fn is_read_per_request(path: &Path) -> bool {
    has_extension(path, "php")
}

/// Returns whether a program gets the paths of its scripts from a web server.
pub(crate) fn is_script_runner(program: &Path) -> bool {
    name(program).starts_with("php-")
}

/// Returns whether a file's extension is that of code.
pub fn is_code(path: &Path) -> bool {
    has_extension(path, CODE)
}

/// Returns whether a file's extension is that of a key or a certificate.
pub fn is_key(path: &Path) -> bool {
    has_extension(path, KEYS)
}

pub(super) fn is_leftover(path: &Path) -> bool {
    let name = name(path);
    has_extension(path, LEFTOVERS)
        || name.ends_with('~')
        || name.starts_with(['.', '#']) && !name.starts_with(".env")
        || [".dpkg-", ".ucf-", ".hale-"]
            .iter()
            .any(|p| name.contains(p))
        || log_name::is_any_log(name)
}

/// Returns whether a name looks generated, like that of a segment, a day or a temporary file.
pub(crate) fn is_generated(path: &Path) -> bool {
    let name = name(path);
    name.matches(|c: char| c.is_ascii_digit()).count() >= 4
        || name.starts_with("tmp") && name != "tmp"
        || log_name::before_rotation(name).is_some()
        || has_extension(path, "gz xz zst tmp")
}

/// Returns what a service that writes to a path uses it for. In doubt it is data.
pub(crate) fn purpose(path: &Path) -> Purpose {
    if is_below(path, "/run /var/run") || has_extension(path, "pid sock socket") {
        Purpose::Runtime
    } else if path.starts_with("/var/log")
        || !path.starts_with("/var/lib") && is_in("log logs", name(path))
        || log_name::is_any_log(name(path)) && !name(path).starts_with(char::is_numeric)
    {
        Purpose::Log
    } else {
        Purpose::Data
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_secrets_and_mail_in_a_home_are_personal_and_code_is_not() {
        for (path, expected) in [
            ("/home/ann/bot/tls/privkey.pem", true),
            ("/home/ann/.meter/flows_cred.json", true),
            ("/root/bot/inbox.mbox", true),
            ("/var/home/ann/bot/id_ed25519", true),
            ("/home/ann/bot/secrets.py", false),
            ("/home/ann/bot/ca.pem", false),
            ("/srv/bot/tls/privkey.pem", false),
        ] {
            assert_eq!(is_personal(path.as_ref()), expected, "{path}");
        }
    }
}
