//! Measures the CPU time that an unchanged tree of 50,000 files costs, beside `find` reading the
//! same metadata.

use hale_facts::facts::{Facts, Resources};
use hale_facts::recorder::Recorder;
use hale_host::Target;
use hale_model::{ServiceName, Timestamp};
use hale_snapshots::known_good::Store;
use rustix::time::{ClockId, clock_gettime};
use std::error::Error;
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An idle recorder reads a service every 15 min, and tests some of its paths every 15 s.
const READINGS_PER_MINUTE: f64 = 1.0 / 15.0;
const SWEEPS_PER_MINUTE: f64 = 4.0;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let (code, data, name) = (
        tempfile::tempdir()?,
        tempfile::tempdir()?,
        ServiceName::new("shop")?,
    );
    std::fs::write(code.path().join("package.json"), "{}")?;
    for n in 0..50_000 {
        let directory = code
            .path()
            .join(format!("node_modules/p{}/lib{}", n / 100, n / 10 % 10));
        std::fs::create_dir_all(&directory)?;
        std::fs::write(
            directory.join(format!("module{n}.js")),
            format!("exports.a = {n};\n").repeat(100),
        )?;
    }
    let target = Target::of_service(
        &name,
        &[("release_link".into(), code.path().to_str().into())].into(),
    );
    let store = Store::open(data.path().join("store"));
    let resources = Arc::new(Resources {
        known_good: store.clone(),
        ..Resources::default()
    });
    let mut recorder = Recorder::new(name.clone(), Duration::ZERO, move || {
        Facts::new(target.clone(), Arc::clone(&resources))
    });
    let cpu = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
    let started_ms = std::time::UNIX_EPOCH.elapsed()?.as_millis() as i64;
    // A new time of recovery causes a reading.
    let mut step = async |recovered: i64| {
        let (before, passed_at) = (cpu(), Some(Timestamp::from_secs(1 << 33)));
        recorder
            .step(hale_monitor::Report {
                passed_at,
                recovered_at: Some(Timestamp::from_millis(started_ms + recovered)),
                ..Default::default()
            })
            .await;
        cpu().saturating_sub(before).as_secs_f64() * 1000.0
    };
    step(0).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    let first = step(1).await;
    store
        .latest(&name)?
        .filter(|known| known.trees.len() == 1)
        .ok_or("the tree was not recorded")?;
    let (reading, sweep) = (step(2).await, step(2).await);
    let began = Instant::now();
    std::process::Command::new("find")
        .arg(code.path())
        .args(["-size", "+9G"])
        .status()?;
    let ratio = reading / (began.elapsed().as_secs_f64() * 1000.0);
    let idle = reading * READINGS_PER_MINUTE + sweep * SWEEPS_PER_MINUTE;
    writeln!(
        std::io::stdout(),
        "first {first:.0} ms; a reading {reading:.0} ms, {ratio:.1} times find; a sweep {sweep:.1} ms; {idle:.1} ms a minute"
    )?;
    Ok(())
}
