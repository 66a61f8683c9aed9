//! The audit log as an auditor receives it, and its archives.

mod archive;
mod evidence;
