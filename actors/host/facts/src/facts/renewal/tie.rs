//! Decides whether a job's commands renew one particular certificate. Every function blocks.

use super::commands::words;
use crate::facts::certificate::pem;
use crate::facts::risks::certificates::Configured;
use hale_host::files::{self, Entry, Scan};
use hale_host::path;
use hale_host::tls::x509::X509;
use hale_model::pattern::Pattern;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const MAX_PEM_BYTES: usize = 64 << 10;
/// The most certificates that are read in one directory tree, newest first.
const MAX_CERTIFICATES: usize = 1000;

/// The ACME clients, which renew whatever is due in their store.
static CLIENT: Pattern = Pattern::new(
    r"\b(certbot|lego|acme\.sh|dehydrated)\b.* (?:renew|--cron|-c)\b|\b(certbot)\.renew\b",
);
/// The program of a job that says so itself, as `systemctl show` prints it.
static PROGRAM: Pattern = Pattern::new(
    r"^\{ path=\S*/[^/ ]*((acme|cert|tls|ssl)[^/ ]*renew|renew[^/ ]*(acme|cert|tls|ssl))[^/ ]* ",
);
/// The commands that obtain one certificate.
static ISSUER: Pattern = Pattern::new(
    r"\b(openssl (req|ca|x509 .*-req)|step ca (renew|certificate)|vault write|cfssl gencert|certbot|uacme|acme[-_]tiny|getssl)\b",
);

/// The default stores of the clients. lego's is in its working directory, which the job names.
const DEFAULT_STORES: [(&str, &str); 4] = [
    ("certbot", "/etc/letsencrypt"),
    ("acme.sh", "/root/.acme.sh"),
    ("dehydrated", "/var/lib/dehydrated/certs"),
    ("dehydrated", "/etc/dehydrated/certs"),
];
/// The options by which a client is given another store.
const STORE_OPTIONS: [&str; 5] = ["--config-dir", "--home", "--cert-home", "--path", "--out"];
/// The options that limit a client to some of its certificates.
const NAME_OPTIONS: [&str; 4] = ["--cert-name", "--domain", "--domains", "-d"];

/// Returns whether commands renew a certificate. A backup names its file too, but obtains none.
pub(super) fn renews(commands: &str, certificate: &Configured) -> bool {
    let obtains = |line| CLIENT.matches(line) || PROGRAM.matches(line) || ISSUER.matches(line);
    let mut lines = commands.lines();
    lines.any(|line| is_client_of(line, certificate))
        || commands.lines().any(obtains) && names(commands, certificate)
}

/// Returns whether commands name a certificate's file, or a directory that can only mean that file.
fn names(commands: &str, certificate: &Configured) -> bool {
    let words = BTreeSet::from_iter(words(commands).map(|word| word.trim_end_matches('/')));
    let is_named = |path: &Path| path.to_str().is_some_and(|path| words.contains(path));
    let has_subject = certificate
        .leaf
        .names
        .iter()
        .any(|it| words.contains(&**it));

    certificate.paths.iter().any(|file| {
        let (Some(directory), Some(name)) = (file.parent(), file.file_name()) else {
            return false;
        };
        // A script may join the path from parts, as in `$dir/shop.pem` or `/var/lib/acme/$domain`.
        let has_name = words.iter().any(|word| files::name(word) == name);
        let mut above = directory.ancestors().filter(|it| it.iter().count() > 2);
        is_named(file)
            || is_named(directory) && (has_name || is_alone_in(directory, &certificate.leaf))
            || has_subject && above.any(is_named)
    })
}

/// Returns whether a directory has no certificate for other names, apart from the leaf's issuers.
fn is_alone_in(directory: &Path, leaf: &X509) -> bool {
    // An authority's name is no host name.
    let is_host = |name: &&String| name.contains('.') && !name.contains(' ');
    certificates_in(directory, 1)
        .all(|(_, other)| other.names.iter().filter(is_host).all(|it| leaf.covers(it)))
}

/// Returns whether a line runs an ACME client whose store has the certificate, or its original.
fn is_client_of(line: &str, certificate: &Configured) -> bool {
    let Some(&client) = CLIENT.groups(line).first() else {
        return false;
    };
    let mut stores = values(line, &STORE_OPTIONS);
    if stores.is_empty() {
        let defaults = DEFAULT_STORES.iter().filter(|(name, _)| *name == client);
        stores.extend(defaults.map(|(_, store)| *store));
    }
    let chosen = values(line, &NAME_OPTIONS);

    stores.into_iter().map(Path::new).any(|store| {
        let Some(original) = original_in(store, certificate) else {
            return false;
        };
        let lineage = original
            .parent()
            .and_then(Path::to_str)
            .map_or("", files::name);
        let is_it = |name: &&str| *name == lineage || certificate.leaf.covers(name);

        // certbot renews only a certificate for which it has settings.
        let has_settings = path::is_file(store.join(format!("renewal/{lineage}.conf")));
        (client != "certbot" || has_settings) && (chosen.is_empty() || chosen.iter().any(is_it))
    })
}

/// Returns the certificate's file in a store. A hook may have copied it from there.
fn original_in(store: &Path, certificate: &Configured) -> Option<PathBuf> {
    if !store.is_absolute() {
        return None;
    }
    let own = certificate.paths.iter().find(|it| it.starts_with(store));
    own.cloned().or_else(|| {
        let mut all = certificates_in(store, 3);
        Some(all.find(|(_, it)| it.der == certificate.leaf.der)?.0)
    })
}

/// Returns the values that a command line gives to some options.
fn values<'a>(line: &'a str, options: &[&str]) -> Vec<&'a str> {
    let pairs = words(line).zip(words(line).skip(1));
    let given = pairs.filter(|(option, _)| options.contains(option));
    given.map(|(_, value)| value).collect()
}

/// Returns the first certificate of each file in a directory tree.
fn certificates_in(directory: &Path, depth: usize) -> impl Iterator<Item = (PathBuf, X509)> {
    let mut entries = Scan::of(directory, depth).entries;
    entries.retain(|it| {
        [".pem", ".crt", ".cer"]
            .iter()
            .any(|end| it.path.ends_with(end))
    });
    entries.sort_by_cached_key(Entry::age_seconds);

    entries
        .into_iter()
        .take(MAX_CERTIFICATES)
        .filter_map(|entry| {
            let text = files::read_at(&entry.path, 0, MAX_PEM_BYTES)?;
            let leaf = X509::parse(pem::certificates(&text, 1).first()?)?;
            Some((entry.path.into(), leaf))
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::test_files::create;

    const PEM: &[u8] = include_bytes!("../../../../src/tls/samples/new.pem");

    /// Returns the sample as the certificate of `shop.example`.
    fn certificate(file: &str) -> Configured {
        let mut leaf = X509::parse(&pem::certificates(PEM, 1)[0]).unwrap();
        leaf.names = vec!["shop.example".into()];
        Configured {
            paths: vec![file.into()],
            leaf,
            is_new: false,
            expires_soon: true,
        }
    }

    #[test]
    fn a_job_must_both_obtain_a_certificate_and_name_this_one() {
        let own = "{ path=/opt/bin/renew-certs.sh ; argv[]=\n";
        for (commands, expected) in [
            (format!("{own}fetch >/no/shop/tls/a.pem"), true),
            (format!("{own}fetch >/no/kubernetes/pki/a.pem"), false),
            (format!("{own}fetch >/no/shop/tls/mail.pem"), false),
            (format!("{own}fetch >/no/shop/tls-old/a.pem"), false),
            (format!("{own}fetch shop.example /no/shop/$name"), true),
            (
                format!("{own}fetch mail.shop.example /no/shop/$name"),
                false,
            ),
            (format!("{own}fetch shop.example /no"), false),
            ("cd /no/shop/tls\nopenssl x509 -in a.csr -req".into(), true),
            (
                "openssl x509 -checkend 9 -in /no/shop/tls/a.pem".into(),
                false,
            ),
            ("tar c /no/shop/tls | ssh vault".into(), false),
        ] {
            let found = renews(&commands, &certificate("/no/shop/tls/a.pem"));
            assert_eq!(found, expected, "{commands}");
        }
    }

    #[tokio::test]
    async fn a_directory_with_other_certificates_does_not_name_this_one() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().display();
        let own = certificate(&format!("{directory}/shop.pem"));
        let job = |file| format!("cd {directory}\nopenssl req -x509 -out {file}");
        assert!(renews(&job("$file"), &own));

        let command = format!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
             -subj /CN=mail.example -out {directory}/mail.pem -keyout /dev/null"
        );
        let argv = Vec::from_iter(command.split(' '));
        let output = hale_host::Runner::isolated().run(&argv).await;
        output.unwrap().checked().unwrap();
        assert!(!renews(&job("mail.pem"), &own));
        assert!(renews(&job("shop.pem"), &own));
    }

    #[test]
    fn an_acme_client_renews_only_what_is_in_its_store() {
        let root = tempfile::tempdir().unwrap();
        let job = |options| {
            format!(
                "certbot renew --config-dir={} {options}",
                root.path().display()
            )
        };
        let copy = certificate("/no/haproxy/combined.pem");
        create(root.path(), "renewal/shop.conf", b"", 0);
        assert!(!renews(&job("-q"), &copy));

        let original = certificate(&create(root.path(), "archive/shop/cert1.pem", PEM, 0));
        for certificate in [&original, &copy] {
            assert!(renews(&job("-q"), certificate));
            assert!(renews(&job("--cert-name shop"), certificate));
            assert!(!renews(&job("--cert-name mail"), certificate));
        }

        std::fs::remove_file(root.path().join("renewal/shop.conf")).unwrap();
        assert!(!renews(&job("-q"), &original));
    }
}
