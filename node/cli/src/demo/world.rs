//! The demo's environment: a scratch directory with 2 services, a log, PostgreSQL if it is
//! installed, and the nodes, one of which monitors them. Dropping it stops and removes everything.

use crate::demo::fleet::{Fleet, Member};
use crate::demo::ports::FreePorts;
use crate::demo::postgres::{self, Cluster};
use crate::demo::screen::Screen;
use crate::demo::second_time::{self, Site};
use crate::demo::{DemoError, cannot, service};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Everything that the demo starts.
pub(super) struct World {
    /// The scratch directory.
    pub(super) dir: PathBuf,
    pub(super) shop_port: u16,
    pub(super) billing_port: u16,
    /// PostgreSQL, if it is installed.
    pub(super) postgres: Option<Cluster>,
    busy: Option<tokio::task::JoinHandle<bool>>,
    writer: Option<tokio::task::JoinHandle<()>>,
    pub(super) fleet: Fleet,
    /// The index of the node that hosts the services.
    pub(super) affected: usize,
    /// The further services of each node, for `--second-time`.
    pub(super) sites: Vec<Site>,
}

impl World {
    /// Starts the services and configures the nodes, but does not start them.
    pub(super) async fn build(
        screen: &mut Screen,
        nodes: usize,
        has_sites: bool,
    ) -> Result<Self, DemoError> {
        let dir = std::env::temp_dir().join(format!("hale-demo-{}", std::process::id()));
        let mut ports = FreePorts::new();
        let mut world = Self {
            shop_port: ports.take().map_err(cannot("find a free port"))?,
            billing_port: ports.take().map_err(cannot("find a free port"))?,
            fleet: Fleet::plan(&dir, nodes, &mut ports)?,
            // Not the first node, because that is the initial leader.
            affected: usize::from(nodes > 1),
            dir,
            postgres: None,
            busy: None,
            writer: None,
            sites: vec![],
        };
        std::fs::create_dir_all(world.dir.join("reports"))
            .map_err(cannot("create a scratch directory"))?;
        service::install(&world.dir.join("shop"), world.shop_port).await?;
        service::install(&world.dir.join("billing"), world.billing_port).await?;
        world.write_a_log()?;
        screen.note("Started `shop` and `billing` (web services), and `reports` (a log writer)");
        // The `postgres` user must be able to reach its directory.
        let open = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(&world.dir, open)
            .map_err(cannot("set the permissions of the scratch directory"))?;
        // The other faults can still be shown if PostgreSQL does not start.
        let port = ports.take().map_err(cannot("find a free port"))?;
        world.postgres = match Cluster::start(&world.dir, port).await {
            Ok(cluster) => cluster,
            Err(e) => {
                screen.note(&format!("PostgreSQL is not available: {e}"));
                None
            }
        };
        if let Some(cluster) = &world.postgres {
            postgres::wait_until_up(cluster.port, Duration::from_secs(5)).await;
            screen.note(&format!(
                "Started PostgreSQL with a limit of {} connections",
                postgres::MAX_CONNECTIONS
            ));
        }
        world.keep_a_session_busy().await?;
        world.fleet.configure(world.affected, &world.services()?)?;
        if has_sites {
            world.sites = second_time::install(&world, &mut ports).await?;
        }
        Ok(world)
    }

    /// Returns the node that monitors and remediates the services.
    pub(super) fn holder(&self) -> &Member {
        &self.fleet.members[self.affected]
    }

    /// Returns a `hale` command for the node that hosts the services.
    pub(super) fn command(&self, name: &str) -> std::io::Result<tokio::process::Command> {
        let mut command = tokio::process::Command::new(std::env::current_exe()?);

        // The user's environment may name a real node, and the demo must not find the user's servers.
        command.env_clear().kill_on_drop(true);
        command.env(hale_node::daemon::DISCOVER_VARIABLE, "false");
        command.args([name, "--json", "--data-dir"]);
        command.arg(&self.holder().data_dir);
        Ok(command)
    }

    /// Gives `shop` its check, as a user would. Returns the command.
    pub(super) async fn watch_shop(&self) -> Result<String, DemoError> {
        let url = format!("http://127.0.0.1:{}/health", self.shop_port);
        let args = ["shop", "--url", &url, "--timeout", "400ms"];

        // One slow request on a busy machine must not end the demo.
        let io = cannot("run `hale watch`");
        let mut command = self.command("watch").map_err(io)?;
        let ended = command.args(args).arg("--force").output().await;
        let ended = ended.map_err(io)?;
        if !ended.status.success() {
            let output = [ended.stdout, ended.stderr].concat();
            let output = String::from_utf8_lossy(&output);
            return Err(DemoError::Failed(format!("`hale watch` failed: {output}")));
        }
        Ok(format!("hale watch {}", args.join(" ")))
    }

    /// Returns the path of the log that `reports` writes.
    pub(super) fn log_file(&self) -> PathBuf {
        self.dir.join("reports/reports.log")
    }

    /// Appends 10 short lines per second.
    fn write_a_log(&mut self) -> Result<(), DemoError> {
        let path = self.log_file();
        std::fs::write(&path, "INFO reports: started\n").map_err(cannot("write the demo's log"))?;
        self.writer = Some(tokio::spawn(async move {
            let mut tick = tokio::time::interval(Duration::from_millis(100));
            for n in 0u64.. {
                tick.tick().await;
                let Ok(mut log) = std::fs::OpenOptions::new().append(true).open(&path) else {
                    return;
                };
                log.write_all(format!("INFO reports: row {n} done\n").as_bytes())
                    .ok();
            }
        }));
        Ok(())
    }

    /// Opens a session that stays active. Remediation must not terminate it.
    async fn keep_a_session_busy(&mut self) -> Result<(), DemoError> {
        let Some(cluster) = &self.postgres else {
            return Ok(());
        };
        let client = cluster.connect("checkout-busy").await.map_err(|e| {
            DemoError::Failed(format!("cannot connect to the demo's PostgreSQL: {e}"))
        })?;
        self.busy = Some(tokio::spawn(async move {
            client.simple_query("SELECT pg_sleep(120)").await.is_ok()
        }));
        Ok(())
    }

    /// Returns whether the active session is still running.
    pub(super) fn busy_sessions_left(&self) -> bool {
        self.busy.as_ref().is_some_and(|task| !task.is_finished())
    }

    /// Returns the configuration that an operator would write for these services.
    fn services(&self) -> Result<String, DemoError> {
        let program = std::env::current_exe().map_err(cannot("find this program"))?;
        let quoted = |p: &Path| format!("{:?}", p.to_string_lossy());
        let (dir, billing_dir) = (quoted(&self.dir.join("shop")), self.dir.join("billing"));
        let mut text = format!(
            r#"[[telemetry.logs]]
path = {reports_log}
service = "reports"

[services.shop]
restart_command = [{program}, "demo-service", "restart", "--port", "{shop}", "--dir", {dir}]

[services.billing]
health_url = "http://127.0.0.1:{billing}/health"
pid_file = {billing_pid}
log_path = {billing_log}
release_link = {billing_release}
restart_command = [{program}, "demo-service", "restart", "--port", "{billing}", "--dir", {billing_home}]

[services.reports]
log_dir = {reports}

[playbooks.params.disk_log_cleanup]
full_percent = 0  # of its disk: its logs are cut however much room there is
"#,
            shop = self.shop_port,
            billing = self.billing_port,
            billing_home = quoted(&billing_dir),
            billing_pid = quoted(&service::pid_file(&billing_dir)),
            billing_log = quoted(&service::log_file(&billing_dir)),
            billing_release = quoted(&service::release_dir(&billing_dir)),
            reports = quoted(&self.dir.join("reports")),
            reports_log = quoted(&self.log_file()),
            program = quoted(&program),
        );
        if let Some(cluster) = &self.postgres {
            text.push_str(&format!(
                r#"
[[telemetry.postgres]]
url = "{url}"
service = "postgresql"

[[telemetry.logs]]
path = {log}
service = "postgresql"

[services.postgresql]
port = {port}

[playbooks.params.postgres_connection_pool_reset]
idle_seconds = 1
"#,
                url = cluster.url(),
                log = quoted(&cluster.log()),
                port = cluster.port,
            ));
        }
        Ok(text)
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.fleet.stop();
        if let Some(task) = self.writer.take() {
            task.abort();
        }
        if let Some(task) = self.busy.take() {
            task.abort();
        }
        self.postgres = None;
        service::sweep(&self.dir);
        std::fs::remove_dir_all(&self.dir).ok();
    }
}
