//! Decides whether a caller may run a playbook, before anything on the host is read.

use super::NodeState;
use hale_api::{Code, Problem, Reply};
use hale_executor::actor::Draft;
use hale_model::ServiceName;
use hale_model::access::{Caller, Role, scope_refusal};

/// Checks that the caller's scope includes the named service, or at least a part of this host.
pub(super) fn check_host(n: &NodeState, caller: &Caller, named: Option<&ServiceName>) -> Reply<()> {
    check_scope(n, caller, named.or(caller.scope.services.first()))
}

/// Checks the caller's role and scope against what the run would touch.
pub(super) fn check_reach(n: &NodeState, caller: &Caller, draft: &Draft) -> Reply<()> {
    let (plan, host) = (draft.plan(), &n.host);
    let may_set_code = caller.actor.role == Role::Admin
        && check_scope(n, caller, None).is_ok()
        && plan.proposed.is_none();
    if let Some(name) = draft.reach.code.first().filter(|_| !may_set_code) {
        let why = format!(
            "parameter `{name}` of {} becomes a program, its options, a statement or a file's \
             content; only an admin of all of {host} may set it, in a manual run",
            plan.playbook
        );
        let next =
            format!("omit `{name}`, or ask an admin of {host} to run it or to configure the value");
        return Err(Problem::new(Code::Forbidden, why, next));
    }
    match &draft.reach.beyond_service {
        None => check_scope(n, caller, plan.service.as_ref()),
        Some(reason) => check_scope(n, caller, None).map_err(|mut problem| {
            problem.message += &format!(", because {reason}");
            problem
        }),
    }
}

fn check_scope(n: &NodeState, caller: &Caller, service: Option<&ServiceName>) -> Reply<()> {
    let (scope, host) = (&caller.scope, Some(&n.host));
    if n.consensus.read_stale(|l| l.covers(scope, host, service)) {
        return Ok(());
    }
    let why = scope_refusal(&caller.actor, scope, host, service);
    let next =
        "ask an operator whose scope includes it, or an admin to widen yours with `hale user set`";
    Err(Problem::new(Code::Forbidden, why, next))
}

/// What keeps an authorized run from starting at once.
pub(super) struct Restrictions {
    /// Who froze the cluster, and why.
    pub(super) freeze: Option<(String, String)>,
    pub(super) has_policy: bool,
    is_in_maintenance: bool,
}

impl Restrictions {
    pub(super) async fn read(n: &NodeState, draft: &Draft) -> Reply<Self> {
        let plan = draft.plan();
        let (service, is_host_wide) = (plan.service.as_ref(), plan.scope.service().is_none());
        let read = n.consensus.read(|l| Self {
            freeze: l.frozen().map(|f| (f.by.clone(), f.reason.clone())),
            has_policy: l.approval_rule(&n.host, service, is_host_wide).is_some(),
            is_in_maintenance: n
                .windows
                .active(l)
                .iter()
                .any(|w| w.covers(&n.host, service)),
        });
        read.await.map_err(Problem::from)
    }

    /// Names the first restriction, and the way past it.
    pub(super) fn obstacle(&self) -> Option<&'static str> {
        let all = [
            (
                self.freeze.is_some(),
                "remediation is frozen; `hale thaw` lifts the freeze",
            ),
            (
                self.has_policy,
                "an approval policy applies; a real run requests approval",
            ),
            (
                self.is_in_maintenance,
                "the target is in maintenance; see `hale maintenance ls`",
            ),
        ];
        all.into_iter()
            .find_map(|(applies, text)| applies.then_some(text))
    }
}
