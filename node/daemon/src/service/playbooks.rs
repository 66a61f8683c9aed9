//! The API's view of playbooks, with their proof, autonomy levels and history.

use super::backend::NodeBackend;
use super::{NodeState, manual_run};
use async_trait::async_trait;
use hale_api::backend::PlaybookBackend;
use hale_api::{
    Consistency, FindingView, PlaybookRow, PlaybookView, Problem, ProposeRequest, Reply,
    RequirementView, RunRequest, RunView, ServiceLevel,
};
use hale_cluster::remote::Request;
use hale_consensus::ledger::RULES_WITH_PROPOSALS;
use hale_executor::actions::requirements::Checker;
use hale_model::PlaybookName;
use hale_model::ledger::History;
use hale_pipeline::autonomy::levels::Levels;
use hale_pipeline::library::LoadedPlaybook;
use hale_playbooks::{Env, Playbook};
use std::time::Duration;

/// Timeout for another host's plan, which includes its checks. The API's own limit is 30 s.
const PLAN_TIMEOUT: Duration = Duration::from_secs(29);

#[async_trait]
impl PlaybookBackend for NodeBackend {
    async fn playbooks(&self, consistency: Consistency) -> Reply<Vec<PlaybookRow>> {
        // Parsing takes about a second, for which neither the ledger nor the runtime may wait.
        let all = self.node.library.snapshot().playbooks();
        let parse = move || all.iter().for_each(|playbook| drop(playbook.get()));
        let _ = tokio::task::spawn_blocking(parse).await;
        let mut rows: Vec<PlaybookRow> = self
            .node
            .levels(consistency, |levels| {
                levels
                    .library
                    .all()
                    .filter_map(|loaded| Some(row(levels, loaded, &*loaded.playbook.get()?)))
                    .collect()
            })
            .await?;
        let library = self.node.library.snapshot();
        for row in &mut rows {
            if let Some(uses) = row.unattended_for.as_mut().filter(|uses| !uses.is_empty())
                && let Some(playbook) = library.get(&row.name).and_then(|k| k.playbook.get())
                && requirements(&playbook)
                    .await
                    .iter()
                    .any(|needed| needed.problem.is_some())
            {
                uses.clear();
            }
        }
        Ok(rows)
    }

    async fn playbook(&self, name: PlaybookName, consistency: Consistency) -> Reply<PlaybookView> {
        let found = self.node.levels(consistency, |levels| {
            let loaded = levels.library.get(&name)?;
            let playbook = loaded.playbook.get()?;
            Some((row(levels, loaded, &playbook), playbook, loaded.text()))
        });
        let unknown = || Problem::not_found("playbook", &name, "hale playbook ls");
        let (row, playbook, text) = found.await?.ok_or_else(unknown)?;
        Ok(PlaybookView {
            row,
            definition: serde_json::to_value(&*playbook).unwrap_or_default(),
            expanded_text: hale_playbooks::expanded(&text),
            text,
            obsolete_parameters: playbook.obsolete_parameters.clone(),
            requirements: requirements(&playbook).await,
        })
    }

    async fn run(&self, name: PlaybookName, request: RunRequest) -> Reply<RunView> {
        if let Some(host) = &request.host
            && let Some(node) = self.remote(host)?
        {
            let path = format!("/v1/playbooks/{name}/run");
            let request = Request::post(path, &request)?.on_behalf_of(self.caller()?);
            return self
                .node
                .call_node_within(node, request, PLAN_TIMEOUT)
                .await;
        }
        manual_run::run(
            &self.node,
            &self.claiming(&request.by)?,
            name,
            request,
            None,
        )
        .await
    }

    async fn propose(&self, name: PlaybookName, request: ProposeRequest) -> Reply<RunView> {
        self.node
            .require_rules(RULES_WITH_PROPOSALS, "proposals")
            .await?;
        if let Some(host) = &request.host
            && let Some(node) = self.remote(host)?
        {
            let path = format!("/v1/playbooks/{name}/propose");
            let request = Request::post(path, &request)?.on_behalf_of(self.caller()?);
            return self
                .node
                .call_node_within(node, request, PLAN_TIMEOUT)
                .await;
        }
        let caller = self.claiming(&request.by)?;
        manual_run::run(
            &self.node,
            &caller,
            name,
            request.run(),
            Some(request.reason),
        )
        .await
    }

    async fn lint(&self, text: String) -> Reply<Vec<FindingView>> {
        Ok(hale_pipeline::library::lint("playbook.yaml", &text))
    }
}

impl NodeState {
    async fn levels<T>(
        &self,
        consistency: Consistency,
        view: impl FnOnce(Levels<'_>) -> T,
    ) -> Reply<T> {
        let (config, library) = (&*self.config.current(), &*self.library.snapshot());
        self.ledger(consistency, |ledger| {
            view(Levels {
                config,
                library,
                ledger,
            })
        })
        .await
    }
}

async fn requirements(playbook: &Playbook) -> Vec<RequirementView> {
    let (checker, mut views) = (Checker::start(), vec![]);
    for needed in playbook.requirements(&Env::new()) {
        views.push(RequirementView {
            problem: checker.problem(&needed).await,
            min_version: needed.min_version_text(),
            program: needed.program,
        });
    }
    views
}

fn row(levels: Levels<'_>, loaded: &LoadedPlaybook, p: &Playbook) -> PlaybookRow {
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
    let service = lowest.copied().flatten();
    let (lowest, held) = (on(service), levels.unattended(p, service));
    let unattended_for = Some(levels.unattended_uses(loaded, p));
    let levels: Vec<ServiceLevel> = services.into_iter().map(on).collect();
    PlaybookRow {
        name: p.name.clone(),
        version: p.version.clone(),
        summary: p.summary.clone(),
        alias_of: p.alias_of.clone(),
        description: p.description.clone(),
        tags: p.tags.clone(),
        services: p.services.clone(),
        idempotent: p.idempotent,
        max_route: p.max_route,
        impact: p.effective_impact().as_str().into(),
        unattended: held.is_some(),
        unattended_for,
        group: Some(loaded.group.as_str().into()),
        replaced_by: loaded.group.replacement().map(str::to_owned),
        steps_needing_approval: held.unwrap_or_default(),
        proof: loaded.proof().as_str().into(),
        experimental: loaded.is_experimental,
        ranked: Some(loaded.is_ranked()),
        level: lowest.level,
        level_reason: lowest.reason,
        digest: p.digest,
        source: loaded.source.clone(),
        history: levels
            .iter()
            .map(|l| l.history)
            .fold(History::default(), History::plus),
        levels,
    }
}
