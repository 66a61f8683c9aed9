//! Injects and clears each kind of fault.

use super::RealError;
use super::caps::Cap;
use super::faults::{RealFault, Whom};
use super::hosts::Hosts;
use super::link::Quality;
use super::syscalls::{Injected, Syncs};
use std::time::Duration;

/// A poor intercontinental link.
const DEGRADED_LINK: Quality = Quality {
    delay: Duration::from_millis(40),
    jitter: Duration::from_millis(20),
    lost_per_mille: 100,
};
/// The delay of each sync on a slow disk.
const SYNC_DELAY: Duration = Duration::from_millis(150);
const CPU_LIMIT_MILLICORES: u64 = 50;
/// The bytes that a host may use in addition to its current memory.
const MEMORY_HEADROOM: u64 = 4 << 20;
/// The pause between hosts in a rolling restart.
const RESTART_INTERVAL: Duration = Duration::from_millis(500);

impl Hosts {
    /// Injects a fault. Returns its description, or the reason why it was skipped.
    pub(super) async fn begin(
        &mut self,
        fault: &RealFault,
        leader: Option<usize>,
    ) -> Result<String, String> {
        let require_leader = || leader.ok_or_else(|| "there is no leader".to_owned());
        match fault {
            RealFault::Kill(target) => {
                let (n, label) = self.resolve(*target, leader)?;
                self.kill(n);
                Ok(format!("SIGKILL of {label}"))
            }
            RealFault::KillHolder => {
                let no_holder = || "no lease is held".to_owned();
                let holder = self.holder().await.ok_or_else(no_holder)?;
                self.kill(holder);
                Ok(format!("SIGKILL of a lease holder, {}", self.name(holder)))
            }
            RealFault::KillTwo(host) => {
                let (one, two) = (require_leader()?, self.other_than(*host, leader));
                self.kill(one);
                self.kill(two);
                let (one, two) = (self.name(one), self.name(two));
                Ok(format!("SIGKILL of the leader, {one}, and of {two}"))
            }
            RealFault::KillAll => {
                (0..self.all.len()).for_each(|host| self.kill(host));
                Ok("SIGKILL of all hosts".to_owned())
            }
            RealFault::Stop(target) => {
                let (n, label) = self.resolve(*target, leader)?;
                self.all[n].stop();
                Ok(format!("SIGSTOP of {label}"))
            }
            RealFault::CutOff(target) => {
                let (n, label) = self.resolve(*target, leader)?;
                self.partition(&[n], true)?;
                Ok(format!("{label} is cut off"))
            }
            RealFault::MuteLeader => {
                let (n, label) = self.resolve(Whom::Leader, leader)?;
                self.partition(&[n], false)?;
                Ok(format!("all packets from {label} are dropped"))
            }
            RealFault::Partition(host) => {
                let all = self.all.len();
                let inside: Vec<usize> = (0..all / 2).map(|n| (host + n) % all).collect();
                self.partition(&inside, true)?;
                let names: Vec<&str> = inside.iter().map(|n| self.name(*n)).collect();
                Ok(format!(
                    "partition between {} and the other hosts",
                    names.join(", ")
                ))
            }
            RealFault::BadLine(target) => {
                let (n, label) = self.resolve(*target, leader)?;
                let network = self.network.as_mut().ok_or(NO_NETWORK)?;
                network.degrade(n, DEGRADED_LINK)?;
                let Quality {
                    delay,
                    jitter,
                    lost_per_mille,
                } = DEGRADED_LINK;
                let lost = lost_per_mille / 10;
                Ok(format!(
                    "degraded link to {label}: delay {delay:?}, jitter {jitter:?} each way, {lost} % loss"
                ))
            }
            RealFault::RollingRestart => {
                let newer = self.newer.take();
                for host in 0..self.all.len() {
                    if let Some(hale) = &newer {
                        self.all[host].hale.clone_from(hale);
                    }
                    self.restart(host).await;
                    tokio::time::sleep(RESTART_INTERVAL).await;
                }
                let outcome = newer.map_or("a rolling restart", |_| "a rolling upgrade");
                Ok(outcome.to_owned())
            }
            RealFault::Replace(host) => {
                let host = *host;
                if let Some(gone) = self.lost
                    && !self.is_ready(gone).await
                {
                    // A group of this size is not designed to lose 2 hosts.
                    return Err(format!("{} is still not replaced", self.name(gone)));
                }
                self.lost = None;
                self.kill(host);
                self.all[host].erase_data()?;
                let name = self.name(host).to_owned();
                let outcome = match self.replace(host).await {
                    Ok(()) => "was replaced by a new node",
                    Err(e) => {
                        self.lost = Some(host);
                        self.failed
                            .push(format!("{name} could not be replaced: {e}"));
                        "could not be replaced"
                    }
                };
                Ok(format!("{name} lost all data and {outcome}"))
            }
            RealFault::ScaleIn(host) => self.scale_in(*host).await,
            RealFault::TakeName => self.take_name().await,
            RealFault::Expire => self.expire().await,
            _ => self.begin_on_host(fault, leader),
        }
    }

    /// Injects a fault into one host's disk, clock or resource limits.
    fn begin_on_host(
        &mut self,
        fault: &RealFault,
        leader: Option<usize>,
    ) -> Result<String, String> {
        let target = match fault {
            RealFault::DiskFull(target)
            | RealFault::DiskStuck(target)
            | RealFault::DiskFails(target)
            | RealFault::PowerLoss(target)
            | RealFault::SlowSync(target)
            | RealFault::FailingSync(target)
            | RealFault::ClockJump(target, _)
            | RealFault::LittleCpu(target)
            | RealFault::LittleMemory(target) => *target,
            RealFault::DiskReadOnly(host) => Whom::Follower(*host),
            _ => return Err("not a single-host fault".into()),
        };
        let (n, label) = self.resolve(target, leader)?;
        let victim = &mut self.all[n];
        match fault {
            RealFault::DiskFull(_) => {
                victim.own_disk()?.fill()?;
                Ok(format!("the disk of {label} is full"))
            }
            RealFault::DiskStuck(_) => {
                victim.own_disk()?.freeze()?;
                Ok(format!("the disk of {label} hangs"))
            }
            RealFault::DiskFails(_) => {
                victim.fail_disk()?;
                Ok(format!("the disk of {label} fails every access"))
            }
            RealFault::PowerLoss(_) => {
                victim.fail_disk()?;
                victim.kill();
                Ok(format!("{label} loses power and its unsynced writes"))
            }
            RealFault::DiskReadOnly(_) => {
                victim.start_read_only()?;
                Ok(format!("{label} starts on a read-only disk"))
            }
            RealFault::SlowSync(_) => {
                victim.injected = Some(Injected::attach(victim.pid()?, Syncs::Delay(SYNC_DELAY))?);
                Ok(format!("every sync of {label} takes {SYNC_DELAY:?} longer"))
            }
            RealFault::FailingSync(_) => {
                victim.injected = Some(Injected::attach(victim.pid()?, Syncs::Fail)?);
                Ok(format!("every sync of {label} fails"))
            }
            RealFault::ClockJump(_, seconds) => {
                let clock = victim.clock.as_ref();
                clock
                    .ok_or("libfaketime is not installed (Debian: libfaketime)")?
                    .set(*seconds)?;
                Ok(format!("the clock of {label} jumps by {seconds:+} s"))
            }
            RealFault::LittleCpu(_) => {
                victim.cap = Some(Cap::cpu(victim.pid()?, CPU_LIMIT_MILLICORES)?);
                Ok(format!(
                    "{label} is limited to {CPU_LIMIT_MILLICORES} millicores"
                ))
            }
            _ => {
                victim.cap = Some(Cap::memory(victim.pid()?, MEMORY_HEADROOM)?);
                let mib = MEMORY_HEADROOM >> 20;
                Ok(format!(
                    "{label} is limited to {mib} MiB of additional memory"
                ))
            }
        }
    }

    /// Clears all faults and restarts any stopped hosts.
    pub(super) fn end(&mut self) -> Result<(), RealError> {
        if let Some(network) = &mut self.network {
            network.heal();
        }
        for host in &mut self.all {
            host.clear_faults();
            host.repair_disk()?;
        }
        self.all.iter_mut().try_for_each(|host| host.start())
    }

    pub(super) fn name(&self, host: usize) -> &str {
        &self.all[host].name
    }

    /// Resolves a target to a host's index and description.
    fn resolve(&self, target: Whom, leader: Option<usize>) -> Result<(usize, String), String> {
        match target {
            Whom::Leader => {
                let n = leader.ok_or("there is no leader")?;
                Ok((n, format!("the leader, {}", self.name(n))))
            }
            Whom::Follower(host) => {
                let n = self.other_than(host, leader);
                Ok((n, format!("a follower, {}", self.name(n))))
            }
        }
    }

    fn other_than(&self, host: usize, excluded: Option<usize>) -> usize {
        (host + usize::from(excluded == Some(host))) % self.all.len()
    }

    fn partition(&mut self, inside: &[usize], both_ways: bool) -> Result<(), String> {
        let network = self.network.as_mut().ok_or(NO_NETWORK)?;
        network.partition(inside, both_ways);
        Ok(())
    }
}

const NO_NETWORK: &str = "the hosts are on loopback";
