//! The built-in playbooks and shared steps, with their headers and vectors.
//!
//! A program gets them with `use hale_library as _`, and reads them through `hale_playbooks`. No
//! library depends on this crate, so an edit of a playbook compiles nothing else.

use hale_playbooks::{Bundle, Provider};

/// The contents that `build.rs` has packed.
pub static BUNDLE: Bundle = Bundle {
    playbooks: &include!(concat!(env!("OUT_DIR"), "/playbooks.rs")),
    shared: &include!(concat!(env!("OUT_DIR"), "/shared.rs")),
    remedies: &include!(concat!(env!("OUT_DIR"), "/remedies.rs")),
    proven: &include!(concat!(env!("OUT_DIR"), "/proven.rs")),
    stream: include_bytes!(concat!(env!("OUT_DIR"), "/library.deflate")),
    headers: include_bytes!(concat!(env!("OUT_DIR"), "/headers.deflate")),
    vectors: include_bytes!("../vectors.bin"),
};

inventory::submit!(Provider(|| BUNDLE));
