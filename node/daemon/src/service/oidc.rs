//! Login through an OpenID Connect provider. Any node runs the flows; the leader verifies the ID
//! token and starts the session, so no other node can invent one.

mod claims;
mod device;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod provider;
mod roles;

pub(crate) use provider::Discovery;

use super::NodeState;
use device::Poll;
use hale_api::identity::{DevicePoll, ExchangeRequest, NewUser};
use hale_api::{Consistency, Problem, Reply};
use hale_cluster::remote::Request;
use hale_model::access::{AccessChange, Caller, User, UserToken};
use hale_support::now;
use provider::Provider;

fn login_failed(why: impl std::fmt::Display) -> Problem {
    Problem::unauthorized(format!("the login failed: {why}"), "log in again")
}

impl NodeState {
    pub(super) async fn provider(&self) -> Reply<Provider<'_>> {
        let config = self.config.current().oidc.clone().ok_or_else(|| {
            Problem::refused(
                format!("OIDC is not configured on {}", self.host),
                "add [oidc] to the configuration of every node, or use a token from `hale user add`",
            )
        })?;
        Provider::discover(config, &self.oidc).await
    }

    pub(super) async fn poll_device_login(&self, device_code: &str) -> Reply<DevicePoll> {
        let poll = self.provider().await?.poll(device_code).await?;
        let slow_down = matches!(poll, Poll::SlowDown);
        let session = match poll {
            Poll::Confirmed(tokens) => Some(self.start_session(tokens, true).await?),
            Poll::Pending | Poll::SlowDown => None,
        };
        Ok(DevicePoll { session, slow_down })
    }

    pub(super) async fn start_session(
        &self,
        tokens: ExchangeRequest,
        may_forward: bool,
    ) -> Reply<NewUser> {
        // The read waits for a leader during an election.
        self.ledger(Consistency::Linearizable, |_| ()).await?;
        match self
            .consensus
            .group()
            .leader
            .filter(|leader| *leader != self.key.node_id())
        {
            None => {}
            Some(leader) if may_forward => {
                return self
                    .call_node(leader, Request::post("/v1/login/token", &tokens)?)
                    .await;
            }
            Some(_) => {
                return Err(Problem::unavailable(
                    "the leader changed during the login",
                    "log in again",
                ));
            }
        }
        let provider = self.provider().await?;
        let claims = provider.claims(&tokens).await?;
        let person = roles::person(&provider.config, &claims)
            .inspect_err(|problem| tracing::info!("{problem}"))?;
        let token = UserToken::generate().map_err(|e| Problem::internal(e.to_string()))?;
        let issued_at = now();
        let user = User {
            name: person.name,
            role: person.role,
            scope: person.scope,
            subject: Some(person.subject),
            verifier: token.verifier(),
            issued_at,
            expires_at: Some(issued_at.plus(provider.config.session_ttl.0)),
        };
        let (session, caller) = (NewUser::new(&user, &token), Caller::vouched(user.actor()));
        self.change_access(&caller, AccessChange::Login { user })
            .await?;
        Ok(session)
    }
}
