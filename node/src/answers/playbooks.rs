//! The playbooks as operators see them: with their proof, their levels and their history.

use super::Inner;
use crate::levels::Levels;
use crate::library::Known;
use hale_api::{Consistency, PlaybookRow, PlaybookView, Problem, ServiceLevel};
use hale_model::PlaybookName;
use hale_model::ledger::History;

impl Inner {
    pub(crate) async fn playbooks(&self, fresh: Consistency) -> Result<Vec<PlaybookRow>, Problem> {
        self.levels(fresh, |levels| {
            levels
                .library
                .all()
                .map(|known| row(levels, known))
                .collect()
        })
        .await
    }

    pub(crate) async fn playbook(
        &self,
        name: &PlaybookName,
        fresh: Consistency,
    ) -> Result<PlaybookView, Problem> {
        let found = self.levels(fresh, |levels| {
            let known = levels.library.get(name)?;
            Some((row(levels, known), known.clone()))
        });
        let unknown = || Problem::not_found("playbook", name, "hale playbook ls");
        let (row, known) = found.await?.ok_or_else(unknown)?;
        Ok(PlaybookView {
            row,
            definition: serde_json::to_value(&*known.playbook).unwrap_or_default(),
            text: known.text.to_string(),
        })
    }

    async fn levels<T>(
        &self,
        fresh: Consistency,
        view: impl FnOnce(Levels<'_>) -> T,
    ) -> Result<T, Problem> {
        let (config, library) = (&self.config, &*self.library.now());
        self.ledger(fresh, |ledger| {
            view(Levels {
                config,
                library,
                ledger,
            })
        })
        .await
    }
}

fn row(levels: Levels<'_>, known: &Known) -> PlaybookRow {
    let p = &known.playbook;
    let mut services = levels.ledger.services_of(&p.name);
    services.retain(|service| levels.history(&p.name, *service) != History::default());
    let lowest = services
        .iter()
        .min_by_key(|service| levels.of(&p.name, **service).0);
    let on = |service| {
        let (level, policy) = levels.of(&p.name, service);
        ServiceLevel {
            service: service.cloned(),
            level: level.as_str().into(),
            reason: policy.level,
            history: levels.history(&p.name, service),
        }
    };
    let lowest = on(lowest.copied().flatten());
    let levels: Vec<ServiceLevel> = services.into_iter().map(on).collect();
    PlaybookRow {
        name: p.name.clone(),
        version: p.version.clone(),
        description: p.description.clone(),
        tags: p.tags.clone(),
        services: p.services.clone(),
        idempotent: p.idempotent,
        max_route: p.max_route,
        proof: known.proof().as_str().into(),
        level: lowest.level,
        level_reason: lowest.reason,
        digest: p.digest,
        source: known.source.clone(),
        history: levels
            .iter()
            .map(|l| l.history)
            .fold(History::default(), History::plus),
        levels,
    }
}
