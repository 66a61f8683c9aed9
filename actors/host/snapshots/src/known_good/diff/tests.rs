use super::*;

fn shown(old: &str, new: &str, errors: &[&str]) -> String {
    blaming(Path::new("/etc/a.conf"), old, new, errors).unwrap()
}

#[test]
fn new_line_endings_do_not_hide_the_edit() {
    let old = "retries = 5\n".repeat(50) + "worker2 = 8\n";
    assert_eq!(
        shown(&old, &old.replace('8', "0").replace('\n', "\r\n"), &[]),
        "@@ -49,3 +49,3 @@\n retries = 5\n retries = 5\n-worker2 = 8\n+worker2 = 0\n\
         \\ the new version has CRLF line endings"
    );
}

#[test]
fn a_long_line_is_cut_around_its_difference() {
    let pools = r#"{"retries": 5}, "#.repeat(80);
    let old = format!(r#"{{"pools": [{pools}], "workers": 8, "more": [{pools}]}}"#);
    let diff = shown(&old, &old.replace('8', "0"), &[]);
    assert!(
        diff.contains(r#""workers": 8"#) && diff.contains(r#""workers": 0"#),
        "{diff}"
    );
    assert!(diff.len() < 250);
}

#[test]
fn invisible_differences_are_named() {
    for (new, note) in [
        ("\u{feff}workers = 8\n", "a byte order mark"),
        ("workers =\u{a0}8\n", "a no-break space"),
        ("workers = 8", "no final newline"),
    ] {
        let diff = shown("workers = 8\n", new, &[]);
        assert!(diff.ends_with(note) && !diff.contains("***"), "{diff}");
    }
}

#[test]
fn a_long_diff_starts_with_the_changed_secrets_and_the_blamed_line() {
    let new = "retries 5\n".repeat(100)
        + "requirepass swordfish\n"
        + &"port 1\n".repeat(50)
        + "maxmemroy 1mb\n";
    for error in [
        "error at line 152",
        "a.conf:152: bad",
        "unknown directive \"maxmemroy\"",
    ] {
        let diff = shown("port 2\n", &new, &["exit status 1", error]);
        let start = Vec::from_iter(diff.lines().take(5));
        assert_eq!(start[0], "\\ these secrets differ: requirepass");
        assert_eq!(start[4], "+maxmemroy 1mb", "{error}");
        assert!(diff.ends_with("more lines") && !diff.contains("swordfish"));
    }
}
