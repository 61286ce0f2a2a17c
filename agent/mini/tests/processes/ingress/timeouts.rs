//! Tasks that are busy or quiet, and visitors who are slow.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::ingress::rig::{App, connect};
use crate::ingress::servers::Servers;

const BUSY: &str = "
import pathlib, time

def application(environ, start):
    if environ['PATH_INFO'] == '/busy':
        pathlib.Path('busy').touch()
        time.sleep(22)
    start('200 OK', [])
    return [str(len(environ['wsgi.input'].read())).encode()]
";

/// The call is quiet for longer than three pings would take.
const QUIET: &str = "
import concurrent.futures, grpc, os, sys, time

def stream(request, context):
    yield b'first'
    time.sleep(45)
    yield b'last'

if sys.argv[1] == 'server':
    server = grpc.server(concurrent.futures.ThreadPoolExecutor())
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler('a', {'b': grpc.unary_stream_rpc_method_handler(stream)})])
    server.add_insecure_port('127.0.0.1:' + os.environ['OWN'])
    server.start()
    server.wait_for_termination()
else:
    channel = grpc.insecure_channel('127.0.0.1:' + os.environ['PORT'], [('grpc.enable_http_proxy', 0)])
    print(b' '.join(channel.unary_stream('/a/b')(b'')).decode())
";

/// The cases share a test, because each mostly waits.
#[tokio::test]
async fn a_busy_or_quiet_task_is_not_dead() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    servers.write("busy.py", BUSY);
    servers.write("quiet.py", QUIET);
    let gunicorn = servers
        .start("gunicorn --log-level error --timeout 60 -b 127.0.0.1:$OWN busy")
        .await;
    let grpc = servers.start("/usr/bin/python3 quiet.py server").await;
    servers
        .serve(&[("host=busy", &gunicorn), ("protocol=h2c", &grpc)])
        .await;
    let upload = "curl -sSf -o /dev/null -H 'Host: busy' 127.0.0.1:$PORT/busy &
        until [ -e busy ]; do sleep 0.1; done
        head -c 20000000 /dev/zero | curl -sSf -H 'Host: busy' --data-binary @- 127.0.0.1:$PORT; wait $!";
    let answers = tokio::join!(
        servers.run(upload),
        servers.run("/usr/bin/python3 quiet.py client")
    );
    assert_eq!(answers, ("20000000".to_owned(), "first last".to_owned()));
}

#[tokio::test]
async fn slow_visitors_behind_a_trusted_proxy_are_not_one_attacker() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    let app = App::start("a").await;
    servers
        .serve(&[("trusted-proxies=127.0.0.1", &app.backend(true))])
        .await;
    let mut visitors = Vec::new();
    for number in 0..200 {
        let mut wire = connect(servers.port).await.unwrap();
        let head = format!(
            "POST /body HTTP/1.1\r\nhost: a\r\nx-forwarded-for: 192.0.2.{number}\r\ncontent-length: 2\r\n\r\na"
        );
        wire.send(head.as_bytes()).await.unwrap();
        visitors.push(wire);
    }
    app.has_requests(200).await;
    sleep(Duration::from_millis(500)).await;
    for mut wire in visitors {
        wire.send(b"b").await.unwrap();
        let head = wire.head().await.unwrap();
        assert_eq!(wire.body(&head).await.unwrap(), b"ab", "{head}");
    }
}

#[tokio::test]
async fn an_http2_response_that_is_not_read_is_ended_and_its_connection_stays() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    let app = App::start("a").await;
    servers.serve(&[("timeout=6s", &app.backend(true))]).await;
    let stream = TcpStream::connect(("127.0.0.1", servers.port))
        .await
        .unwrap();
    let mut client = hyper::client::conn::http2::Builder::new(TokioExecutor::new());
    client.initial_stream_window_size(2);
    let (mut sender, connection) = client.handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let mut get = async |path: &str| {
        let request = http::Request::get(format!("http://a{path}")).body(Empty::<Bytes>::new());
        sender
            .send_request(request.unwrap())
            .await
            .unwrap()
            .into_body()
    };
    app.release();
    let unread = get("/stream").await;
    app.is_disconnected().await;
    assert!(unread.collect().await.is_err());
    assert_eq!(get("/").await.collect().await.unwrap().to_bytes(), "a");
}
