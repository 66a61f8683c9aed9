//! A small web service that a test breaks and a playbook repairs. It returns 200 unless a marker
//! file exists.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// The service. It stops on drop.
#[derive(Debug)]
pub struct Service {
    /// The loopback port.
    pub port: u16,
    /// The marker file. While it exists, every response is 503, or 500 if the file says so.
    pub broken: PathBuf,
    requests: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Service {
    /// Starts the service with the marker file `broken`.
    ///
    /// # Panics
    /// If no port is free.
    pub fn start(broken: &Path) -> Self {
        Self::start_on(0, broken)
    }

    /// Like [`Self::start`], on a given port.
    ///
    /// # Panics
    /// If the port is in use.
    pub fn start_on(port: u16, broken: &Path) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let stop = Arc::new(AtomicBool::new(false));
        let (stopping, marker) = (stop.clone(), broken.to_owned());
        let requests = Arc::new(AtomicUsize::new(0));
        let answered = requests.clone();
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming() {
                if stopping.load(Ordering::Relaxed) {
                    return;
                }
                if let Ok(stream) = stream {
                    respond(stream, std::fs::read_to_string(&marker).ok().as_deref());
                    answered.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
        Self {
            port,
            broken: broken.to_owned(),
            requests,
            stop,
            thread: Some(thread),
        }
    }

    /// Creates the marker file.
    ///
    /// # Panics
    /// If the file can't be written.
    pub fn break_it(&self) {
        std::fs::write(&self.broken, "broken\n").unwrap();
    }

    /// Returns whether the marker file exists.
    pub fn is_broken(&self) -> bool {
        self.broken.exists()
    }

    /// Returns the number of requests that it has answered.
    pub fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }

    /// Returns the URL of the health check.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}/health", self.port)
    }
}

fn respond(stream: TcpStream, marker: Option<&str>) {
    stream.set_read_timeout(Some(Duration::from_secs(1))).ok();
    let mut reader = BufReader::new(&stream);
    let mut line = String::new();
    while reader.read_line(&mut line).is_ok_and(|n| n > 2) {
        line.clear();
    }
    let (status, body) = match marker {
        None => ("200 OK", "ok\n"),
        Some("500") => ("500 Internal Server Error", "broken\n"),
        Some(_) => ("503 Service Unavailable", "broken\n"),
    };
    let length = body.len();
    write!(
        &stream,
        "HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
    )
    .ok();
}

impl Drop for Service {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        // Wakes the accepting thread.
        TcpStream::connect(("127.0.0.1", self.port)).ok();
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}
