//! Authentication, permissions and hostile input.

mod attackers;
mod bad_input;
mod login;
mod roles;
