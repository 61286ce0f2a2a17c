//! One client of HTTP/1.1: a request, its whole answer, and what went wrong.

use std::fmt;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::str::FromStr;
use std::time::Duration;

/// The target that requests are sent to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    address: SocketAddr,
    host: String,
    path: String,
}

impl FromStr for Target {
    type Err = String;

    /// Reads `http://ADDRESS:PORT/PATH`.
    fn from_str(url: &str) -> Result<Self, String> {
        let rest = url
            .strip_prefix("http://")
            .ok_or_else(|| format!("{url:?} does not begin with http://"))?;
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let full = if host.contains(':') {
            host.to_owned()
        } else {
            format!("{host}:80")
        };
        let address = full
            .parse()
            .map_err(|_| format!("{url:?} needs an address and a port, such as 10.0.0.1:80"))?;
        Ok(Target {
            address,
            host: host.to_owned(),
            path: format!("/{path}"),
        })
    }
}

/// Why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Failure {
    /// The connection was refused.
    Refused,
    /// There was no route.
    Unreachable,
    /// It was reset.
    Reset,
    /// It ended before the answer did.
    Ended,
    /// Nothing came for too long.
    Silent,
    /// The answer was not 2xx.
    Status(u16),
    /// It could not be understood.
    Nonsense,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Refused => f.write_str("refused"),
            Failure::Unreachable => f.write_str("unreachable"),
            Failure::Reset => f.write_str("reset"),
            Failure::Ended => f.write_str("ended early"),
            Failure::Silent => f.write_str("timed out"),
            Failure::Status(status) => write!(f, "status {status}"),
            Failure::Nonsense => f.write_str("no HTTP"),
        }
    }
}

/// A client.
pub(crate) struct Client {
    target: Target,
    new_connections: bool,
    timeout: Duration,
    connection: Option<TcpStream>,
    question: Vec<u8>,
    buffer: Vec<u8>,
}

impl Client {
    pub(crate) fn new(target: Target, new_connections: bool, timeout: Duration) -> Self {
        let connection = if new_connections {
            "connection: close\r\n"
        } else {
            ""
        };
        let question = format!(
            "GET {} HTTP/1.1\r\nhost: {}\r\n{connection}\r\n",
            target.path, target.host
        );
        Client {
            target,
            new_connections,
            timeout,
            connection: None,
            question: question.into_bytes(),
            buffer: Vec::new(),
        }
    }

    /// Sends one request, on the connection of the last one if that is still open.
    pub(crate) fn request(&mut self) -> Result<(), Failure> {
        let mut stream = match self.connection.take() {
            Some(stream) => stream,
            None => self.connect()?,
        };
        stream
            .write_all(&self.question)
            .map_err(|error| kind(&error))?;
        let (status, stays) = self.answer(&mut stream)?;
        if stays && !self.new_connections {
            self.connection = Some(stream);
        }
        match status {
            200..=299 => Ok(()),
            status => Err(Failure::Status(status)),
        }
    }

    fn connect(&self) -> Result<TcpStream, Failure> {
        let stream = TcpStream::connect_timeout(&self.target.address, self.timeout);
        let stream = stream.map_err(|error| kind(&error));
        if stream.is_err() {
            // Or a refused client would retry 100,000 times a second.
            std::thread::sleep(Duration::from_millis(5));
        }
        let stream = stream?;
        let prepared = stream
            .set_nodelay(true)
            .and_then(|()| stream.set_read_timeout(Some(self.timeout)))
            .and_then(|()| stream.set_write_timeout(Some(self.timeout)));
        prepared.map_err(|error| kind(&error))?;
        Ok(stream)
    }

    /// Reads an answer to its end: its status, and whether the connection stays.
    fn answer(&mut self, stream: &mut TcpStream) -> Result<(u16, bool), Failure> {
        self.buffer.clear();
        let head = loop {
            if let Some(end) = find(&self.buffer, b"\r\n\r\n") {
                break end + 4;
            }
            if self.more(stream)? == 0 {
                return Err(Failure::Ended);
            }
        };
        let text = String::from_utf8_lossy(&self.buffer[..head]).to_lowercase();
        let status = text.split(' ').nth(1).and_then(|word| word.parse().ok());
        let status = status.ok_or(Failure::Nonsense)?;
        let header = |name: &str| {
            let line = text.lines().find(|line| line.starts_with(name));
            line.map(|line| line[name.len()..].trim())
        };
        let stays = header("connection:") != Some("close");
        if let Some(length) = header("content-length:") {
            let length: usize = length.parse().map_err(|_| Failure::Nonsense)?;
            while self.buffer.len() < head + length {
                if self.more(stream)? == 0 {
                    return Err(Failure::Ended);
                }
            }
            return Ok((status, stays));
        }
        if header("transfer-encoding:") == Some("chunked") {
            while !self.buffer[head..].ends_with(b"0\r\n\r\n") {
                if self.more(stream)? == 0 {
                    return Err(Failure::Ended);
                }
            }
            return Ok((status, stays));
        }
        while self.more(stream)? > 0 {}
        Ok((status, false))
    }

    fn more(&mut self, stream: &mut TcpStream) -> Result<usize, Failure> {
        let mut bytes = [0; 16 * 1024];
        let count = stream.read(&mut bytes).map_err(|error| kind(&error))?;
        self.buffer.extend_from_slice(&bytes[..count]);
        Ok(count)
    }
}

fn find(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    bytes.windows(wanted.len()).position(|part| part == wanted)
}

fn kind(error: &std::io::Error) -> Failure {
    match error.kind() {
        ErrorKind::ConnectionRefused => Failure::Refused,
        ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => Failure::Unreachable,
        ErrorKind::WouldBlock | ErrorKind::TimedOut => Failure::Silent,
        _ => Failure::Reset,
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::time::Duration;

    use super::{Client, Failure, Target};

    #[test]
    fn addresses_are_read() {
        let check =
            |url: &str, expected: Result<&str, &str>| match (url.parse::<Target>(), expected) {
                (Ok(target), Ok(expected)) => {
                    assert_eq!(format!("{} {}", target.address, target.path), expected);
                }
                (Err(error), Err(named)) => assert!(error.contains(named), "{error}"),
                (read, _) => panic!("{url}: {read:?}"),
            };
        check("http://10.0.0.1:3001/a/b?c", Ok("10.0.0.1:3001 /a/b?c"));
        check("http://10.0.0.1", Ok("10.0.0.1:80 /"));
        check("https://10.0.0.1", Err("http://"));
        check("http://web:80/", Err("an address and a port"));
    }

    #[test]
    fn answers_are_counted_as_what_they_are() {
        let check = |answer: &'static str, expected: Result<(), Failure>| {
            let server = TcpListener::bind("127.0.0.1:0").expect("a port");
            let url = format!("http://{}/", server.local_addr().expect("bound"));
            let served = std::thread::spawn(move || {
                let (mut stream, _) = server.accept().expect("a client");
                let _ = stream.read(&mut [0; 1024]);
                let _ = stream.write_all(answer.as_bytes());
            });
            let target = url.parse().expect("a URL");
            let mut client = Client::new(target, false, Duration::from_secs(5));
            assert_eq!(client.request(), expected, "{answer:?}");
            served.join().expect("it served");
        };
        check("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi", Ok(()));
        check(
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
            Ok(()),
        );
        check("HTTP/1.1 204 No Content\r\n\r\n", Ok(()));
        check(
            "HTTP/1.1 503 No\r\ncontent-length: 0\r\n\r\n",
            Err(Failure::Status(503)),
        );
        check(
            "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhi",
            Err(Failure::Ended),
        );
        check("", Err(Failure::Ended));
        check("hello\r\n\r\n", Err(Failure::Nonsense));
        let nobody: Target = "http://127.0.0.1:1/".parse().expect("a URL");
        let mut client = Client::new(nobody, true, Duration::from_secs(5));
        assert_eq!(client.request(), Err(Failure::Refused));
    }
}
