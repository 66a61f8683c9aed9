//! Plans the return of upgraded Debian packages and their siblings, as far as apt agrees.

use crate::known_good::packages::{self, Installed, Obstacle, Package, apt};
use crate::known_good::revert::upgrade::Upgrade;
use crate::known_good::versions::{self, Upgraded};
use crate::known_good::{Goal, Revert, Snapshot, Store};
use hale_host::{blocking, work};
use hale_model::change::Part;
use std::collections::BTreeMap;
use std::path::Path;

/// What a package was while the service worked, and what it is now. It may be absent at either time.
type Versions = [Option<Package>; 2];

/// Returns the revert of all upgraded packages, or why there is none.
pub(super) async fn revert(
    store: &Store,
    latest: &Snapshot,
    upgraded: &[Upgraded],
) -> Result<Revert, Obstacle> {
    let installed = packages::installed().await;
    let installed = installed.map_err(|_| "Hale restores only packages that dpkg lists")?;

    let mut all = BTreeMap::new();
    let mut upgrade = Upgrade::default();
    for one in upgraded {
        let found = differences(&one.known, latest.builds.get(&one.known), &installed)?;
        let Some([Some(old), Some(new)]) = found.get(one.name()) else {
            return Err(format!("{} is no longer installed", one.name()).into());
        };
        Box::pin(upgrade.add_package(old, new, one.at)).await;
        all.extend(found);
    }

    if all.is_empty() {
        return Err("dpkg no longer reports the upgrade".into());
    }

    let sides = Box::pin(sides(store, &all)).await?;
    Ok(Revert {
        upgrade: Some(Box::new(upgrade)),
        ..Revert::between(
            Part::Release,
            Path::new(versions::PACKAGE.1),
            sides.map(Goal::Packages),
            latest.taken_at,
        )
    })
}

/// Compares the package with the `label` and its siblings with the `recorded` ones.
fn differences(
    label: &str,
    recorded: Option<&Vec<Package>>,
    installed: &[Installed],
) -> Result<BTreeMap<String, Versions>, Obstacle> {
    let (name, version) = label.split_once(' ').unwrap_or((label, ""));
    let Some(own) = installed.iter().find(|one| one.package.name == name) else {
        return Ok(BTreeMap::new());
    };
    let known = match recorded {
        Some(build) => build.clone(),
        None => presumed(&own.package, version, installed),
    };

    let mut all = BTreeMap::from_iter(known.into_iter().map(|p| (p.name.clone(), [Some(p), None])));
    for Installed { package, .. } in installed {
        // Without a record, nothing shows that a sibling is new.
        let is_sibling = recorded.is_some() && package.source == own.package.source;
        if is_sibling || all.contains_key(&package.name) {
            all.entry(package.name.clone()).or_default()[1] = Some(package.clone());
        }
    }
    all.retain(|_, [old, new]| old != new);

    let mut held = installed.iter().filter(|one| one.is_held);
    match held.find(|one| all.contains_key(&one.package.name)) {
        Some(one) => Err(format!("{} is on hold", one.package.name).into()),
        None => Ok(all),
    }
}

/// Returns the earlier packages for a snapshot of 0.13 or before, which has only one version: the
/// siblings that have the program's version now are taken to have had it then.
fn presumed(own: &Package, version: &str, installed: &[Installed]) -> Vec<Package> {
    let all = installed.iter().map(|one| &one.package);
    let siblings = all.filter(|one| one.source == own.source && one.version == own.version);
    let rebuilt = version.rsplit_once("+b");
    let rebuilt = rebuilt.filter(|(_, number)| number.parse::<u32>().is_ok());

    let earlier = |one: &Package| Package {
        version: version.into(),
        source_version: rebuilt.map_or(version, |(source, _)| source).into(),
        ..one.clone()
    };
    siblings.map(earlier).collect()
}

/// Returns the arguments that take apt to the earlier packages, and back to the current ones.
async fn sides(
    store: &Store,
    all: &BTreeMap<String, Versions>,
) -> Result<[Vec<(String, String)>; 2], Obstacle> {
    // A reversal is rare, so it does not matter yet whether a repository has the current version.
    let current = |new: &Package| {
        let source = local_file(store, new).unwrap_or_else(|| new.argument());
        (new.argument(), source)
    };

    let [mut earlier, mut later] = [vec![], vec![]];
    let mut added = vec![];
    for (name, [old, new]) in all {
        let Some(old) = old else {
            added.push(name.clone());
            continue;
        };
        match (source(store, old).await?, new) {
            (Some(source), _) => {
                earlier.push((old.argument(), source));
                later.push(new.as_ref().map_or_else(|| apt::removal(name), current));
            }
            // apt says whether the others need a sibling that the upgrade has removed.
            (None, None) => {}
            (None, Some(_)) => {
                let label = old.label();
                return Err(
                    format!("{label} is in no repository or cache, and Hale has no copy").into(),
                );
            }
        }
    }

    // In the middle of an upgrade, apt would refuse anything. The row `rest` holds the restore then.
    let installer = blocking(work::packages::installer).await;
    if matches!(installer, Ok(Ok(Some(_)))) {
        return Ok([earlier, later]);
    }

    // A sibling that came with the upgrade goes only if it cannot stay.
    for name in apt::simulate(&earlier, &added).await? {
        let now = all.values().filter_map(|[_, new]| new.as_ref());
        let removed = now.filter(|new| packages::bare(&new.name) == packages::bare(&name));
        later.extend(removed.map(current));
        earlier.push(apt::removal(&name));
    }
    Ok([earlier, later])
}

fn local_file(store: &Store, package: &Package) -> Option<String> {
    let file = store
        .package_file(package)
        .or_else(|| apt::cached(package))?;
    file.into_os_string().into_string().ok()
}

/// Returns the argument with which apt installs a package, if it can.
async fn source(store: &Store, package: &Package) -> Result<Option<String>, Obstacle> {
    if let Some(file) = local_file(store, package) {
        return Ok(Some(file));
    }
    let offer = apt::offer(package).await;
    let offer = offer.map_err(|error| format!("Hale cannot ask apt: {error}"))?;
    Ok(offer.map(|_| package.argument()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: &str = "nginx 1-9+b1 amd64 nginx 1-9 install installed\n\
        nginx-common 1-9 all nginx 1-9 install installed\n\
        nginx-doc 1-2 all nginx 1-2 install installed\n\
        libnginx1:amd64 1-9+b1 amd64 nginx 1-9 install installed\n";
    const AFTER: &str = "nginx 2-1 amd64 nginx 2-1 install installed\n\
        nginx-common 2-1 all nginx 2-1 install installed\n\
        nginx-doc 1-2 all nginx 1-2 install installed\n\
        libnginx2:amd64 2-1 amd64 nginx 2-1 install installed\n\
        curl 2-1 amd64 curl 2-1 install installed\n";

    fn compare(before: Option<&str>, after: &str) -> Result<Vec<String>, Obstacle> {
        let recorded = before.map(|listed| {
            Vec::from_iter(packages::parse(listed).into_iter().map(|one| one.package))
        });
        let all = differences("nginx 1-9+b1", recorded.as_ref(), &packages::parse(after))?;
        let describe = |(name, versions): (String, Versions)| {
            let [old, new] = versions.map(|one| one.map_or("none".into(), |one| one.version));
            format!("{name} {old} {new}")
        };
        Ok(all.into_iter().map(describe).collect())
    }

    #[test]
    fn each_sibling_returns_to_its_own_version() {
        assert_eq!(
            compare(Some(BEFORE), AFTER).unwrap(),
            [
                "libnginx1:amd64 1-9+b1 none",
                "libnginx2:amd64 none 2-1",
                "nginx 1-9+b1 2-1",
                "nginx-common 1-9 2-1"
            ]
        );
    }

    #[test]
    fn a_snapshot_without_siblings_removes_none() {
        let all = compare(None, AFTER).unwrap();
        assert!(all.contains(&"nginx-common 1-9+b1 2-1".into()));
        assert!(all.iter().all(|line| !line.contains("none")), "{all:?}");
    }

    #[test]
    fn a_held_sibling_prevents_the_return() {
        let held = AFTER.replace("all nginx 2-1 install", "all nginx 2-1 hold");
        assert_eq!(
            compare(Some(BEFORE), &held).unwrap_err().to_string(),
            "nginx-common is on hold"
        );
    }
}
