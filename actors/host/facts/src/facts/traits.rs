//! The lasting properties of a service that decide which repairs can apply to it.

use super::{Facts, store};
use hale_host::manager::Managed;
use hale_host::unit::forbidden_restart::file_with_restart_no;
use hale_host::{ReadError, tool};
use hale_model::change::Part;

/// What can be known before any incident.
#[derive(Debug, Clone, Default)]
pub struct Traits {
    /// Whether it has a manager or a command that restarts it.
    pub can_restart: bool,
    /// Whether a manager would show that someone has stopped it.
    pub is_managed: bool,
    /// Whether it is a container.
    pub is_container: bool,
    /// That container, if it exists.
    pub container: Option<hale_host::container::Container>,
    /// Whether it is a data store.
    pub is_store: bool,
    /// Whether it works without a port.
    pub is_worker: bool,
    /// The unit file or drop-in that sets `Restart=no`.
    pub restart_ban: Option<String>,
    /// Whether Hale has seen it work.
    pub has_snapshot: bool,
    /// Whether the snapshot has code to go back to.
    pub has_release: bool,
    /// Whether it names a package or an image.
    pub is_packaged: bool,
    /// For each package that it runs from, why there is no way back after an upgrade, if there is none.
    pub package_gaps: Vec<Option<String>>,
    /// Whether it has a configuration file.
    pub has_files: bool,
}

/// Reads them.
pub async fn of(facts: &Facts) -> Result<Traits, ReadError> {
    let mut traits = Traits {
        can_restart: facts
            .service()
            .await?
            .is_some_and(|service| service.can_restart),
        is_managed: Managed::with_manager(facts.target()).is_some(),
        is_container: hale_host::container::Reference::of(facts.target()).is_some(),
        container: facts.container().await.ok().flatten().cloned(),
        is_store: store::product(facts)?.is_some(),
        ..Traits::default()
    };
    let container = traits.container.as_ref();
    traits.can_restart |= container.is_some_and(|own| own.owner.is_none());

    if let Some(own) = facts.unit().await?
        && let Some(shown) = tool::show(&[&own.name], "Restart,FragmentPath,DropInPaths")
            .await?
            .pop()
        && shown.get("Restart") == "no"
    {
        traits.restart_ban = file_with_restart_no(&shown)?.map(str::to_owned);
    }

    if let Some(known) = facts.known_good()? {
        traits.has_snapshot = true;
        traits.is_worker = known.listens.is_empty()
            && facts.target().text("health_url").is_none()
            && known.container.is_none();
        traits.has_files = known
            .files
            .values()
            .any(|file| file.part == Part::Configuration);
        traits.has_release = !known.trees.is_empty()
            || known.links.values().any(|link| link.part == Part::Release)
            || known
                .files
                .values()
                .any(|file| file.part == Part::Release && file.content.is_some());
        traits.package_gaps = known.package_gaps(&facts.resources.known_good);
        traits.is_packaged = known.image.is_some() || !traits.package_gaps.is_empty();
    }
    Ok(traits)
}
