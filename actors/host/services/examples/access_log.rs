//! Measures the CPU time of judging an access log with 10,000 lines a second, beside `awk` counting
//! the statuses of the same log.

use hale_host::manager::Status;
use hale_services::served::Watch;
use rustix::time::{ClockId, clock_gettime};
use std::error::Error;
use std::io::Write;
use std::time::{Duration, Instant};

const POLLS: u32 = 50;
/// The lines of the 2 s between polls.
const LINES: u32 = 20_000;

fn main() -> Result<(), Box<dyn Error>> {
    let (mut log, mut watch) = (tempfile::NamedTempFile::new()?, Watch::default());
    watch
        .target
        .settings
        .insert("access_log".into(), log.path().to_str().into());
    watch.poll(Some(Status::default()));
    let mut lines = vec![];
    for n in 0..LINES {
        let (client, status) = (n % 250, if n % 100 == 99 { 500 } else { 200 });
        writeln!(
            lines,
            r#"10.0.0.{client} - - [01/Jan/2027:10:00:00 +0000] "GET /item/{n} HTTP/1.1" {status} 5120 "-" "Mozilla/5.0 (X11; Linux x86_64)""#
        )?;
    }
    let cpu = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime));
    let mut own = Duration::ZERO;
    for _ in 0..POLLS {
        log.write_all(&lines)?;
        let before = cpu()?;
        watch.poll(None);
        own += cpu()?.saturating_sub(before);
    }
    let began = Instant::now();
    std::process::Command::new("awk")
        .arg("{ n[$9]++ }")
        .arg(log.path())
        .status()?;
    let ratio = own.div_duration_f64(began.elapsed());
    let percent = 100.0 * own.as_secs_f64() / f64::from(2 * POLLS);
    let rates = watch.rates().unwrap_or_default();
    writeln!(
        std::io::stdout(),
        "{percent:.2} % of a core, {ratio:.2} times the time of awk; {rates:?}"
    )?;
    Ok(())
}
