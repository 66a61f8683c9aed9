//! Acts as a local account: connects to a server as its owner, and sets the variables of a login.

use crate::path::{self, Access, Last, Refusal};
use rustix::process::{Uid, geteuid};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::pin::Pin;

/// Runs `connect`. If this process is root, a server whose Unix socket `connect` opens sees the
/// owner of `socket` as its peer. `connect` must do nothing else that needs privileges.
///
/// # Errors
/// Fails if this process cannot change its user ID, or if an account's link leads to a socket that
/// the account could not use.
pub(crate) async fn as_owner<T: Send + 'static>(
    socket: &Path,
    connect: Pin<Box<dyn Future<Output = T> + Send>>,
) -> io::Result<T> {
    match path::resolve(socket, Last::Follow).and_then(|found| found.require(Access::Connect)) {
        Err(error) if Refusal::is(&error) => return Err(error),
        _ => {}
    }
    match std::fs::symlink_metadata(socket) {
        Ok(metadata) => as_user(metadata.uid(), connect).await,
        Err(_) => Ok(connect.await),
    }
}

/// Runs `connect` with this effective user ID, if this process is root.
pub(crate) async fn as_user<T: Send + 'static>(
    uid: u32,
    connect: Pin<Box<dyn Future<Output = T> + Send>>,
) -> io::Result<T> {
    let (own, owner) = (geteuid(), Uid::from_raw(uid));
    if !own.is_root() || owner.is_root() {
        return Ok(connect.await);
    }

    let runtime = tokio::runtime::Handle::current();
    let (mut sender, receiver) = tokio::sync::oneshot::channel();

    // Linux keeps credentials per thread, and this one exits without running anything else. Its
    // real and saved IDs stay those of root, so the account cannot signal or trace it.
    std::thread::Builder::new().spawn(move || {
        let switched = rustix::thread::set_thread_res_uid(own, owner, own);
        let result = runtime.block_on(async {
            switched?;
            tokio::select! {
                connection = connect => Ok(connection),
                () = sender.closed() => Err(io::Error::from(io::ErrorKind::Interrupted)),
            }
        });
        let _ = sender.send(result);
    })?;
    receiver.await.map_err(io::Error::other)?
}

/// Returns the variables that a login sets for this process's account. systemd gives none of them
/// to a service of root.
pub(crate) fn login_variables() -> Vec<(String, String)> {
    let uid = geteuid().as_raw().to_string();
    let accounts = path::read_to_string("/etc/passwd").unwrap_or_default();
    let mut records = accounts.lines().map(|line| Vec::from_iter(line.split(':')));
    let own = records
        .find(|fields| fields.get(2) == Some(&uid.as_str()))
        .unwrap_or_default();

    let variables = [
        ("USER", 0, uid.as_str()),
        ("LOGNAME", 0, &uid),
        ("HOME", 5, "/"),
        ("SHELL", 6, "/bin/sh"),
    ];
    Vec::from(variables.map(|(name, field, default)| {
        // An account from a directory service is not in the file.
        let value = own
            .get(field)
            .map(|value| (*value).to_owned())
            .or(std::env::var(name).ok());
        (name.to_owned(), value.unwrap_or_else(|| default.to_owned()))
    }))
}
