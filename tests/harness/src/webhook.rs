//! A webhook receiver.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc;

/// Starts a webhook, and returns its URL and the requests that it receives.
pub fn webhook() -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let (sender, received) = mpsc::channel();
    std::thread::spawn(move || {
        for request in listener.incoming().flatten().flat_map(receive) {
            sender.send(request).ok();
        }
    });
    (url, received)
}

/// Acknowledges one request, and returns its headers and body.
fn receive(mut stream: TcpStream) -> io::Result<String> {
    let (mut reader, mut request) = (BufReader::new(&stream), String::new());
    while reader.read_line(&mut request)? > "\r\n".len() {}
    let length = request
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    reader
        .take(length.unwrap_or(0))
        .read_to_string(&mut request)?;
    stream.write_all(b"HTTP/1.1 204 OK\r\nconnection: close\r\n\r\n")?;
    Ok(request)
}
