//! Sends a test notification directly, without routes, silences or retries.

use super::{Cluster, Engine};
use crate::http::Failure;
use crate::notifiers::slack::socket;
use crate::notifiers::{Attempt, Notifier};
use hale_model::Digest;
use hale_model::notify::{Message, Notice, NoticeKind, Receiver};
use std::collections::BTreeSet;

impl<C: Cluster> Engine<C> {
    /// Triggers and resolves an alert at each receiver, or only at the named one. Returns the name
    /// of each receiver, with the cause if it failed.
    pub async fn test(&self, only: Option<&str>, notice: &Notice) -> Vec<(String, Option<String>)> {
        let settings = self.settings();
        let selected = settings.notifiers.iter();
        let selected = selected.filter(|(r, _)| only.is_none_or(|name| name == r.name()));
        let tests = selected.map(|(receiver, notifier)| async move {
            let result = self.test_one(receiver, notifier, notice).await;
            (receiver.name().to_owned(), result.err().map(|f| f.why))
        });
        futures_util::future::join_all(tests.collect::<Vec<_>>()).await
    }

    async fn test_one(
        &self,
        receiver: &Receiver,
        notifier: &Notifier,
        notice: &Notice,
    ) -> Result<(), Failure> {
        let mut thread = None;
        for kind in [NoticeKind::Raised, NoticeKind::Recovered] {
            let message = Message {
                seq: 0,
                receiver: receiver.clone(),
                alert: "alr_test".into(),
                is_first_page: kind.opens(),
                notice: Notice {
                    id: Digest::of_parts(&[notice.id.as_bytes(), kind.outcome().as_bytes()]),
                    kind,
                    ..notice.clone()
                },
                other_hosts: BTreeSet::new(),
                host_count: 1,
                overdue_since: None,
            };
            let attempt = Attempt {
                equal_requests: &[],
                http: self.http()?,
                message: &message,
                thread: thread.as_deref(),
                link: &self
                    .settings()
                    .link(notice, &message.alert, self.cluster.url()),
                cluster: self.cluster.id(),
                now: self.cluster.now(),
            };
            thread = notifier.send(&attempt).await?;
        }
        if let Notifier::Slack(slack) = notifier
            && slack.has_buttons()
        {
            let address = socket::address(slack, self.http()?).await;
            address.map_err(|e| Failure::temporary(format!("app_token: {}", e.why)))?;
        }
        Ok(())
    }
}
