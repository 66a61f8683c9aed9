//! Times without an offset, in zones that change the clock.

use super::*;

fn zones(name: &str) -> Zones {
    Zones {
        timezone: name.parse().unwrap(),
        csv_timezone: None,
    }
}

fn utc_clocks(series: &Series) -> String {
    let clock = |at: &Timestamp| at.to_string()[11..16].to_owned();
    let clocks: Vec<_> = series.times().iter().map(clock).collect();
    clocks.join(" ")
}

fn read(zone: &str, day: &str, clocks: &str) -> Table {
    let rows = clocks.split(' ').enumerate();
    let rows: String = rows.map(|(n, at)| format!("{day} {at},{n}\n")).collect();
    parse_with(format!("Time,used\n{rows}").as_bytes(), "{}", &zones(zone)).unwrap()
}

/// Checks the times in UTC, with the oldest and with the newest row first.
#[track_caller]
fn check(zone: &str, day: &str, clocks: &str, expected: &str) {
    let reversed = |text: &str| text.rsplit(' ').collect::<Vec<_>>().join(" ");
    for (clocks, expected) in [
        (clocks.to_owned(), expected.to_owned()),
        (reversed(clocks), reversed(expected)),
    ] {
        let table = read(zone, day, &clocks);
        assert_eq!(utc_clocks(&table.series[0]), expected, "{clocks}");
        assert!(table.warnings.is_empty(), "{:?}", table.warnings);
    }
}

#[test]
fn the_order_of_the_rows_places_the_repeated_hour() {
    for (clocks, expected) in [
        (
            "01:30 02:00 02:30 02:00 02:30 03:00",
            "23:30 00:00 00:30 01:00 01:30 02:00",
        ),
        ("01:00 02:00 02:00 03:00", "23:00 00:00 01:00 02:00"),
        ("01:50 02:35 02:20 03:05", "23:50 00:35 01:20 02:05"),
        ("02:00 02:30 02:00 02:30", "00:00 00:30 01:00 01:30"),
        ("01:30 02:00 02:30", "23:30 00:00 00:30"),
        ("02:00 02:30 03:00", "01:00 01:30 02:00"),
    ] {
        check("Europe/Berlin", "2026-10-25", clocks, expected);
    }
    let (clocks, expected) = ("00:30 01:30 01:30 02:30", "04:30 05:30 06:30 07:30");
    check("America/New_York", "1 Nov 2026", clocks, expected);
}

#[test]
fn the_clock_can_change_by_half_an_hour() {
    let zone = "Australia/Lord_Howe";
    let clocks = "01:15 01:30 01:45 01:30 01:45 02:00";
    check(
        zone,
        "2026-04-05",
        clocks,
        "14:15 14:30 14:45 15:00 15:15 15:30",
    );
    check(zone, "2026-10-04", "01:45 02:30", "15:15 15:30");
}

#[test]
fn each_host_and_each_year_has_its_own_repeated_hour() {
    let mut text = "time,host,used\n".to_owned();
    for day in ["2025-10-26", "2026-10-25"] {
        for clock in ["01:30", "02:00", "02:30", "02:00", "02:30", "03:00"] {
            text += &format!("{day} {clock},a,1\n{day} {clock},b,2\n");
        }
    }
    let table = parse_with(text.as_bytes(), "{}", &zones("Europe/Berlin")).unwrap();
    let expected = ["23:30 00:00 00:30 01:00 01:30 02:00"; 2].join(" ");
    let clocks: Vec<_> = table.series.iter().map(utc_clocks).collect();
    assert_eq!(clocks, [expected.clone(), expected]);
}

#[test]
fn a_remark_does_not_become_a_label_because_an_hour_repeats() {
    let text =
        b"time,used,note\n2026-10-25 01:00,1,a\n2026-10-25 02:00,2,b\n2026-10-25 02:00,3,c\n";
    let table = parse_with(text, "{}", &zones("Europe/Berlin")).unwrap();
    assert_eq!(utc_clocks(&table.series[0]), "23:00 00:00 01:00");
}

#[test]
fn a_repeated_hour_without_an_order_keeps_its_rows_and_is_reported() {
    for (clocks, expected) in [
        (
            "01:30 02:00 02:00 02:30 02:30 03:00",
            "23:30 00:00 01:00 00:30 01:30 02:00",
        ),
        ("00:00 02:00 04:00", "22:00 00:00 03:00"),
        (
            "01:30 02:30 02:00 02:00 03:00 02:30",
            "23:30 00:30 00:00 01:00 02:00 01:30",
        ),
    ] {
        let table = read("Europe/Berlin", "2026-10-25", clocks);
        assert_eq!(utc_clocks(&table.series[0]), expected);
        assert!(table.warnings[0].contains("line 3 occurs twice in Europe/Berlin"));
    }
}

#[test]
fn a_time_that_the_clock_skipped_is_reported() {
    check("Europe/Berlin", "2026-03-29", "01:30 03:00", "00:30 01:00");
    let table = read("Europe/Berlin", "2026-03-29", "01:30 02:00 02:30 03:00");
    assert_eq!(utc_clocks(&table.series[0]), "00:30 01:00");
    assert_eq!(table.counts.to_string(), "2 read, 2 skipped");
    let expected = "do not exist in Europe/Berlin are skipped (2), the first on line 3";
    assert!(table.warnings[0].contains(expected), "{:?}", table.warnings);
}

#[test]
fn only_times_without_an_offset_are_local() {
    for (zone, time, expected) in [
        ("Asia/Kolkata", "2026-03-13T12:00:00", "06:30"),
        ("Asia/Kolkata", "3/13/2026 12:00 PM", "06:30"),
        ("Asia/Kolkata", "20260313120000", "06:30"),
        ("Asia/Kolkata", "46094.5", "06:30"),
        ("Asia/Kolkata", "2026-03-13T12:00:00Z", "12:00"),
        ("Asia/Kolkata", "13.03.2026 12:00 UTC", "12:00"),
        ("Asia/Kolkata", "2026/03/13 12:00:00 +01:00", "11:00"),
        ("Asia/Kolkata", "1773403200", "12:00"),
        // This day starts at 01:00.
        ("America/Havana", "2026-03-08", "05:00"),
    ] {
        let text = format!("time,v\n{time},1\n");
        let table = parse_with(text.as_bytes(), "{}", &zones(zone)).unwrap();
        assert_eq!(utc_clocks(&table.series[0]), expected, "{time}");
    }
}

#[test]
fn series_json_shifts_no_times_and_csv_timezone_overrides_the_zone() {
    let (text, about) = (b"time,v\n2026-03-13 12:00,1\n", r#"{"tz": "Asia/Tokyo"}"#);
    let mut zones = zones("Europe/Berlin");
    let local = parse_with(text, about, &zones).unwrap();
    assert_eq!(local.series[0].written_time(0), "2026-03-13T11:00:00.000Z");
    zones.csv_timezone = Some("UTC".parse().unwrap());
    let utc = parse_with(text, about, &zones).unwrap();
    assert_eq!(utc_clocks(&utc.series[0]), "12:00");
    assert_eq!(utc.series[0].written_time(0), "2026-03-13 12:00");
    let unknown = serde_json::from_str(r#"{"tz": "Berlin"}"#).unwrap();
    let error = zones.of_patterns(Path::new("a.csv"), &unknown);
    let error = error.unwrap_err().to_string();
    assert!(
        error.contains("series.json: unknown time zone `Berlin`"),
        "{error}"
    );
}
