//! Chooses the voters and learners of the Raft group: a pure planner and its driver.

pub(crate) mod driver;
pub mod planner;
mod stopping;
