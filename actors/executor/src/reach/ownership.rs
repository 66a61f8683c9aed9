//! Which service a unit or a path belongs to, according to the host's configuration.

use crate::guards::Services;
use hale_model::{ServiceName, products};
use hale_playbooks::Playbook;
use serde_json::Value;
use std::path::{Component, Path};

/// One service among those of a host.
#[derive(Clone, Copy)]
pub(super) struct Owner<'a> {
    pub(super) name: &'a ServiceName,
    pub(super) services: &'a Services,
}

impl<'a> Owner<'a> {
    pub(super) fn all(services: &'a Services) -> impl Iterator<Item = Self> {
        services.keys().map(move |name| Self { name, services })
    }

    pub(super) fn others(self) -> impl Iterator<Item = Self> {
        Self::all(self.services).filter(move |other| other.name != self.name)
    }

    pub(super) fn setting(self, key: &str) -> Option<&'a str> {
        self.services.get(self.name)?.get(key)?.as_str()
    }

    /// Returns whether a unit is the service's, or the timer, socket or path unit that starts it.
    pub(super) fn has_unit(self, unit: &str) -> bool {
        let is_it = |own: &str| crate::guards::stem(own) == crate::guards::stem(unit);
        let is_claimed = || self.others().any(|o| o.setting("unit").is_some_and(is_it));
        match self.setting("unit") {
            Some(own) => is_it(own),
            None => {
                self.services.contains_key(self.name) && is_it(self.name.as_str()) && !is_claimed()
            }
        }
    }

    /// Returns the service's settings that are paths.
    fn places(self) -> impl Iterator<Item = &'a Path> {
        let settings = self.services.get(self.name).into_iter().flatten();
        let texts = settings.filter_map(|(_, value)| Value::as_str(value));
        texts
            .map(Path::new)
            .filter(|path| path.is_absolute() && path.parent().is_some())
    }

    /// Returns whether a path or glob lies within the service's places, and in no other service's.
    pub(super) fn has_path(self, path: &str) -> bool {
        // Braces and escapes could spell `..` once the glob is expanded.
        let climbs = path.contains(['{', '\\'])
            || Path::new(path)
                .components()
                .any(|c| c == Component::ParentDir);
        !climbs && self.depth(path).is_some() && self.rival_for(path).is_none()
    }

    /// Returns another service that has a place below a path, or at least as close above it.
    pub(super) fn rival_for(self, path: &str) -> Option<&'a ServiceName> {
        let is_below = |place: &Path| {
            let mut ancestors = place.ancestors().filter_map(Path::to_str);
            place.starts_with(path) || ancestors.any(|a| glob_match::glob_match(path, a))
        };
        let is_rival = |other: &Self| {
            other
                .depth(path)
                .is_some_and(|depth| Some(depth) >= self.depth(path))
                || other.places().any(is_below)
        };
        self.others().find(is_rival).map(|other| other.name)
    }

    /// Returns the number of components of the closest place that contains a path.
    fn depth(self, path: &str) -> Option<usize> {
        let above = self
            .places()
            .filter(|place| Path::new(path).starts_with(place));
        above.map(|place| place.components().count()).max()
    }

    fn is_named_by(self, playbook: &Playbook) -> bool {
        playbook
            .services
            .iter()
            .any(|listed| listed == self.name.as_str())
    }

    /// Returns whether a playbook lists the service, or the product that it runs.
    pub(super) fn is_listed_by(self, playbook: &Playbook) -> bool {
        let product = products::identify(self.setting("software"), self.setting("unit"));
        let is_product = |listed: &String| {
            product
                .and_then(products::of_service)
                .is_some_and(|p| products::of_service(listed) == Some(p))
        };
        self.is_named_by(playbook) || playbook.services.iter().any(is_product)
    }

    /// Returns whether the playbook's own defaults and searches can only mean this service. Beside
    /// a second instance of a product, they might mean either.
    pub(super) fn is_subject_of(self, playbook: &Playbook) -> bool {
        let is_alone = !self.others().any(|other| other.is_listed_by(playbook));
        let is_known = self.services.contains_key(self.name);
        self.is_listed_by(playbook) && (is_alone || is_known && self.is_named_by(playbook))
    }
}
