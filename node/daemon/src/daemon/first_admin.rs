//! Adds a cluster's first admin to the ledger of a stopped node, and confines the local tokens.

use hale_api::Problem;
use hale_api::identity::NewUser;
use hale_cluster::acting;
use hale_consensus::ledger::RULES_WITH_USERS;
use hale_consensus::{Consensus, Ledger};
use hale_model::Keypair;
use hale_model::access::{AccessChange, LocalTokenScope, Role, Selector, User, UserToken};
use hale_support::now;
use std::time::Duration;

/// How long a new leader may take to put the current ledger rules in force.
const RULES_TIMEOUT: Duration = Duration::from_secs(20);
const RULES_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Adds the admin and confines the local tokens, with the authority of this node's local token.
pub(super) async fn add(
    consensus: &Consensus,
    key: &Keypair,
    name: &str,
) -> Result<NewUser, Problem> {
    tokio::time::timeout(RULES_TIMEOUT, wait_for_rules(consensus))
        .await
        .map_err(|_| Problem::internal("the ledger did not become ready in time"))??;
    let caller = consensus.read(|l| l.local_caller(&key.node_id())).await?;
    let caller = caller.ok_or_else(|| Problem::forbidden("this node is not a cluster member"))?;
    let token = UserToken::generate().map_err(|e| Problem::internal(e.to_string()))?;
    let user = User {
        name: name.to_owned(),
        role: Role::Admin,
        scope: Selector::default(),
        subject: None,
        verifier: token.verifier(),
        issued_at: now(),
        expires_at: None,
    };
    let added = NewUser::new(&user, &token);
    let scope = LocalTokenScope::OwnHost;
    for change in [
        AccessChange::UserAdded { user },
        AccessChange::LocalTokenScope { scope },
    ] {
        acting::change_access(consensus, key, &caller, change).await?;
    }
    Ok(added)
}

async fn wait_for_rules(consensus: &Consensus) -> Result<(), Problem> {
    while consensus.read(Ledger::rules).await? < RULES_WITH_USERS {
        tokio::time::sleep(RULES_POLL_INTERVAL).await;
    }
    Ok(())
}
