//! These tests give files to another user, so most of them need root.

use super::*;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, lchown, symlink};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::SystemTime;

const ACCOUNT: u32 = 61_234;

/// The account's `home`, and root's `public` and `private`. Each contains `file`.
struct Site(tempfile::TempDir);

impl Site {
    fn new() -> Option<Self> {
        let is_root = rustix::process::geteuid().is_root();
        let site = is_root.then(|| Self(tempfile::tempdir_in("/tmp").unwrap()))?;
        site.set("", 0, 0o755);
        for (name, owner, mode) in [
            ("home", ACCOUNT, 0o755),
            ("public", 0, 0o755),
            ("private", 0, 0o700),
        ] {
            let file = format!("{name}/file");
            crate::files::create(site.0.path(), &file, name.as_bytes(), 0);
            site.set(&file, owner, 0o644);
            site.set(name, owner, mode);
        }
        Some(site)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn set(&self, name: &str, owner: u32, mode: u32) {
        lchown(self.path(name), Some(owner), None).unwrap();
        fs::set_permissions(self.path(name), Permissions::from_mode(mode)).unwrap();
    }

    /// Runs a shell command in `home` as the account, and returns whether it succeeded.
    fn account(&self, script: &str) -> bool {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).current_dir(self.path("home"));
        shell
            .uid(ACCOUNT)
            .gid(ACCOUNT)
            .output()
            .unwrap()
            .status
            .success()
    }

    fn allows(&self, name: &str, access: Access) -> bool {
        let checked =
            resolve(self.path(name), Last::Follow).and_then(|found| found.require(access));
        checked
            .inspect_err(|e| assert!(Refusal::is(e), "{e}"))
            .is_ok()
    }
}

#[test]
fn an_accounts_link_allows_what_the_kernel_allows_the_account() {
    let Some(site) = Site::new() else { return };
    assert!(site.account("ln -s ../public link"));
    for directory in [0o700, 0o711, 0o744, 0o755, 0o773, 0o1777] {
        for file in [0o600, 0o660, 0o644, 0o666] {
            site.set("public", 0, directory);
            site.set("public/file", 0, file);
            for (access, script) in [
                (Access::Stat, "test -e link/file"),
                (Access::Read, "cat link/file"),
                (Access::Own, "chmod u+r link/file"),
                (
                    Access::Replace,
                    "mv link/file link/x && mv link/x link/file",
                ),
            ] {
                assert_eq!(
                    site.allows("home/link/file", access),
                    site.account(script),
                    "{access:?} {directory:o} {file:o}"
                );
            }
        }
    }
}

#[test]
fn links_of_root_and_links_to_own_files_are_followed() {
    let Some(site) = Site::new() else { return };
    symlink("../private", site.path("public/link")).unwrap();
    assert!(
        site.account("ln -s file own && ln -s ../public/link chain && ln -s ../public/file other")
    );
    assert!(site.allows("public/link/file", Access::Write));
    assert!(site.allows("home/own", Access::Write));
    assert_eq!(read(site.path("home/other")).unwrap(), b"public");
    assert!(!site.allows("home/other", Access::Write));
    assert!(!site.allows("home/chain/file", Access::Read));
    assert!(!site.allows("home/chain/missing", Access::Stat));
}

#[test]
fn an_access_control_list_grants_and_denies() {
    let Some(site) = Site::new() else { return };
    assert!(site.account("ln -s ../public/file link"));
    for (rights, of_others) in [(6, 0), (0, 4)] {
        let mut acl = vec![2, 0, 0, 0];
        for (tag, rights) in [(1, 6), (2, rights), (4, 0), (16, 6), (32, of_others)] {
            acl.extend([[tag, 0, rights, 0], ACCOUNT.to_le_bytes()].concat());
        }
        let (file, flags) = (site.path("public/file"), rustix::fs::XattrFlags::empty());
        match rustix::fs::setxattr(&file, "system.posix_acl_access", &acl, flags) {
            Err(rustix::io::Errno::NOTSUP) => return,
            set => set.unwrap(),
        }
        assert_eq!(site.allows("home/link", Access::Read), rights != 0);
        assert_eq!(control(file).unwrap().is_root_alone(), rights == 0);
    }
}

#[test]
fn a_renamed_directory_and_a_hard_link_count_as_links() {
    let Some(site) = Site::new() else { return };
    crate::files::create(site.0.path(), "home/keys/file", b"secret", 0);
    site.set("home/keys", 0, 0o700);
    let keys = File::open(site.path("home/keys")).unwrap();
    keys.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert!(site.account("mv keys log"));
    assert!(
        !site.allows("home/log/file", Access::Read) && !site.allows("home/log/file", Access::Write)
    );
    assert!(
        Command::new("touch")
            .arg(site.path("home/log"))
            .status()
            .unwrap()
            .success()
    );
    assert!(site.allows("home/log/file", Access::Write));

    site.set("private/file", 0, 0o600);
    fs::hard_link(site.path("private/file"), site.path("home/hard")).unwrap();
    assert!(!site.allows("home/hard", Access::Read) && !site.allows("home/hard", Access::Write));
    assert!(site.allows("private/file", Access::Read));
}

#[test]
fn a_resolved_file_stays_the_same_after_a_swap() {
    let Some(site) = Site::new() else { return };
    let found = resolve(site.path("home/file"), Last::Follow).unwrap();
    assert!(site.account("ln -sf ../private/file file"));
    assert_eq!(found.read_to_string().unwrap(), "home");
}

#[test]
fn a_link_does_not_lead_into_the_nodes_own_process() {
    let Some(site) = Site::new() else { return };
    assert!(site.account("ln -s /proc/self/maps link"));
    assert!(!site.allows("home/link", Access::Read));
    assert!(!read("/proc/self/maps").unwrap().is_empty());
}

#[test]
fn control_includes_every_link_on_the_way() {
    let Some(site) = Site::new() else { return };
    assert!(site.account("ln -s ../public link"));
    let of = |name| control(site.path(name)).unwrap();
    assert!(of("public/file").is_root_alone());
    assert_eq!(of("home/link/file").sole_user(), Some(ACCOUNT));
    assert_eq!(of("home/missing").sole_user(), Some(ACCOUNT));
}

#[test]
fn an_include_leads_only_where_its_author_could_go() {
    let Some(site) = Site::new() else { return };
    fs::write(site.path("private/file"), "proxy_pass http://secret;").unwrap();
    for (config, count) in [("public/file", 1), ("home/file", 0)] {
        fs::write(site.path(config), "include ../private/*;").unwrap();
        assert_eq!(
            crate::proxy_config::nginx_targets(&site.path(config)).len(),
            count,
            "{config}"
        );
    }
}

#[test]
fn a_scan_offers_a_clean_up_only_what_the_account_could_remove() {
    let Some(site) = Site::new() else { return };
    assert!(site.account("ln -s ../public ../private ../home ."));
    for (link, expected) in [
        ("home/home", (1, 1)),
        ("home/public", (1, 0)),
        ("home/private", (0, 0)),
    ] {
        let scan = crate::files::Scan::of(&site.path(link), 1);
        assert_eq!(
            (scan.files().count(), scan.removable_files().count()),
            expected,
            "{link}"
        );
    }
}

#[test]
fn a_fifo_a_device_and_a_loop_are_errors() {
    let directory = tempfile::tempdir().unwrap();
    let [fifo, link] = ["fifo", "loop"].map(|name| directory.path().join(name));
    rustix::fs::mkfifoat(rustix::fs::CWD, &fifo, rustix::fs::Mode::RWXU).unwrap();
    symlink("loop", &link).unwrap();
    for path in [fifo, link, "/dev/zero".into()] {
        assert!(open(&path).is_err(), "{path:?}");
    }
}
