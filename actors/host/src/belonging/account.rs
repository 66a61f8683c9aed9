//! Finds the account that a service runs as.

use super::account_of;
use crate::tool::Tool;
use crate::{Properties, path, systemd};

/// An entry of the host's user databases.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// Its ID.
    pub uid: u32,
    /// The ID of its primary group.
    pub gid: u32,
    /// Its home directory.
    pub home: String,
}

impl User {
    /// Looks up a name or an ID in all of the host's databases, such as LDAP.
    pub async fn find(user: &str) -> Option<Self> {
        let found = Tool::GetentPasswd.run(&["--", user]).await.ok()?;
        let mut fields = found.stdout.split(':');
        Some(Self {
            uid: fields.nth(2)?.parse().ok()?,
            gid: fields.next()?.parse().ok()?,
            home: fields.nth(1)?.to_owned(),
        })
    }

    /// Returns the ID for a name, or for a number that need not have an entry.
    pub async fn id(user: &str) -> Option<u32> {
        match user.parse() {
            _ if user.is_empty() => None,
            Ok(uid) => Some(uid),
            Err(_) => Some(Self::find(user).await?.uid),
        }
    }
}

/// Returns the account of a service with these settings, unless it is root or unknown. The first of
/// these applies: the unit's `User=`, the user of its main process, `user`, and the one user who
/// controls `pid_file`.
pub async fn service_account(
    unit: Option<&str>,
    user: Option<&str>,
    pid_file: Option<&str>,
) -> Option<u32> {
    if let Some(unit) = unit.filter(|_| systemd::is_booted())
        && let Some(uid @ 1..) = of_unit(unit).await
    {
        return Some(uid);
    }
    if let Some(user) = user {
        return User::id(user).await.filter(|uid| *uid != 0);
    }
    let file = pid_file?.to_owned();
    // The directory counts too, because any user can create a file in one such as `/tmp`.
    let owner = move || {
        let mut control = path::control(&file).ok()?;
        control.merge(&path::control(std::path::Path::new(&file).parent()?).ok()?);
        control.sole_user()
    };
    tokio::task::spawn_blocking(owner).await.ok()?
}

async fn of_unit(unit: &str) -> Option<u32> {
    let arguments = ["--property=User,MainPID", "--", unit];
    let shown = Properties::parse(&Tool::SystemctlShow.run(&arguments).await.ok()?.stdout);
    let declared = User::id(shown.get("User")).await;
    declared.or_else(|| account_of(shown.get("MainPID").parse().ok()?))
}
