//! Opens connections to PostgreSQL and classifies their failures.

use crate::config::PostgresConfig;
use crate::sensors::{chain, password};
use hale_host::clients::postgres::{Address, ConnectError};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

/// The start of the message if the server did not respond with an error of its own.
pub(super) const UNREACHABLE: &str = "the database can't be reached: ";

/// Why the server cannot be read.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Failure {
    /// Every connection slot is taken.
    pub(super) refused: bool,
    /// The server is starting or shutting down.
    pub(super) ends: bool,
    /// The server works, but does not accept Hale's login.
    pub(super) is_denied: bool,
    /// Hale's settings do not fit the server or cannot be read, so its health is unknown.
    pub(super) is_misconfigured: bool,
    /// No connection could be made, or it was closed.
    pub(super) is_unreachable: bool,
    /// The server's own message, if it responded.
    pub(super) message: String,
}

impl Failure {
    pub(super) fn new(message: String) -> Self {
        Self {
            message,
            ..Self::default()
        }
    }

    fn of_settings(message: String) -> Self {
        Self {
            is_misconfigured: true,
            ..Self::new(message)
        }
    }
}

pub(super) async fn connect(config: &PostgresConfig) -> Result<Client, Failure> {
    let connecting = Box::pin(target(config).map_err(Failure::of_settings)?.connect());
    let connected = if config.peer {
        let connected = hale_host::account::as_owner(&config.socket(), connecting).await;
        connected.map_err(|e| Failure {
            is_denied: true,
            ..Failure::new(format!("cannot connect as the socket's owner: {e}"))
        })?
    } else {
        connecting.await
    };
    let (client, connection) = connected.map_err(|error| match error {
        ConnectError::Settings(why) => Failure::of_settings(why),
        ConnectError::Server(error) => failure(&error),
    })?;
    // It ends when the client is dropped or the server closes.
    tokio::spawn(async move {
        if let Err(e) = connection.await {
            tracing::debug!(error = %chain(&e), "PostgreSQL connection closed");
        }
    });
    Ok(client)
}

/// Checks that the server responds, without a login that it would log as an error: it answers a
/// request for TLS before it asks who the client is.
pub(super) async fn ping(config: &PostgresConfig) -> Result<(), Failure> {
    let target = target(config).map_err(Failure::of_settings)?;
    match Box::pin(target.ping()).await.map(|e| failure(&e)) {
        Some(failure) if !failure.is_denied => Err(failure),
        _ => Ok(()),
    }
}

fn target(config: &PostgresConfig) -> Result<Address, String> {
    let mut target: Address = config.connection_string().parse()?;
    if target.config.get_application_name().is_none() {
        target.config.application_name("hale");
    }
    if let Some(password) = password(
        config.password_env.as_deref(),
        config.password_file.as_deref(),
    )? {
        target.config.password(password);
    }
    target.config.connect_timeout(config.timeout.0);
    Ok(target)
}

pub(super) fn failure(e: &tokio_postgres::Error) -> Failure {
    let Some(db) = e.as_db_error() else {
        let cause = chain(e);
        let denials = ["password missing", "authentication", "Permission denied"];
        return Failure {
            is_denied: denials.iter().any(|denial| cause.contains(denial)),
            is_unreachable: true,
            ..Failure::new(format!("{UNREACHABLE}{cause}"))
        };
    };
    let code = db.code();
    let lacks_access = [
        SqlState::INSUFFICIENT_PRIVILEGE,
        SqlState::INVALID_CATALOG_NAME,
    ];
    Failure {
        refused: *code == SqlState::TOO_MANY_CONNECTIONS,
        ends: *code == SqlState::CANNOT_CONNECT_NOW,
        // Class 28 is "invalid authorization specification".
        is_denied: code.code().starts_with("28") || lacks_access.contains(code),
        ..Failure::new(db.message().to_owned())
    }
}
