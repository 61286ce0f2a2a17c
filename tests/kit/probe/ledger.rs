//! The service of the random operator, in `tests/scenarios`.
//!
//! The variable `WHO` says what it is. It appends what it finds in `/dev/row` to `/data/rows`, and
//! notes in `/shared/overlaps` if another container has the lock of its volume. It also serves
//! HTTP, with errors for as long as `/shared/site-fails` exists.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;
use std::process::exit;
use std::thread::{sleep, spawn};
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};

const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// How long the program needs to stop. Like a database, it keeps its lock meanwhile.
const STOP_TIME: Duration = Duration::from_millis(500);

pub(crate) fn run() {
    let who = std::env::var("WHO").expect("WHO is set");
    if who.contains("-broken") {
        exit(1);
    }
    let signals = SigSet::from(Signal::SIGTERM);
    signals.thread_block().expect("block SIGTERM");
    spawn(move || {
        signals.wait().expect("wait for SIGTERM");
        sleep(STOP_TIME);
        exit(0);
    });
    spawn(serve);
    if who.ends_with("/owned") {
        let who = who.clone();
        spawn(move || hold_lock(&who));
    }
    loop {
        sleep(POLL_INTERVAL);
        if let Ok(row) = fs::read_to_string("/dev/row") {
            // The disk may be full. The model only counts the rows that it finds there.
            let _ = append("/data/rows", &row);
            fs::remove_file("/dev/row").expect("acknowledge the row");
        }
    }
}

/// Takes the lock of the volume, and keeps it until the process ends.
fn hold_lock(who: &str) -> io::Result<()> {
    let lock = File::open("/data/lock").or_else(|_| File::create("/data/lock"))?;
    let metadata = lock.metadata()?;
    let holder = format!("/shared/holder-{}-{}", metadata.dev(), metadata.ino());
    if lock.try_lock().is_err() {
        // The other one may only just have got it.
        sleep(POLL_INTERVAL);
        let first = fs::read_to_string(&holder).unwrap_or_default();
        if !first.is_empty() {
            append("/shared/overlaps", &format!("{first} {who}\n"))?;
        }
        lock.lock()?;
    }
    fs::write(holder, who)?;
    std::mem::forget(lock);
    Ok(())
}

fn serve() {
    let listener = TcpListener::bind("0.0.0.0:80").expect("listen on port 80");
    for mut stream in listener.incoming().flatten() {
        let status = if fs::metadata("/shared/site-fails").is_ok() {
            "500 Internal Server Error"
        } else {
            "200 OK"
        };
        let response =
            format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        // A client that has gone needs no answer.
        if stream.read(&mut [0; 4096]).is_ok() {
            let _ = stream.write_all(response.as_bytes());
        }
    }
}

fn append(path: &str, line: &str) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(path)?;
    file.write_all(line.as_bytes())
}
