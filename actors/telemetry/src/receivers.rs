//! The access control and the HTTP listener that the receivers of all sources share.

pub mod access;
pub mod http;
