//! How clients are affected by updates, dead backends, and external changes to the kernel.

use network::conntrack::{self, FlowFilter};
use testkit::wait;

use super::*;

#[test]
fn a_draining_backend_keeps_its_connections() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let (three, _) = cluster.endpoint(3, "three", "front");
    let _echoes = [Echo::start(&one, "one", 80), Echo::start(&two, "two", 80)];
    cluster.web(&[("one", 1, &a1, true)]);
    let outside = "192.0.2.3:8080";
    let address = a1.parse().unwrap();
    let mut kept = dial(&cluster.client, outside, wait::timeout()).unwrap();
    let mut within = dial(&three, "10.20.0.9:80", wait::timeout()).unwrap();
    assert!(say(&mut kept).is_ok() && say(&mut within).is_ok());
    assert_eq!(
        cluster.on(1, |_, _| open_flows(&[address].into()).unwrap()),
        2
    );

    // Readiness of both backends, and which get new connections.
    for (ready, expected) in [
        ((true, true), "one two"),
        ((false, true), "two"),
        ((false, false), "one two"),
        ((true, false), "one"),
        ((false, true), "two"),
    ] {
        cluster.web(&[("one", 1, &a1, ready.0), ("two", 2, &a2, ready.1)]);
        for number in 1..=3 {
            let to = format!("192.0.2.{number}:8080");
            assert_eq!(
                ask_names(&cluster.client, &to).join(" "),
                expected,
                "{ready:?} {number}"
            );
        }
        assert_eq!(
            ask_names(&three, "10.20.0.9:80").join(" "),
            expected,
            "{ready:?}"
        );
        assert_eq!(
            say(&mut kept).unwrap(),
            format!("one {CLIENT}"),
            "{ready:?}"
        );
        assert!(say(&mut within).unwrap().starts_with("one "), "{ready:?}");
    }
    drop((kept, within));
    let mut wait = testkit::Wait::start();
    while cluster.on(1, |_, _| open_flows(&[address].into()).unwrap()) > 0 {
        assert!(wait.pause());
    }

    // A client that connects during a gap reaches the next backend.
    cluster.web(&[]);
    let client = cluster.client.try_clone().unwrap();
    let early = std::thread::spawn(move || dial(&client, "192.0.2.3:8080", wait::timeout()));
    std::thread::sleep(Duration::from_millis(200));
    cluster.web(&[("two", 2, &a2, true)]);
    assert_eq!(
        say(&mut early.join().unwrap().unwrap()).unwrap(),
        format!("two {CLIENT}")
    );
    // After a longer outage, clients are refused.
    cluster.nobody_for_a_while();
    let refused = |from: &OwnedFd, to: &str| {
        let error = dial(from, to, wait::timeout()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionRefused, "{to}");
    };
    for number in 1..=3 {
        refused(&cluster.client, &format!("192.0.2.{number}:8080"));
        refused(cluster.host(number), "127.0.0.1:8080");
        refused(cluster.host(number), "10.20.0.9:80");
    }
    refused(&three, "10.20.0.9:80");
    refused(&three, "192.0.2.3:8080");
    let udp = |from: &OwnedFd, to: &str| {
        inside(from, || {
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            socket.set_read_timeout(Some(SILENCE_TIMEOUT)).unwrap();
            socket.connect(to).unwrap();
            socket.send(b"?").unwrap();
            socket.recv(&mut [0; 9]).unwrap_err().kind()
        })
    };
    assert_eq!(
        udp(&cluster.client, "192.0.2.3:8053"),
        ErrorKind::ConnectionRefused
    );
    assert_eq!(udp(&three, "10.20.0.9:53"), ErrorKind::ConnectionRefused);
    cluster.end(&["one", "two", "three"]);
}

/// One client's results.
#[derive(Default)]
struct Answers {
    answered: usize,
    /// The longest that it waited for an answer.
    worst: Duration,
    failed: Vec<String>,
}

/// Clients that ask until they are told to stop: what they were answered, and what went wrong.
struct Load {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Answers>>,
}

impl Load {
    /// A client with a new connection for each question at each address, and one that keeps its
    /// connection.
    fn start(netns: &OwnedFd, targets: &[&str], keep: bool) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let threads = targets.iter().flat_map(|to| {
            let kinds: &[bool] = if keep { &[false, true] } else { &[false] };
            kinds.iter().map(|kept| {
                let netns = netns.try_clone().unwrap();
                let to = (*to).to_owned();
                let stop = Arc::clone(&stop);
                let kept = *kept;
                std::thread::spawn(move || inside(&netns, || ask_until(&to, kept, &stop)))
            })
        });
        let threads = threads.collect();
        Load { stop, threads }
    }

    /// The number of answered requests, and the errors of the others.
    fn end(self) -> (usize, Vec<String>) {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = Answers::default();
        for thread in self.threads {
            let answers = thread.join().unwrap();
            all.answered += answers.answered;
            all.worst = all.worst.max(answers.worst);
            all.failed.extend(answers.failed);
        }
        println!(
            "{} answered, the last after {:?}; {} not",
            all.answered,
            all.worst,
            all.failed.len()
        );
        (all.answered, all.failed)
    }
}

fn ask_until(to: &str, kept: bool, stop: &AtomicBool) -> Answers {
    let max_wait = Duration::from_secs(5);
    let open = || {
        let stream = TcpStream::connect_timeout(&to.parse().unwrap(), max_wait)?;
        stream.set_read_timeout(Some(max_wait))?;
        io::Result::Ok(stream)
    };
    let mut all = Answers::default();
    let mut stream = None;
    while !stop.load(Ordering::Relaxed) {
        let started = Instant::now();
        let opened = match stream.take() {
            Some(stream) => Ok(stream),
            None => open(),
        };
        match opened.and_then(|mut stream| say(&mut stream).map(|_| stream)) {
            Ok(open) => {
                all.answered += 1;
                all.worst = all.worst.max(started.elapsed());
                stream = kept.then_some(open);
            }
            Err(error) => all.failed.push(format!("{to} {kept}: {error}")),
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    all
}

#[test]
fn changes_lose_nothing() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let names = ["one", "two", "three"];
    let endpoints: Vec<(OwnedFd, String)> = (1..=3)
        .map(|number| cluster.endpoint(number, names[number as usize - 1], "front"))
        .collect();
    let _echoes: Vec<Echo> = endpoints
        .iter()
        .zip(names)
        .map(|((netns, _), name)| Echo::start(netns, name, 80))
        .collect();
    let backends = |ready: [bool; 3]| {
        let backends = (0..3).map(|i| (names[i], i as u32 + 1, endpoints[i].1.as_str(), ready[i]));
        backends.collect::<Vec<_>>()
    };
    cluster.web(&backends([true; 3]));
    let load = Load::start(
        &cluster.client,
        &["192.0.2.1:8080", "192.0.2.2:8080", "192.0.2.3:8080"],
        true,
    );
    let within = Load::start(&endpoints[0].0, &["10.20.0.9:80"], true);
    for round in 0..300 {
        let ready = [
            [true, true, false],
            [false, true, true],
            [true, false, true],
            [false, false, true],
            [true; 3],
        ];
        cluster.web(&backends(ready[round % 5]));
    }
    for load in [load, within] {
        let (answered, failed) = load.end();
        assert_eq!(failed, Vec::<String>::new());
        assert!(answered > 100, "{answered}");
    }
    cluster.end(&names);
}

#[test]
fn a_death_refuses_nobody() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let dying = Echo::start(&one, "one", 80);
    let _echo = Echo::start(&two, "two", 80);
    cluster.web(&[("one", 1, &a1, true), ("two", 2, &a2, true)]);
    let targets = ["192.0.2.1:8080", "192.0.2.2:8080", "192.0.2.3:8080"];
    let load = Load::start(&cluster.client, &targets, false);
    let within = Load::start(&two, &["10.20.0.9:80"], false);
    let own = Load::start(cluster.host(1), &["127.0.0.1:8080"], false);
    std::thread::sleep(Duration::from_millis(200));
    drop(dying);
    // Its own host is told first, the others when the managers have heard.
    std::thread::sleep(Duration::from_millis(100));
    cluster.on(1, |plane, _| plane.withdraw("one").unwrap());
    assert_eq!(ask_names(&cluster.client, "192.0.2.1:8080"), ["two"]);
    let stale = cluster.seen_by(1);
    cluster.on(1, |plane, _| plane.program(&stale).unwrap());
    assert_eq!(ask_names(&cluster.client, "192.0.2.1:8080"), ["two"]);
    // Hosts with stale state still send there and aren't refused, whether the namespace exists or
    // not.
    let stale = |cluster: &Cluster| {
        for _ in 0..ASKED {
            match dial(&cluster.client, "192.0.2.2:8080", Duration::from_millis(50)) {
                Ok(_) => {}
                Err(error) => assert_eq!(error.kind(), ErrorKind::TimedOut, "{error}"),
            }
        }
    };
    stale(&cluster);
    cluster.on(1, |_, networks| networks.disconnect("one").unwrap());
    drop(one);
    stale(&cluster);
    cluster.web(&[("two", 2, &a2, true)]);
    std::thread::sleep(Duration::from_millis(1500));
    // The address is not reused at once.
    let (three, a3) = cluster.endpoint(1, "three", "front");
    assert_ne!(a3, a1);
    for load in [load, within, own] {
        let (_, mut failed) = load.end();
        // Requests in flight are lost with the backend, but none is refused.
        failed.retain(|error| error.contains("refused") || error.contains("timed out"));
        assert_eq!(failed, Vec::<String>::new());
    }
    // Later, a port without a listener is refused as usual.
    let mut wait = testkit::Wait::start();
    loop {
        match dial(&three, &format!("{a2}:81"), SILENCE_TIMEOUT) {
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => break,
            other => assert!(wait.pause(), "{other:?}"),
        }
    }
    cluster.end(&["two", "three"]);
}

#[test]
fn connections_to_a_host_that_seemed_dead_stay_open() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let _echoes = [Echo::start(&one, "one", 80), Echo::start(&two, "two", 80)];
    let both = [("one", 1, a1.as_str(), true), ("two", 2, &a2, true)];
    cluster.web(&both[..1]);
    // Through the host itself and through others.
    let mut kept: Vec<TcpStream> = (1..=3)
        .map(|number| {
            dial(
                &cluster.client,
                &format!("192.0.2.{number}:8080"),
                wait::timeout(),
            )
            .unwrap()
        })
        .collect();
    let mut stay = |what: &str| {
        for stream in &mut kept {
            assert_eq!(say(stream).unwrap(), format!("one {CLIENT}"), "{what}");
        }
    };
    stay("before");
    cluster.web(&both[1..]);
    assert_eq!(ask_names(&cluster.client, "192.0.2.3:8080"), ["two"]);
    stay("while it is taken for dead");
    cluster.web(&both);
    std::thread::sleep(Duration::from_millis(2100));
    for number in 1..=3 {
        cluster.on(number, |plane, _| plane.resync().unwrap());
    }
    stay("it is back");
    // Its daemon is silent, but its kernel answers: connections stay.
    cluster.fabric.silent = [1].into();
    cluster.web(&both[1..]);
    std::thread::sleep(Duration::from_millis(2100));
    let others_look = |cluster: &mut Cluster| {
        for number in 2..=3 {
            cluster.on(number, |plane, _| plane.resync().unwrap());
        }
    };
    others_look(&mut cluster);
    stay("its daemon is gone");
    // An unreachable host is given up.
    assert!(sh(cluster.host(1), "ip link set eth0 down"));
    others_look(&mut cluster);
    for stream in &mut kept {
        stream.set_read_timeout(Some(SILENCE_TIMEOUT)).unwrap();
        assert!(say(stream).is_err());
    }
    cluster.end(&["one", "two"]);
}

#[test]
fn a_task_that_has_ended_still_answers_who_is_connected() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    // The first one stands for a network that outlasts its task.
    let _echoes = [Echo::start(&one, "one", 80), Echo::start(&two, "two", 80)];
    cluster.web(&[("one", 1, &a1, true)]);
    let mut kept: Vec<TcpStream> = (1..=3)
        .map(|number| {
            dial(
                &cluster.client,
                &format!("192.0.2.{number}:8080"),
                wait::timeout(),
            )
            .unwrap()
        })
        .collect();
    let mut answered = |when: &str| {
        for stream in &mut kept {
            assert_eq!(say(stream).unwrap(), format!("one {CLIENT}"), "{when}");
        }
    };
    answered("before");
    // Its own host knows first, the others when the managers have told them.
    cluster.on(1, |plane, _| plane.withdraw("one").unwrap());
    cluster.web(&[("two", 2, &a2, true)]);
    std::thread::sleep(Duration::from_millis(2100));
    for number in 1..=3 {
        cluster.on(number, |plane, _| plane.resync().unwrap());
        let to = format!("192.0.2.{number}:8080");
        assert_eq!(ask_names(&cluster.client, &to), ["two"], "{number}");
    }
    answered("after its end");
    cluster.end(&["one", "two"]);
}

#[test]
fn a_port_that_is_used_again_is_not_taken_for_what_it_was() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let _servers = [Server::udp(&one, "one", 53), Server::udp(&two, "two", 53)];
    let socket = inside(&cluster.client, || {
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.connect("192.0.2.3:8053").unwrap();
        socket.set_read_timeout(Some(wait::timeout())).unwrap();
        socket
    });
    let ask = || {
        let mut buffer = [0; 100];
        socket.send(b"?").unwrap();
        let length = socket.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    };
    cluster.web(&[("one", 1, &a1, true)]);
    assert_eq!(ask(), format!("one {CLIENT}"));
    cluster.web(&[("one", 1, &a1, false), ("two", 2, &a2, true)]);
    let before = [a1.parse().unwrap()].into();
    cluster.on(3, |_, _| {
        // During the scan, this flow ends and its client port starts a new one.
        let again = |_: &conntrack::Flow| {
            conntrack::forget(FlowFilter::AnsweredBy(&before), |_| true).unwrap();
            assert_eq!(ask(), format!("two {CLIENT}"));
            true
        };
        conntrack::forget(FlowFilter::AnsweredBy(&before), again).unwrap();
        let flows =
            |addresses| conntrack::count(FlowFilter::AnsweredBy(addresses), |_| true).unwrap();
        assert_eq!(
            (flows(&before), flows(&[a2.parse().unwrap()].into())),
            (0, 1)
        );
    });
    cluster.end(&["one", "two"]);
}

#[test]
fn a_flushed_table_is_repaired() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let _server = Server::tcp(&one, "one", 80);
    cluster.web(&[("one", 1, &a1, true)]);
    let answer = |cluster: &Cluster| ask_tcp(&cluster.client, "192.0.2.2:8080", SILENCE_TIMEOUT);
    assert_eq!(answer(&cluster), Some(format!("one {CLIENT}")));
    assert_eq!(
        cluster.on(2, |plane, _| plane.resync().unwrap()),
        Vec::<String>::new()
    );

    for (damage, warning) in [
        ("nft flush ruleset", true),
        ("nft delete table ip mini-cluster", true),
        ("nft flush map ip mini-cluster targets", true),
        ("nft insert rule ip mini-cluster guard drop", true),
        (
            "nft flush chain ip mini-cluster guard; nft add rule ip mini-cluster guard drop",
            true,
        ),
        ("ip link delete mini-vx", false),
        ("ip route flush dev mini-vx", false),
    ] {
        assert!(sh(cluster.host(2), damage), "{damage}");
        assert_eq!(answer(&cluster), None, "{damage}");
        let warnings = cluster.on(2, |plane, _| plane.resync().unwrap());
        assert_eq!(
            warnings.iter().any(|w| w.contains("mini-cluster")),
            warning,
            "{damage}: {warnings:?}"
        );
        assert_eq!(answer(&cluster), Some(format!("one {CLIENT}")), "{damage}");
        assert_eq!(
            cluster.on(2, |plane, _| plane.resync().unwrap()),
            Vec::<String>::new()
        );
    }

    // A change after undetected damage rewrites the whole table.
    assert!(sh(cluster.host(2), "nft flush ruleset"));
    cluster.web(&[]);
    cluster.web(&[("one", 1, &a1, true)]);
    assert_eq!(answer(&cluster), Some(format!("one {CLIENT}")));

    // The table that limits forwarding was flushed too.
    cluster.on(2, |plane, _| plane.resync().unwrap());

    // A restart changes nothing, unless something is missing.
    let fabric = cluster.seen_by(2);
    let generation =
        |cluster: &mut Cluster| cluster.on(2, |_, _| Nft::open().unwrap().generation().unwrap());
    let before = generation(&mut cluster);
    cluster.on(2, |plane, networks| {
        *plane = Dataplane::open(networks, KEY).unwrap();
        assert_eq!(plane.program(&fabric).unwrap(), Vec::<String>::new());
    });
    assert_eq!(generation(&mut cluster), before);
    assert!(sh(cluster.host(2), "nft flush ruleset"));
    cluster.on(2, |plane, networks| {
        *plane = Dataplane::open(networks, KEY).unwrap()
    });
    assert_eq!(answer(&cluster), Some(format!("one {CLIENT}")));

    // A foreign firewall is opened for the fabric as soon as it is detected, on the other host too.
    let drops = "nft 'add table ip filter; add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }; add chain ip filter INPUT { type filter hook input priority 0; policy drop; }'";
    for host in [1, 2] {
        assert!(sh(cluster.host(host), drops));
    }
    assert_eq!(answer(&cluster), None);
    for host in [1, 2] {
        let warnings = cluster.on(host, |plane, _| plane.resync().unwrap());
        assert_eq!(warnings, Vec::<String>::new());
    }
    assert_eq!(answer(&cluster), Some(format!("one {CLIENT}")));
    cluster.end(&["one"]);
}

#[test]
fn udp_clients_follow() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let (two, a2) = cluster.endpoint(2, "two", "front");
    let _servers = [Server::udp(&one, "one", 53), Server::udp(&two, "two", 53)];
    let socket = inside(&cluster.client, || {
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.connect("192.0.2.3:8053").unwrap();
        socket.set_read_timeout(Some(SILENCE_TIMEOUT)).unwrap();
        socket
    });
    let ask = || {
        // The first call reports an earlier refusal.
        let _ = socket.take_error();
        let _ = socket.send(b"?").or_else(|_| socket.send(b"?"));
        let mut buffer = [0; 100];
        let length = socket.recv(&mut buffer).ok()?;
        Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
    };
    // A client sends before the port is published.
    assert_eq!(ask(), None);
    cluster.web(&[("one", 1, &a1, true)]);
    assert_eq!(ask(), Some(format!("one {CLIENT}")));
    let address = a1.parse().unwrap();
    let deadline = Instant::now() + Duration::from_secs(6);
    while cluster.on(1, |_, _| open_flows(&[address].into()).unwrap()) == 0 {
        assert!(Instant::now() < deadline, "nothing is open");
        assert!(ask().is_some());
        std::thread::sleep(Duration::from_millis(100));
    }
    // A flow stays on a draining backend, and leaves a removed one.
    cluster.web(&[("one", 1, &a1, false), ("two", 2, &a2, true)]);
    assert_eq!(ask(), Some(format!("one {CLIENT}")));
    cluster.web(&[("two", 2, &a2, true)]);
    assert_eq!(ask(), Some(format!("two {CLIENT}")));
    cluster.end(&["one", "two"]);
}

#[test]
fn a_client_that_asked_an_address_too_early_is_not_refused_later() {
    let Some(mut cluster) = Cluster::new() else {
        return;
    };
    let (one, a1) = cluster.endpoint(1, "one", "front");
    let _echo = Echo::start(&one, "one", 80);
    cluster.web(&[("one", 1, &a1, true)]);
    inside(&cluster.client, || {
        let host = Ipv4Addr::new(192, 0, 2, 3);
        assert!(
            Route::open()
                .unwrap()
                .add_default_route(host, None)
                .unwrap()
        );
        // Each connection has the port of the one before.
        std::fs::write("/proc/sys/net/ipv4/ip_local_port_range", "40001 40001").unwrap();
    });
    // The host does not have this address yet, and passes the packet on.
    let floating = "198.51.100.7:8080";
    let early = dial(&cluster.client, floating, SILENCE_TIMEOUT).unwrap_err();
    assert_eq!(early.kind(), ErrorKind::TimedOut);
    cluster.on(3, |plane, _| {
        let mut route = Route::open().unwrap();
        let link = route.link("eth0").unwrap().unwrap();
        let address = Ipv4Addr::new(198, 51, 100, 7);
        route.add_address(&link, address, 32).unwrap();
        assert_eq!(plane.resync().unwrap(), Vec::<String>::new());
    });
    let mut answered = dial(&cluster.client, floating, wait::timeout()).unwrap();
    assert_eq!(say(&mut answered).unwrap(), format!("one {CLIENT}"));
    cluster.end(&["one"]);
}
