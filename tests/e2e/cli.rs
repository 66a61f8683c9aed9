//! The command line and the manual.

mod backtest;
mod commands;
mod docs;
mod doctor;
mod import;
mod proxies;
mod reload;
mod watch;
