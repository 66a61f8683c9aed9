//! A TCP proxy that makes an HTTP server fail in the ways that S3 does.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

const SLOW_DOWN: &str =
    "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>";

/// How the proxy treats requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ProxyMode {
    /// Forwards them.
    #[default]
    Healthy,
    /// Closes the connection.
    Down,
    /// Responds with 503 `SlowDown`.
    Throttled,
    /// Forwards them, but withholds the response to a `PUT`.
    LosesResponses,
}

#[derive(Debug, Default)]
struct Shared {
    mode: Mutex<ProxyMode>,
    faults: AtomicUsize,
}

/// A running proxy. Its threads end with the test program.
#[derive(Debug)]
pub struct Proxy {
    /// Its address.
    pub addr: SocketAddr,
    shared: Arc<Shared>,
}

impl Proxy {
    /// Starts a healthy proxy for a server.
    pub fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (addr, shared) = (listener.local_addr().unwrap(), Arc::<Shared>::default());
        let state = Arc::clone(&shared);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let state = Arc::clone(&state);
                thread::spawn(move || serve(client, server, &state));
            }
        });
        Self { addr, shared }
    }

    /// Changes the mode and resets the count of faults.
    pub fn set(&self, mode: ProxyMode) {
        *self.shared.mode.lock().unwrap() = mode;
        self.shared.faults.store(0, Ordering::SeqCst);
    }

    /// Returns the number of requests that failed in the current mode.
    pub fn faults(&self) -> usize {
        self.shared.faults.load(Ordering::SeqCst)
    }
}

fn serve(mut client: TcpStream, server: SocketAddr, shared: &Arc<Shared>) -> std::io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    let withholds = Arc::new(Mutex::new(false));
    let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
    let (withheld, state) = (Arc::clone(&withholds), Arc::clone(shared));
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            if *withheld.lock().unwrap() {
                state.faults.fetch_add(1, Ordering::SeqCst);
            } else if to.write_all(&buffer[..count]).is_err() {
                break;
            }
        }
    });
    let mut buffer = vec![0; 1 << 16];
    while let Ok(count @ 1..) = client.read(&mut buffer) {
        let mode = *shared.mode.lock().unwrap();
        if mode == ProxyMode::Throttled {
            let length = SLOW_DOWN.len();
            write!(
                client,
                "HTTP/1.1 503 Slow Down\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{SLOW_DOWN}"
            )?;
        }
        if matches!(mode, ProxyMode::Down | ProxyMode::Throttled) {
            shared.faults.fetch_add(1, Ordering::SeqCst);
            break;
        }
        *withholds.lock().unwrap() |=
            mode == ProxyMode::LosesResponses && buffer.starts_with(b"PUT ");
        server.write_all(&buffer[..count])?;
    }
    server.shutdown(Shutdown::Both)
}
