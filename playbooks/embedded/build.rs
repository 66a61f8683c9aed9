//! Packs the built-in playbooks and the shared steps, so that adding one is adding a file.

use flate2::Compression;
use flate2::write::DeflateEncoder;
use hale_playbooks::{Bundle, Header, Packed, Provider};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{env, fs, io};

/// The library without its headers, which this script obtains by parsing it.
static TEXTS: OnceLock<Bundle> = OnceLock::new();

inventory::submit!(Provider(|| TEXTS.get().copied().unwrap_or_default()));

struct File {
    /// The name of the table that lists it.
    table: &'static str,
    /// The path below its directory.
    path: String,
    name: String,
    text: String,
}

impl File {
    /// Returns the value of a key of `metadata`.
    fn metadata(&self, key: &str) -> Option<&str> {
        let prefix = format!("  {key}:");
        let mut lines = self.text.lines();
        let value = lines.find_map(|line| line.strip_prefix(&prefix))?;
        value.split('#').next().map(str::trim)
    }

    /// Returns its `remedy`, which an alias inherits by the rule in `expand/alias.rs`.
    fn remedy<'a>(&'a self, all: &'a [Self]) -> Option<&'a str> {
        self.metadata("remedy").or_else(|| {
            let base = self.metadata("alias_of")?;
            let mut playbooks = all.iter().filter(|file| file.table == "LIBRARY");
            let remedy = playbooks.find(|f| f.name == base)?.metadata("remedy")?;
            let names_services = self.metadata("services").is_some_and(|list| list != "[]");
            (remedy != "generic_restart" || !names_services).then_some(remedy)
        })
    }
}

fn main() -> io::Result<()> {
    let var = |name| {
        env::var_os(name)
            .map(PathBuf::from)
            .ok_or(io::ErrorKind::NotFound)
    };
    let mut files = vec![];
    for (table, directory) in [("SHARED", "shared"), ("LIBRARY", "library")] {
        let root = var("CARGO_MANIFEST_DIR")?.with_file_name(directory);
        collect(table, &root, &root, &mut files)?;
    }
    let root = var("CARGO_MANIFEST_DIR")?.with_file_name("");
    collect("LIBRARY", &root, &root.join("legacy"), &mut files)?;
    // Files that others refer to come first, so that reading one unpacks only a short prefix.
    let bases = files.iter().filter_map(|file| file.metadata("alias_of"));
    let bases: Vec<String> = bases.map(str::to_owned).collect();
    files.sort_by_key(|f| {
        (
            f.table != "SHARED",
            !bases.contains(&f.name),
            f.path.clone(),
        )
    });
    let bundle = Bundle {
        proven: proven(&root)?.leak(),
        ..pack(files.leak())?
    };
    TEXTS.get_or_init(|| bundle);
    let out = var("OUT_DIR")?;
    fs::write(out.join("playbooks.rs"), format!("{:?}", bundle.playbooks))?;
    fs::write(out.join("shared.rs"), format!("{:?}", bundle.shared))?;
    fs::write(out.join("remedies.rs"), format!("{:?}", bundle.remedies))?;
    fs::write(out.join("proven.rs"), format!("{:?}", bundle.proven))?;
    fs::write(out.join("library.deflate"), bundle.stream)?;
    fs::write(out.join("headers.deflate"), headers()?)?;
    println!("cargo::rerun-if-changed=build.rs");
    Ok(())
}

/// Returns the playbooks that fixed a case in the committed results, and those that no container can test.
fn proven(root: &Path) -> io::Result<Vec<&'static str>> {
    let lines = |path| {
        println!("cargo::rerun-if-changed={}", root.join(path).display());
        fs::read_to_string(root.join(path)).map(|text| text.leak().lines())
    };
    let rows = lines("../tests/gallery/result.tsv")?.chain(lines("../tests/core/result.tsv")?);
    let fixed = rows.filter_map(|row| match Vec::from_iter(row.split('\t'))[..] {
        [
            _,
            _,
            _,
            "resolved",
            "passed" | "passed when repeated",
            playbook,
        ] => Some(playbook),
        _ => None,
    });
    let others = lines("tests/other-suites.txt")?.filter(|line| !line.starts_with('#'));
    Ok(fixed.chain(others).collect())
}

fn pack(files: &'static [File]) -> io::Result<Bundle> {
    let mut stream = DeflateEncoder::new(vec![], Compression::best());
    for file in files {
        stream.write_all(file.text.as_bytes())?;
    }
    let remedy = |file: &'static File| Some((file.name.as_str(), file.remedy(files)?));
    Ok(Bundle {
        playbooks: positions(files, "LIBRARY").leak(),
        shared: positions(files, "SHARED").leak(),
        remedies: Vec::from_iter(files.iter().filter_map(remedy)).leak(),
        stream: stream.finish()?.leak(),
        ..Bundle::default()
    })
}

fn positions(files: &'static [File], table: &str) -> Vec<Packed> {
    let (mut positions, mut start) = (vec![], 0);
    for file in files {
        let end = start + file.text.len();
        if file.table == table {
            positions.push((file.path.as_str(), start..end));
        }
        start = end;
    }
    positions
}

fn headers() -> io::Result<Vec<u8>> {
    let playbooks = hale_playbooks::built_in_playbooks();
    let headers: Vec<Header> = playbooks.map(|p| Header::from(&p)).collect();
    let packed = Header::pack(&headers)?;
    if Header::unpack(&packed)? != headers {
        return Err(io::Error::other(
            "the playbook headers change when they are packed",
        ));
    }
    Ok(packed)
}

fn collect(
    table: &'static str,
    root: &Path,
    directory: &Path,
    files: &mut Vec<File>,
) -> io::Result<()> {
    println!("cargo::rerun-if-changed={}", directory.display());
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(table, root, &path, files)?;
        } else if path.extension().is_some_and(|e| e == "yaml") {
            let relative = path.strip_prefix(root).unwrap_or(&path);
            files.push(File {
                table,
                path: relative.to_string_lossy().into_owned(),
                name: (path.file_stem().unwrap_or_default().to_string_lossy()).into_owned(),
                text: fs::read_to_string(&path)?,
            });
        }
    }
    Ok(())
}
