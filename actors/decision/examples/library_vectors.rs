//! Writes `actors/decision/model/library.bin`, the precomputed vectors of the built-in texts. A test
//! fails until it is run after a change to a description, an escalation class or the model:
//! `cargo run --release -p hale-decision --example library_vectors`.

#![allow(clippy::print_stdout, reason = "the result is printed")]

use hale_decision::embed::Embedder;
use hale_decision::ranking::Ranker;
use std::error::Error;
use std::path::Path;

fn main() -> Result<(), Box<dyn Error>> {
    let texts = Ranker::shipped_texts()?;
    let file = Embedder::embedded()?.shipped(&texts);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("model/library.bin");
    std::fs::write(&path, &file)?;
    println!(
        "{} texts, {} bytes: {}",
        texts.len(),
        file.len(),
        path.display()
    );
    Ok(())
}
