//! A small HTTP server that can be told how to die.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal};

static STOPS: AtomicBool = AtomicBool::new(false);
static OPEN: AtomicUsize = AtomicUsize::new(0);
static VARIED: AtomicUsize = AtomicUsize::new(0);

/// How it ends when it is told to.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Manner {
    /// It says `connection: close` with each answer from then on, and ends when nobody is
    /// connected, after 5 s at most.
    Graceful,
    /// It ends at once, whatever is under way.
    Abrupt,
}

/// Answers each request with `WHO CALLER PATH`; `/fail` with 500, `/slow` after two seconds,
/// `/echo` with what was asked, `/via/HOST` with the response of that host. If WHO is `broken`,
/// every status is 500, and if it is `slow`, every answer is. `/varied` takes from 6 to 200 ms.
pub(crate) fn serve(port: u16, manner: Manner, who: &str) -> ! {
    // Dual-stack, if available.
    let listener =
        TcpListener::bind(("::", port)).or_else(|_| TcpListener::bind(("0.0.0.0", port)));
    let listener = listener.expect("bind the port");
    let mut told = SigSet::empty();
    told.add(Signal::SIGTERM);
    // Every thread that is started from now on leaves it to this one.
    told.thread_block().expect("block SIGTERM");
    listener
        .set_nonblocking(false)
        .expect("a listener that waits");
    println!("ready");
    std::io::stdout().flush().expect("standard output");
    let who = who.to_owned();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let who = who.clone();
            OPEN.fetch_add(1, Ordering::SeqCst);
            std::thread::spawn(move || {
                talk(stream, &who);
                OPEN.fetch_sub(1, Ordering::SeqCst);
            });
        }
    });
    told.wait().expect("wait for SIGTERM");
    if manner == Manner::Abrupt {
        std::process::exit(0);
    }
    STOPS.store(true, Ordering::SeqCst);
    let begun = Instant::now();
    // Lets connected clients send one more request, and accepts the kernel's backlog.
    sleep(Duration::from_millis(200));
    while OPEN.load(Ordering::SeqCst) > 0 && begun.elapsed() < Duration::from_secs(5) {
        sleep(Duration::from_millis(5));
    }
    std::process::exit(0);
}

fn talk(mut stream: TcpStream, who: &str) {
    let caller = stream.peer_addr();
    let caller = caller.map(|address| address.ip().to_canonical().to_string());
    let caller = caller.unwrap_or_default();
    let _ = stream.set_nodelay(true);
    let mut read = Vec::new();
    let mut bytes = [0; 4096];
    loop {
        while !read.ends_with(b"\r\n\r\n") {
            match stream.read(&mut bytes) {
                Ok(count) if count > 0 => read.extend_from_slice(&bytes[..count]),
                _ => return,
            }
        }
        let question = String::from_utf8_lossy(&read).into_owned();
        read.clear();
        let path = question.split(' ').nth(1).unwrap_or("/");
        if path == "/slow" || who == "slow" {
            sleep(Duration::from_secs(2));
        } else if path == "/varied" {
            // Most are quick, as on a real site.
            let rank = 1 + VARIED.fetch_add(1, Ordering::Relaxed) * 37 % 1000;
            sleep(Duration::from_millis(200).div_f64((rank as f64).sqrt()));
        }
        let status = match path {
            _ if path == "/fail" || who == "broken" => "500 Internal Server Error",
            _ => "200 OK",
        };
        let last =
            STOPS.load(Ordering::SeqCst) || question.to_lowercase().contains("connection: close");
        let body = match path {
            "/echo" => question.clone(),
            _ if path.starts_with("/via/") => fetch(&path["/via/".len()..]),
            _ => format!("{who} {caller} {path}\n"),
        };
        let connection = if last { "connection: close\r\n" } else { "" };
        let answer = format!(
            "HTTP/1.1 {status}\r\ncontent-length: {}\r\n{connection}\r\n{body}",
            body.len()
        );
        if stream.write_all(answer.as_bytes()).is_err() {
            return;
        }
        if last {
            linger(stream);
            return;
        }
    }
}

/// Ends a connection from this side, and hears the other one out: a close with something unread
/// would be a reset, by which the other side may lose the answer.
fn linger(mut stream: TcpStream) {
    let _ = stream.shutdown(Shutdown::Write);
    let _ = stream.set_read_timeout(Some(Duration::from_secs(1)));
    while stream.read(&mut [0; 4096]).is_ok_and(|count| count > 0) {}
}

/// Returns the whole response of a host to a request on a new connection.
fn fetch(host: &str) -> String {
    let mut stream = TcpStream::connect((host, 80)).expect("connect to the other service");
    let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("send");
    std::io::read_to_string(stream).expect("a response")
}
