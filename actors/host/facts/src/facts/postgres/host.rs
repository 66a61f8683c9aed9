//! What the host shows of PostgreSQL's sessions.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Returns `DATABASE/tBACKEND_` for each session that has a temporary table. The directory of a
/// remote server, or one that the node may not read, yields nothing.
pub(super) fn temporary_files(data_directory: &Path) -> Vec<String> {
    if !data_directory.is_absolute() {
        return vec![];
    }
    let tablespaces = entries(&data_directory.join("pg_tblspc")).flat_map(|t| entries(&t));
    let roots = tablespaces.chain([data_directory.join("base")]);
    let files = roots
        .flat_map(|root| entries(&root))
        .flat_map(|d| entries(&d));
    let owners = files.filter_map(|file| {
        let database: u32 = file.parent()?.file_name()?.to_str()?.parse().ok()?;
        let name = file.file_name()?.to_str()?.strip_prefix('t')?;
        let backend: u32 = name.split_once('_')?.0.parse().ok()?;
        Some(format!("{database}/t{backend}_"))
    });
    owners.collect::<BTreeSet<_>>().into_iter().collect()
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    hale_host::path::list(PathBuf::from(directory))
        .into_iter()
        .flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn temporary_tables_are_found_in_every_tablespace() {
        let data = tempfile::tempdir().unwrap();
        for file in [
            "base/5/1259",
            "base/5/t3_16390",
            "base/5/t3_16393_fsm",
            "base/pgsql_tmp/t4_1",
            "pg_tblspc/16400/PG_15_202209061/16384/t12_16401",
        ] {
            let file = data.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        assert_eq!(temporary_files(data.path()), ["16384/t12_", "5/t3_"]);
    }
}
