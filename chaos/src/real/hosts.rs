//! Creates and controls a cluster of hosts.

use super::host::Host;
use super::network::Network;
use super::{Plan, RealError, Scenario, churn, disk, playbooks};
use reqwest::Method;
use serde_json::{Value, json};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// The time that the packaged systemd unit allows for a stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
const LEADER_QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The names of the leases that are contended for.
pub(super) const LEASES: [&str; 3] = ["a", "b", "c"];

/// The hosts and their network.
#[derive(Debug)]
pub(super) struct Hosts {
    pub(super) all: Vec<Host>,
    pub(super) network: Option<Network>,
    /// The reason for using loopback instead of namespaces.
    pub(super) loopback: Option<String>,
    pub(super) dir: PathBuf,
    /// Dropped after the hosts and their disks.
    shared: Option<disk::Shared>,
    http: reqwest::Client,
    token: String,
    /// Failed restarts and replacements, which are reported as violations.
    pub(super) failed: Vec<String>,
    /// The host that was erased and could not be replaced, if any.
    pub(super) lost: Option<usize>,
    /// The binary of a pending upgrade.
    pub(super) newer: Option<PathBuf>,
}

/// An HTTP client for one host.
#[derive(Debug, Clone)]
pub(super) struct Client {
    http: reqwest::Client,
    addr: SocketAddr,
    data: PathBuf,
}

impl Client {
    pub(super) async fn get(&self, path: &str) -> Option<Value> {
        self.send(Method::GET, path, None).await
    }

    /// Returns the JSON body of a successful response.
    pub(super) async fn post(&self, path: &str, body: &Value) -> Option<Value> {
        self.send(Method::POST, path, Some(body)).await
    }

    pub(super) async fn delete(&self, path: &str, body: &Value) -> Option<Value> {
        self.send(Method::DELETE, path, Some(body)).await
    }

    async fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Option<Value> {
        let bytes = self.bytes(method, path, body).await?;
        Some(serde_json::from_slice(&bytes).unwrap_or_default())
    }

    /// Returns the body of a successful response.
    pub(super) async fn bytes(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Option<Vec<u8>> {
        let token = fs::read_to_string(self.data.join("api.token")).ok()?;
        let url = format!("http://{}{path}", self.addr);
        let mut request = self.http.request(method, url).bearer_auth(token.trim());
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = request.timeout(REQUEST_TIMEOUT).send().await.ok()?;
        if !response.status().is_success() {
            return None;
        }
        Some(response.bytes().await.ok()?.into())
    }
}

impl Hosts {
    /// Creates the hosts and forms a cluster.
    pub(super) async fn create(
        plan: &Plan,
        progress: &mut impl FnMut(&str),
    ) -> Result<Self, RealError> {
        let dir = plan.dir.clone();
        // The directory is removed afterwards, so it must not contain other files.
        if std::fs::read_dir(&dir).is_ok_and(|mut files| files.next().is_some()) {
            let why = format!("{} is not empty; choose another directory", dir.display());
            return Err(RealError::NotReady(why));
        }
        if plan.scenario == Scenario::Churn && plan.from.is_some() {
            let why = "the scenario `churn` has settings that older releases reject; omit --from";
            return Err(RealError::NotReady(why.into()));
        }
        disk::sweep();
        let created = fs::create_dir_all(dir.join("playbooks"));
        created.map_err(RealError::io(format!("cannot create {}", dir.display())))?;
        let shared = disk::Shared::create(&dir);
        let (mut network, loopback) = match plan.loopback {
            true => (None, Some("as requested".to_owned())),
            false => match Network::create(plan.hosts) {
                Ok(network) => (Some(network), None),
                Err(why) => (None, Some(why)),
            },
        };
        if plan.wide_area {
            let network = network.as_mut();
            let spread = network.ok_or_else(|| loopback.clone().unwrap_or_default());
            spread.and_then(Network::spread_out).map_err(|why| {
                RealError::NotReady(format!("cannot create a wide-area network: {why}"))
            })?;
        }
        if let Some(why) = &loopback {
            progress(&format!("hosts on loopback, not in namespaces: {why}"));
        }
        playbooks::write(&dir)?;
        let http = hale_http::builder(hale_http::Proxy::None, hale_http::Roots::System).build();
        let http = http.map_err(|e| RealError::NotReady(format!("no HTTP client: {e}")))?;
        let mut this = Self {
            all: vec![],
            network,
            loopback,
            http,
            dir,
            shared,
            token: String::new(),
            failed: vec![],
            lost: None,
            newer: plan.from.as_ref().map(|_| plan.hale.clone()),
        };
        for n in 0..plan.hosts {
            let host = this.host(n, plan)?;
            this.all.push(host);
        }
        if let Some(Err(why)) = this.all.first().map(|h| h.disk.as_ref()) {
            progress(&format!("hosts share one file system: {why}"));
        }
        let first = &mut this.all[0];
        let mut init = first.hale(&["init"]);
        let status = init.stdout(Stdio::null()).status();
        let status = status.map_err(RealError::io("cannot run `hale init`"))?;
        if !status.success() {
            let why = format!("`hale init` ended with {status}");
            return Err(RealError::NotReady(why));
        }
        first.start()?;
        this.ready(0).await?;
        let request = json!({ "uses": 500, "by": "hale-chaos" });
        let created = this.client(0).post("/v1/tokens", &request).await;
        let token = created.and_then(|m| Some(m["token"].as_str()?.to_owned()));
        let no_token = || RealError::NotReady("the first host created no token".into());
        this.token = token.ok_or_else(no_token)?;
        for n in 1..plan.hosts {
            this.start_joining(n)?;
        }
        this.all_up().await?;
        progress(&format!(
            "{} hosts run in {}",
            plan.hosts,
            this.dir.display()
        ));
        Ok(this)
    }

    fn host(&self, n: usize, plan: &Plan) -> Result<Host, RealError> {
        let name = format!("host-{}", n + 1);
        let ip = self.network.as_ref().map(|network| network.addr(n));
        let port = match &self.network {
            Some(_) => 7946,
            None => free_port().map_err(RealError::io("no port is free"))?,
        };
        let addr = SocketAddr::new(ip.unwrap_or(Ipv4Addr::LOCALHOST.into()), port);
        let namespace = self.network.as_ref().map(|w| w.namespace(n));
        let mut settings = match plan.scenario {
            Scenario::Churn => churn::settings(n),
            _ => "join_timeout = \"60s\"\n".to_owned(),
        };
        // Earlier releases reject the archive's settings.
        if plan.from.is_none() {
            let archive = self.dir.join(super::audit::ARCHIVE);
            settings += &format!(
                "\n[audit]\nprune_after = \"10s\"\n\n[audit.directory]\npath = {archive:?}\n"
            );
        }
        let hale = plan.from.as_ref().unwrap_or(&plan.hale);
        Host::create(&self.dir, name, addr, namespace, hale, settings)
    }

    /// Starts a host with the other hosts' addresses and a join token.
    pub(super) fn start_joining(&mut self, host: usize) -> Result<(), RealError> {
        let others = self.all.iter().enumerate().filter(|(n, _)| *n != host);
        let others = others.map(|(_, h)| h.addr.to_string()).collect();
        let target = &mut self.all[host];
        target.join = Some((others, self.token.clone()));
        target.start()
    }

    pub(super) fn client(&self, host: usize) -> Client {
        Client {
            http: self.http.clone(),
            addr: self.all[host].addr,
            data: self.all[host].data(),
        }
    }

    /// Returns the leader that most of the responsive hosts report.
    pub(super) async fn leader(&mut self) -> Option<usize> {
        let running = (0..self.all.len()).filter(|n| self.all[*n].is_running());
        let running: Vec<usize> = running.collect();
        let requests = running.into_iter().map(|n| {
            let client = self.client(n);
            tokio::spawn(async move {
                let view = client.get("/v1/leader");
                let view = tokio::time::timeout(LEADER_QUERY_TIMEOUT, view)
                    .await
                    .ok()??;
                Some(view["host"].as_str()?.to_owned())
            })
        });
        let mut tally = vec![0; self.all.len()];
        for request in requests.collect::<Vec<_>>() {
            let name = request.await.ok().flatten();
            if let Some(n) = self.all.iter().position(|h| Some(&h.name) == name.as_ref()) {
                tally[n] += 1;
            }
        }
        let (leader, votes) = tally.iter().enumerate().max_by_key(|(_, v)| **v)?;
        (*votes > 0).then_some(leader)
    }

    /// Returns a host that holds a lease.
    pub(super) async fn holder(&self) -> Option<usize> {
        for host in 0..self.all.len() {
            let client = self.client(host);
            let leases = client.get("/v1/leases?consistency=stale").await;
            let members = client.get("/v1/members?consistency=stale").await;
            let (Some(leases), Some(members)) = (leases, members) else {
                continue;
            };
            let holder = leases["leases"].get(0)?.get("holder")?.as_str()?.to_owned();
            let mut members = members["members"].as_array()?.iter();
            let name = members.find(|m| m["node"] == holder.as_str())?["host"].as_str()?;
            return self.all.iter().position(|h| h.name == name);
        }
        None
    }

    pub(super) fn kill(&mut self, host: usize) {
        self.all[host].kill();
    }

    /// Stops these hosts gracefully, all at once, and waits until they have exited.
    pub(super) async fn shut_down(&mut self, hosts: &[usize]) {
        for host in hosts {
            self.all[*host].signal(rustix::process::Signal::TERM);
        }
        let start = Instant::now();
        for host in hosts {
            while self.all[*host].is_running() && start.elapsed() < STOP_TIMEOUT {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            self.all[*host].kill();
        }
    }

    /// Restarts a host gracefully and waits until it is ready.
    pub(super) async fn restart(&mut self, host: usize) {
        self.shut_down(&[host]).await;
        let started = self.all[host].start();
        let ready = match started {
            Ok(()) => self.ready(host).await,
            Err(e) => Err(e),
        };
        self.failed
            .extend(ready.err().map(|e| format!("after a restart: {e}")));
    }

    /// Removes a dead host from the cluster, and joins a new node under its name.
    pub(super) async fn replace(&mut self, host: usize) -> Result<(), RealError> {
        let (start, name) = (Instant::now(), self.all[host].name.clone());
        let request = json!({ "by": "hale-chaos" });
        let mut other = host;
        loop {
            other = (other + 1) % self.all.len();
            if other == host {
                tokio::time::sleep(Duration::from_millis(300)).await;
            } else if let Some(node) = self.node(other, &name).await {
                let path = format!("/v1/members/{node}/remove");
                if self.client(other).post(&path, &request).await.is_some() {
                    break;
                }
            }
            if start.elapsed() > READY_TIMEOUT {
                let why = format!("failed to remove {name} within {READY_TIMEOUT:?}");
                return Err(RealError::NotReady(why));
            }
        }
        self.start_joining(host)?;
        self.ready(host).await
    }

    /// Queries a host for the node ID of a member.
    async fn node(&self, via: usize, name: &str) -> Option<String> {
        let members = self
            .client(via)
            .get("/v1/members?consistency=stale")
            .await?;
        let mut members = members["members"].as_array()?.iter();
        let member = members.find(|m| m["host"] == name && m["removed"] != true)?;
        Some(member["node"].as_str()?.to_owned())
    }

    /// Starts any stopped hosts and waits until all are ready.
    pub(super) async fn all_up(&mut self) -> Result<(), RealError> {
        self.all.iter_mut().try_for_each(Host::start)?;
        for host in 0..self.all.len() {
            match self.ready(host).await {
                Ok(()) if self.lost == Some(host) => self.lost = None,
                // The failed replacement has already been reported.
                Err(_) if self.lost == Some(host) => {}
                other => other?,
            }
        }
        Ok(())
    }

    /// Returns whether a host's readiness check passes.
    pub(super) async fn is_ready(&self, host: usize) -> bool {
        let url = format!("http://{}/readyz", self.all[host].addr);
        let response = self.http.get(&url).timeout(REQUEST_TIMEOUT).send().await;
        response.is_ok_and(|a| a.status().is_success())
    }

    pub(super) async fn ready(&self, host: usize) -> Result<(), RealError> {
        let (start, target) = (Instant::now(), &self.all[host]);
        while !self.is_ready(host).await {
            if start.elapsed() > READY_TIMEOUT {
                let (name, log) = (&target.name, target.log().display().to_string());
                let why =
                    format!("{name} was not ready within {READY_TIMEOUT:?}; its log is {log}");
                return Err(RealError::NotReady(why));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// Kills all hosts, and removes their files if `remove` is set.
    pub(super) fn tear_down(mut self, remove: bool) {
        for host in &mut self.all {
            host.clear_faults();
            host.kill();
        }
        self.all.clear();
        self.shared = None;
        if remove {
            // Leftover files do not affect the result.
            let _ = fs::remove_dir_all(&self.dir);
        }
    }

    /// Returns the ticks written under a lease, each with its holder and its time in nanoseconds.
    pub(super) fn ticks(&self, lease: &str) -> Vec<(String, u128)> {
        let text = fs::read_to_string(self.dir.join(format!("ticks-{lease}")));
        let text = text.unwrap_or_default();
        let parsed = text.lines().filter_map(|l| {
            let (holder, time) = l.split_once(' ')?;
            Some((holder.to_owned(), time.parse().ok()?))
        });
        parsed.collect()
    }
}

/// Returns a loopback port that is free for TCP and UDP. It is below the ephemeral range, so it
/// stays free while its host is down.
fn free_port() -> std::io::Result<u16> {
    use std::sync::atomic::{AtomicU16, Ordering};
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let base = 14_000 + (std::process::id() % 150) as u16 * 100;
    for _ in 0..400 {
        let port = base + NEXT.fetch_add(1, Ordering::Relaxed) % 400;
        let is_free = TcpListener::bind(("127.0.0.1", port)).is_ok()
            && UdpSocket::bind(("127.0.0.1", port)).is_ok();
        if is_free {
            return Ok(port);
        }
    }
    Err(std::io::ErrorKind::AddrInUse.into())
}
