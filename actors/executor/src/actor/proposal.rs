//! Resolves the targets of a plan for an approver, and compares them with an earlier request.

use super::rehearsal::Rehearsal;
use super::shared::Shared;
use crate::actions::Stop;
use crate::actions::targets::{ANY_MATCH, NewMatches, Resolved, Rules, item_count, selects};
use crate::consent;
use crate::facts::Cache;
use crate::guards::is_start_hazard;
use crate::journal::Asked;
use crate::review;
use crate::run::Setup;
use hale_model::learned::Evidence;
use hale_model::ledger::{Always, Scope};
use hale_model::review::Review;
use hale_model::targets::{RuleKind, TargetRule, Targets};
use hale_model::{Gate, Plan};
use hale_playbooks::effects::Effect;
use hale_playbooks::flow;
use hale_playbooks::steps::{Server, Subject};
use hale_playbooks::{Env, FailAction, Playbook, Step, Template};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// How long resolving a plan may delay its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(35);
/// The same while a caller waits for the response.
const MANUAL_TIMEOUT: Duration = Duration::from_secs(22);
/// The part of that time for the checks from which no step takes a value.
const OTHER_CHECKS_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a plan that Hale proposes, which it does not offer if one of them declines.
const PROPOSED_CHECKS_TIMEOUT: Duration = Duration::from_secs(10);
/// The part that is reserved for listing the files and processes.
const MIN_LISTING_TIME: Duration = Duration::from_secs(5);
/// The time between the two samples that show which values change by the second.
const RESAMPLE_DELAY: Duration = Duration::from_secs(1);
/// The lowest limit of a list that changes by the second. It may otherwise double.
const MIN_RULE_ITEMS: u32 = 10;
/// The same for processes, of which each new run of a job adds several.
const MIN_RULE_PROCESSES: u32 = 50;
/// The limit of a list that an earlier change produces.
const MAX_DEFERRED_ITEMS: u32 = 100;

/// How much of the host a proposal reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// No check runs, because it could run code that has not been approved.
    Unchecked,
    /// The checks run, but must not delay the request for long.
    Request,
    /// The same for a manual run.
    Manual,
    /// The checks take as long as in a run.
    Approved,
}

/// A plan with what its steps would act on now.
pub struct Proposal {
    /// Its plan has the targets. Its environment has no results, so it is ready to run.
    pub(super) setup: Setup,
    pub(super) review: Review,
    /// How the review's failing check would end a run, unless its result is in doubt.
    pub(super) refusal: Option<FailAction>,
    /// It has changes, and each is skipped or selects no file or process.
    pub(super) is_empty: bool,
    /// The environment with the results of the checks.
    pub(super) env: Env,
    /// Why a start that the plan contains may cost data.
    pub(super) hazards: Vec<Gate>,
    /// Whether its assessment has itself found the objection at which the last run ended.
    pub(super) confirms_stop: bool,
    /// The resolved steps, except those whose `when` is known to be false.
    due: Vec<(String, Resolved)>,
}

impl Proposal {
    /// Runs the read-only checks and resolves the steps. `earlier` is the plan of a request that
    /// this one will be compared with; what was a rule there stays one. `facts` is a reading to reuse.
    pub(super) async fn new(
        shared: &Shared,
        mut setup: Setup,
        depth: Depth,
        earlier: Option<&Plan>,
        facts: Option<Arc<Cache>>,
    ) -> Self {
        let playbook = &setup.playbook;
        let deadline = Instant::now() + depth.limit(playbook);
        let (rehearsal, later) = Box::pin(sample(shared, &setup, depth, facts)).await;
        let Rehearsal {
            context,
            env,
            failure,
            refusal,
            premature,
            ..
        } = rehearsal;
        let earlier = earlier.filter(|plan| plan.playbook_digest == playbook.digest);
        let (mut targets, mut due) = (Targets::new(), vec![]);
        let mut idle = 0;
        let (_running, stop) = Stop::channel();
        for step in flow::changes(playbook) {
            let known = earlier.and_then(|plan| plan.targets.as_ref()?.get(&step.name));
            let mut rules = moving_values(step, &env, later.as_ref(), known.map(|k| &k.rules));
            rules.extend(deferred_values(playbook, step, &env, &premature));
            let resolving = Box::pin(shared.tools.resolve(&context, step, &env, &rules, &stop));
            let Ok(Ok(resolved)) = timeout_at(deadline, resolving).await else {
                continue;
            };
            let mut bound = resolved.targets.clone();
            if let Some(&TargetRule { kind, limit }) = bound.rules.get(ANY_MATCH) {
                let limit = limit.saturating_mul(2).max(MIN_RULE_PROCESSES);
                rules
                    .entry(ANY_MATCH.into())
                    .or_insert(TargetRule { kind, limit });
            }
            bound.rules = rules;
            let selects_nothing = selects(step)
                && bound.paths.is_empty()
                && bound.file_set.is_none()
                && bound.processes.is_empty()
                && bound.rules.is_empty();
            idle += usize::from(selects_nothing || review::is_skipped(playbook, step, &env));
            targets.insert(step.name.clone(), bound);
            if !review::is_skipped(playbook, step, &env) {
                due.push((step.name.clone(), resolved));
            }
        }
        shared.widen_lease(&mut setup.intent.plan, playbook, &env);
        setup.intent.plan.targets = Some(targets);
        let mut review = review::of(&setup, &env, failure);
        review.always = standing_terms(shared, &setup, &env).await;
        let guards = shared.guards(&setup.intent, playbook, &env, stop);
        let hazards = guards.start_hazards().await;
        Self {
            is_empty: idle > 0 && idle == flow::changes(playbook).count(),
            hazards,
            confirms_stop: false,
            setup,
            review,
            refusal,
            env,
            due,
        }
    }

    /// Describes the first thing that this proposal does beyond an earlier plan of its playbook.
    pub(super) fn excess(&self, earlier: &Plan, new: NewMatches) -> Option<String> {
        let of_step = |(name, resolved): &(String, Resolved)| {
            let excess = match earlier.targets.as_ref().and_then(|all| all.get(name)) {
                Some(approved) => resolved.excess(approved, new)?,
                None => "has targets that the request did not show".to_owned(),
            };
            Some(format!("step `{name}` {excess}"))
        };
        let scope = &self.setup.intent.plan.scope;
        let is_wider = *scope != earlier.scope && !matches!(earlier.scope, Scope::Host(_));
        let lease = || is_wider.then(|| format!("the run would need a lease on {scope}"));
        self.due.iter().find_map(of_step).or_else(lease)
    }

    /// Returns whether a start has a hazard that a request did not name.
    pub(super) fn has_hazard_beyond(&self, request: &Asked) -> bool {
        let is_new = |gate: &Gate| is_start_hazard(gate) && !request.hazards.contains(gate);
        self.hazards.iter().any(is_new)
    }

    /// Returns whether a pending request for another playbook asks for the same changes.
    pub(super) fn has_the_changes_of(&self, pending: &Plan) -> bool {
        let theirs = || pending.targets.iter().flat_map(Targets::values);
        let is_requested = |(_, step): &(String, Resolved)| {
            theirs().any(|requested| step.excess(requested, NewMatches::Skip).is_none())
        };
        !self.due.is_empty() && self.due.iter().all(is_requested)
    }

    /// Returns whether the text of a request from release 0.10 or earlier, which has no targets,
    /// showed all that this proposal does.
    pub(super) fn was_shown_in(&self, shown: &Review) -> bool {
        let is_literal = |step: &Step| {
            !selects(step)
                && !flow::of_result(step, None)
                    .iter()
                    .any(|read| flow::is_measured(read))
        };
        shown.steps == self.review.steps && flow::changes(&self.setup.playbook).all(is_literal)
    }
}

impl Depth {
    fn limit(self, playbook: &Playbook) -> Duration {
        match self {
            Self::Approved => playbook.max_duration.max(REQUEST_TIMEOUT),
            Self::Request => REQUEST_TIMEOUT,
            Self::Manual | Self::Unchecked => MANUAL_TIMEOUT,
        }
    }
}

/// Returns what a standing approval would be for, if Hale has chosen the plan for a service.
async fn standing_terms(shared: &Shared, setup: &Setup, env: &Env) -> Option<Always> {
    let (plan, incident) = (&setup.intent.plan, &setup.intent.incident);
    setup.intent.decision.as_ref().and(plan.service.as_ref())?;
    let place = (plan.playbook.clone(), plan.service.clone());
    let permit = (shared.ports.guards.permit)(place.clone()).await;
    let terms = (shared.ports.guards.terms)(place).await;

    let mut effects = setup
        .playbook
        .steps
        .iter()
        .flat_map(|step| step.effects(env));
    let interrupts = effects.any(|effect| matches!(effect, Effect::Restart(_) | Effect::Stop(_)));
    let obstacle = if !permit.may_stand {
        Some("the mode, a rule or the playbook itself requires an approval of each run".into())
    } else if interrupts {
        let facts = crate::facts::about(env, &shared.tools.resources);
        let container = Box::pin(facts.container()).await.ok().flatten();
        consent::refusal(&terms, container)
    } else {
        None
    };
    Some(Always {
        obstacle,
        actions: incident.actions_of(&plan.playbook).to_vec(),
        evidence: Evidence::of(incident),
    })
}

/// Runs the checks. If a step takes a value other than its targets from them, this also returns
/// their results a second later.
async fn sample<'a>(
    shared: &'a Shared,
    setup: &'a Setup,
    depth: Depth,
    facts: Option<Arc<Cache>>,
) -> (Rehearsal<'a>, Option<Env>) {
    let mut first = Rehearsal::new(shared, setup).with_facts(facts);
    if depth == Depth::Unchecked {
        return (first, None);
    }
    let (started, limit) = (
        Instant::now(),
        depth
            .limit(&setup.playbook)
            .saturating_sub(MIN_LISTING_TIME),
    );
    let performed = first.find_values(limit).await;
    let mut later = None;
    let has_values = flow::changes(&setup.playbook).any(|step| !measured_values(step).is_empty());
    if has_values && started.elapsed() < limit.min(REQUEST_TIMEOUT) / 3 {
        sleep(RESAMPLE_DELAY).await;
        let mut second = Rehearsal::new(shared, setup);
        second.find_values(limit / 2).await;
        later = Some(second.env);
    }
    if depth != Depth::Approved {
        let time = match depth {
            Depth::Request => limit
                .saturating_sub(started.elapsed())
                .clamp(OTHER_CHECKS_TIMEOUT, PROPOSED_CHECKS_TIMEOUT),
            _ => OTHER_CHECKS_TIMEOUT,
        };
        first.try_checks_from(performed, time).await;
    }
    (first, later)
}

/// Returns the templates that take from checks or facts something other than a typed target.
fn measured_values(step: &Step) -> Vec<&Template> {
    let mut values = step.action.flow().payload;
    values.retain(|value| {
        flow::of_template(value)
            .iter()
            .any(|read| flow::is_measured(read))
    });
    values
}

/// Returns the rules for the values of a step that change by the second.
fn moving_values(step: &Step, env: &Env, later: Option<&Env>, known: Option<&Rules>) -> Rules {
    let mut rules = Rules::new();
    let mut values = measured_values(step)
        .into_iter()
        .flat_map(|template| template.render(env));
    let has_sessions = values.any(|value| lists_sessions(step, &value));
    for template in measured_values(step) {
        let Ok(value) = template.render(env) else {
            continue;
        };
        let next = later.and_then(|env| template.render(env).ok());
        let kind = match known.and_then(|known| known.get(template.as_str())) {
            Some(rule) => rule.kind,
            None if lists_sessions(step, &value) => RuleKind::Sessions,
            // Thresholds and times only narrow the list of sessions.
            None if has_sessions => RuleKind::Numbers,
            None if next.is_some_and(|next| only_numbers_differ(&value, &next)) => {
                RuleKind::Numbers
            }
            None => continue,
        };
        let doubled = (item_count(template, env) * 2).max(MIN_RULE_ITEMS);
        let limit = if value.is_array() { doubled } else { 1 };
        rules.insert(template.as_str().into(), TargetRule { kind, limit });
    }
    rules
}

/// Returns the rules for the values of a step that exist only after an earlier change.
fn deferred_values(playbook: &Playbook, step: &Step, env: &Env, premature: &[&Step]) -> Rules {
    let mut rules = Rules::new();
    let deferred = |limit| TargetRule {
        kind: RuleKind::Deferred,
        limit,
    };
    let match_limit = match step.action.subject() {
        Subject::Files(files) => Some(files.limit),
        Subject::Processes(matching) => Some(matching.limit),
        _ => None,
    };
    for template in step.action.templates() {
        let sources = flow::sources(playbook, flow::of_template(template));
        let is_source = |step: &&Step| sources.iter().any(|path| flow::is_result_of(path, step));
        if premature.iter().any(is_source) || flow::awaits_a_change(playbook, sources) {
            let items = if template.is_single() {
                MAX_DEFERRED_ITEMS
            } else {
                1
            };
            rules.insert(
                template.as_str().into(),
                deferred(match_limit.unwrap_or(items)),
            );
        }
    }
    if let Some(limit) =
        match_limit.filter(|_| !rules.is_empty() || signals_after_a_start(playbook, step, env))
    {
        rules.insert(ANY_MATCH.into(), deferred(limit));
    }
    rules
}

/// Returns whether a statement gets a list of IDs or rows, as opposed to names.
fn lists_sessions(step: &Step, value: &Value) -> bool {
    let is_id = |item: &Value| item.is_number() || item.is_object();
    matches!(
        step.action.subject(),
        Subject::Database(Server::Postgres(_) | Server::LocalPostgres(_) | Server::Mysql)
    ) && value
        .as_array()
        .is_some_and(|items| !items.is_empty() && items.iter().all(is_id))
}

/// Returns whether a value moves as a time, a counter or a list of IDs does.
fn only_numbers_differ(first: &Value, second: &Value) -> bool {
    first != second && review::without_numbers(first) == review::without_numbers(second)
}

/// Returns whether a step signals processes that an earlier step may start.
fn signals_after_a_start(playbook: &Playbook, step: &Step, env: &Env) -> bool {
    let earlier = flow::changes(playbook).take_while(|other| other.name != step.name);
    let mut effects = earlier.flat_map(|other| other.effects(env));
    matches!(step.action.subject(), Subject::Processes(_))
        && effects.any(|effect| matches!(effect, Effect::Start(_) | Effect::Restart(_)))
}
