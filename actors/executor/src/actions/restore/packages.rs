//! Installs the earlier version of Debian packages, and keeps the rejected one from returning.

use crate::actions::ActionError::{self, Failed};
use crate::actions::Attempt;
use crate::actions::attempt::blocking;
use hale_model::change::PINS;
use hale_snapshots::known_good::{Revert, apt};
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Installs packages, and keeps the configuration that is in place.
const APT: &str = "env DEBIAN_FRONTEND=noninteractive apt-get install --yes --allow-downgrades \
    --option Dpkg::Options::=--force-confold";

/// Installs `wanted`, which has each package as `NAME=VERSION` and as its source.
pub(super) async fn switch(
    attempt: &Attempt<'_>,
    revert: &Revert,
    wanted: &[(String, String)],
) -> Result<(), ActionError> {
    let agreed = Box::pin(apt::simulate(wanted, &[])).await;
    agreed.map_err(|why| Failed(format!("failed to switch the packages: {why}")))?;

    // A reversal allows the rejected version again.
    let is_rejected = !revert.is_reversal;
    let mut newer = match is_rejected {
        true => revert.replaced_packages().to_vec(),
        false => wanted.to_vec(),
    };
    newer.retain(|one| !apt::is_removal(one));
    blocking(move || {
        let set = |(package, _): &(String, String)| pin(Path::new(PINS), package, is_rejected);
        let pinned = newer.iter().try_for_each(set);
        pinned.map_err(|e| Failed(format!("failed to write to {PINS}: {e}")))
    })
    .await?;

    // `--no-remove` would also refuse a removal that was requested.
    let mut argv = Vec::from_iter(APT.split(' '));
    argv.extend((!wanted.iter().any(apt::is_removal)).then_some("--no-remove"));
    argv.push("--");
    argv.extend(apt::arguments(wanted));
    attempt.execute(&argv).await
}

/// Bars one version of a package from upgrades, or allows it again.
fn pin(directory: &Path, package: &str, is_rejected: bool) -> io::Result<()> {
    // apt ignores a file whose name has other characters.
    let plain = package.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let path = directory.join(format!("hale-{plain}"));
    if !is_rejected {
        return match fs::remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result,
        };
    }

    // A torn file would break apt, which skips a name that ends with a tilde.
    let (name, version) = package.split_once('=').ok_or(ErrorKind::InvalidInput)?;
    let draft = directory.join(format!("hale-{plain}~"));
    let text = format!(
        "Explanation: This version broke a service, and Hale went back. Delete this file to allow it.\n\
         Package: {name}\nPin: version {version}\nPin-Priority: -1\n"
    );
    fs::write(&draft, text)?;
    fs::set_permissions(&draft, Permissions::from_mode(0o644))?;
    fs::rename(draft, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pin_names_one_version_and_leaves_with_the_reversal() {
        let directory = tempfile::tempdir().unwrap();
        pin(directory.path(), "php8.2-fpm=2:8.2+1", true).unwrap();
        let text = fs::read_to_string(directory.path().join("hale-php8-2-fpm-2-8-2-1")).unwrap();
        assert!(text.ends_with("Package: php8.2-fpm\nPin: version 2:8.2+1\nPin-Priority: -1\n"));

        for _ in 0..2 {
            pin(directory.path(), "php8.2-fpm=2:8.2+1", false).unwrap();
        }
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
