//! One network namespace per host, connected by a bridge in a separate namespace. `nft` rules on
//! the bridge create partitions, and a [`Link`] between a host and the bridge adds delay and loss.

use super::link::{Frames, Link, Quality};
use super::tool::{is_installed, run};
use crate::rng::Rng;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The last octet of the harness's address.
const HARNESS_OCTET: u8 = 254;
/// Each host's link to a wide-area network. A packet crosses 2 of them, so 2 hosts have a round trip
/// of 300 ms and lose 1 % of their packets.
const WIDE_AREA_LINK: Quality = Quality {
    delay: Duration::from_millis(75),
    jitter: Duration::ZERO,
    lost_per_mille: 5,
};

/// The hosts' network, which is torn down on drop.
#[derive(Debug)]
pub(super) struct Network {
    name: String,
    prefix: [u8; 3],
    hosts: usize,
    /// Whether every host has a [`WIDE_AREA_LINK`] when there is no fault.
    is_wide_area: bool,
    /// The links of the hosts that are not plugged straight into the switch.
    links: BTreeMap<usize, Link>,
    frames: Arc<Mutex<Frames>>,
}

impl Network {
    /// Creates and connects the namespaces.
    pub(super) fn create(hosts: usize) -> Result<Self, String> {
        for program in ["ip", "nft"] {
            if !is_installed(program) {
                return Err(format!(
                    "`{program}` is not installed (Debian: iproute2, nftables)"
                ));
            }
        }
        sweep();
        let pid = std::process::id();
        let this = Self {
            name: format!("chaos{pid}"),
            // This range is reserved for benchmarks (RFC 2544).
            prefix: [198, 18 + (pid / 250 % 2) as u8, (pid % 250) as u8],
            hosts,
            is_wide_area: false,
            links: BTreeMap::new(),
            frames: Arc::default(),
        };
        this.build()
            .map_err(|why| format!("cannot create network namespaces (requires root): {why}"))?;
        Ok(this)
    }

    fn build(&self) -> Result<(), String> {
        let switch = self.switch();
        ip(&["netns", "add", &switch])?;
        ip(&["-n", &switch, "link", "add", "br0", "type", "bridge"])?;
        ip(&["-n", &switch, "link", "set", "br0", "up"])?;
        for host in 0..self.hosts {
            let (ns, port) = (self.namespace(host), port(host));
            ip(&["netns", "add", &ns])?;
            ip(&[
                "link", "add", &port, "netns", &switch, "type", "veth", "peer", "name", "eth0",
                "netns", &ns,
            ])?;
            ip(&["-n", &ns, "link", "set", "lo", "up"])?;
            let addr = format!("{}/24", self.addr(host));
            ip(&["-n", &ns, "addr", "add", &addr, "dev", "eth0"])?;
            ip(&["-n", &ns, "link", "set", "eth0", "up"])?;
            self.plug(&port)?;
        }
        let ours = self.outside();
        ip(&[
            "link", "add", &ours, "type", "veth", "peer", "name", "out", "netns", &switch,
        ])?;
        let [a, b, c] = self.prefix;
        let addr = format!("{}/24", Ipv4Addr::new(a, b, c, HARNESS_OCTET));
        ip(&["addr", "add", &addr, "dev", &ours])?;
        ip(&["link", "set", &ours, "up"])?;
        self.plug("out")
    }

    fn plug(&self, port: &str) -> Result<(), String> {
        let switch = self.switch();
        ip(&["-n", &switch, "link", "set", port, "master", "br0"])?;
        ip(&["-n", &switch, "link", "set", port, "up"])
    }

    fn switch(&self) -> String {
        format!("{}sw", self.name)
    }

    fn outside(&self) -> String {
        // An interface's name has at most 15 characters.
        format!("c{}o", std::process::id())
    }

    /// Returns the name of a host's namespace.
    pub(super) fn namespace(&self, host: usize) -> String {
        format!("{}h{host}", self.name)
    }

    /// Returns a host's address.
    pub(super) fn addr(&self, host: usize) -> IpAddr {
        let [a, b, c] = self.prefix;
        IpAddr::V4(Ipv4Addr::new(a, b, c, host as u8 + 1))
    }

    /// Drops traffic from these hosts to the others, and also the reverse if `both_ways` is set.
    pub(super) fn partition(&mut self, inside: &[usize], both_ways: bool) {
        let outside = (0..self.hosts).filter(|h| !inside.contains(h));
        let mut rules = String::new();
        for (a, b) in outside.flat_map(|b| inside.iter().map(move |a| (*a, b))) {
            rules += &self.drop_rule(a, b);
            if both_ways {
                rules += &self.drop_rule(b, a);
            }
        }
        self.apply(&rules);
    }

    fn drop_rule(&self, from: usize, to: usize) -> String {
        let [from, to] = [from, to].map(|host| match self.links.contains_key(&host) {
            true => link_end(host, 'f'),
            false => port(host),
        });
        format!("iifname \"{from}\" oifname \"{to}\" drop\n")
    }

    /// Puts a wide-area network between all hosts, until [`Self::gather`].
    pub(super) fn spread_out(&mut self) -> Result<(), String> {
        self.is_wide_area = true;
        (0..self.hosts).try_for_each(|host| self.insert_link(host, WIDE_AREA_LINK))
    }

    /// Ends a wide-area network, and every other impairment.
    pub(super) fn gather(&mut self) {
        self.is_wide_area = false;
        self.heal();
    }

    /// Adds impairments to a host's link until [`Self::heal`].
    pub(super) fn degrade(&mut self, host: usize, quality: Quality) -> Result<(), String> {
        let Some(link) = self.links.get(&host) else {
            return self.insert_link(host, quality);
        };
        link.set_quality(WIDE_AREA_LINK.plus(quality));
        Ok(())
    }

    fn insert_link(&mut self, host: usize, quality: Quality) -> Result<(), String> {
        let (switch, own) = (self.switch(), bridge(host));
        let (near, far) = (link_end(host, 'n'), link_end(host, 'f'));
        let (seeds, frames) = (Rng::new(host as u64), Arc::clone(&self.frames));
        let forwarder = Link::create([&near, &far], &switch, quality, seeds, frames)?;
        self.links.insert(host, forwarder);
        let link = |args: &[&str]| ip(&[&["-n", &switch, "link"], args].concat());
        link(&["add", &own, "type", "bridge"])?;
        link(&["set", &own, "up"])?;
        for (port, bridge) in [(&*near, &*own), (&*far, "br0"), (&*port(host), &*own)] {
            link(&["set", port, "master", bridge])?;
            link(&["set", port, "up"])?;
        }
        Ok(())
    }

    /// Returns the numbers of frames that have been impaired so far.
    pub(super) fn frames(&self) -> Frames {
        *lock(&self.frames)
    }

    /// Ends all partitions and degradations. A wide-area network stays.
    pub(super) fn heal(&mut self) {
        self.apply("");
        if self.is_wide_area {
            for link in self.links.values() {
                link.set_quality(WIDE_AREA_LINK);
            }
            return;
        }
        for (host, forwarder) in std::mem::take(&mut self.links) {
            // Ignore errors, because the link may have been set up only in part.
            let _ = self.plug(&port(host));
            let _ = ip(&["-n", &self.switch(), "link", "del", &bridge(host)]);
            drop(forwarder);
        }
    }

    fn apply(&self, rules: &str) {
        let table = format!(
            "table bridge cuts {{}}\ndelete table bridge cuts\ntable bridge cuts {{\n\
             chain between {{\ntype filter hook forward priority 0; policy accept;\n{rules}}}\n}}\n"
        );
        let mut nft = Command::new("ip");
        nft.args(["netns", "exec", &self.switch(), "nft", "-f", "-"]);
        let child = nft
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        if let Ok(mut child) = child {
            if let Some(mut stdin) = child.stdin.take() {
                let _ = std::io::Write::write_all(&mut stdin, table.as_bytes());
            }
            let _ = child.wait();
        }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Ignore errors, because the network may have been set up only in part.
        let _ = ip(&["link", "del", &self.outside()]);
        for host in 0..self.hosts {
            let _ = ip(&["netns", "del", &self.namespace(host)]);
        }
        let _ = ip(&["netns", "del", &self.switch()]);
    }
}

/// Removes the namespaces that killed runs of the harness left behind.
fn sweep() {
    let entries = std::fs::read_dir("/run/netns").into_iter().flatten();
    for entry in entries.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let Some(rest) = name.strip_prefix("chaos") else {
            continue;
        };
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        if !digits.is_empty() && !Path::new("/proc").join(&digits).exists() {
            // Without the privileges for this, creating the network fails too and reports it.
            let _ = ip(&["netns", "del", &name]);
        }
    }
}

fn port(host: usize) -> String {
    format!("p{host}")
}

/// Returns the name of the bridge between a host and its link.
fn bridge(host: usize) -> String {
    format!("br{}", host + 1)
}

/// Returns the name of the near (`n`) or far (`f`) end of a host's link.
fn link_end(host: usize, end: char) -> String {
    format!("c{}{end}{host}", std::process::id())
}

fn ip(args: &[&str]) -> Result<(), String> {
    run("ip", args)
}
