//! Forwarded UDP queries that wait for an answer, each with its client, server and deadline.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use hickory_proto::op::ResponseCode;

use super::answer::{Resolution, failure, read_question};
use super::upstream::Upstream;

/// How long one server is waited for.
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);
/// How many times each server is asked.
const ROUNDS: usize = 2;
/// Longest answer: what UDP can carry.
const LARGEST: usize = 65_535;

/// A question that is being forwarded.
pub(crate) struct Relay {
    /// Whom to answer, and from which gateway.
    pub(crate) client: SocketAddr,
    pub(crate) gateway: Ipv4Addr,
    /// The client whose [share](super::shares) it counts against.
    pub(crate) owner: u64,
    /// When the next server has its turn.
    pub(crate) deadline: Instant,
    pub(crate) socket: UdpSocket,
    question: Vec<u8>,
    upstream: Upstream,
    next_server: usize,
    done: bool,
}

/// The state of a relay.
pub(crate) enum Progress {
    /// Bytes for the client; the relay is done.
    Answered(Vec<u8>),
    /// Still on its way.
    Waiting,
}

impl Relay {
    /// Passes a question on to the first server.
    pub(crate) fn start(
        question: &[u8],
        client: SocketAddr,
        gateway: Ipv4Addr,
        owner: u64,
        upstream: Upstream,
        now: Instant,
    ) -> Result<Relay, Vec<u8>> {
        let mut next_server = 0;
        let socket = ask_in_turn(question, &upstream, &mut next_server);
        let Some(socket) = socket else {
            return Err(server_failure(question));
        };
        Ok(Relay {
            client,
            gateway,
            owner,
            deadline: now + UPSTREAM_TIMEOUT,
            socket,
            question: question.to_vec(),
            upstream,
            next_server,
            done: false,
        })
    }

    /// Whether the client has its answer.
    pub(crate) fn is_done(&self) -> bool {
        self.done
    }

    pub(crate) fn finish(&mut self) {
        self.done = true;
    }

    /// The namespace of the client that it asks from.
    pub(crate) fn netns(&self) -> Option<u64> {
        self.upstream.netns
    }

    /// Gives up, because too many other queries are waiting.
    pub(crate) fn give_up(&self) -> Progress {
        Progress::Answered(server_failure(&self.question))
    }

    /// Something arrived, or an error did.
    pub(crate) fn receive(&mut self, now: Instant) -> Progress {
        let mut buffer = vec![0; LARGEST];
        match self.socket.recv(&mut buffer) {
            Ok(length) => {
                buffer.truncate(length);
                if !answers(&buffer, &self.question) {
                    return Progress::Waiting;
                }
                // If a server fails or refuses, try the next one. The last server's response is
                // returned.
                let unable = matches!(buffer[3] & 0x0f, 2 | 4 | 5);
                if unable && self.next_server < self.upstream.servers.len() {
                    self.next(now)
                } else {
                    Progress::Answered(buffer)
                }
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Progress::Waiting,
            // Port unreachable: no server is listening.
            Err(_) => self.next(now),
        }
    }

    /// Gives up on this server, and tries the next one.
    pub(crate) fn next(&mut self, now: Instant) -> Progress {
        match ask_in_turn(&self.question, &self.upstream, &mut self.next_server) {
            Some(socket) => {
                self.socket = socket;
                self.deadline = now + UPSTREAM_TIMEOUT;
                Progress::Waiting
            }
            None => Progress::Answered(server_failure(&self.question)),
        }
    }
}

/// Sends the question to the next server that can be sent to; a socket of its own for each, so that
/// the kernel picks an unguessable port and lets through nothing but that server's answer.
fn ask_in_turn(question: &[u8], upstream: &Upstream, next_server: &mut usize) -> Option<UdpSocket> {
    let servers = &upstream.servers;
    while *next_server < servers.len() * ROUNDS {
        let server = servers[*next_server % servers.len()];
        *next_server += 1;
        if let Ok(socket) = upstream.udp(server)
            && socket.send(question).is_ok()
        {
            return Some(socket);
        }
    }
    None
}

/// Whether a datagram is the answer to this question: same id, marked as a response, the same
/// question in it.
pub(crate) fn answers(datagram: &[u8], question: &[u8]) -> bool {
    let (Some(head), Some(question_head)) = (datagram.get(..12), question.get(..12)) else {
        return false;
    };
    let Some(end) = question_end(question) else {
        return false;
    };
    let same_question = datagram
        .get(12..end)
        .is_some_and(|theirs| theirs.eq_ignore_ascii_case(&question[12..end]));
    // An error may come without the question.
    head[..2] == question_head[..2]
        && head[2] & 0x80 != 0
        && (same_question || (head[4..6] == [0, 0] && head[3] & 0x0f != 0))
}

/// Where the one question of a message ends (RFC 1035, 4.1.2).
fn question_end(message: &[u8]) -> Option<usize> {
    let mut at = 12;
    loop {
        match *message.get(at)? {
            0 => break,
            length @ 1..=63 => at += 1 + usize::from(length),
            _ => return None,
        }
    }
    let end = at + 5;
    (message.len() >= end).then_some(end)
}

/// A SERVFAIL response.
pub(crate) fn server_failure(question: &[u8]) -> Vec<u8> {
    let Some(message) = read_question(question) else {
        return Vec::new();
    };
    match failure(&message, ResponseCode::ServFail) {
        Resolution::Answer(response) => response.to_vec().unwrap_or_default(),
        Resolution::Forward => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(id: u16, flags: [u8; 2], questions: u16, name: &[u8]) -> Vec<u8> {
        let mut bytes = id.to_be_bytes().to_vec();
        bytes.extend(flags);
        bytes.extend(questions.to_be_bytes());
        bytes.extend([0; 6]);
        if questions > 0 {
            bytes.extend(name);
            bytes.extend([0, 0, 1, 0, 1]);
        }
        bytes
    }

    #[test]
    fn which_datagrams_are_answers() {
        let question = message(7, [1, 0], 1, b"\x03web");
        let check = |datagram: &[u8], expected: bool| {
            assert_eq!(answers(datagram, &question), expected, "{datagram:?}")
        };
        check(&message(7, [0x81, 0x80], 1, b"\x03web"), true);
        check(&message(7, [0x81, 0x80], 1, b"\x03WEB"), true);
        check(&message(8, [0x81, 0x80], 1, b"\x03web"), false);
        check(&message(7, [0x01, 0x00], 1, b"\x03web"), false);
        check(&message(7, [0x81, 0x80], 1, b"\x03wob"), false);
        check(&message(7, [0x81, 0x82], 0, b""), true);
        check(&message(7, [0x81, 0x80], 0, b""), false);
        check(&[], false);
        check(&question[..5], false);
    }
}
