//! Slows the probes of a cluster in which nothing changes. Only an acknowledged probe delays the
//! next one, so a member that does not respond is handled at the normal speed.

use super::Membership;
use crate::codec;
use crate::timers::Alarm;
use foca::{Message, ProbeNumber, Timer};
use hale_model::NodeId;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Pace {
    /// The target and number of the probe that awaits its acknowledgement.
    probe: Option<(NodeId, ProbeNumber)>,
    /// When this node last had a change of membership to pass on.
    changed_at: Duration,
}

impl Membership {
    /// Observes an outgoing packet.
    pub(super) fn note_sent(&mut self, to: NodeId, packet: &[u8]) {
        if self.foca.updates_backlog() > 0 {
            self.pace.changed_at = self.now;
        }
        if let Ok(Message::Ping(number)) = codec::header(packet).map(|h| h.message) {
            self.pace.probe = Some((to, number));
        }
    }

    /// Observes an incoming packet that foca has handled.
    pub(super) fn note_received(&mut self, from: NodeId, packet: &[u8]) {
        let Ok(Message::Ack(number)) = codec::header(packet).map(|h| h.message) else {
            return;
        };
        let tuning = self.settings.tuning;
        let is_acknowledged = self.pace.probe.take_if(|p| *p == (from, number)).is_some();
        if !is_acknowledged || self.now < self.pace.changed_at + tuning.idle_after {
            return;
        }
        // The timer for indirect probes has nothing left to do, but foca expects it before the
        // next probe, so both move.
        let delay = tuning.idle_probe_period.saturating_sub(tuning.probe_period);
        self.timers.postpone(|alarm| match alarm {
            Alarm::Foca(Timer::ProbeRandomMember(_)) => delay,
            Alarm::Foca(Timer::SendIndirectProbe { .. }) => {
                tuning.idle_probe_period.saturating_sub(tuning.probe_rtt)
            }
            _ => Duration::ZERO,
        });
    }
}
