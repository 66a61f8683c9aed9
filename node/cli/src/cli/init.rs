//! `hale init`: creates a cluster and its first admin, and prints the next commands.

use super::args::Globals;
use super::out::Out;
use super::{CliError, Client, operator, packaged};
use hale_api::identity::{AddUserRequest, LocalTokenRequest, NewUser, Policies};
use hale_config::Config;
use hale_model::access::{LocalTokenScope, Role, Selector};
use hale_node::daemon::{self, InitResult, NodeError};
use std::path::PathBuf;

/// An error of `hale init`.
#[derive(Debug, thiserror::Error)]
pub(super) enum InitError {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error("cannot add the admin through the running node")]
    AddAdmin(#[source] CliError),
    #[error(
        "created the cluster and its admin, but cannot confine the local tokens; get a token with \
         `hale user rotate NAME`, then run `hale policy local-token own-host`"
    )]
    Confine(#[source] CliError),
    #[error(
        "created the cluster, but cannot print the admin's token; `hale recover --as-sole-voter` \
         lets the local token replace it with `hale user rotate NAME`"
    )]
    TokenLost(#[source] CliError),
}

/// Creates the cluster. `options` are those that each start of the node must repeat.
pub(super) async fn run(
    config: &Config,
    admin: Option<&str>,
    options: &str,
    globals: &Globals,
) -> Result<(), InitError> {
    let created = match (daemon::init(config, admin).await, admin) {
        (Err(NodeError::StandaloneRunning(dir)), Some(name)) => {
            through_running_node(config, dir, name).await?
        }
        (result, _) => result?,
    };
    match print(&created, options, &Out::new(globals.json, globals.verbose)) {
        Err(error) if created.admin.is_some() => Err(InitError::TokenLost(error)),
        // The cluster exists even if the output cannot be written.
        _ => Ok(()),
    }
}

/// Reports the cluster that the host already belongs to.
pub(super) fn print_existing(existing: &InitResult, globals: &Globals) {
    let out = Out::new(globals.json, globals.verbose);
    let (host, cluster) = (&existing.host, &existing.cluster);
    let line = format!("{host} already belongs to cluster {cluster}; nothing was changed");
    // The cluster exists even if the output cannot be written.
    let _ = out.value(existing).and_then(|()| out.line(line));
}

/// Uses the API of a standalone node, which has its ledger locked. The local tokens are confined
/// last, so that an earlier failure locks no user out.
async fn through_running_node(
    config: &Config,
    data_dir: PathBuf,
    name: &str,
) -> Result<InitResult, InitError> {
    let local = Globals {
        data_dir: Some(data_dir),
        ..Globals::default()
    };
    let client = Client::new(&local).map_err(InitError::AddAdmin)?;
    let request = AddUserRequest {
        name: name.to_owned(),
        role: Role::Admin,
        scope: Selector::default(),
        ttl_seconds: None,
        by: operator(None),
    };
    let added = client.post("/v1/users", &request).await;
    let admin: NewUser = added.map_err(InitError::AddAdmin)?;
    let created = daemon::init(config, None).await?;
    let request = LocalTokenRequest {
        scope: LocalTokenScope::OwnHost,
        by: operator(None),
    };
    let confining = client.post("/v1/local-token-scope", &request);
    let _: Policies = confining.await.map_err(InitError::Confine)?;
    Ok(InitResult {
        admin: Some(admin),
        ..created
    })
}

fn print(created: &InitResult, options: &str, out: &Out) -> Result<(), CliError> {
    out.value(created)?;
    let dir = created.data_dir.display();
    out.line(format!(
        "Created cluster {}\n  host     {}, node {}\n  address  UDP {}, advertised as {}\n  data     {dir}",
        created.cluster,
        created.host,
        created.node.short(),
        created.bind,
        created.advertise
    ))?;
    if let Some(NewUser { user, token }) = &created.admin {
        out.line(format!(
            "  admin    {}\n  token    {token}\n",
            user.identity.name
        ))?;
        out.wrapped(
            "",
            "Store the token now; it is shown only once. Each node's local token administers only \
             its own host, so set HALE_TOKEN to this token for commands that concern the cluster.",
        )?;
    }
    out.line("")?;
    if created.was_standalone {
        out.line("The standalone node keeps its data. Restart it to open the cluster port:")?;
    }
    let start = packaged::start_command(&created.data_dir, options);
    out.line(format!("Start the node:  {start}"))?;
    let variable = created.admin.as_ref().map_or("", |_| "HALE_TOKEN=TOKEN ");
    out.line(format!(
        "Add a host:      {variable}hale token create --data-dir {dir}\n"
    ))
}
