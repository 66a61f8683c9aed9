use super::*;
use std::fs::{self, File, FileTimes, Permissions};
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

/// An interactive shell on a new pseudoterminal. The tests use no other terminal of the machine.
struct Shell {
    script: Child,
    screen: BufReader<ChildStdout>,
    pid: i32,
    path: String,
}

impl Shell {
    fn open() -> Self {
        let mut command = Command::new("script");
        command.args(["--quiet", "--command", "exec sh -i", "/dev/null"]);
        command.env("SHELL", "/bin/sh").env_remove("ENV");
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut script = command.spawn().unwrap();
        let screen = BufReader::new(script.stdout.take().unwrap());

        let parent = script.id() as i32;
        let pid = eventually(|| {
            let mut all = crate::proc::processes().unwrap().into_iter();
            let shell = all.find(|p| p.parent == parent && p.pid == p.session && p.has_terminal)?;
            let is_interactive = crate::proc::of(shell.pid).status().unwrap().sigign >> 21 & 1 == 1;
            is_interactive.then_some(shell.pid)
        });
        let device = crate::proc::of(pid).descriptor(0).unwrap().target;
        let shell = Self {
            script,
            screen,
            pid,
            path: device.display().to_string(),
        };
        shell.set_mode(0o620);
        shell
    }

    fn set_mode(&self, mode: u32) {
        fs::set_permissions(&self.path, Permissions::from_mode(mode)).unwrap();
    }

    fn session(&self) -> Option<Session> {
        let mut all = session::all().unwrap().into_iter();
        all.find(|session| session.id == self.pid)
    }

    fn press(&self, keys: &str) {
        let mut keyboard = self.script.stdin.as_ref().unwrap();
        keyboard.write_all(keys.as_bytes()).unwrap();
    }

    /// Types until the kernel records it. An older access time saves the wait for its next period.
    fn work(&self) -> Input {
        let earlier = SystemTime::now() - Duration::from_secs(60);
        let flags = rustix::fs::OFlags::WRONLY | rustix::fs::OFlags::NOCTTY;
        let device = rustix::fs::open(&self.path, flags, rustix::fs::Mode::empty()).unwrap();
        let times = FileTimes::new().set_accessed(earlier);
        File::from(device).set_times(times).unwrap();
        eventually(|| {
            self.press("\n");
            self.session().unwrap().input()
        })
    }

    fn tell(&self, text: &str, active_since: Timestamp) -> usize {
        let notice = Notice {
            detailed: [text.into(), "second".into()],
            public: ["public".into(), "second".into()],
        };
        tell(Vec::from_iter(self.session()), &notice, active_since)
    }

    /// Returns the screen's lines up to the next notice's last one.
    fn read(&mut self) -> Vec<String> {
        let lines = (&mut self.screen).lines().map(Result::unwrap);
        let lines = lines.map(|line| line.trim_end().to_owned());
        lines.take_while(|line| line != "second").collect()
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        self.script.kill().ok();
        self.script.wait().ok();
    }
}

fn eventually<T>(mut find: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(began.elapsed() < Duration::from_secs(60), "timed out");
        #[allow(clippy::disallowed_methods, reason = "this test has no runtime")]
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn only_typing_in_a_live_session_is_input() {
    let began = crate::time::timestamp(SystemTime::now()).minus(Duration::from_secs(2));
    let mut shell = Shell::open();
    assert_eq!(shell.session().unwrap().input(), None);
    assert_eq!(shell.tell("idle", Timestamp::default()), 0);

    let input = shell.work();
    assert!(input.at >= began, "{input:?}");
    assert_eq!(format!("/dev/{}", input.terminal), shell.path);
    let latest = Terminals::new(true).last_input().unwrap().unwrap();
    assert!(latest.at >= input.at);
    assert_eq!(Terminals::default().last_input(), Ok(None));

    shell.press("exit\n");
    shell.script.wait().unwrap();
    assert!(shell.session().is_none());
}

#[test]
fn a_notice_reaches_an_active_terminal_as_plain_text_unless_that_refuses_messages() {
    let mut shell = Shell::open();
    let typed_at = shell.work().at;
    let later = typed_at.plus(Duration::from_secs(600));
    assert_eq!(shell.tell("too late", later), 0);
    shell.set_mode(0o600);
    let is_root = rustix::process::geteuid().is_root();
    assert_eq!(shell.session().unwrap().accepts_messages(), is_root);

    shell.set_mode(0o620);
    assert_eq!(shell.tell("shop\x1b[2J is\r\x07 down", typed_at), 1);
    let screen = shell.read();
    assert_eq!(screen.last().unwrap(), "shop is down");
    assert!(!screen.concat().contains("too late"));
}

#[test]
fn an_account_that_may_not_read_logs_gets_no_details() {
    let mut shell = Shell::open();
    let typed_at = shell.work().at;
    let mut session = shell.session().unwrap();
    assert!(session.may_read_logs);
    session.may_read_logs = false;
    let notice = Notice {
        detailed: ["detailed".into(), "second".into()],
        public: ["public".into(), "second".into()],
    };
    assert_eq!(tell(vec![session], &notice, typed_at), 1);
    assert_eq!(shell.read().last().unwrap(), "public");
}

#[test]
fn a_terminal_that_no_one_reads_does_not_block() {
    let shell = Shell::open();
    let session = shell.session().unwrap();
    let error = std::iter::repeat_with(|| session.write(&[b'x'; 4096])).find_map(Result::err);
    assert_eq!(error.unwrap().kind(), ErrorKind::WouldBlock);
}

#[test]
fn no_character_can_control_a_terminal() {
    let all = String::from_iter((0..0x3000).filter_map(char::from_u32));
    assert!(printable(&all).bytes().all(|b| (b' '..=b'~').contains(&b)));
    for (text, expected) in [
        ("\x1b[1;31mfailed\x1b[0m", "failed"),
        ("\u{fffd}[31mfailed\u{9b}2J", "failed"),
        ("a\x1b]52;c;cm0gLXJm\x07b", "ab"),
        ("a\u{202e}b\x7f\nGröße…", "ab Gr??e..."),
    ] {
        assert_eq!(printable(text), expected);
    }
}
