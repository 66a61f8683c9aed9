//! Publishes playbooks through the ledger, and lists and restores their versions.

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::backend::PublishBackend;
use hale_api::{
    Consistency, PlaybookVersions, Problem, PublishRequest, Published, Reply, RevertRequest,
};
use hale_consensus::Ledger;
use hale_consensus::ledger::RULES_WITH_USERS;
use hale_model::access::Caller;
use hale_model::ledger::{Command, EntryKind, PUBLICATION_SCHEMA, Publication, PublishedPlaybook};
use hale_model::{Digest, redact};
use hale_support::now;
use serde_json::json;
use std::collections::BTreeMap;

/// The contents of the next version.
struct Draft {
    playbooks: Vec<PublishedPlaybook>,
    texts: Vec<String>,
    reverts_to: Option<u64>,
    reason: String,
}

#[async_trait]
impl PublishBackend for NodeBackend {
    async fn playbook_versions(&self, consistency: Consistency) -> Reply<PlaybookVersions> {
        let newest_first = |l: &Ledger| l.publications().rev().cloned().collect();
        let versions = self.node.ledger(consistency, newest_first).await?;
        Ok(PlaybookVersions { versions })
    }

    async fn publish(&self, request: PublishRequest) -> Reply<Published> {
        let caller = self.caller()?;
        let PublishRequest {
            files,
            dry_run,
            by,
            reason,
        } = request;
        let linted = tokio::task::spawn_blocking(move || lint(files, reason)).await;
        let draft = linted.map_err(|_| Problem::internal("linting the playbooks failed"))??;
        let compare = |l: &Ledger| compare(l, &draft.playbooks);
        let changes = self
            .node
            .ledger(Consistency::Linearizable, compare)
            .await??;
        match dry_run {
            true => Ok(changes),
            false => {
                self.node
                    .write_version(&caller.claiming(&by), draft, changes)
                    .await
            }
        }
    }

    async fn revert(&self, request: RevertRequest) -> Reply<Published> {
        let caller = self.caller()?;
        let version = request.version;
        let find = |l: &Ledger| {
            let playbooks = match l.publications().find(|p| p.version == version) {
                Some(earlier) => earlier.playbooks.clone(),
                None if version == 0 => Vec::new(),
                None => {
                    return Err(Problem::not_found(
                        "version",
                        version,
                        "hale playbook versions",
                    ));
                }
            };
            Ok((compare(l, &playbooks)?, playbooks))
        };
        let (changes, playbooks) = self.node.ledger(Consistency::Linearizable, find).await??;
        let draft = Draft {
            playbooks,
            texts: Vec::new(),
            reverts_to: Some(version),
            reason: request.reason,
        };
        self.node
            .write_version(&caller.claiming(&request.by), draft, changes)
            .await
    }
}

impl NodeState {
    /// Writes the version after the one that `changes` refers to, unless nothing differs.
    async fn write_version(
        &self,
        caller: &Caller,
        draft: Draft,
        changes: Published,
    ) -> Reply<Published> {
        if !changes.has_changes() {
            return Ok(changes);
        }
        let publication = Publication {
            schema: PUBLICATION_SCHEMA.into(),
            version: changes.version + 1,
            reverts_to: draft.reverts_to,
            by: caller.name(),
            reason: redact::text(&draft.reason).into_owned(),
            at: now(),
            playbooks: draft.playbooks,
        };
        let entry = self.signed_as(caller, EntryKind::Playbooks, json!(publication))?;
        let texts = draft.texts;
        self.propose_as(caller, Command::Publish { entry, texts })
            .await?;
        Ok(Published {
            version: publication.version,
            created: true,
            ..changes
        })
    }
}

fn compare(ledger: &Ledger, playbooks: &[PublishedPlaybook]) -> Reply<Published> {
    if ledger.rules() < RULES_WITH_USERS {
        return Err(Problem::refused(
            "cannot publish playbooks until every node is upgraded to this release",
            "`hale members` shows their versions; `[playbooks] directory` works in the meantime",
        ));
    }
    Ok(Published::compare(ledger.publication(), playbooks))
}

fn lint(files: BTreeMap<String, String>, reason: String) -> Reply<Draft> {
    let parsed = hale_playbooks::load_all(&files).map_err(|findings| {
        let errors: Vec<_> = findings.iter().filter(|f| f.is_error()).collect();
        let first = errors.first().map(ToString::to_string).unwrap_or_default();
        Problem::invalid(
            format!(
                "nothing was published; error 1 of {}: {first}",
                errors.len()
            ),
            "`hale playbook lint FILE` lists all errors",
        )
    })?;
    let texts: Vec<String> = files.into_values().collect();
    let listed = parsed
        .into_iter()
        .zip(&texts)
        .map(|(p, text)| PublishedPlaybook {
            name: p.name,
            sha256: Digest::of(text.as_bytes()),
            digest: p.digest,
        });
    let mut playbooks: Vec<_> = listed.collect();
    playbooks.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Draft {
        playbooks,
        texts,
        reverts_to: None,
        reason,
    })
}
