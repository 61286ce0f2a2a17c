//! A visitor that stops reading or sending holds up nobody else.

use crate::ingress::rig::Ingress;
use crate::ingress::servers::Servers;

/// A server for the protocol in its argument. `/large` and upgraded connections never end, and
/// other requests get the port that they came from.
const SERVER: &str = r"
const read = require('fs').readFileSync, http2 = require('http2');
const options = { cert: read('site.pem'), key: read('site.key'), allowHTTP1: true, settings: { maxConcurrentStreams: 20 } };
const chunk = Buffer.alloc(65536);
const pour = to => { while (to.write(chunk)); to.once('drain', () => pour(to)); };
const create = { http1: require('http').createServer, h2c: http2.createServer }[process.argv[2]] ?? http2.createSecureServer;
create(options, (request, response) => {
  if (request.url == '/large') return pour(response);
  response.addTrailers({ 'grpc-status': '0' });
  request.resume().on('end', () => response.end(`${request.socket?.remotePort}\n`));
}).on('upgrade', (_, socket) => {
  socket.on('error', () => {}).write('HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n');
  pour(socket);
}).listen(process.env.OWN, '127.0.0.1', 4096);
";

/// Leaves so many requests of each kind unfinished. Meanwhile, curl must get its answers at another
/// address. Arguments: the number, and for how many rounds curl asks.
const VISITORS: &str = r"
const port = process.env.PORT, [count, rounds] = process.argv.slice(2), ignore = () => {};
const send = text => require('net').connect(port, '127.0.0.1').pause().on('error', ignore).write(text);
let session;
for (let number = 0; number < count; number++) {
  send('GET /large HTTP/1.1\r\nhost: a\r\n\r\n');
  send('POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\na');
  if (number < 5) send('GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n');
  if (number % 100 == 0) session = require('http2').connect(`http://127.0.0.1:${port}`).on('error', ignore);
  session.request({ ':path': '/large' }).on('error', ignore).pause();
  session.request({ ':method': 'POST', 'content-type': 'application/grpc' }).on('error', ignore).write('a');
}
require('child_process').exec(`set -e; for round in $(seq ${rounds}); do
  sleep 1
  for options in --http1.1 --http2-prior-knowledge '-d body'; do
    curl -sSf -m 60 --interface 127.0.0.2 $options 127.0.0.1:$PORT
  done
done`, error => { console.error(error); process.exit(error ? 1 : 0); });
";

/// Starts an ingress with little memory, whose visitors all meet on one thread.
async fn site(protocol: &str) -> Option<Servers> {
    let mut servers = Servers::new().await?;
    servers.ingress = Ingress::start_with(&["--threads", "1", "--memory", "256"]).await;
    servers.certificate();
    servers.write("server.js", SERVER);
    servers.write("visitors.js", VISITORS);
    let task = servers.start(&format!("node server.js {protocol}")).await;
    servers
        .serve(&[(&format!("protocol={protocol} timeout=10m"), &task)])
        .await;
    // The first request leaves a connection that later ones could share.
    servers.run("curl -sSf 127.0.0.1:$PORT").await;
    Some(servers)
}

#[tokio::test]
async fn a_slow_visitor_holds_up_only_itself_with_each_protocol() {
    for protocol in ["h2c", "h2", "http1", "https"] {
        let Some(servers) = site(protocol).await else {
            return;
        };
        // That is more than its share of connections and the task's limit on streams together.
        servers
            .run(&format!("node visitors.js 25 2 # {protocol}"))
            .await;
    }
}

#[tokio::test]
async fn an_http2_connection_to_a_task_is_used_again() {
    let Some(servers) = site("h2c").await else {
        return;
    };
    for options in ["--http1.1", "--http2-prior-knowledge -d body"] {
        let script = format!(
            "for n in $(seq 10); do curl -sSf {options} 127.0.0.1:$PORT; done >ports; sort -u ports"
        );
        let ports = servers.run(&script).await;
        assert!(ports.lines().count() < 5, "{options}: {ports}");
    }
}

#[testkit::settings(load = heavy)]
#[tokio::test]
async fn unread_responses_do_not_exhaust_the_memory() {
    let Some(servers) = site("http1").await else {
        return;
    };
    servers.run("node visitors.js 700 5").await;

    let pid = servers.ingress.pid();
    let script = format!("awk '/^VmHWM/ {{print $2}}' /proc/{pid}/status");
    let peak_kib: u64 = servers.run(&script).await.parse().expect("a number");
    assert!(peak_kib < 192 << 10, "{peak_kib} KiB");
}
