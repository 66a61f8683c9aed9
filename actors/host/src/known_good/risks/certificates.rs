//! Finds the certificates of a service that expire soon or do not match their keys. No I/O.

use crate::facts::certificate::public_key;
use crate::known_good::scan::Scan;
use crate::known_good::{Snapshot, layout, now};
use crate::tls::x509::X509;
use hale_model::human::{span, utc};
use hale_model::risk::{Kind, Risk};
use hale_model::{Digest, Timestamp};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use std::path::Path;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);
/// A longer list is a store of authorities, some of which have always expired.
const MAX_CHAIN: usize = 5;

/// The first certificate and the key of each PEM file.
#[derive(Default)]
struct Pems<'a> {
    certificates: Vec<(&'a Path, X509)>,
    keys: Vec<(&'a Path, Vec<u8>)>,
}

impl<'a> Pems<'a> {
    fn of(state: &'a Snapshot, read: impl Fn(&Path, &Digest) -> Option<Vec<u8>>) -> Self {
        let mut all = Self::default();
        for (path, file) in state.files.iter().filter(|(path, _)| layout::is_key(path)) {
            let pem = file
                .content
                .and_then(|digest| read(path, &digest))
                .unwrap_or_default();
            let chain = Vec::from_iter(
                CertificateDer::pem_slice_iter(&pem)
                    .map_while(Result::ok)
                    .take(MAX_CHAIN + 1),
            );
            let leaf = chain
                .first()
                .filter(|_| chain.len() <= MAX_CHAIN)
                .and_then(|der| X509::parse(der));
            all.certificates
                .extend(leaf.map(|leaf| (path.as_path(), leaf)));
            all.keys
                .extend(public_key(&pem).map(|key| (path.as_path(), key)));
        }
        all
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
    let current = Pems::of(&scan.state, |path, _| {
        is_named(scan, path)
            .then(|| scan.text(path))?
            .map(String::into_bytes)
    });
    let earlier = Pems::of(known, |path, digest| {
        loaded(digest).filter(|_| !known.unloaded.contains(path))
    });
    let expiring = current
        .certificates
        .iter()
        .filter_map(|(path, c)| expiry(path, c, "renew it, and reload the service"));
    let mut risks = Vec::from_iter(expiring);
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

fn expiry(path: &Path, certificate: &X509, remedy: &str) -> Option<Risk> {
    let (from, until) = (certificate.not_before, certificate.not_after);
    let left = time_left(from, until, now())?;
    let predicate = match left.is_zero() {
        true => format!("expired at {}", utc(until)),
        false => format!("expires in {}, at {}", span(left), utc(until)),
    };
    Some(Risk {
        is_imminent: left < 7 * DAY,
        ..Risk::new(Kind::Expiry, path.display(), &predicate, remedy)
    })
}

/// Returns the time left if it is short. ACME clients renew when a third of the lifetime remains.
fn time_left(from: Timestamp, until: Timestamp, now: Timestamp) -> Option<Duration> {
    Some(until.since(now)).filter(|left| *left <= (until.since(from) / 4).min(14 * DAY))
}

#[cfg(test)]
mod tests {
    use super::*;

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
