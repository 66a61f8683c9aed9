//! Follows one resource by list and watch, and stores the signals in batches.

use super::api::{Api, Failure, Permission};
use super::pods::{Placement, Pods};
use crate::lines::Splitter;
use crate::sensors::reader::{Backoff, Outbox, cause};
use crate::sensors::{lock, now};
use crate::sources::kubernetes::nodes::{MAX_NODES, Nodes};
use crate::sources::kubernetes::objects::{Change, Object, Page};
use crate::sources::kubernetes::workloads::{Kind, Workloads};
use crate::sources::kubernetes::{KubernetesConfig, events};
use hale_model::signal::Signal;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// The server ends a watch after this time. A connection that outlasts it by the grace is dead.
const WATCH_TIMEOUT: Duration = Duration::from_secs(60);
const WATCH_GRACE: Duration = Duration::from_secs(15);
/// Spaces out the watches if a server or proxy ends them at once.
const MIN_WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// How long signals are collected for one write to the ledger.
const BATCH_DELAY: Duration = Duration::from_millis(500);
/// The pause after a full batch, which limits the load on the ledger.
const FULL_BATCH_DELAY: Duration = Duration::from_millis(200);
/// The pause after the server has refused to show workloads.
const FORBIDDEN_RETRY_DELAY: Duration = Duration::from_secs(60);
const PAGE_SIZE: usize = 250;
const MAX_PAGES: usize = 10_000;
/// Exceeds the largest object that etcd stores by default.
const MAX_LINE_BYTES: usize = 4 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resource {
    Nodes,
    Events,
    Workloads(Kind),
}

impl Resource {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Nodes => "nodes",
            Self::Events => "events",
            Self::Workloads(Kind::Pod) => "pods",
            Self::Workloads(Kind::Deployment) => "deployments",
            Self::Workloads(Kind::CronJob) => "cronjobs",
        }
    }

    pub(super) fn kind(self) -> Option<Kind> {
        match self {
            Self::Workloads(kind) => Some(kind),
            Self::Nodes | Self::Events => None,
        }
    }

    fn path(self) -> String {
        let group = match self.kind() {
            Some(Kind::Deployment) => "apis/apps",
            Some(Kind::CronJob) => "apis/batch",
            Some(Kind::Pod) | None => "api",
        };
        format!("{group}/v1/{}", self.name())
    }

    fn selector(self) -> (&'static str, &'static str) {
        match self {
            Self::Nodes | Self::Workloads(_) => ("fieldSelector", ""),
            Self::Events => ("fieldSelector", "type=Warning"),
        }
    }
}

pub(super) struct Watcher<'a> {
    resource: Resource,
    config: &'a KubernetesConfig,
    nodes: &'a Mutex<Nodes>,
    /// The firing signals, if the resource is a kind of workload.
    workloads: Option<Workloads>,
    outbox: Outbox,
    /// Every change up to this resource version is in the outbox or stored.
    version: Option<u64>,
    is_expired: bool,
    backoff: Backoff,
    pods: Pods,
    /// The number of warnings that belong to no node, and the latest of them.
    unattributed: (u64, String),
}

impl<'a> Watcher<'a> {
    pub(super) fn new(
        resource: Resource,
        config: &'a KubernetesConfig,
        nodes: &'a Mutex<Nodes>,
        workloads: Option<Workloads>,
        outbox: Outbox,
        version: Option<u64>,
    ) -> Self {
        Self {
            resource,
            config,
            nodes,
            workloads,
            outbox,
            version,
            is_expired: false,
            backoff: Backoff::default(),
            pods: Pods::default(),
            unattributed: (0, String::new()),
        }
    }

    /// Makes one attempt to list the resource. [`Self::run`] repeats it if it fails.
    pub(super) async fn prepare(&mut self) {
        let listed = async { self.list(&Api::new(self.config)?).await };
        match listed.await {
            Ok(()) => self.flush().await,
            Err(failure) => self.fail(&failure).await,
        }
    }

    pub(super) async fn run(&mut self) {
        if self.workloads.is_some() && self.config.namespaces.is_empty() {
            return self.stop_watching("`namespaces` is empty").await;
        }
        loop {
            let started_at = Instant::now();
            self.resolve_workloads(|workloads| workloads.expire(now()));
            match self.attempt().await {
                Ok(()) => {}
                // A watch expires in normal operation; twice in a row is a failure.
                Err(Failure::Expired) if !self.is_expired => self.is_expired = true,
                // The permission is optional: the role of earlier releases lacks it.
                Err(Failure::Forbidden(cause)) if self.workloads.is_some() => {
                    self.stop_watching(&cause).await;
                    sleep(FORBIDDEN_RETRY_DELAY).await;
                }
                Err(failure) => {
                    self.fail(&failure).await;
                    self.backoff.wait().await;
                }
            }
            self.flush().await;
            sleep_until(started_at + MIN_WATCH_INTERVAL).await;
        }
    }

    async fn stop_watching(&mut self, cause: &str) {
        self.version = None;
        self.resolve_workloads(|workloads| workloads.retain(|_| false, now()));
        self.outbox.report(Ok(&format!("not watched: {cause}")));
        self.flush().await;
    }

    fn resolve_workloads(&mut self, resolve: impl FnOnce(&mut Workloads) -> Vec<Signal>) {
        let resolved = self.workloads.as_mut().map(resolve).unwrap_or_default();
        self.outbox.pending.signals.extend(resolved);
    }

    async fn fail(&mut self, failure: &Failure) {
        self.outbox.report(Err(&failure.to_string()));
        self.flush().await;
    }

    async fn attempt(&mut self) -> Result<(), Failure> {
        let api = Api::new(self.config)?;
        let (_, current) = self.page(&api, &[("limit", "1")]).await?;
        // After a restore of etcd, a watch from a future version would stay silent.
        if self.version.is_some_and(|version| version > current) {
            self.version = None;
        }
        if self.version.is_none() && self.resource == Resource::Events {
            // Events from before the first start are history.
            self.version = Some(current);
            self.outbox.pending.cursor = Some(current.to_string());
        } else if self.version.is_none() || self.is_expired {
            self.list(&api).await?;
        }
        self.flush().await;
        self.watch(&api).await
    }

    /// Returns a page and the resource version of its list.
    async fn page(&self, api: &Api, query: &[(&str, &str)]) -> Result<(Page, u64), Failure> {
        let permission = Permission("list", self.resource.name());
        let body = api.get(permission, &self.resource.path(), query).await?;
        let page = serde_json::from_slice::<Page>(&body).ok();
        let page = page.and_then(|page| page.metadata.version().map(|version| (page, version)));
        page.ok_or_else(|| permission.failed("the response is not a Kubernetes list"))
    }

    /// Applies every node or workload, or the events that were written after the known version.
    async fn list(&mut self, api: &Api) -> Result<(), Failure> {
        let (mut size, mut next, mut listed) = (PAGE_SIZE, String::new(), BTreeSet::new());
        for _ in 0..MAX_PAGES {
            let limit = size.to_string();
            let query = [
                self.resource.selector(),
                ("limit", &limit),
                ("continue", &next),
            ];
            let (page, version) = match self.page(api, &query).await {
                Err(Failure::TooLarge) if size > 1 => {
                    size = size.div_ceil(4);
                    continue;
                }
                page => page?,
            };
            for item in page.items {
                let Some(item) = item else {
                    self.outbox.pending.dropped += 1;
                    continue;
                };
                if self.resource == Resource::Nodes && listed.len() < MAX_NODES {
                    listed.insert(item.metadata.name.clone());
                }
                if self.resource != Resource::Events || item.metadata.version() > self.version {
                    self.apply(api, &item).await;
                }
                if let Some(workloads) = &self.workloads
                    && self.config.watches(&item.metadata.namespace)
                {
                    listed.extend(Some(workloads.key(&item)).filter(|k| workloads.is_firing(k)));
                }
            }
            next = page.metadata.next_page;
            if next.is_empty() {
                if self.resource == Resource::Nodes {
                    let resolved = lock(self.nodes).retain(&listed, now());
                    self.outbox.pending.signals.extend(resolved);
                }
                self.resolve_workloads(|all| all.retain(|key| listed.contains(key), now()));
                self.version = Some(version);
                return Ok(());
            }
        }
        let permission = Permission("list", self.resource.name());
        Err(permission.failed(&format!("the list has more than {MAX_PAGES} pages")))
    }

    /// Follows the changes until the server ends the watch.
    async fn watch(&mut self, api: &Api) -> Result<(), Failure> {
        let path = self.resource.path();
        let permission = Permission("watch", self.resource.name());
        let version = self.version.unwrap_or_default().to_string();
        let seconds = WATCH_TIMEOUT.as_secs().to_string();
        let query = [
            self.resource.selector(),
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("resourceVersion", &version),
            ("timeoutSeconds", &seconds),
        ];
        let opened = api.open(permission, &path, &query, WATCH_TIMEOUT + WATCH_GRACE);
        let mut response = opened.await?;
        let mut splitter = Splitter::new(MAX_LINE_BYTES);
        // The source counts as working once the watch has lasted until its first batch.
        let mut due = Some(Instant::now() + BATCH_DELAY);
        loop {
            if due.is_some_and(|due| due <= Instant::now()) {
                self.report_working();
                self.resolve_workloads(|workloads| workloads.expire(now()));
                self.flush().await;
                let wait = self.workloads.as_ref().and_then(|all| all.next_due(now()));
                due = wait.map(|wait| Instant::now() + wait);
            }
            let chunk = match due {
                Some(due) => timeout_at(due, response.chunk()).await,
                None => Ok(response.chunk().await),
            };
            let Ok(chunk) = chunk else { continue };
            let Some(chunk) = chunk.map_err(|e| permission.failed(&cause(e)))? else {
                self.report_working();
                return Ok(());
            };
            let mut changes = Vec::new();
            splitter.feed(&chunk, &mut |line| changes.push(Change::parse(line)));
            for change in changes {
                self.change(api, permission, change).await?;
            }
            due = due.into_iter().chain([Instant::now() + BATCH_DELAY]).min();
        }
    }

    async fn change(
        &mut self,
        api: &Api,
        permission: Permission,
        change: Option<Change>,
    ) -> Result<(), Failure> {
        let object = match change {
            None => {
                self.outbox.pending.dropped += 1;
                return Ok(());
            }
            Some(Change::Error(status)) => return Err(permission.refused(&status)),
            Some(Change::Applied(object)) => {
                self.apply(api, &object).await;
                object
            }
            Some(Change::Deleted(node)) if self.resource == Resource::Nodes => {
                let resolved = lock(self.nodes).remove(&node.metadata.name, now());
                self.outbox.pending.signals.extend(resolved);
                node
            }
            Some(Change::Deleted(object)) => {
                self.resolve_workloads(|workloads| {
                    let deleted = workloads.key(&object);
                    workloads.retain(|key| key != deleted, now())
                });
                object
            }
            Some(Change::Bookmark(object)) => object,
        };
        self.version = self.version.max(object.metadata.version());
        Ok(())
    }

    async fn apply(&mut self, api: &Api, object: &Object) {
        if self.outbox.is_full() {
            self.flush().await;
            sleep(FULL_BATCH_DELAY).await;
        }
        let signals = match self.resource {
            Resource::Nodes => lock(self.nodes).apply(object, now()),
            Resource::Events => self.warning(api, object).await.map(|signal| vec![signal]),
            Resource::Workloads(_) if !self.config.watches(&object.metadata.namespace) => return,
            Resource::Workloads(_) => self.workloads.as_mut().and_then(|w| w.apply(object, now())),
        };
        match signals {
            Some(signals) => self.outbox.pending.signals.extend(signals),
            None => self.outbox.pending.dropped += 1,
        }
    }

    async fn warning(&mut self, api: &Api, event: &Object) -> Option<Signal> {
        let named = events::node(event, &lock(self.nodes)).map(str::to_owned);
        let Placement { node, owner } = match events::is_about_scheduled_pod(event) {
            true => self.pods.find(api, &event.involved_object).await,
            false => Placement::default(),
        };
        let Some(node) = named.or(node) else {
            self.unattributed = (self.unattributed.0 + 1, events::summary(event));
            return None;
        };
        let labels = events::labels_of(event, &node, owner);
        events::signal(event, lock(self.nodes).hosts(&node), &labels, now())
    }

    fn report_working(&mut self) {
        self.is_expired = false;
        self.backoff.reset();
        let mut remarks = Vec::from_iter(self.pods.failure().map(str::to_owned));
        if let (count @ 1.., latest) = &self.unattributed {
            remarks.push(format!("warnings without a node: {count}, latest {latest}"));
        }
        self.outbox.report(Ok(&remarks.join("; ")));
    }

    /// Stores the outbox. A newer version alone is not worth a write: the next reader finds
    /// nothing new after the older one.
    async fn flush(&mut self) {
        if self.resource == Resource::Events && !self.outbox.is_empty() {
            self.outbox.pending.cursor = self.version.map(|version| version.to_string());
        }
        self.outbox.flush().await;
    }
}
