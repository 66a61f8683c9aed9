//! Keeps Slack's socket open while this node leads. Slack delivers a click to any one of an app's
//! sockets, and the ledger accepts a Slack user's answer only from the leader.

use super::schedule::retry_delay;
use super::{Cluster, Engine, POLL_INTERVAL};
use crate::http::Failure;
use crate::notifiers::Notifier;
use crate::notifiers::slack::Slack;
use crate::notifiers::slack::socket::{Pressed, Socket};
use hale_model::notify::{Message, NoticeKind, Receiver};
use hale_model::review::Review;
use hale_model::{ApprovalId, HostName};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The maximum number of clicks in progress. Further ones wait in the socket.
const MAX_CLICKS: usize = 16;
/// A connection that lasts this long resets the retry delay.
const STABLE_CONNECTION: Duration = Duration::from_secs(60);

impl<C: Cluster> Engine<C> {
    pub(super) async fn listen_to(self: Arc<Self>, receiver: Receiver) {
        let mut reloads = self.settings.subscribe();
        let (mut clicks, mut failures) = (JoinSet::new(), 0_u32);
        let wanted = || (self.slack(&receiver)).filter(|_| self.cluster.is_leader());
        loop {
            let Some(slack) = wanted() else {
                self.wait(&mut reloads, POLL_INTERVAL).await;
                continue;
            };
            let outdated = async {
                while wanted().as_ref() == Some(&slack) {
                    self.wait(&mut reloads, POLL_INTERVAL).await;
                }
            };
            let opened = Instant::now();
            let ended = tokio::select! {
                ended = self.receive(&receiver, &slack, &mut clicks) => ended,
                () = outdated => continue,
            };
            if opened.elapsed() >= STABLE_CONNECTION {
                failures = 0;
            }
            failures = failures.saturating_add(1);
            if let Err(Failure { why, .. }) = &ended {
                let notifier = receiver.name();
                tracing::warn!(
                    notifier,
                    why,
                    "Slack's buttons are unavailable; reconnecting"
                );
            }
            let retry_after = ended.err().and_then(|failure| failure.retry_after);
            let random = getrandom::u32().unwrap_or(0);
            self.wait(&mut reloads, retry_delay(failures, retry_after, random))
                .await;
        }
    }

    /// Returns the further requests that a message's buttons answer, if it has buttons.
    pub(super) fn equal_requests(&self, message: &Message) -> Option<Vec<(HostName, ApprovalId)>> {
        let NoticeKind::Approval { id, .. } = &message.notice.kind else {
            return None;
        };
        self.slack(&message.receiver)?;
        let (shown, mut others) = self.cluster.read(|ledger| {
            let members = ledger.outbox().alert(&message.alert)?.members();
            let others = ledger
                .approvals()
                .filter(|a| a.id != *id && members.iter().any(|m| m.awaits(a)));
            Some((
                ledger.approval(id)?.clone(),
                Vec::from_iter(others.cloned()),
            ))
        })?;
        let review = Review::of(&shown);
        others.retain(|a| {
            (&a.playbook, &a.version) == (&shown.playbook, &shown.version)
                && Review::of(a).has_plan_of(&review)
        });
        Some(others.into_iter().map(|a| (a.host, a.id)).collect())
    }

    /// Returns a receiver's settings if it has buttons.
    fn slack(&self, receiver: &Receiver) -> Option<Slack> {
        match self.settings().notifier(receiver)? {
            Notifier::Slack(slack) if slack.has_buttons() => Some(slack.clone()),
            _ => None,
        }
    }

    /// Handles the clicks of one connection.
    async fn receive(
        self: &Arc<Self>,
        receiver: &Receiver,
        slack: &Slack,
        clicks: &mut JoinSet<()>,
    ) -> Result<(), Failure> {
        let mut socket = Socket::open(slack, self.http()?).await?;
        tracing::info!(notifier = receiver.name(), "connected to Slack");
        while let Some(pressed) = socket.next().await? {
            while clicks.try_join_next().is_some() {}
            clicks.spawn(Arc::clone(self).on_click(pressed));
            if clicks.len() >= MAX_CLICKS {
                clicks.join_next().await;
            }
        }
        Ok(())
    }

    async fn on_click(self: Arc<Self>, pressed: Pressed) {
        let (Some(slack), Ok(http)) = (self.slack(&pressed.receiver), self.http()) else {
            return tracing::warn!("ignored a click on a button of an unknown Slack notifier");
        };
        let result = match slack.authorize(&pressed) {
            Ok(click) => self.cluster.answer(click).await,
            Err(why) => Err(why),
        };
        if let Err(why) = &result {
            tracing::warn!(why, "refused an answer from Slack");
        }
        slack.respond(http, &pressed, result).await;
    }
}
