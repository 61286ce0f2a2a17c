//! The headers that an application sees when its server turns them into variables.

use std::process::Stdio;

use ingress::Backend;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;

use crate::ingress::rig::{Browser, Ingress, Wire};
use crate::ports::free_port;

const PYTHON: &str = "
import sys
from wsgiref.simple_server import make_server

def application(environ, start):
    start('200 OK', [('Content-Type', 'text/plain')])
    return [''.join(f'{name}={environ[name]}\\n' for name in sorted(environ) if name.startswith('HTTP_')).encode()]

server = make_server('127.0.0.1', 0, application)
print(server.server_port, file=sys.stderr)
server.serve_forever()
";

const PHP: &str = r#"<?php
$body = '';
ksort($_SERVER);
foreach ($_SERVER as $name => $value) if (str_starts_with($name, 'HTTP_')) $body .= "$name=$value\n";
header('Content-Length: ' . strlen($body));
echo $body;
"#;

const RUBY: &str = r##"
require 'webrick'

server = WEBrick::HTTPServer.new(BindAddress: '127.0.0.1', Port: 0, Logger: WEBrick::Log.new(File::NULL))
server.mount_proc('/') do |request, response|
  response.body = request.meta_vars.sort.map { |name, value| "#{name}=#{value}\n" }.grep(/^HTTP_/).join
end
warn server.config[:Port]
server.start
"##;

#[tokio::test]
async fn python_sees_no_forged_headers() {
    sees_no_forged_headers("python3", &[], PYTHON).await;
}

#[tokio::test]
async fn php_sees_no_forged_headers() {
    sees_no_forged_headers("php", &["-n", "-S", "127.0.0.1:0"], PHP).await;
}

#[tokio::test]
async fn ruby_sees_no_forged_headers() {
    sees_no_forged_headers("ruby", &[], RUBY).await;
}

/// Sends forged headers to an application that answers with its `HTTP_` variables. The last number
/// in the first line of its standard error is its port.
async fn sees_no_forged_headers(interpreter: &'static str, options: &[&str], application: &str) {
    if !testkit::has(testkit::Need::Program(interpreter)) {
        return;
    }

    let directory = tempfile::tempdir().expect("a directory");
    let script = directory.path().join("application");
    std::fs::write(&script, application).expect("a script");
    let started = Command::new(interpreter)
        .args(options)
        .arg(&script)
        // Its response includes its environment variables.
        .env_remove("HTTP_PROXY")
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn();
    let mut server = started.expect("the interpreter starts");
    let mut log = BufReader::new(server.stderr.take().expect("its standard error"));
    let mut line = String::new();
    log.read_line(&mut line).await.expect("a line");
    let mut numbers = line.rsplit(|c: char| !c.is_ascii_digit());
    let number: u16 = numbers.find_map(|digits| digits.parse().ok()).expect(&line);
    let backend = Backend {
        names: Default::default(),
        role: Default::default(),
        tier: 0,
        id: "a".to_owned(),
        address: ([127, 0, 0, 1], number).into(),
        ready: true,
    };
    let mut ingress = Ingress::start().await;
    let port = free_port();
    ingress.serve(1, port, vec![backend]).await;

    let mut request = "GET / HTTP/1.1\r\nHost: example.org\r\n".to_owned();
    for name in [
        "Client-IP",
        "Forwarded",
        "Front-End-Https",
        "Proxy",
        "Remote-Addr",
        "Script-Name",
        "X-Accel-Mapping",
        "X-Forwarded-Host",
        "X-Forwarded-Port",
        "X-Forwarded-Prefix",
        "X-Forwarded-Proto",
        "X-Forwarded-Server",
        "X-Forwarded-Ssl",
        "X-Host",
        "X-Original-Forwarded-For",
        "X-Original-URL",
        "X-Real-IP",
        "X-Rewrite-URL",
        "X-Sendfile-Type",
    ] {
        // PHP also turns dots into underscores.
        for separator in ["-", "_", "."] {
            request += &format!("{}: made-up\r\n", name.replace('-', separator));
        }
    }
    request += "X_Forwarded_For: made-up\r\nX.Forwarded.For: made-up\r\n\r\n";
    let page = Browser::new(port).ask(&request).await.expect("a page");
    assert_eq!(
        page.body.lines().collect::<Vec<_>>(),
        [
            "HTTP_HOST=example.org",
            "HTTP_X_FORWARDED_FOR=127.0.0.1",
            "HTTP_X_FORWARDED_HOST=example.org",
            "HTTP_X_FORWARDED_PROTO=http",
        ]
    );
}

#[tokio::test]
async fn no_trailer_of_a_client_becomes_a_header() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let backend = Backend {
        names: Default::default(),
        role: Default::default(),
        tier: 0,
        id: "a".to_owned(),
        address: listener.local_addr().expect("an address"),
        ready: true,
    };
    let mut ingress = Ingress::start().await;
    let port = free_port();
    ingress.serve(1, port, vec![backend]).await;
    let task = tokio::spawn(async move {
        let (stream, _) = listener.accept().await.expect("a connection");
        let mut wire = Wire::new(stream);
        let mut told = String::new();
        while !(told.contains("\r\n0\r\n") && told.ends_with("\r\n\r\n")) {
            let some = wire.some().await.expect("the rest of the request");
            told += &String::from_utf8(some).expect("text");
        }
        wire.send(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
            .await
            .expect("sent");
        told
    });
    let page = Browser::new(port)
        .ask("POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\ntrailer: x-real-ip\r\n\r\n3\r\nabc\r\n0\r\nx-real-ip: 192.0.2.1\r\n\r\n")
        .await
        .expect("a page");
    assert_eq!(page.status, 200);
    let told = task.await.expect("joined");
    assert!(told.ends_with("\r\n3\r\nabc\r\n0\r\n\r\n"), "{told}");
    assert!(!told.contains("trailer"), "{told}");
}
