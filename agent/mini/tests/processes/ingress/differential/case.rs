//! A random request, and the way in which the task answers it.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

const METHODS: &[&str] = &[
    "GET", "GET", "GET", "POST", "POST", "PUT", "HEAD", "DELETE", "OPTIONS", "PATCH", "PROPFIND",
    "REPORT",
];

const SEGMENTS: &[&str] = &[
    "a",
    "index.html",
    "A.B",
    "",
    ".",
    "..",
    ".git",
    "%2F",
    "%2e%2e",
    ".%2Fsrc",
    "a%20b",
    "a+b",
    "%C3%A4",
    "ä",
    "a;b=%2Fc",
    ";",
    "a:b",
    "@a",
    "~a",
    "a,b",
    "(a)",
    "[a]",
    "{a}",
    "a|b",
    "a^b",
    "a`b",
    "a\\b",
    "a\"b",
    "<a>",
    "*",
    "%25",
    "a%00b",
    "100%",
];

const QUERIES: &[&str] = &[
    "",
    "",
    "",
    "?",
    "?a=b&a=c",
    "?a=%2F..%2F",
    "?a[]=1",
    "?a={\"b\":1}",
    "?a=b;c",
    "?a=?/",
    "?ä",
    "?a=%",
    "?a=<b>",
    "?a=b|c",
];

const REQUEST_HEADERS: &[&str] = &[
    "Authorization: Bearer a.b.c",
    "Cookie: a=b; c=\"d\"",
    "Cookie: e=f",
    "Accept: */*",
    "Accept: text/html",
    "Range: bytes=0-3",
    "If-None-Match: W/\"a\"",
    "Origin: null",
    "Content-Type: text/plain",
    "Accept-Encoding: br",
    "Cache-Control: no-cache",
    "X-Empty:",
    "X-Spaced: \t a  b \t",
    "X-Text: ä",
    "X-API-Key: a",
    "x-lower: a",
    "X_Underscore: a",
    "X.Dot: a",
    "X-Twice: a\r\nX-Twice: b",
    "Keep-Alive: timeout=5",
    "TE: trailers",
    "Upgrade-Insecure-Requests: 1",
    "Proxy-Authorization: Basic YTpi",
    "Via: 1.1 a",
    "X-Real-IP: 192.0.2.1",
    "Forwarded: for=192.0.2.1",
    "X-Forwarded-Port: 1",
    "Max-Forwards: 0",
    "Depth: 1",
    "Priority: u=1",
];

const STATUSES: &[&str] = &[
    "200 OK",
    "200 OK",
    "200 OK",
    "200 OK",
    "200",
    "200 ",
    "200 Très bien",
    "201 Created",
    "204 No Content",
    "205 Reset Content",
    "206 Partial Content",
    "207 Multi-Status",
    "299 Odd",
    "301 Moved",
    "304 Not Modified",
    "401 Unauthorized",
    "404 Not Found",
    "418 Teapot",
    "500 Oops",
    "502 Bad Gateway",
    "503 Later",
    "599 Last",
    "999 Denied",
];

const RESPONSE_HEADERS: &[&str] = &[
    "Content-Type: text/html",
    "Content-Type: a/b; c=\"d\"",
    "Location: /a b?ä",
    "Location: http://example.org/",
    "ETag: W/\"a\"",
    "ETag: bare",
    "Set-Cookie: a=b; Path=/\r\nSet-Cookie: c=d",
    "Cache-Control: No-Transform",
    "Vary: *",
    "WWW-Authenticate: Basic realm=\"a\"",
    "Content-Disposition: attachment; filename=\"ä.txt\"",
    "Content-Encoding: identity",
    "Expires: 0",
    "Keep-Alive: timeout=5",
    "X-Empty:",
    "X-Tight:a",
    "X-Spaced:  a  b  ",
    "X-Folded: a\r\n b",
    "X-Frame-Options : DENY",
    "A Name: a",
    "X_Underscore: a",
    "X-Bare: a\nX-Feed: b",
    "Status: 200",
    "Upgrade: h2,h2c",
    "Alt-Svc: clear",
    "Proxy-Authenticate: Basic",
    "Accept-Ranges: bytes",
];

const INTERIM: &[&str] = &[
    "HTTP/1.1 100 Continue\r\n\r\n",
    "HTTP/1.1 102 Processing\r\n\r\n",
    "HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\n\r\n",
];

const SIZES: &[usize] = &[0, 1, 100, 5000, 70_000, 300_000];

/// What is sent in one case. Its seed is in the header `X-Case`.
pub(super) struct Case {
    pub(super) is_head: bool,
    pub(super) request: Vec<u8>,
    pub(super) response: Vec<u8>,
    pub(super) pace: Pace,
}

/// When the task sends its response.
#[derive(Clone, Copy, Debug)]
pub(super) enum Pace {
    AtOnce,
    /// It pauses after so many bytes.
    Pauses(usize, Duration),
    Never,
}

impl Case {
    pub(super) fn of(seed: u64) -> Case {
        let random = &mut StdRng::seed_from_u64(seed);
        let method = pick(random, METHODS);
        let request = request(random, seed, method);
        let mut response = response(random, method);
        let place = random.random_range(0..response.len());
        let mut pace = Pace::AtOnce;
        match random.random_range(0..40) {
            0 => pace = Pace::Never,
            1..5 => pace = Pace::Pauses(place % 150, Duration::from_millis(300)),
            5 => response.clear(),
            6 => response = b"not HTTP\r\n\r\n".to_vec(),
            7..9 => response.truncate(place),
            _ => {}
        }
        Case {
            is_head: method == "HEAD",
            request,
            response,
            pace,
        }
    }
}

fn request(random: &mut StdRng, seed: u64, method: &str) -> Vec<u8> {
    let segments: Vec<&str> = (0..random.random_range(0..4))
        .map(|_| pick(random, SEGMENTS))
        .collect();
    let is_old = random.random_ratio(1, 12);
    let version = if is_old { "1.0" } else { "1.1" };
    let host = pick(
        random,
        &[
            "example.org",
            "example.org",
            "Example.ORG:8080",
            "example.org.",
            "[::1]:80",
            "a_b.test",
        ],
    );
    let query = pick(random, QUERIES);
    let mut head = format!(
        "{method} /{}{query} HTTP/{version}\r\nHost: {host}\r\nX-Case: {seed}\r\nConnection: close\r\n",
        segments.join("/")
    );
    head += &headers(random, REQUEST_HEADERS, "X-Many");
    let has_body =
        matches!(method, "POST" | "PUT" | "PATCH" | "REPORT") || random.random_ratio(1, 10);
    if !has_body {
        return (head + "\r\n").into();
    }
    if !is_old && random.random_ratio(1, 6) {
        head += "Expect: 100-continue\r\n";
    }
    let is_chunked = !is_old && random.random_ratio(1, 3);
    let body = body(random);
    if is_chunked {
        with_chunks(random, head, &body)
    } else {
        with_length(head, &body)
    }
}

fn response(random: &mut StdRng, method: &str) -> Vec<u8> {
    let interim = if random.random_ratio(1, 10) {
        pick(random, INTERIM)
    } else {
        ""
    };
    let is_old = random.random_ratio(1, 10);
    let version = if is_old { "1.0" } else { "1.1" };
    let status = pick(random, STATUSES);
    let mut head = format!("{interim}HTTP/{version} {status}\r\nConnection: close\r\n");
    head += &headers(random, RESPONSE_HEADERS, "Set-Cookie");
    let body = body(random);
    if method == "HEAD" || ["204", "304"].contains(&&status[..3]) {
        let length = format!("Content-Length: {}\r\n", body.len());
        let framing = pick(random, &["", &length, "Transfer-Encoding: chunked\r\n"]);
        return format!("{head}{framing}\r\n").into();
    }
    match random.random_range(0..10) {
        0..3 if !is_old => with_chunks(random, head, &body),
        3 => format!("{head}\r\n{body}").into(),
        4 => with_length(format!("{head}Content-Length: {}\r\n", body.len()), &body),
        _ => with_length(head, &body),
    }
}

/// Returns some lines of `pool`. Now and then there is also a long line, or many with one name.
fn headers(random: &mut StdRng, pool: &[&str], repeated: &str) -> String {
    let count = random.random_range(0..4);
    let mut lines: String = pool
        .sample(random, count)
        .map(|line| format!("{line}\r\n"))
        .collect();
    match random.random_range(0..30) {
        0 => lines += &format!("X-Long: {}\r\n", "a".repeat(7000)),
        1 => lines += &format!("{repeated}: a=b\r\n").repeat(150),
        _ => {}
    }
    lines
}

fn body(random: &mut StdRng) -> String {
    let size = pick(random, SIZES);
    // Its length is a prime number, so that a part in the wrong place is noticed.
    let pattern: String = (0..97).map(|_| random.random_range('a'..='z')).collect();
    pattern.repeat(size / pattern.len() + 1)[..size].to_owned()
}

fn with_length(head: String, body: &str) -> Vec<u8> {
    format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).into()
}

fn with_chunks(random: &mut StdRng, head: String, body: &str) -> Vec<u8> {
    let coding = pick(random, &["chunked", "chunked", "Chunked"]);
    let extension = pick(random, &["", "", ";a=b"]);
    let mut message = format!("{head}Transfer-Encoding: {coding}\r\n\r\n").into_bytes();
    for chunk in body.as_bytes().chunks(pick(random, &[1000, 65_536])) {
        message.extend(format!("{:X}{extension}\r\n", chunk.len()).bytes());
        message.extend([chunk, b"\r\n"].concat());
    }
    message.extend(pick(random, &["0\r\n\r\n", "0\r\nX-Trailer: a\r\n\r\n"]).bytes());
    message
}

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).expect("there are choices")
}
