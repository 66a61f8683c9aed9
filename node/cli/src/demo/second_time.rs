//! Shows one outage on 3 hosts: a person fixes the first, approves the second for good, and sleeps
//! through the third.

use super::fleet::Member;
use super::ports::FreePorts;
use super::screen::Screen;
use super::world::World;
use super::{DemoError, cannot, service};
use hale_model::history::MIN_OUTAGE;
use serde_json::{Value, json};
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The services of one host. `cart` fails while `rates` is stuck, and nothing shows that it needs it.
pub(super) struct Site {
    rates: PathBuf,
    rates_port: u16,
}

/// Starts the services of each node, and adds them to its configuration.
pub(super) async fn install(world: &World, ports: &mut FreePorts) -> Result<Vec<Site>, DemoError> {
    let io = cannot("set up `cart` and `rates`");
    let program = std::env::current_exe().map_err(io)?;
    let mut sites = vec![];
    for member in &world.fleet.members {
        let [cart, rates] =
            ["cart", "rates"].map(|name| world.dir.join(format!("{name}-{}", member.host)));
        let (cart_port, rates_port) = (ports.take().map_err(io)?, ports.take().map_err(io)?);
        service::install(&rates, rates_port).await?;
        service::install(&cart, cart_port).await?;
        service::depend(&cart, &rates).map_err(io)?;

        let (cart_pid, rates_pid) = (service::pid_file(&cart), service::pid_file(&rates));
        let sections = format!(
            r#"
[services.cart]
health_url = "http://127.0.0.1:{cart_port}/health"
pid_file = {cart_pid:?}

[services.rates]
pid_file = {rates_pid:?}
restart_command = [{program:?}, "demo-service", "restart", "--port", "{rates_port}", "--dir", {rates:?}]
"#
        );
        let config = std::fs::File::options().append(true).open(&member.config);
        config
            .and_then(|mut file| file.write_all(sections.as_bytes()))
            .map_err(io)?;
        sites.push(Site { rates, rates_port });
    }
    Ok(sites)
}

/// Plays the 3 outages. Returns what happened, for `--json`.
pub(super) async fn show(world: &World, screen: &mut Screen) -> Result<Value, DemoError> {
    let hosts = Vec::from_iter(world.fleet.members.iter().zip(&world.sites));
    let [first, second, third, ..] = hosts[..] else {
        return Err(DemoError::Failed(
            "--second-time needs at least 3 nodes".into(),
        ));
    };

    // The first time, Hale can only call a person, and watch.
    let (member, site) = first;
    break_cart(screen, first)?;
    let of_cart = |list: &Value| Some(list["incidents"].get(0)?["id"].as_str()?.to_owned());
    let incident = poll(member, "/v1/incidents?service=cart", of_cart).await?;
    screen.note("Hale knows no fix. A person looks for the cause, and restarts `rates`");
    sleep(MIN_OUTAGE + Duration::from_secs(2)).await;
    service::restart(&site.rates, site.rates_port).await?;
    let is_recorded = |why: &Value| {
        let mut story = why["story"].as_array()?.iter();
        story.find(|event| event["detail"]["manual_fix"] == true)?["text"]
            .as_str()
            .map(str::to_owned)
    };
    let account = poll(
        member,
        &format!("/v1/incidents/{incident}/why"),
        is_recorded,
    )
    .await?;
    screen.proof(true, &format!("Hale records that the outage {account}"));

    // The second time, it offers that fix.
    let (member, _) = second;
    break_cart(screen, second)?;
    let request = poll(member, "/v1/approvals", |list| {
        list["approvals"].get(0).cloned()
    })
    .await?;
    let id = request["id"].as_str().unwrap_or_default();
    let offer = request["steps"][0]["effect"].as_str().unwrap_or_default();
    screen.note(&format!(
        "Hale recognizes the outage, and {offer} once it is approved"
    ));
    screen.cluster(&format!("`hale approve {id} --always`"));
    let answer = json!({"by": "demo", "always": true});
    member
        .api
        .post(&format!("/v1/approvals/{id}/approve"), &answer)
        .await?;
    standing_after(member, 0).await?;
    screen.proof(true, "the run has worked, so the approval stands");

    // The third time, no one is asked.
    break_cart(screen, third)?;
    let standing = standing_after(third.0, 1).await?;
    screen.proof(
        true,
        &format!("Hale fixed it alone, and its audit record cites {id}"),
    );
    Ok(json!({"first": account, "second": offer, "standing_approval": standing}))
}

fn break_cart(screen: &mut Screen, (member, site): (&Member, &Site)) -> Result<(), DemoError> {
    screen.fault(&format!(
        "`cart` on {} fails, because `rates` is stuck",
        member.host
    ));
    service::wedge(&site.rates)
}

/// Waits until the standing approval is active, and has had this many unattended runs.
async fn standing_after(member: &Member, uses: u64) -> Result<Value, DemoError> {
    let is_reached = |list: &Value| {
        let first = list["standing_approvals"].get(0);
        first
            .filter(|one| one["state"] == "active" && one["uses"] == uses)
            .cloned()
    };
    poll(member, "/v1/standing-approvals", is_reached).await
}

async fn poll<T>(
    member: &Member,
    path: &str,
    read: impl Fn(&Value) -> Option<T>,
) -> Result<T, DemoError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let response = member.api.get_with_retry(path, TIMEOUT).await?;
        if let Some(found) = read(&response) {
            return Ok(found);
        }
        if Instant::now() > deadline {
            let host = &member.host;
            return Err(DemoError::Failed(format!(
                "timed out waiting for {host}: {path} is {response}"
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
}
