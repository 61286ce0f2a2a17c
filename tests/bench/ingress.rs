//! The ingress beside HAProxy, nginx and Caddy. Each has the first processor, an ECDSA certificate
//! and an access log. The backend and the client have the second.

use serde_json::json;
use tests::databases::set_up;
use tests::{Host, Running, eventually};

use crate::measure::{Count, percentile};
use crate::row::Bound::{AtLeast, AtMost};
use crate::row::{Bar, Row};

const ROUNDS: Count = Count(3);
const SECONDS: Count = Count(3);
const HANDSHAKES: Count = Count(2000);
const IDLE: Count = Count(10_000);
const NAMES: Count = Count(1000);

/// Proxy N listens on port 808N, and with TLS on 844N. Number 4 is ours again, with many names.
const PROXIES: [&str; 4] = ["mini", "HAProxy", "nginx", "Caddy"];

const NGINX: &str = "daemon off; master_process off; pid nginx.pid; events { worker_connections 12000; } http { keepalive_requests 100000000;";
const NGINX_PROXY: &str = "access_log nginx.log combined buffer=32k; upstream app { server 127.0.0.1:9000; keepalive 256; keepalive_requests 100000000; }
server { listen 8082; listen 8442 ssl; ssl_protocols TLSv1.3; ssl_certificate site.pem; ssl_certificate_key site.pem.key;
location / { proxy_pass http://app; proxy_http_version 1.1; proxy_set_header Connection ''; proxy_set_header X-Forwarded-For $remote_addr; } } }";
const HAPROXY: &str = "global\n maxconn 2000\n log stdout format raw local0\nlisten web\n mode http\n log global\n option httplog\n option forwardfor
 http-reuse always\n bind :8081\n bind :8441 ssl crt site.pem\n server app 127.0.0.1:9000\n";
const CADDY: &str = "{\nadmin off\nauto_https off\n}\n(app) {\nlog\nreverse_proxy 127.0.0.1:9000\n}\n:8083 {\nimport app\n}\n:8443 {\ntls site.pem site.pem.key\nimport app\n}\n";

/// A script that takes a port, a count and a PID, and prints the MB of that process while that many
/// connections idle.
const HOLD: &str = r#"import socket, ssl, sys
port, count, pid = map(int, sys.argv[1:]); context = ssl._create_unverified_context(); held = []
def ask(client): client.sendall(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n"); assert b" 200 " in client.recv(4096)
for number in range(count):
    plain = socket.create_connection(("127.0.0.1", port), source_address=(f"127.0.1.{1 + number % 250}", 0))
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    held.append(context.wrap_socket(plain)); ask(held[-1])
    if number % 2500 == 1250: list(map(ask, held))  # or they would time out
print(int(open(f"/proc/{pid}/statm").read().split()[1]) * 4096e-6); ask(held[0])"#;

fn start(host: &Host) -> Vec<Running> {
    host.script("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -out site.pem -keyout site.pem.key").ok();
    let app = "access_log off; server { listen 9000; return 200 hello; } }";
    for (name, text) in [
        ("app.conf", &*format!("{NGINX}{app}")),
        ("nginx.conf", &format!("{NGINX}{NGINX_PROXY}")),
        ("haproxy.conf", HAPROXY),
        ("Caddyfile", CADDY),
        ("hold.py", HOLD),
    ] {
        host.write_file(name, text);
    }
    let ours = |number| format!("0 mini-ingress --socket {number}.sock --log {number}.log");
    let commands = [
        &*ours(0),
        "0 haproxy -f haproxy.conf >haproxy.log",
        "0 nginx -p . -e stderr -c nginx.conf",
        &format!("0 {} run 2>caddy.log", set_up("acme caddy")),
        &ours(4),
        "1 nginx -p . -e stderr -c app.conf",
    ];
    let running = commands.map(|command| {
        host.spawn_script(&format!(
            "ulimit -n $(ulimit -Hn); HOME=$PWD exec taskset -c {command}"
        ))
    });
    configure(host, 0, 1);
    configure(host, 4, NAMES.get());
    eventually("all answer", || {
        (host
            .script("curl -kf --fail-early https://localhost:844[0-4]")
            .code
            == 0)
            .then_some(())
    });
    running.into()
}

fn configure(host: &Host, proxy: u16, count: usize) {
    let [certificate, key] = ["site.pem", "site.pem.key"]
        .map(|file| std::fs::read_to_string(host.path(file)).expect("a file"));
    let names = (1..count)
        .map(|number| format!("site{number}.test"))
        .chain(["localhost".to_owned()]);
    let backends = json!([{"id": "app", "address": "127.0.0.1:9000", "ready": true}]);
    let routes: Vec<_> = names.clone().map(|name| json!({"hosts": [name], "path_prefix": "/", "service": name, "backends": backends, "retries": 3, "timeout_ms": 60_000})).collect();
    let certificates: Vec<_> = names
        .map(|name| json!({"hosts": [name], "certificate_pem": certificate, "key_pem": key}))
        .collect();
    let listeners = json!([{"port": 8080 + proxy, "routes": routes}, {"port": 8440 + proxy, "routes": routes, "certificates": certificates}]);
    let config = json!({"version": 1, "listeners": listeners});
    let config = serde_json::from_value(config).expect("a configuration");
    let socket = host.path(format!("{proxy}.sock"));
    eventually("it runs", || socket.exists().then_some(()));
    let apply = async {
        let mut client = ::ingress::Client::connect(&socket)
            .await
            .expect("it answers");
        client.apply(&config).await.expect("it is configured");
    };
    // The client opens the ports.
    host.namespaces().enter(|| crate::cluster::block_on(apply));
}

/// Compares the ingress with an earlier build of it, whose directory is in `MINI_BENCH_BEFORE`.
pub(crate) fn beside_earlier_build() -> Vec<Row> {
    let Ok(before) = std::env::var("MINI_BENCH_BEFORE") else {
        eprintln!("bench: set MINI_BENCH_BEFORE to a directory with an earlier mini-ingress");
        return Vec::new();
    };
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    let running = start(&host);
    let earlier = host.spawn_script(&format!(
        "exec taskset -c 0 {before}/mini-ingress --socket 5.sock --log 5.log"
    ));
    configure(&host, 5, 1);
    let rate = "awk '/Non-2xx/ {exit 1} /^Requests.sec/ {print $2}'";
    let fresh = format!("h2load --h1 -c4 -n{HANDSHAKES} -H connection:close");
    let finished = "awk '/^finished/ {print $4}'";
    let works = [
        (
            "requests, plain",
            format!("wrk -t1 -c64 -d{SECONDS} http://localhost:808$((N * 5)) | {rate}"),
        ),
        (
            "requests, TLS",
            format!("wrk -t1 -c64 -d{SECONDS} https://localhost:844$((N * 5)) | {rate}"),
        ),
        (
            "requests, HTTP/2",
            format!("h2load -c8 -m8 -D{SECONDS} https://localhost:844$((N * 5)) | {finished}"),
        ),
        (
            "new TLS connections",
            format!("{fresh} https://localhost:844$((N * 5)) | {finished}"),
        ),
    ];
    let row = |(work, client): (&str, String)| {
        let rates = medians(&host, 2, &client);
        Row {
            work: work.to_owned(),
            rounds: format!("median of {ROUNDS}"),
            ours: rates[0],
            peer: Some(("earlier build", rates[1])),
            unit: "/s",
            // Interleaved rounds of one build differ by this much.
            bar: Bar::limit(AtLeast(0.7)).goal(AtLeast(0.9)),
        }
    };
    let mut rows = Vec::from(works.map(row));
    rows.push(processor_time(&host, &running[0], &earlier));
    rows
}

/// Compares the time that all threads of each build spend on a plain request, also in the kernel.
fn processor_time(host: &Host, ours: &Running, earlier: &Running) -> Row {
    let script = format!(
        r#"ticks() {{ awk '{{print $14 + $15}}' /proc/$(($1 ? {} : {}))/stat; }}
        before=$(ticks $1)
        requests=$(wrk -t1 -c64 -d{SECONDS} http://localhost:808$(($1 * 5)) | awk '/Non-2xx/ {{exit 1}} /requests in/ {{print $1}}')
        awk "BEGIN {{print ($(ticks $1) - $before) * 1e6 / $(getconf CLK_TCK) / $requests}}""#,
        earlier.pid(),
        ours.pid()
    );
    host.write_file("processor-time", script);
    let times = medians(host, 2, "sh -e processor-time $N");
    Row {
        work: "CPU time of a plain request".to_owned(),
        rounds: format!("median of {ROUNDS}"),
        ours: times[0],
        peer: Some(("earlier build", times[1])),
        unit: "µs",
        bar: Bar::limit(AtMost(1.1)).goal(AtMost(0.8)),
    }
}

/// Returns for each of the first `count` proxies the median of what a client prints. `$N` is the
/// proxy.
fn medians(host: &Host, count: usize, client: &str) -> Vec<f64> {
    let mut values = vec![Vec::new(); count];
    for proxy in (0..count).cycle().take(count * ROUNDS.get()) {
        values[proxy].push(number(
            host,
            &format!("N={proxy}; rm -f times; taskset -c 1 {client}"),
        ));
    }
    values
        .iter_mut()
        .map(|value| percentile(value, 0.5))
        .collect()
}

fn number(host: &Host, script: &str) -> f64 {
    host.script(script).ok().text().parse().expect(script)
}

pub(crate) fn speed() -> Vec<Row> {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    let _running = start(&host);
    let wrk = |count, rest: &str| {
        medians(
            &host,
            count,
            &format!(
                "wrk -t1 -c64 -d{SECONDS} {rest} | awk '/Non-2xx/ {{exit 1}} /^Requests.sec/ {{print $2}}'"
            ),
        )
    };
    let plain = wrk(4, "http://localhost:808$N");
    let tls = wrk(5, "https://localhost:844$N");
    // Unlike wrk, h2load resumes no sessions.
    let fresh = medians(
        &host,
        3,
        &format!(
            "h2load --h1 -c4 -n{HANDSHAKES} -H connection:close https://localhost:844$N | awk '/^finished/ {{print $4}}'"
        ),
    );
    let paced = format!(
        "h2load --h1 -c64 -n{:.0} --rps {} --log-file times http://localhost:808$N >&2",
        plain[1] / 2.0 * SECONDS.get() as f64,
        plain[1] / 2.0 / 64.0
    );
    let p99 = medians(
        &host,
        2,
        &format!(
            "{paced}; cut -f3 times | sort -n | awk '{{all[NR] = $1}} END {{print all[int(NR * 0.99)] / 1000}}'"
        ),
    );
    let best = |rates: &[f64]| {
        if rates[1] > rates[2] {
            (1, rates[1])
        } else {
            (2, rates[2])
        }
    };
    let rows = [
        (
            "requests, plain",
            plain[0],
            best(&plain),
            "/s",
            Bar::limit(AtLeast(0.65)).goal(AtLeast(1.1)),
        ),
        (
            "requests, plain",
            plain[0],
            (3, plain[3]),
            "/s",
            Bar::limit(AtLeast(3.0)),
        ),
        (
            "requests, TLS",
            tls[0],
            best(&tls),
            "/s",
            Bar::limit(AtLeast(0.8)).goal(AtLeast(1.1)),
        ),
        (
            "requests, TLS",
            tls[0],
            (3, tls[3]),
            "/s",
            Bar::limit(AtLeast(3.0)),
        ),
        (
            "new TLS connections",
            fresh[0],
            best(&fresh),
            "/s",
            Bar::limit(AtLeast(0.7)).goal(AtLeast(1.1)),
        ),
        (
            "p99 at half of HAProxy's rate",
            p99[0],
            (1, p99[1]),
            "ms",
            Bar::limit(AtMost(1.5)).goal(AtMost(1.0)),
        ),
        (
            &format!("requests with {NAMES} names and certificates"),
            tls[4],
            (0, tls[0]),
            "/s",
            Bar::limit(AtLeast(0.7)).goal(AtLeast(0.95)),
        ),
    ];
    rows.map(|(work, ours, (peer, theirs), unit, bar)| Row {
        work: work.to_owned(),
        rounds: ROUNDS.to_string(),
        ours,
        peer: Some((PROXIES[peer], theirs)),
        unit,
        bar,
    })
    .into()
}

pub(crate) fn memory() -> Vec<Row> {
    let mut host = Host::start().expect("root");
    host.allow_leaks();
    let running = start(&host);
    let [ours, theirs] = [0, 2].map(|index| {
        number(
            &host,
            &format!(
                "ulimit -n $(ulimit -Hn); python3 hold.py 844{index} {IDLE} {}",
                running[index].pid()
            ),
        )
    });
    vec![Row {
        work: format!("memory with {IDLE} idle TLS connections"),
        rounds: 1.to_string(),
        ours,
        peer: Some((PROXIES[2], theirs)),
        unit: "MB",
        bar: Bar::limit(AtMost(1.0)),
    }]
}
