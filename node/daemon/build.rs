//! Packs the headers of the built-in playbooks.

use hale_playbooks::Header;
use std::env::var;
use std::error::Error;
use std::path::Path;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let playbooks = hale_playbooks::built_in_playbooks();
    let headers: Vec<Header> = playbooks.map(|p| Header::from(&p)).collect();
    let packed = Header::pack(&headers)?;
    if Header::unpack(&packed)? != headers {
        return Err("the playbook headers change when they are packed".into());
    }
    std::fs::write(Path::new(&var("OUT_DIR")?).join("headers.deflate"), packed)?;
    Ok(())
}
