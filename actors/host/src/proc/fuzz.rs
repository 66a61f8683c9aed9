//! The fuzz target for the kernel's tables and socket events, and the output of `ss`.

use super::{closed, descriptor, links, mounts, net, sock_diag};
use crate::sockets;
use hale_hostile::Parser;
use std::os::unix::ffi::OsStrExt;

pub(crate) const PARSER: Parser = Parser {
    name: "kernel_tables",
    seeds,
    feed,
};

fn seeds() -> Vec<Vec<u8>> {
    let tables = [
        "36 35 98:0 / /mnt/a\\040b rw,noatime master:1 - ext4 /dev/sda1 ro,errors=continue\n",
        "pos:\t12\nflags:\t0102001\nlock:\t1: FLOCK  ADVISORY  WRITE 7 08:01:4711 0 EOF\n",
        "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
         eth0\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0\n",
        "  |-- 10.0.0.5\n     /32 host LOCAL\nfe800000000000000000000000000001 02 40 20 80 eth0\n",
        "1:name=systemd:/system.slice/system-db.slice/db@1.service/x\n0::/init.scope\n",
        "tcp ESTAB 3 9 [::ffff:10.0.0.1]:40000 10.0.0.2:80 users:((\"a b\",pid=7,fd=3)) \
         bytes_sent:40 bytes_acked:41 bytes_received:5 lastsnd:2000 lastrcv:5000",
    ];
    // An `inet_diag_msg` of the family `AF_INET`, followed by an `INET_DIAG_INFO` attribute.
    let mut event = vec![0; 300];
    event[..4].copy_from_slice(&300_u32.to_ne_bytes());
    event[4..6].copy_from_slice(&20_u16.to_ne_bytes());
    (event[16], event[17]) = (2, 1);
    event[88..92].copy_from_slice(&[212_u16, 2].map(u16::to_ne_bytes).concat());
    assert!(closed::parse(&event).is_some() && sock_diag::append(&event, &mut vec![]).is_some());
    tables.map(Vec::from).into_iter().chain([event]).collect()
}

fn feed(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    assert!(closed::parse(bytes).is_none() || closed::parse_totals(bytes).is_some());
    if let Some(closed) = closed::parse(bytes) {
        assert!(closed.peer.parse::<std::net::SocketAddr>().is_ok());
    }
    let addresses = net::parse_addresses(&text, &text);
    assert!(addresses.iter().all(|address| !address.is_loopback()));
    if let Some(connection) = sockets::parse(&text) {
        assert!(connection.moved() >= connection.bytes_acked);
    }
    let _ = (
        sock_diag::append(bytes, &mut vec![]),
        descriptor::parse_info(&text),
    );
    let _ = (links::parse_routes(bytes), mounts::parse(bytes));
    crate::belonging::fuzzed(&text);
    mount_point(bytes);
}

/// Checks that any name of a mount point is read back as it was before the kernel escaped it.
fn mount_point(name: &[u8]) {
    let mut row = b"36 35 98:0 / /".to_vec();
    for byte in name {
        match byte {
            b' ' | b'\t' | b'\n' | b'\\' => row.extend(format!("\\{byte:03o}").bytes()),
            _ => row.push(*byte),
        }
    }
    row.extend(b" rw - ext4 /dev/sda1 rw\n");
    let found = mounts::parse(&row);
    assert_eq!(found.len(), 1);
    assert_eq!(&found[0].point.as_os_str().as_bytes()[1..], name);
}
