//! Asks apt which packages it has, and what an installation would do.

use super::{Obstacle, Package, bare};
use hale_host::reading::TIMEOUT;
use hale_host::tool::Tool;
use hale_host::{ReadError, Runner, path};
use hale_model::Digest;
use std::path::{Path, PathBuf};
use std::time::Duration;

const CACHE: &str = "/var/cache/apt/archives";
/// apt downloads without root's rights only to a directory that its own account can write to.
const DOWNLOADS: &str = "/var/cache/apt/archives/partial";
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(600);
const SIMULATION: &str = "apt-get --simulate --allow-downgrades install --";
const MAX_PLAN_BYTES: usize = 1 << 20;

/// A package's file, as a repository lists it.
#[derive(Debug, PartialEq)]
pub(in crate::known_good) struct Offer {
    pub(in crate::known_good) size: u64,
    pub(in crate::known_good) digest: Option<Digest>,
}

/// Returns a package's file in apt's cache.
pub(in crate::known_good) fn cached(package: &Package) -> Option<PathBuf> {
    // dpkg-deb leaves the epoch out of the name.
    let without_epoch = Package {
        version: package.version.rsplit(':').next()?.to_owned(),
        ..package.clone()
    };
    let files = [package, &without_epoch].map(|one| Path::new(CACHE).join(one.file_name()));
    files
        .into_iter()
        .find(|file| path::is_file(file) && path::control(file).is_ok_and(|by| by.is_root_alone()))
}

/// Returns what a repository offers of a package, if any does.
pub(in crate::known_good) async fn offer(package: &Package) -> Result<Option<Offer>, ReadError> {
    let shown = Box::pin(Tool::AptShow.run(&["--", &package.argument()])).await?;
    Ok(parse_offer(&shown.stdout))
}

/// A version that is only installed has a record too, but no file.
fn parse_offer(shown: &str) -> Option<Offer> {
    let record = shown
        .split("\n\n")
        .find(|record| record.contains("\nFilename: "))?;
    let field = |name: &str| record.lines().find_map(|line| line.strip_prefix(name));
    Some(Offer {
        size: field("Size: ")?.parse().ok()?,
        digest: field("SHA256: ").and_then(|hex| format!("sha256:{hex}").parse().ok()),
    })
}

/// Downloads a package, and returns its file. apt's account can still replace that.
pub(in crate::known_good) async fn download(package: &Package) -> Result<PathBuf, ReadError> {
    let runner = Runner::isolated().cwd(DOWNLOADS).timeout(DOWNLOAD_TIMEOUT);
    let argv = ["apt-get", "--quiet", "download", "--", &package.argument()];
    Box::pin(runner.run(&argv)).await?.checked()?;
    Ok(Path::new(DOWNLOADS).join(package.file_name()))
}

/// Returns the entry of [`Goal::Packages`](crate::known_good::Goal::Packages) that removes a package.
pub(in crate::known_good) fn removal(name: &str) -> (String, String) {
    (name.to_owned(), format!("{name}-"))
}

/// Returns whether such an entry removes its package.
pub fn is_removal((package, _): &(String, String)) -> bool {
    !package.contains('=')
}

/// Returns the arguments of `apt-get install` for such entries. A file comes with its package's name,
/// because apt takes files alone for no attempt to repair an unfinished upgrade, and refuses them.
pub fn arguments(wanted: &[(String, String)]) -> impl Iterator<Item = &str> {
    wanted.iter().flat_map(|(package, source)| {
        let name = source.starts_with('/').then_some(package.as_str());
        [source.as_str()].into_iter().chain(name)
    })
}

/// Simulates an installation, which is given as in [`Goal::Packages`](crate::known_good::Goal::Packages).
/// Returns the packages that apt would remove besides, all of which are `dispensable`.
///
/// # Errors
/// With the reason, if apt refuses, or would remove or replace any other package.
pub async fn simulate(
    wanted: &[(String, String)],
    dispensable: &[String],
) -> Result<Vec<String>, Obstacle> {
    let argv = Vec::from_iter(SIMULATION.split(' ').chain(arguments(wanted)));
    let runner = Runner::isolated()
        .timeout(TIMEOUT)
        .max_output_bytes(MAX_PLAN_BYTES);
    let output = Box::pin(runner.run(&argv)).await;
    let output = output.map_err(|error| format!("Hale cannot ask apt: {error}"))?;

    match output.exit {
        Some(0) => side_effects(&output.stdout, wanted, dispensable),
        _ => Err(refusal(&output.stdout, &output.stderr).into()),
    }
}

/// Quotes the first unmet dependency, or else the error.
fn refusal(stdout: &str, stderr: &str) -> String {
    let unmet = stdout.lines().find(|line| line.contains(" : "));
    let error = stderr.lines().find_map(|line| line.strip_prefix("E: "));
    let why = unmet.or(error).unwrap_or("it gives no reason").trim();
    format!("apt refuses ({})", why.replacen(" : ", " ", 1))
}

/// Judges the lines `Remv NAME [OLD]`, `Inst NAME [OLD] (NEW …)` and `Inst NAME (NEW …)`. The last adds a
/// dependency, which takes nothing away.
fn side_effects(
    plan: &str,
    wanted: &[(String, String)],
    dispensable: &[String],
) -> Result<Vec<String>, Obstacle> {
    let is_wanted = |name: &str| {
        let mut names = wanted.iter().filter_map(|(one, _)| one.split('=').next());
        names.any(|own| bare(own) == bare(name))
    };

    let mut removed = vec![];
    for line in plan.lines() {
        match Vec::from_iter(line.split(' ').take(3))[..] {
            [_, name, _] if is_wanted(name) => {}
            ["Remv", name, _] if dispensable.iter().any(|own| bare(own) == bare(name)) => {
                removed.push(name.to_owned());
            }
            ["Remv", name, _] => return Err(format!("apt would have to remove {name}").into()),
            ["Inst", name, old] if old.starts_with('[') => {
                return Err(format!("apt would have to replace {name} too").into());
            }
            _ => {}
        }
    }
    Ok(removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apt_agrees_only_if_it_leaves_other_packages_alone() {
        let wanted = [("depot=5.1".to_owned(), "/a/depot_5.1_all.deb".to_owned())];
        let judge = |line: &str| {
            let plan = format!("{line}\nInst depot [5.2] (5.1 local-deb [all])\nConf depot (5.1)");
            side_effects(&plan, &wanted, &["depot-data:amd64".into()])
        };

        assert_eq!(judge("Inst libold (1.0 stable [amd64])"), Ok(vec![]));
        assert_eq!(
            judge("Remv depot-data [5.2]"),
            Ok(vec!["depot-data".into()])
        );
        assert_eq!(
            judge("Remv reports [1.1]").unwrap_err().to_string(),
            "apt would have to remove reports"
        );
        assert_eq!(
            judge("Inst reports [1.1] (1.2 stable [all])")
                .unwrap_err()
                .to_string(),
            "apt would have to replace reports too"
        );
    }

    #[test]
    fn a_refusal_names_the_unmet_dependency() {
        let stdout = "The following packages have unmet dependencies:\n a : Depends: b (= 2)\n";
        assert_eq!(
            refusal(stdout, "E: Unmet dependencies."),
            "apt refuses (a Depends: b (= 2))"
        );
        assert_eq!(refusal("", "W: a\nE: No space"), "apt refuses (No space)");
    }

    #[test]
    fn a_version_that_is_only_installed_is_not_offered() {
        let installed = "Package: a\nStatus: install ok installed\nInstalled-Size: 9\n\n";
        assert_eq!(parse_offer(installed), None);

        let digest = Digest::of(b"a");
        let hex = digest.to_string().replace("sha256:", "");
        let listed = format!("{installed}Package: a\nFilename: a.deb\nSize: 70\nSHA256: {hex}\n");
        let digest = Some(digest);
        assert_eq!(parse_offer(&listed), Some(Offer { size: 70, digest }));
    }
}
