//! Reads CSV files. Each directory is one host of the same name, unless `series.json` or a column
//! names the host.

use super::{BacktestError, Recorded};
use crate::offline::recorded::{
    self, MAX_VALUES, MetadataFile, ReadOptions, RecordedError, RowCounts, Table, Zones,
};
use indicatif::ProgressBar;
use std::path::Path;

pub(super) fn read(
    input: &Path,
    zones: &Zones,
    bar: &ProgressBar,
    warnings: &mut Vec<String>,
) -> Result<(Vec<Recorded>, RowCounts), BacktestError> {
    let (dir, files) = recorded::files(input)?;
    let metadata = MetadataFile::read(dir)?;
    let own = dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
    let own = own
        .file_name()
        .map_or_else(|| "host".into(), |n| n.to_string_lossy());
    let (mut all, mut counts) = (vec![], RowCounts::default());
    let mut values = 0;
    bar.set_length(files.len() as u64);
    for name in files {
        let known = metadata.of(&name);
        let options = ReadOptions {
            about: &known,
            zones,
            keeps_text: false,
        };
        let table = Table::read(&dir.join(&name), options)?;
        values += table.series.iter().map(|s| s.values().len()).sum::<usize>();
        if values > MAX_VALUES {
            let path = input.to_owned();
            let why = "its files have more than 50 million values; test fewer hosts at once".into();
            return Err(RecordedError::File { path, why }.into());
        }
        bar.inc(1);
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
            let times = series.times().iter().copied();
            let mut rows: Vec<_> = times.zip(series.values().iter().copied()).collect();
            rows.retain(|(_, value)| !value.is_nan());
            let mut sample = known.sample(&name);
            for (label, value) in series.labels {
                sample.series = sample.series.with(&label, value);
            }
            let named = series.host.filter(|_| !is_only || known.host.is_none());
            let recorded = Recorded {
                host: named.unwrap_or_else(|| host.clone()),
                sample,
                zone: known.tz.clone(),
                rows,
            };
            all.push(recorded);
        }
    }
    Ok((all.into_iter().map(Recorded::sorted).collect(), counts))
}
