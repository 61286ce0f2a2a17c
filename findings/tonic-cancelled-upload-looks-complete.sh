#!/bin/sh
# tonic 0.14.9 on hyper 1.12.0, server: a client's stream that is reset with CANCEL or NO_ERROR ends with `Ok(None)`, exactly like a
# complete one. Only other resets and a closed connection are errors.
#
# So a handler of a client-streaming call can't tell an abandoned upload from a finished one, unless the messages mark their own end.
#
# Output seen:
expected='END_STREAM: Ok(None)
RST_STREAM CANCEL: Ok(None)
RST_STREAM NO_ERROR: Ok(None)
RST_STREAM INTERNAL_ERROR: Err(Internal)
connection closed: Err(Unknown)'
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
h2 = "=0.4.20"
hyper = { version = "=1.12.0", features = ["server", "http2"] }
hyper-util = { version = "=0.1.21", features = ["tokio"] }
tokio = { version = "=1.54.1", features = ["rt", "sync", "io-util", "macros"] }
tonic = { version = "=0.14.9", default-features = false, features = ["server"] }
tonic-prost = "=0.14.9"
END
cat >src/main.rs <<'END'
use hyper::{Request, Response, body::Incoming, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tonic::{Streaming, codec::Codec};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    for ending in ["END_STREAM", "RST_STREAM CANCEL", "RST_STREAM NO_ERROR", "RST_STREAM INTERNAL_ERROR", "connection closed"] {
        let (client, server) = tokio::io::duplex(4096);
        let (bodies, mut body) = tokio::sync::mpsc::unbounded_channel();
        let service = service_fn(move |request: Request<Incoming>| {
            bodies.send(request.into_body()).unwrap();
            std::future::pending::<Result<Response<String>, String>>()
        });
        tokio::spawn(hyper::server::conn::http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(server), service));
        let (mut sender, connection) = h2::client::handshake(client).await?;
        let connection = tokio::spawn(connection);
        let (_response, mut upload) = sender.send_request(Request::post("http://server/Service/Upload").body(())?, false)?;
        // One empty gRPC message.
        upload.send_data(vec![0; 5].into(), false)?;

        let decoder = tonic_prost::ProstCodec::<(), ()>::default().decoder();
        let mut messages = Streaming::new_request(decoder, body.recv().await.unwrap(), None, None);
        assert_eq!(messages.message().await?, Some(()));
        match ending {
            "END_STREAM" => upload.send_data(Vec::new().into(), true)?,
            "RST_STREAM CANCEL" => upload.send_reset(h2::Reason::CANCEL),
            "RST_STREAM NO_ERROR" => upload.send_reset(h2::Reason::NO_ERROR),
            "RST_STREAM INTERNAL_ERROR" => upload.send_reset(h2::Reason::INTERNAL_ERROR),
            _ => connection.abort(),
        }
        println!("{ending}: {:?}", messages.message().await.map_err(|status| status.code()));
    }
    Ok(())
}
END
seen=$(cargo run --quiet)
echo "$seen"
[ "$seen" = "$expected" ]
