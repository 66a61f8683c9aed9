//! Addresses and emits packets.

use super::{Effect, MAX_PACKET_BYTES, Membership};
use crate::codec;
use crate::identity::Id;
use crate::neighbors::MAX_NEIGHBORS;
use foca::{Header, Member, Message, State};

impl Membership {
    /// Emits a packet of foca's. Gossip for a random member goes to a neighbor instead.
    pub(super) fn forward(&mut self, to: Id, packet: &[u8], out: &mut Vec<Effect>) {
        let Ok(header) = codec::header(packet) else {
            return;
        };
        // Only foca's packets reveal its counter, which rises with each refuted suspicion.
        if header.src_incarnation > self.refutations {
            self.health.penalize(self.now);
        }
        self.refutations = header.src_incarnation;
        let is_redirected =
            header.message == Message::Gossip && self.foca.num_members() > MAX_NEIGHBORS;
        let neighbor = is_redirected.then(|| self.neighbors.next_recipient());
        let redirected = neighbor.flatten().and_then(|neighbor| {
            let packet = codec::redirect(packet, neighbor).ok()?;
            // An IPv6 address may not fit in place of an IPv4 one.
            (packet.len() <= MAX_PACKET_BYTES).then_some((neighbor, packet))
        });
        let (to, packet) = redirected.unwrap_or_else(|| (to, packet.to_vec()));
        self.emit(to, packet, out);
    }

    /// Sends a message to a member. If it is suspected, the packet says so.
    pub(super) fn send(&mut self, to: &Member<Id>, message: Message<Id>, out: &mut Vec<Effect>) {
        let header = Header {
            src: *self.foca.identity(),
            src_incarnation: self.refutations,
            dst: *to.id(),
            message,
        };
        let suspicion = (to.state() == State::Suspect).then_some(to);
        if let Ok(packet) = codec::packet(&header, suspicion) {
            self.emit(*to.id(), packet, out);
        }
    }

    fn emit(&mut self, to: Id, bytes: Vec<u8>, out: &mut Vec<Effect>) {
        self.counts.packets_out += 1;
        self.counts.bytes_out += bytes.len() as u64;
        let to = to.contact;
        out.push(Effect::Send { to, bytes });
    }
}
