//! The API's certificate, which is read again when its files change.

use hale_model::sync::lock;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio_rustls::TlsAcceptor;

/// The minimum time between two reads of the files. Only a new connection causes one.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The reason why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {} for HTTPS: {why}", path.display())]
pub struct TlsError {
    path: PathBuf,
    why: String,
}

/// A certificate chain and its key.
#[derive(Debug)]
pub struct Certificate {
    paths: [PathBuf; 2],
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    config: Arc<ServerConfig>,
    checked_at: Instant,
    /// The hash of the files as they were last read, valid or not; `None` if they were unreadable.
    seen: Option<hale_model::Digest>,
}

fn error(path: &Path, why: impl ToString) -> TlsError {
    TlsError {
        path: path.to_owned(),
        why: why.to_string(),
    }
}

fn read(paths: &[PathBuf; 2]) -> Result<[Vec<u8>; 2], TlsError> {
    let [chain, key] = paths
        .each_ref()
        .map(|path| std::fs::read(path).map_err(|e| error(path, e)));
    Ok([chain?, key?])
}

fn hash([chain, key]: &[Vec<u8>; 2]) -> hale_model::Digest {
    hale_model::Digest::of_parts(&[chain, key])
}

fn parse(paths: &[PathBuf; 2], [chain, key]: &[Vec<u8>; 2]) -> Result<Arc<ServerConfig>, TlsError> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    let chain = chain.ok_or_else(|| error(&paths[0], "it has no certificate in PEM format"))?;
    let key = PrivateKeyDer::from_pem_slice(key)
        .map_err(|_| error(&paths[1], "it has no unencrypted private key in PEM format"))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder =
        ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = builder.and_then(|b| b.with_no_client_auth().with_single_cert(chain, key));
    config.map(Arc::new).map_err(|e| match e {
        rustls::Error::InconsistentKeys(_) => {
            error(&paths[1], "it is not the key of the first certificate")
        }
        other => error(&paths[0], other),
    })
}

impl Certificate {
    /// Reads a certificate chain and its key, both in PEM format.
    ///
    /// # Errors
    /// Fails if a file is unreadable or malformed, or if the two do not match.
    pub fn load(chain: &Path, key: &Path) -> Result<Self, TlsError> {
        let paths = [chain.to_owned(), key.to_owned()];
        let files = read(&paths)?;
        let state = Mutex::new(State {
            config: parse(&paths, &files)?,
            checked_at: Instant::now(),
            seen: Some(hash(&files)),
        });
        Ok(Self { paths, state })
    }

    /// Returns an acceptor with the latest valid certificate. It may read the files.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        let mut state = lock(&self.state);
        if state.checked_at.elapsed() >= CHECK_INTERVAL {
            state.checked_at = Instant::now();
            let files = read(&self.paths);
            let seen = files.as_ref().ok().map(hash);
            if std::mem::replace(&mut state.seen, seen) != seen {
                match files.and_then(|files| parse(&self.paths, &files)) {
                    Ok(config) => {
                        state.config = config;
                        tracing::info!("reloaded the API's certificate");
                    }
                    Err(error) => tracing::warn!("{error}; the previous certificate stays in use"),
                }
            }
        }
        TlsAcceptor::from(Arc::clone(&state.config))
    }
}
