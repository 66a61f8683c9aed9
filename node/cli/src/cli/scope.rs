//! The options that select a part of the fleet.

use clap::Args;
use hale_model::access::Selector;
use hale_model::{HostName, ServiceName};

#[derive(Debug, Args)]
#[command(next_help_heading = "Scope")]
pub(super) struct ScopeArgs {
    /// Limit to hosts in this environment; repeat for several
    #[arg(
        long,
        visible_alias = "env",
        value_name = "NAME",
        value_delimiter = ','
    )]
    environment: Vec<String>,
    /// Limit to this service; repeat for several
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    service: Vec<ServiceName>,
    /// Limit to hosts with this tag; repeat to require several
    #[arg(long, value_name = "NAME=VALUE", value_parser = tag)]
    tag: Vec<(String, String)>,
    /// Limit to this host; repeat for several
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    host: Vec<HostName>,
}

fn tag(text: &str) -> Result<(String, String), String> {
    let (name, value) = text
        .split_once('=')
        .ok_or("expected NAME=VALUE, such as team=payments")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl TryFrom<ScopeArgs> for Selector {
    type Error = super::CliError;

    fn try_from(args: ScopeArgs) -> Result<Self, Self::Error> {
        let given = args.tag.len();
        let selector = Self {
            environments: args.environment.into_iter().collect(),
            services: args.service.into_iter().collect(),
            tags: args.tag.into_iter().collect(),
            hosts: args.host.into_iter().collect(),
        };
        match selector.tags.len() == given {
            true => Ok(selector),
            false => Err(super::CliError::usage(
                "--tag names a tag twice, and a host must have all given tags",
                "give each tag once",
            )),
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct ClaimedName {
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    pub(super) by: Option<String>,
}

impl ClaimedName {
    pub(super) fn get(self) -> String {
        super::operator(self.by)
    }
}
