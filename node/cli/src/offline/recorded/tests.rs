mod local_times;

use super::*;

fn parse_with(bytes: &[u8], about: &str, zones: &Zones) -> Result<Table, String> {
    let options = ReadOptions {
        about: &serde_json::from_str(about).unwrap(),
        zones,
        keeps_text: true,
    };
    Table::parse(Path::new("a.csv"), bytes, options).map_err(|e| e.to_string())
}

fn parse(bytes: impl AsRef<[u8]>) -> Result<Table, String> {
    parse_with(bytes.as_ref(), "{}", &Zones::default())
}

fn points(series: &Series) -> Vec<(i64, f64)> {
    let seconds = series.times().iter().map(|at| at.as_millis() / 1000);
    seconds.zip(series.values().iter().copied()).collect()
}

/// 2026-03-13 at 00:00 and at 13:30.
const CLEAN: [(i64, f64); 2] = [(1_773_360_000, 40.5), (1_773_408_600, 1234.0)];

#[test]
fn exports_give_the_same_series_as_a_clean_file() {
    for text in [
        "timestamp,value\n2026-03-13 00:00:00,40.5\n2026-03-13T14:30:00+01:00,1234\n",
        "1773360000,40.5\r1773408600,1.234E3",
        "\u{feff}sep=,\r\n\"Time\",\"disk\"\r\n1773360000000,40.5%\r\n1773408600000,\"1,234%\"\r\n",
        "Report;\nDate;13.03.2026\n\nZeit;Wert\n13.03.2026 00:00;40,5\n13.03.2026 13:30;1.234\n;\n",
        "value\thost\ttime\n40.5 GB\tdb\t3/13/2026 12:00 AM\n1 234 GB\tdb\t3/13/2026 1:30 PM\n",
        ",Date,Time,disk\n0,13-Mar-26,00:00:00,40.5\n1,13-Mar-26,13:30:00,1234\nTotal,,,1274.5\n",
        "time,disk\nUTC,bytes\n2026/03/13,40.5 B\n# a note\n2026/03/13 13:30:00 UTC,1.234 kB\n",
        "time,value,label\n46094.0,40.5,0\n46094.5625,1234,1\n",
    ] {
        let table = parse(text).unwrap();
        assert_eq!(
            table.series.iter().map(points).collect::<Vec<_>>(),
            [CLEAN],
            "{text}"
        );
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(points(&parse(utf16).unwrap().series[0]), CLEAN, "{text}");
    }
}

#[test]
fn columns_and_labels_make_separate_series() {
    let wide = parse("Time,a,b\n1773360000,1,40.5\n1773408600,2,1234\n").unwrap();
    assert_eq!(points(&wide.series[1]), CLEAN);
    assert_eq!(wide.series[1].labels, [("column".into(), "b".into())]);
    let long = "time,host,mount,used\n1773360000,db,/,1\n1773360000,db\0\0,/var,40.5\n\
                1773408600,db,/,2\n1773408600,db,/var,1234\n";
    let series = &parse(long).unwrap().series[1];
    assert_eq!(
        (points(series), series.host.as_deref()),
        (CLEAN.into(), Some("db"))
    );
    assert_eq!(series.labels, [("mount".into(), "/var".into())]);
}

#[test]
fn rows_without_a_value_are_counted_and_text_is_reported() {
    let table =
        parse("time,v\n1773360000,\n\n1773360001,2\n1773360002,oops\n1773360003,4\n").unwrap();
    assert_eq!(table.counts.to_string(), "2 read, 2 skipped");
    assert!(
        table.warnings[0].ends_with("line 5: `oops`"),
        "{:?}",
        table.warnings
    );
}

#[test]
fn an_ambiguous_file_is_refused_with_its_line_and_the_cause() {
    for (text, expected) in [
        (
            "time,v\n1,2\nnever,1\n3,4\n",
            "line 3: `never` is not a time",
        ),
        (
            "time,v\n03/04/2026,1\n",
            "line 2: `03/04/2026` can start with the day",
        ),
        (
            "time,v\n1,\"1,234\"\n2,987\n",
            "line 2: the mark in `1,234`",
        ),
        (
            "time;v\n1;1,5\n2;2.5\n",
            "line 3: `2.5` has another decimal mark",
        ),
        ("time,v\n1,40,5\n", "line 2: it has 3 fields"),
        ("time,v\n1,40%\n2,3 GB\n", "line 3: `3 GB` has another unit"),
        ("time,v\n1,up\n2,down\n", "line 2: no column has numbers"),
        (
            "time,v\n1.8E+12,1\n1.8E+12,2\n1.8E+12,3\n1.8E+12,4\n",
            "lost precision",
        ),
        (
            "time,v\n1,2\n2,\"3\n3,4\n4,5\n",
            "line 3: a quote is not closed",
        ),
        ("PK\x03\x04", "workbook"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn late_rows_settle_the_formats_of_earlier_ones() {
    let early = "01/02/1970,\"1,234 ms\"\n".repeat(300);
    let table = parse(format!("time,v\n{early}01/13/1970,1.5 s\n")).unwrap();
    let points = points(&table.series[0]);
    assert_eq!((points[0].0, points[300]), (86_400, (12 * 86_400, 1.5)));
    assert!((points[0].1 - 1.234).abs() < 1e-9, "{:?}", points[0]);
}

#[test]
fn characters_and_line_ends_survive_the_boundaries_of_buffers() {
    let rows = (0..3000).map(|n| format!("{},𝄞𝄞é,{n}\r\n", 1_773_360_000 + n));
    let text = format!(
        "time,host,v\r\n{}\r\n1773370000,𝄞𝄞é,x",
        rows.collect::<String>()
    );
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for bytes in [text.as_bytes(), &utf16] {
        let table = parse(bytes).unwrap();
        let hosts: Vec<_> = table.series.iter().map(|s| s.host.as_deref()).collect();
        assert_eq!((hosts, table.counts.rows_read), (vec![Some("𝄞𝄞é")], 3000));
        assert!(
            table.warnings[0].ends_with("line 3003: `x`"),
            "{:?}",
            table.warnings
        );
    }
}

#[test]
fn a_file_past_a_limit_is_refused_with_that_limit() {
    let hosts: String = (0..10_001).map(|n| format!("1,h{n},1\n")).collect();
    let full_row = format!("1{}\n", ",1".repeat(1999));
    for (text, expected) in [
        (
            format!("time,host,v\n{hosts}"),
            "line 10002: the file has more than 10000 series",
        ),
        (
            format!("1{}\n", ",1".repeat(2000)),
            "line 1: it has more than 2000 columns",
        ),
        (
            full_row + &"2,1\n".repeat(25_100),
            "more than 50 million values",
        ),
        (
            format!("time,v\n1,2\n2,{}", "3".repeat(1 << 20)),
            "line 3: the row is longer than 1 MiB",
        ),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(MAX_FILE_BYTES + 1).unwrap();
    let options = ReadOptions {
        about: &SeriesMetadata::default(),
        zones: &Zones::default(),
        keeps_text: false,
    };
    let error = Table::read(file.path(), options).unwrap_err().to_string();
    assert!(error.contains("larger than 256 MiB"), "{error}");
}

#[test]
fn metadata_settles_what_is_ambiguous() {
    let about = r#"{"column": "b", "decimal": ".", "date_order": "mdy"}"#;
    let text = b"time,a,b\n01/02/1970,1,\"1,234\"\n";
    let table = parse_with(text, about, &Zones::default()).unwrap();
    assert_eq!(
        table.series.iter().map(points).collect::<Vec<_>>(),
        [[(86_400, 1234.0)]]
    );
}

#[test]
fn metadata_overrides_the_series_key_from_the_file_name() {
    let dir = tempfile::tempdir().unwrap();
    let about = r#"{"db/a.csv": {"series": "x.y{m=\"/\"}", "max": 9, "harm": "low"}, "b": {"kind": "counter"}}"#;
    fs::write(dir.path().join("series.json"), about).unwrap();
    let metadata = MetadataFile::read(dir.path()).unwrap();
    let of = |name: &str| metadata.of(Path::new(name)).sample(Path::new(name));
    let a = of("db/a.csv");
    assert_eq!(a.series, SeriesKey::new("x.y").with("m", "/"));
    assert_eq!((a.harm, a.bounds.map(|b| b.min)), (Harm::Low, Some(0.0)));
    assert_eq!(of("b.csv").kind, SeriesKind::Counter);
    assert_eq!(of("db/load.csv").series, SeriesKey::new("load"));
    fs::write(dir.path().join("series.json"), "[]").unwrap();
    assert!(MetadataFile::read(dir.path()).is_err());
}
