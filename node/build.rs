//! Sets a linker option.

use std::env::var;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if var("PROFILE").is_ok_and(|profile| profile == "release") && links_with_lld() {
        // Merges identical functions, which makes the binary smaller.
        println!("cargo::rustc-link-arg-bins=-Wl,--icf=all");
    }
}

/// Returns whether rustc uses its own LLD. GNU ld rejects the option.
fn links_with_lld() -> bool {
    const TARGET: &str = "x86_64-unknown-linux-gnu";
    let flags = var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let selects_linker = ["linker", "fuse-ld", "link-self-contained"];
    let is_default =
        var("RUSTC_LINKER").is_err() && !selects_linker.iter().any(|flag| flags.contains(flag));
    let rustc = var("RUSTC").unwrap_or_else(|_| "rustc".into());
    let Ok(output) = Command::new(rustc).args(["--print", "sysroot"]).output() else {
        return false;
    };
    let sysroot = String::from_utf8_lossy(&output.stdout);
    let lld = format!("lib/rustlib/{TARGET}/bin/gcc-ld/ld.lld");
    is_default
        && var("TARGET").is_ok_and(|target| target == TARGET)
        && Path::new(sysroot.trim()).join(lld).exists()
}
