//! Reads CSV files. Each directory is one host of the same name, unless `series.json` or a column
//! names the host.

use super::{BacktestError, Recorded};
use crate::offline::recorded::{self, MetadataFile, RowCounts, Table};
use std::path::Path;

pub(super) fn read(
    input: &Path,
    warnings: &mut Vec<String>,
) -> Result<(Vec<Recorded>, RowCounts), BacktestError> {
    let (dir, files) = recorded::files(input)?;
    let metadata = MetadataFile::read(dir)?;
    let own = dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
    let own = own
        .file_name()
        .map_or_else(|| "host".into(), |n| n.to_string_lossy());
    let (mut all, mut counts) = (vec![], RowCounts::default());
    for name in files {
        let known = metadata.of(&name);
        let table = Table::read(&dir.join(&name), &known)?;
        counts += table.counts;
        warnings.extend(table.warnings);
        let folder = name.parent().filter(|p| *p != Path::new(""));
        let host = known
            .host
            .clone()
            .or_else(|| folder.map(|p| p.to_string_lossy().replace('/', "-")))
            .unwrap_or_else(|| own.clone().into_owned());
        let is_only = table.series.len() == 1;
        for series in table.series {
            let mut sample = known.sample(&name);
            for (label, value) in series.labels {
                sample.series = sample.series.with(&label, value);
            }
            let named = series.host.filter(|_| !is_only || known.host.is_none());
            let read = series.rows.iter().filter(|row| !row.number.is_nan());
            let recorded = Recorded {
                host: named.unwrap_or_else(|| host.clone()),
                sample,
                zone: known.tz.clone(),
                rows: read.map(|row| (row.at, row.number)).collect(),
            };
            all.push(recorded.sorted());
        }
    }
    Ok((all, counts))
}
