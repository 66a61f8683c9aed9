//! The probe of a check with `learn`, which fails with the front page of its site.

use super::ports::Approach;
use super::protocols::{Address, Context, Protocol, Question};
use super::record::Urgency;
use super::visit::Visit;
use super::{Prober, names};
use crate::health::{Attempt, Failure, Server};
use hale_host::blocking;
use hale_host::manager::{self, Managed};
use hale_host::proc::{self, sock_diag};
use std::sync::Arc;
use std::time::Instant;

impl Prober {
    /// Sends the probe if it is due, and returns its latest failure.
    pub(crate) async fn check_site(
        &self,
        server: &Server,
        attempt: Attempt,
    ) -> Result<(), Failure> {
        // A server that has moved has another socket, which its check has accepted.
        let Some(listener) = sock_diag::listener(server.address) else {
            return Ok(());
        };
        let survey = self.with(|state| state.survey.clone());
        let visit = Visit {
            prober: self.clone(),
            address: Address::Tcp(manager::reachable(server.address)),
            context: survey
                .map(|survey| Arc::clone(&survey.context))
                .unwrap_or_default(),
        };

        let now = Instant::now();
        let urgency = match attempt.reads_body {
            true => Urgency::Diagnosis,
            false => Urgency::Routine,
        };
        let (is_due_to_learn, is_due) = visit.record(|record| {
            record.is_site = true;
            // A master may listen long before a worker responds, so an open port does not end a start.
            if record.inode.replace(listener.inode) != Some(listener.inode) {
                record.restart();
            }
            let is_due = record.is_due(now, urgency, self.is_serving(&visit.address, record));
            (
                record.is_due_to_learn(now),
                is_due || record.failure().is_some(),
            )
        });

        // A diagnosis must not learn, because it runs during a fault.
        if is_due_to_learn && !attempt.reads_body && self.feed.report().fault_of_clients().is_none()
        {
            tokio::spawn(learn(visit, server.owner.clone()));
            return Ok(());
        }

        // The caller's timeout may end the wait, but the result must still be recorded.
        if is_due {
            let own = visit.clone();
            let _ = tokio::spawn(async move { Box::pin(own.ask(attempt.timeout)).await }).await;
        }

        // Clients that are served refute it.
        let Some(mut failure) = visit.record(|record| record.failure().cloned()) else {
            return Ok(());
        };
        if self
            .feed
            .is_serving(Some(server.address.port()), failure.status.is_some())
        {
            return Ok(());
        }
        failure.response.take_if(|_| !attempt.reads_body);
        Err(failure)
    }
}

async fn learn(mut visit: Visit, owner: Option<Managed>) {
    let pids = match owner {
        Some(owner) => Box::pin(owner.pids()).await.unwrap_or_default(),
        None => vec![],
    };
    let address = visit.address.clone();
    let read = move || names::of(&proc::existing(&pids).unwrap_or_default(), &[address]);
    visit.context = Arc::new(Context {
        names: blocking(read).await.unwrap_or_default(),
        ..Context::default()
    });

    let question = Question::new(Protocol::Http, false);
    Box::pin(visit.learn(Approach::Ask(question))).await;
    visit.prober.save().await;
}
