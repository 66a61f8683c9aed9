//! `hale token`: manages join tokens.

use super::client::part;
use super::out::{Out, Style, Table, ago, many, plain, until};
use super::{CliError, Client, Exit, operator};
use clap::{Args, Subcommand};
use hale_api::{CreateTokenRequest, MAX_TOKEN_USES, NewToken, TokenState, TokenView};
use hale_model::ConfigDuration;
use hale_model::ledger::HostPattern;
use hale_support::now;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a join token and print the join command
    Create(CreateArgs),
    /// List join tokens, without their secrets
    #[command(
        visible_alias = "list",
        after_help = "\
Examples:
  hale token ls
  hale token ls --json | jq '.[] | select(.state == \"valid\")'"
    )]
    Ls,
    /// Revoke a join token
    Revoke(RevokeArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale token create                     for 1 host, valid for 1 hour
  hale token create --ttl 1d --uses 20  for 20 hosts, valid for 1 day
  hale token create --json | jq -r .join
  hale token create --ttl 365d --uses 10000 --hosts 'web-*'    for a machine image

The secret is shown only once; the cluster stores its hash. Anyone who has the token can join until
it is used up, expires or is revoked. A host that joins under the name of a dead or stopped member
replaces that member.

A token lasts at most 30d and 1000 uses, or with --hosts 3650d and 1000000 uses.")]
pub(crate) struct CreateArgs {
    /// Time until the token expires, such as 10m, 1h or 7d
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = ttl)]
    ttl: ConfigDuration,
    /// Number of hosts that can join with the token
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=MAX_TOKEN_USES))]
    uses: u64,
    /// Admit only hosts with this name, in which * stands for any text; can be repeated
    #[arg(long, value_name = "PATTERN")]
    hosts: Vec<HostPattern>,
    /// Do not let a host take the name of a dead or stopped member
    #[arg(long)]
    no_replace: bool,
    /// Let these hosts vote; with --hosts, they otherwise vote only while fewer than 3 others may
    #[arg(long, requires = "hosts")]
    may_vote: bool,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale token revoke tok_5b1e9d20")]
pub(crate) struct RevokeArgs {
    /// Token ID, from `hale token ls`
    #[arg(value_name = "ID")]
    id: String,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

/// Parses a token lifetime of 1 second to 3,650 days.
fn ttl(text: &str) -> Result<ConfigDuration, String> {
    let span: ConfigDuration = text.parse().map_err(|e| format!("{e}"))?;
    let most = ConfigDuration::secs(hale_api::MAX_TOKEN_SECONDS);
    let fits = (ConfigDuration::secs(1)..=most).contains(&span);
    if fits {
        Ok(span)
    } else {
        Err(format!("must be between 1s and {most}"))
    }
}

pub(super) async fn run(command: TokenCommand, client: &Client, out: &Out) -> Exit {
    match command {
        TokenCommand::Create(args) => create(args, client, out).await,
        TokenCommand::Ls => list(client, out).await,
        TokenCommand::Revoke(args) => revoke(args, client, out).await,
    }
}

async fn create(args: CreateArgs, client: &Client, out: &Out) -> Exit {
    let request = CreateTokenRequest {
        ttl_seconds: args.ttl.0.as_secs(),
        uses: args.uses,
        hosts: args.hosts,
        may_replace: !args.no_replace,
        may_vote: args.may_vote,
        by: operator(args.by),
    };
    if request.lacks_hosts() {
        return Err(CliError::usage(
            "a token for more than 30d or 1000 uses must name the hosts that it admits",
            "add --hosts PATTERN, such as --hosts 'web-*'",
        ));
    }
    let new: NewToken = client.post("/v1/tokens", &request).await?;
    out.value(&new)?;
    let good = Duration::from_secs(request.ttl_seconds);
    out.line(format!(
        "Created token {} for {}, valid for {}",
        out.paint(Style::Bold, &new.view.id),
        many(new.view.uses_left, "host", "hosts"),
        ConfigDuration(good)
    ))?;
    // Not wrapped, so that it can be copied.
    out.line(format!("  {}", out.paint(Style::Plain, &new.token)))?;
    let once = "The token is shown only once. On a new host with the package, run as root:";
    out.line(out.paint(Style::Dim, once))?;
    let with_unit = format!("{} --systemd", new.join);
    out.line(format!("  {}", out.paint(Style::Good, &with_unit)))?;
    out.line(out.paint(
        Style::Dim,
        "Without systemd, run the node in the foreground:",
    ))?;
    out.line(format!("  {}", out.paint(Style::Good, &new.join)))?;
    Ok(ExitCode::SUCCESS)
}

async fn list(client: &Client, out: &Out) -> Exit {
    let tokens: Vec<TokenView> = client.list("/v1/tokens", "tokens").await?;
    out.value(&tokens)?;
    if tokens.is_empty() {
        out.line("No tokens. Create one with `hale token create`.")?;
        return Ok(ExitCode::SUCCESS);
    }
    table(&tokens).print(out)?;
    Ok(ExitCode::SUCCESS)
}

fn table(tokens: &[TokenView]) -> Table {
    let mut table = Table::new([
        "TOKEN",
        "STATE",
        ">USES LEFT",
        ">TOTAL",
        "EXPIRES",
        "BY",
        "REPLACES",
        "VOTES",
        "HOSTS",
    ])
    .with_flexible_end();
    for t in tokens {
        let (state, when) = match t.state {
            TokenState::Valid => (("valid".into(), Style::Good), until(t.expires_at)),
            TokenState::UsedUp => (("used up".into(), Style::Dim), until(t.expires_at)),
            TokenState::Expired if t.expires_at > now() => {
                (("revoked".into(), Style::Dim), "-".to_owned())
            }
            TokenState::Expired => (("expired".into(), Style::Dim), ago(t.expires_at)),
        };
        table.row([
            plain(&t.id),
            state,
            plain(t.uses_left),
            plain(t.uses),
            plain(when),
            plain(&t.by),
            plain(if t.may_replace { "yes" } else { "no" }),
            plain(if t.may_vote { "yes" } else { "no" }),
            match t.hosts.is_empty() {
                true => plain("*"),
                false => plain(t.hosts.join(" ")),
            },
        ]);
    }
    table
}

async fn revoke(args: RevokeArgs, client: &Client, out: &Out) -> Exit {
    let path = format!("/v1/tokens/{}", part(&args.id));
    let token: TokenView = client.delete(&path, args.by).await?;
    out.value(&token)?;
    out.done(Style::Warn, "Revoked", &format!("token {}", token.id))?;
    Ok(ExitCode::SUCCESS)
}
