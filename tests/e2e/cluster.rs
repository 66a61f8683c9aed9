//! Forming a cluster, and its behavior when nodes or links fail.

mod changes;
mod distance;
mod ephemeral;
mod failover;
mod fleet_views;
mod join;
mod leave;
mod map;
mod non_members;
mod partition;
mod peers;
mod publish;
mod recover;
mod restarts;
mod seats;
mod unattended;
