#!/bin/sh
# hyper 1.12.0, HTTP/2 client: keep-alive pings stop when the last `SendRequest` is dropped, although a response is still streaming.
#
# By default hyper pings only connections with open streams. With one open stream and no sender left, it treats the connection as idle.
# A gRPC client that keeps a server stream and drops its channel is in this state. `keep_alive_while_idle(true)` brings the pings back.
#
# Output seen:
expected='sender kept, while_idle false: pings
sender dropped, while_idle false: no pings
sender dropped, while_idle true: pings'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir src
cat >Cargo.toml <<'END'
[package]
name = "finding"
edition = "2024"

[dependencies]
hyper = { version = "=1.12.0", features = ["client", "http2"] }
hyper-util = { version = "=0.1.21", features = ["tokio"] }
tokio = { version = "=1.54.1", features = ["rt", "time", "io-util", "macros"] }
END
cat >src/main.rs <<'END'
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

/// Answers stream 1 with status 200 and leaves it open. Returns at the first PING frame (RFC 9113, section 6.7).
async fn serve(mut io: DuplexStream) -> std::io::Result<()> {
    io.read_exact(&mut [0; 24]).await?;
    io.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await?;
    loop {
        let mut head = [0; 9];
        io.read_exact(&mut head).await?;
        io.read_exact(&mut vec![0; head[2].into()]).await?;
        match (head[3], head[4]) {
            (1, _) => io.write_all(&[0, 0, 1, 1, 4, 0, 0, 0, 1, 0x88]).await?,
            (4, 0) => io.write_all(&[0, 0, 0, 4, 1, 0, 0, 0, 0]).await?,
            (6, _) => return Ok(()),
            _ => {}
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    for (fate, while_idle) in [("kept", false), ("dropped", false), ("dropped", true)] {
        let (client, server) = tokio::io::duplex(4096);
        let server = tokio::spawn(serve(server));
        let (mut sender, connection) = hyper::client::conn::http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(Duration::from_millis(500))
            .keep_alive_while_idle(while_idle)
            .handshake(TokioIo::new(client))
            .await?;
        tokio::spawn(connection);
        let _response = sender.send_request(hyper::Request::get("http://server/").body(String::new())?).await?;
        let _sender = (fate == "kept").then_some(sender);
        let seen = match tokio::time::timeout(Duration::from_secs(3), server).await {
            Ok(ended) => ended?.map(|()| "pings")?,
            Err(_) => "no pings",
        };
        println!("sender {fate}, while_idle {while_idle}: {seen}");
    }
    Ok(())
}
END
seen=$(cargo run --quiet)
echo "$seen"
[ "$seen" = "$expected" ]
