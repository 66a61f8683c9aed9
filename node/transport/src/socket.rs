//! Opens the UDP socket that all of a node's connections share.

use rustix::net::sockopt;
use std::io;
use std::net::{SocketAddr, UdpSocket};

/// A node that queries all members gets hundreds of handshakes back at once. The kernel's default
/// buffer holds about 90 packets, and a handshake that loses 2 of them can time out.
const RECEIVE_BUFFER_BYTES: usize = 2 << 20;

pub(crate) fn bind(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(addr)?;

    // Only root may exceed `net.core.rmem_max`, to which the kernel cuts any other request.
    if let Err(error) = sockopt::set_socket_recv_buffer_size_force(&socket, RECEIVE_BUFFER_BYTES)
        .or_else(|_| sockopt::set_socket_recv_buffer_size(&socket, RECEIVE_BUFFER_BYTES))
    {
        tracing::warn!(%error, "failed to enlarge the receive buffer of the cluster's port");
    }
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_of_handshakes_waits_until_it_is_read() {
        // This many fit even without privileges, under the default limit.
        const PACKETS: usize = 150;
        let socket = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
        for _ in 0..PACKETS {
            let to = socket.local_addr().unwrap();
            sender.send_to(&[0; 1200], to).unwrap();
        }

        let timeout = std::time::Duration::from_secs(10);
        socket.set_read_timeout(Some(timeout)).unwrap();
        let received = (0..PACKETS).take_while(|_| socket.recv(&mut [0; 1500]).is_ok());
        assert_eq!(received.count(), PACKETS);
    }
}
