//! Finds the data that a release reaches through links.

use super::walk::Listing;
use super::{Tree, at, classify};
use crate::known_good::layout;
use hale_host::path::{self, Control, Last};
use std::path::{Path, PathBuf};

pub(in crate::known_good) const MAX_LINKS: usize = 64;
/// The directories that releases share because a build is slow. A deploy writes them as it does code.
const BUILT: &str = "assets build bundle dist packs static";

/// Returns where a link leads, unless that is code, a setting or a place of the whole host.
pub(in crate::known_good) fn data_behind(
    named_by: &Control,
    link: &Path,
) -> Option<(PathBuf, Control)> {
    let found = path::resolve_for(named_by, link, Last::Follow).ok()?;
    let target = found.path();

    let is_code = layout::is_packaged(&target)
        || layout::is_code(&target)
        || layout::is_in(BUILT, layout::name(link))
        || path::is_file(target.join("pyvenv.cfg"));
    let is_own =
        layout::is_recordable(&target) && !layout::is_shared(&target) && !link.starts_with(&target);
    let is_data = !is_code && !layout::is_settings(&target) && !target.starts_with("/etc");
    (is_own && is_data).then(|| (target, found.named_by()))
}

/// Returns the data outside a tree to which its links lead.
pub(super) fn find(tree: &Tree, root: &Path, listing: &Listing) -> Vec<(PathBuf, Control)> {
    let all = listing.files.iter();
    let links = all.filter(|(name, stat)| stat.is_link && !classify::is_dependency(name));
    let targets = links.filter_map(|(name, _)| data_behind(&tree.named_by, &at(root, name)));
    let outside = targets.filter(|(target, _)| !target.starts_with(root));
    outside.take(MAX_LINKS).collect()
}
