//! Measures the CPU time of judging a service with 5,000 connections and 10,000 log lines a second,
//! beside `ss -E` printing the same connections. Neither figure includes the kernel's workers and
//! buffers, or the sensor that reads the journal. It takes 45 s.

use hale_host::manager::Status;
use hale_host::proc;
use hale_services::served::{Closings, Watch};
use hale_services::{Lines, Monitoring};
use rustix::time::{ClockId, clock_gettime};
use std::error::Error;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const POLLS: u32 = 10;
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The connections between 2 polls. Each causes 2 lines.
const CONNECTIONS: u32 = 10_000;
const SERVICE: &str = "shop";

/// Serves clients at an even rate for all polls, and returns how long that took.
fn serve(listener: &TcpListener) -> io::Result<Duration> {
    let began = Instant::now();
    for n in 0..POLLS * CONNECTIONS {
        let mut client = TcpStream::connect(listener.local_addr()?)?;
        client.write_all(&[0; 200])?;
        let mut server = listener.accept()?.0;
        server.read_exact(&mut [0; 200])?;
        server.write_all(&[0; 2000])?;
        drop(server);
        client.read_to_end(&mut vec![])?;
        pause_until(began + POLL_INTERVAL * n / CONNECTIONS);
    }
    Ok(began.elapsed())
}

/// Returns the lines that the service logs between 2 polls.
fn lines() -> Vec<String> {
    let of_connection = |n: u32| {
        let connected = format!("connect from 10.0.0.{}", n % 250);
        [connected, format!("order {n} stored in 12 ms, user=<a{n}>")]
    };
    (0..CONNECTIONS).flat_map(of_connection).collect()
}

fn pause_until(time: Instant) {
    #[allow(clippy::disallowed_methods, reason = "this program has no runtime")]
    std::thread::sleep(time.saturating_duration_since(Instant::now()));
}

fn main() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let lines = lines();
    let resident_before = proc::own().status()?.vmrss.unwrap_or(0);
    let mut closings = Closings::default();
    let (monitoring, service) = (Monitoring::default(), SERVICE.parse()?);
    let mut watch = Watch::new(&monitoring, SERVICE);
    watch.target.settings.insert("name".into(), SERVICE.into());
    watch.poll(Some(Status {
        pids: vec![std::process::id().try_into()?],
        ..Status::default()
    }));

    let cpu = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime));
    let before = cpu()?;
    let served_by = listener.try_clone()?;
    let load = std::thread::spawn(move || serve(&served_by));
    while !load.is_finished() {
        let next = Instant::now() + POLL_INTERVAL;
        let mut logged = Lines::default();
        lines.iter().for_each(|line| logged.push(&service, line));
        monitoring.take_lines(logged);
        closings.deliver(&mut [&mut watch]);
        watch.poll(None);
        pause_until(next);
    }
    let own = cpu()?.saturating_sub(before);
    let took = load.join().map_err(|_| "the load has panicked")??;
    let peak = proc::own().status()?.vmhwm.unwrap_or(0);
    let grown_kib = peak.saturating_sub(resident_before);
    drop(closings);

    let mut ss = Command::new("ss");
    let mut ss = ss.args(["-E", "-tin"]).stdout(Stdio::null()).spawn()?;
    let result = serve(&listener);
    let of_ss = proc::of(ss.id().try_into()?).stat();
    ss.kill()?;
    ss.wait()?;
    result?;

    let rate = f64::from(POLLS * CONNECTIONS) / took.as_secs_f64();
    let percent = 100.0 * own.div_duration_f64(took);
    let ratio = own.div_duration_f64(Duration::from_millis(of_ss?.cpu_ms()));
    writeln!(
        io::stdout(),
        "{rate:.0} connections a second: {percent:.2} % of a core, {grown_kib} KiB at most, \
         {ratio:.2} times the time of ss; {}",
        watch.coverage(&[], false)
    )?;
    Ok(())
}
