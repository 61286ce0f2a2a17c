//! Sends random requests through our ingress, Caddy and nginx, to a task that answers oddly, slowly
//! or not at all, and compares what the task and the client have received.
//!
//! Where both peers agree and we don't, docs/reference/proxy-differences.md must have a row for it.
//! `MINI_PROXY_CASES=0..2000` chooses the seeds.

mod case;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::ingress::rig::Wire;
use crate::ingress::servers::{Servers, set_up};
use case::{Case, Pace};

const TABLE: &str = include_str!("../../../../../../docs/reference/proxy-differences.md");

const AT_ONCE: usize = 16;

/// The headers that each proxy sets for itself.
const OWN_HEADERS: [&str; 6] = [
    "connection",
    "transfer-encoding",
    "content-length",
    "date",
    "server",
    "expect",
];

/// What was received, such as `client status` or `task header cookie`.
type Facts = BTreeMap<String, String>;

/// What the task has received, by the seed of the case.
type Received = Arc<Mutex<BTreeMap<u64, Facts>>>;

/// A proxy with a task of its own.
#[derive(Clone)]
struct Proxy {
    port: u16,
    received: Received,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Caddy and nginx: make differential PROXIES=1"]
async fn requests_that_work_behind_caddy_and_nginx_work_behind_the_ingress() {
    let seeds = std::env::var("MINI_PROXY_CASES").unwrap_or("0..2000".to_owned());
    let (first, end) = seeds.split_once("..").expect("FIRST..END");
    let seeds: Vec<u64> = (first.parse().expect("a seed")..end.parse().expect("a seed")).collect();
    let mut servers = Servers::new().await.expect("root");
    let proxies = start(&mut servers).await;
    let mut running = JoinSet::new();
    for some in seeds.chunks(seeds.len().div_ceil(AT_ONCE)) {
        let some = some.to_vec();
        let proxies = proxies.clone();
        running.spawn(async move {
            let mut found = Vec::new();
            for seed in some {
                found.extend(
                    compare(&proxies, seed)
                        .await
                        .into_iter()
                        .map(|text| (seed, text)),
                );
            }
            found
        });
    }
    let mut explained: BTreeMap<&str, usize> = BTreeMap::new();
    let mut unexplained = 0;
    for (seed, difference) in running.join_all().await.concat() {
        if let Some(row) = row_for(&difference) {
            *explained.entry(row).or_default() += 1;
        } else {
            unexplained += 1;
            println!("case {seed}: {difference:.700}");
        }
    }
    let arrived = proxies[0].received.lock().unwrap().len();
    println!(
        "{} cases, of which {arrived} reached our task. Intended differences: {explained:#?}",
        seeds.len()
    );
    assert_eq!(unexplained, 0);
}

/// Starts our ingress, Caddy and nginx.
async fn start(servers: &mut Servers) -> [Proxy; 3] {
    let (task, received) = start_task().await;
    let backend = ingress::Backend {
        names: Default::default(),
        role: Default::default(),
        id: "a".to_owned(),
        address: task,
        ready: true,
        tier: 0,
    };
    servers.serve(&[("timeout=3s", &backend)]).await;
    let ours = Proxy {
        port: servers.port,
        received,
    };

    let (task, received) = start_task().await;
    let transport = "transport http {\nresponse_header_timeout 3s\n}";
    let site = format!(":{{$OWN}} {{\nreverse_proxy {task} {{\n{transport}\n}}\n}}");
    servers.write(
        "Caddyfile",
        &format!("{{\nadmin off\nauto_https off\n}}\n{site}\n"),
    );
    let caddy = servers
        .start(&format!("{} run 2>log", set_up("acme caddy")))
        .await;
    let caddy = Proxy {
        port: caddy.address.port(),
        received,
    };

    // Its buffers are enlarged, as its users do when they hit them.
    let (task, received) = start_task().await;
    servers.write(
        "template",
        &format!(
            "daemon off; master_process off; pid pid; events {{}}
            http {{
                access_log off; client_max_body_size 0; client_body_temp_path temp; proxy_temp_path temp;
                fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
                proxy_buffer_size 16k; proxy_buffers 8 16k; proxy_read_timeout 3s; proxy_http_version 1.1;
                proxy_set_header Host $http_host;
                server {{ listen 127.0.0.1:OWN; location / {{ proxy_pass http://{task}; }} }}
            }}"
        ),
    );
    let nginx = format!("{}/usr/sbin/nginx", set_up("debian bookworm nginx nginx"));
    let script = format!(
        "sh -c 'sed s/OWN/$OWN/ template >nginx.conf; exec {nginx} -p . -e errors -c nginx.conf'"
    );
    let nginx = Proxy {
        port: servers.start(&script).await.address.port(),
        received,
    };
    [ours, caddy, nginx]
}

/// Returns the differences of a case, each as `FACT: OURS / THEIRS; REQUEST; RESPONSE`.
async fn compare([ours, caddy, nginx]: &[Proxy; 3], seed: u64) -> Vec<String> {
    let case = Case::of(seed);
    let (ours, caddy, mut nginx) = tokio::join!(
        ours.send(&case, seed),
        caddy.send(&case, seed),
        nginx.send(&case, seed)
    );
    let mut names: Vec<String> = ours.keys().chain(caddy.keys()).cloned().collect();
    names.sort();
    names.dedup();
    // With another status, the rest differs too.
    if ours.get("client status") != caddy.get("client status")
        || ours.get("client status") != nginx.get("client status")
    {
        names = vec!["client status".to_owned()];
    }
    let head = |message: &[u8]| {
        let text = String::from_utf8_lossy(message);
        format!(
            "{:?}",
            text.rsplit_once("HTTP/1")
                .and_then(|(before, rest)| Some(before.len() + 6 + rest.find("\r\n\r\n")?))
                .map_or(&*text, |end| &text[..end])
        )
    };
    let mut differences = Vec::new();
    for name in names {
        let theirs = nginx.remove(&name);
        if caddy.get(&name) == theirs.as_ref() && ours.get(&name) != theirs.as_ref() {
            let show = |value: Option<&String>| value.cloned().unwrap_or("none".to_owned());
            let ours = show(ours.get(&name));
            let theirs = show(theirs.as_ref());
            let request = head(&case.request);
            let response = head(&case.response);
            differences.push(format!(
                "{name}: {ours:.80} / {theirs:.80}; {request}; {:?} {response}",
                case.pace
            ));
        }
    }
    differences
}

/// Returns the first cell of the row that has a pattern for a difference.
fn row_for(difference: &str) -> Option<&'static str> {
    let matches = |pattern: &str| {
        let mut parts = pattern.split('*');
        let rest = difference.strip_prefix(parts.next().unwrap_or_default());
        parts
            .fold(rest, |rest, part| Some(rest?.split_once(part)?.1))
            .is_some()
    };
    let mut rows = TABLE.lines().filter(|line| line.starts_with('|'));
    let row = rows.find(|row| {
        let mut comments = row.split("<!-- ").skip(1);
        comments.any(|comment| comment.split(" -->").next().is_some_and(matches))
    })?;
    row.split('|').nth(1).map(str::trim)
}

impl Proxy {
    async fn send(&self, case: &Case, seed: u64) -> Facts {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))
            .await
            .expect("a connection");
        let (mut input, mut output) = stream.split();
        let mut bytes = Vec::new();
        // A proxy that refuses a request may not read all of it.
        let exchange = async {
            tokio::join!(
                output.write_all(&case.request),
                input.read_to_end(&mut bytes)
            )
        };
        let _ = timeout(testkit::wait::timeout(), exchange)
            .await
            .expect("the proxy closes the connection");
        let mut facts = self
            .received
            .lock()
            .unwrap()
            .get(&seed)
            .cloned()
            .unwrap_or_default();
        facts.extend(read_response(&bytes, case.is_head));
        facts
    }
}

fn read_response(bytes: &[u8], is_head: bool) -> Facts {
    let text = String::from_utf8_lossy(bytes);
    let mut facts = Facts::new();
    let mut rest = &*text;
    while let Some((head, body)) = rest.split_once("\r\n\r\n") {
        let status = head.split([' ', '\r']).nth(1).unwrap_or_default();
        if status.starts_with('1') {
            if status != "100" {
                facts.insert("client interim".to_owned(), status.to_owned());
            }
            rest = body;
            continue;
        }
        facts.insert("client status".to_owned(), status.to_owned());
        // Each proxy has its own pages for errors.
        if ["400", "502", "504"].contains(&status) {
            break;
        }
        facts.extend(read_headers("client", head));
        let lower = head.to_ascii_lowercase();
        let length = lower
            .lines()
            .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let body = if is_head || ["204", "304"].contains(&status) {
            facts.extend(
                length.map(|length: usize| ("client length".to_owned(), length.to_string())),
            );
            Some(body.to_owned())
        } else if lower.contains("transfer-encoding: chunked") {
            without_chunks(body)
        } else {
            length
                .is_none_or(|length| length == body.len())
                .then(|| body.to_owned())
        };
        facts.insert(
            "client body".to_owned(),
            body.map_or("incomplete".to_owned(), |body| summary(body.as_bytes())),
        );
        break;
    }
    facts
}

fn without_chunks(mut rest: &str) -> Option<String> {
    let mut body = String::new();
    loop {
        let (size, after) = rest.split_once("\r\n")?;
        let (chunk, after) = after.split_at_checked(usize::from_str_radix(size, 16).ok()?)?;
        if chunk.is_empty() {
            return Some(body);
        }
        body += chunk;
        rest = after.strip_prefix("\r\n")?;
    }
}

/// Returns the headers of a message. Lines with one name are joined, as HTTP allows.
fn read_headers(receiver: &str, head: &str) -> Facts {
    let mut facts = Facts::new();
    for (name, value) in head.lines().skip(1).filter_map(|line| line.split_once(':')) {
        let lower = name.to_ascii_lowercase();
        if OWN_HEADERS.contains(&&*lower) {
            continue;
        }
        let separator = if lower == "cookie" { "; " } else { ", " };
        let joined = facts.entry(format!("{receiver} header {lower}"));
        joined
            .and_modify(|values| *values += separator)
            .or_default()
            .push_str(value.trim());
        facts.insert(
            format!("{receiver} header {lower} is spelled"),
            name.to_owned(),
        );
    }
    facts
}

fn summary(body: &[u8]) -> String {
    let mut hasher = DefaultHasher::new();
    body.hash(&mut hasher);
    format!("{} bytes, {:x}", body.len(), hasher.finish())
}

async fn start_task() -> (std::net::SocketAddr, Received) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let received = Received::default();
    let shared = received.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(Wire::new(stream), shared.clone()));
        }
    });
    (address, received)
}

async fn answer(mut wire: Wire, received: Received) -> Option<()> {
    let head = wire.head().await?;
    let mut facts = read_headers("task", &head);
    let seed = facts.get("task header x-case")?.parse().ok()?;
    let line = head.lines().next()?.rsplit_once(' ')?.0;
    facts.insert("task request".to_owned(), line.to_owned());
    facts.insert("task body".to_owned(), summary(&wire.body(&head).await?));
    received.lock().unwrap().entry(seed).or_insert(facts);
    let case = Case::of(seed);
    match case.pace {
        Pace::AtOnce => wire.send(&case.response).await,
        Pace::Pauses(place, pause) => {
            let (first, rest) = case.response.split_at(place.min(case.response.len()));
            wire.send(first).await?;
            sleep(pause).await;
            wire.send(rest).await
        }
        Pace::Never => wire.closed(Duration::MAX).await.then_some(()),
    }
}
