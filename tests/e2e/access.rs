//! Authentication, permissions and hostile input.

mod alerts;
mod assistant;
mod attackers;
mod bad_input;
mod login;
mod proposals;
mod providers;
mod roles;
