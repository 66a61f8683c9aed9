//! Packs the library's files, so that adding a playbook is adding a file.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let var = |name| {
        env::var_os(name)
            .map(PathBuf::from)
            .ok_or(io::ErrorKind::NotFound)
    };
    let library = var("CARGO_MANIFEST_DIR")?.join("library");
    let mut files = vec![];
    collect(&library, &mut files)?;
    files.sort();
    let (mut list, mut texts) = (
        String::from("const LIBRARY: &[(&str, usize)] = &[\n"),
        vec![],
    );
    let mut remedies = String::from("const REMEDIES: &[(&str, &str)] = &[\n");
    for file in &files {
        let short = file
            .strip_prefix(&library)
            .unwrap_or(file)
            .to_string_lossy();
        let text = fs::read_to_string(file)?;
        list += &format!("    ({short:?}, {}),\n", text.len());
        if let Some(remedy) = text.lines().find_map(|l| l.strip_prefix("  remedy: ")) {
            let name = file.file_stem().unwrap_or_default().to_string_lossy();
            remedies += &format!("    ({name:?}, {remedy:?}),\n");
        }
        texts.extend(text.into_bytes());
    }
    list += &format!("];\n{remedies}];\n");
    let out = var("OUT_DIR")?;
    fs::write(out.join("library.rs"), list)?;
    fs::write(
        out.join("library.lz4"),
        lz4_flex::compress_prepend_size(&texts),
    )?;
    println!("cargo::rerun-if-changed=library");
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    println!("cargo::rerun-if-changed={}", folder.display());
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?;
        } else if path.extension().is_some_and(|e| e == "yaml") {
            files.push(path);
        }
    }
    Ok(())
}
