//! Finds the certificates of a service that expire soon or do not match their keys.

use crate::facts::certificate::{pem, public_key};
use hale_host::time::now;
use hale_host::tls::x509::X509;
use hale_model::human::{span, utc};
use hale_model::risk::{Kind, Risk};
use hale_model::{Digest, Timestamp};
use hale_snapshots::known_good::scan::Scan;
use hale_snapshots::known_good::{Snapshot, layout};
use std::path::{Path, PathBuf};
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);
/// An expiry within this time is imminent.
const IMMINENT: Duration = Duration::from_hours(7 * 24);
/// The node examines a service only twice in this time, so it must not wait for longer.
const LAST_CHANCE: Duration = Duration::from_hours(1);
/// A longer list is a store of authorities, some of which have always expired.
const MAX_CHAIN: usize = 5;

/// The first certificate, the rest of the chain and the key of each PEM file.
#[derive(Default)]
struct Pems<'a> {
    certificates: Vec<(&'a Path, X509)>,
    issuers: Vec<(&'a Path, X509)>,
    keys: Vec<(&'a Path, Vec<u8>)>,
}

impl<'a> Pems<'a> {
    fn of(state: &'a Snapshot, read: impl Fn(&Path, &Digest) -> Option<Vec<u8>>) -> Self {
        let mut all = Self::default();
        for (path, file) in state.files.iter().filter(|(path, _)| layout::is_key(path)) {
            let text = file.content.and_then(|digest| read(path, &digest));
            all.add(path, &text.unwrap_or_default());
        }
        all
    }

    fn named_in(scan: &'a Scan) -> Self {
        Self::of(&scan.state, |path, _| {
            is_named(scan, path)
                .then(|| scan.text(path))?
                .map(String::into_bytes)
        })
    }

    fn add(&mut self, path: &'a Path, text: &[u8]) {
        self.keys.extend(public_key(text).map(|key| (path, key)));

        let chain = pem::certificates(text, MAX_CHAIN + 1);
        if chain.len() <= MAX_CHAIN {
            let mut parsed = chain.iter().map(|der| Some((path, X509::parse(der)?)));
            self.certificates.extend(parsed.next().flatten());
            self.issuers.extend(parsed.flatten());
        }
    }

    /// Returns a risk for each file with a certificate that expires soon.
    fn expiring(&self) -> Vec<Risk> {
        let of_file = |(path, leaf): &(&Path, X509)| {
            let mut issuers = self.issuers.iter().filter(|(other, _)| other == path);
            let of_issuer = issuers.find_map(|(_, issuer)| {
                let subject = "has an intermediate certificate that ";
                let remedy = "get the current chain from the issuer, and reload the service";
                expiry(path, subject, issuer, remedy)
            });
            let own = expiry(path, "", leaf, "renew it, and reload the service");
            let risks = of_issuer.into_iter().chain(own);
            risks.max_by_key(|risk| risk.is_imminent)
        };
        self.certificates.iter().filter_map(of_file).collect()
    }

    fn unpaired_keys(&self) -> impl Iterator<Item = &(&'a Path, Vec<u8>)> {
        self.keys
            .iter()
            .filter(|(_, key)| self.certificates.iter().all(|(_, c)| c.public_key != *key))
    }

    fn has_key_of(&self, certificate: &X509) -> bool {
        self.keys
            .iter()
            .any(|(_, key)| *key == certificate.public_key)
    }
}

/// Returns the risks. The second value is one that holds only if the service still serves a
/// certificate that has been replaced on disk, with the days that this one has left.
pub(super) fn risks(
    known: &Snapshot,
    scan: &Scan,
    loaded: impl Fn(&Digest) -> Option<Vec<u8>>,
) -> (Vec<Risk>, Option<(Risk, i64)>) {
    let current = Pems::named_in(scan);
    let earlier = Pems::of(known, |path, digest| {
        loaded(digest).filter(|_| !known.unloaded.contains(path))
    });
    let mut risks = current.expiring();
    let is_changed =
        |path: &Path| known.unloaded.contains(path) || !known.has_same_file(&scan.state, path);
    for (key, _) in current.unpaired_keys() {
        // It may be for something else, such as signing tokens.
        let was_unpaired =
            known.unloaded.is_empty() && earlier.unpaired_keys().any(|(path, _)| path == key);
        let rivals = current.certificates.iter().filter(|(path, c)| {
            !was_unpaired && !current.has_key_of(c) && (is_changed(path) || is_changed(key))
        });
        if let Some((path, _)) = rivals.max_by_key(|(path, _)| {
            (
                path.file_stem() == key.file_stem(),
                is_changed(path),
                path.parent() == key.parent(),
            )
        }) {
            risks.push(Risk::new(
                Kind::Key,
                path.display(),
                &format!("does not match the key in {}", key.display()),
                "install a certificate and a key that belong together",
            ));
        }
    }
    let mut replaced = earlier
        .certificates
        .iter()
        .filter(|(path, _)| is_changed(path) && risks.is_empty());
    let renewed = replaced.find_map(|(path, old)| {
        let risk = expiry(
            path,
            "",
            old,
            "reload the service, which still serves the version before the renewal",
        )?;
        Some((
            risk,
            (old.not_after.since(now()).as_secs() / DAY.as_secs()) as i64,
        ))
    });
    (risks, renewed)
}

/// A certificate that a service's settings name together with its key.
pub(crate) struct Configured {
    /// Its file, and then the links to that.
    pub(crate) paths: Vec<PathBuf>,
    pub(crate) leaf: X509,
    /// Whether the file has changed since the service loaded it.
    pub(crate) is_new: bool,
    pub(crate) expires_soon: bool,
}

/// Reads the certificates that a service would load now. This blocks.
pub(crate) fn configured(known: &Snapshot) -> Vec<Configured> {
    if !known.files.keys().any(|path| layout::is_key(path)) {
        return vec![];
    }
    let scan = Scan::of(&known.sources);
    let current = Pems::named_in(&scan);

    let usable = current
        .certificates
        .iter()
        .filter(|(_, leaf)| current.has_key_of(leaf));
    let describe = |(path, leaf): &(&Path, X509)| {
        Some(Configured {
            paths: [&[path.to_path_buf()], scan.state.links_to(path)].concat(),
            leaf: X509::parse(&leaf.der)?,
            is_new: known.unloaded.contains(*path) || !known.has_same_file(&scan.state, path),
            expires_soon: time_left(leaf.not_before, leaf.not_after, now()).is_some(),
        })
    };
    usable.filter_map(describe).collect()
}

/// Returns whether the command line or a setting names a file, which may otherwise only lie among them.
fn is_named(scan: &Scan, path: &Path) -> bool {
    let links = scan.state.links_to(path).iter().map(AsRef::as_ref);
    let names = Vec::from_iter(links.chain([path]).map(layout::name));
    let directory = path.parent().and_then(Path::to_str).unwrap_or_default();
    let mentions = |line: &str| {
        !line.trim_start().starts_with(['#', ';'])
            && (names.iter().any(|name| line.contains(name))
                || line
                    .split_whitespace()
                    .any(|word| word.trim_end_matches('/') == directory))
    };
    let settings = scan
        .state
        .files
        .keys()
        .filter(|other| !layout::is_key(other));
    scan.state
        .sources
        .list
        .iter()
        .any(|source| source.path == path)
        || settings
            .filter_map(|other| scan.text(other))
            .any(|text| text.lines().any(mentions))
}

/// `subject` is empty for the first certificate of a file.
fn expiry(path: &Path, subject: &str, certificate: &X509, remedy: &str) -> Option<Risk> {
    let (from, until) = (certificate.not_before, certificate.not_after);
    let left = time_left(from, until, now())?;
    let predicate = match left.is_zero() {
        true => format!("{subject}expired at {}", utc(until)),
        false => format!("{subject}expires in {}, at {}", span(left), utc(until)),
    };
    Some(Risk {
        is_imminent: left < IMMINENT,
        ..Risk::new(Kind::Expiry, path.display(), &predicate, remedy)
    })
}

/// Returns the time left if it is short. ACME clients renew when a third of the lifetime remains.
fn time_left(from: Timestamp, until: Timestamp, now: Timestamp) -> Option<Duration> {
    Some(until.since(now)).filter(|left| *left <= (until.since(from) / 4).min(14 * DAY))
}

/// Returns whether a certificate ends so soon that Hale no longer leaves it to its owner.
pub(crate) fn is_due(from: Timestamp, until: Timestamp, now: Timestamp) -> bool {
    let is_imminent = time_left(from, until, now).is_some_and(|left| left < IMMINENT);
    is_imminent || until.since(now) <= LAST_CHANCE
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::prelude::{BASE64_STANDARD, Engine};

    const EXPIRED: &str = include_str!("../../../../src/tls/samples/old.pem");
    const VALID: &str = include_str!("../../../../src/tls/samples/new.pem");

    #[test]
    fn an_expiry_is_found_anywhere_in_a_chain_and_in_any_form_of_pem() {
        // OpenSSL's settings for a certificate that is trusted for servers.
        let settings = b"\x30\x0c\x30\x0a\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x01";
        let der = pem::certificates(EXPIRED.as_bytes(), 1).remove(0);
        let body = BASE64_STANDARD.encode([&der[..], &settings[..]].concat());
        let label = "TRUSTED CERTIFICATE";

        for (text, count) in [
            (format!("{VALID}{VALID}"), 0),
            (format!("{VALID}{EXPIRED}"), 1),
            (format!("{EXPIRED}{EXPIRED}"), 1),
            (format!("\u{feff}{EXPIRED}").replace('\n', "\r\n"), 1),
            (format!("\u{feff}{VALID}\u{feff}{EXPIRED}"), 1),
            (EXPIRED.replace(" CERTIFICATE", " X509 CERTIFICATE"), 1),
            (
                format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n"),
                1,
            ),
            (EXPIRED.repeat(MAX_CHAIN + 1), 0),
        ] {
            let mut pems = Pems::default();
            pems.add(Path::new("/etc/shop/chain.pem"), text.as_bytes());
            assert_eq!(pems.expiring().len(), count, "{text}");
        }
    }

    #[test]
    fn a_certificate_is_due_only_shortly_before_its_end() {
        let hour = |n: i64| Timestamp::from_secs(n * 3600);
        for (lifetime, left, expected) in [
            (2160, 1080, false),
            (2160, 240, false),
            (2160, 167, true),
            (2160, -5, true),
            (144, 48, false),
            (144, 24, true),
            (2, 1, true),
        ] {
            let found = is_due(hour(0), hour(lifetime), hour(lifetime - left));
            assert_eq!(found, expected, "{left} h of {lifetime}");
        }
    }

    #[test]
    fn a_certificate_expires_soon_only_for_its_lifetime() {
        let day = |n: i64| Timestamp::from_secs(n * 86_400);
        for (lifetime, age, expected) in [
            (90, 75, false),
            (90, 77, true),
            (6, 4, false),
            (6, 5, true),
            (1, 9, true),
        ] {
            assert_eq!(
                time_left(day(0), day(lifetime), day(age)).is_some(),
                expected,
                "{age} of {lifetime}"
            );
        }
    }
}
