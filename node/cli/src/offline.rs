//! Commands that run the engines on recorded data, without a host or a cluster.

pub(crate) mod backtest;
pub(crate) mod recorded;
pub(crate) mod replay;
