//! Data that a container has written to its connections is delivered, even if the container has
//! ended.

use std::io::{ErrorKind, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use tests::Host;
use tests::namespaces::Namespaces;
use tests::peer::Peer;

/// Much more than the buffers of two sockets.
const ANSWER: usize = 20_000_000;

/// A command that serves one client and exits.
fn answers_once() -> [String; 3] {
    let script = format!(
        "exec nc -l -p 80 -e dd if=/dev/zero bs=10000 count={}",
        ANSWER / 10_000
    );
    ["sh".to_owned(), "-c".to_owned(), script]
}

fn connect(namespaces: &Namespaces, address: &str) -> TcpStream {
    namespaces.enter(|| {
        tests::eventually("the server listens", || {
            let mut stream = TcpStream::connect(address).ok()?;
            // Connections to a published port are reset until the server listens.
            stream.read_exact(&mut [0; 1]).ok().map(|()| stream)
        })
    })
}

/// Reads just enough for the container to end. Returns the number of bytes, including the first
/// one.
fn read_until_it_ends(host: &Host, name: &str, stream: &mut TcpStream) -> usize {
    let mut buffer = vec![0; 100_000];
    let mut total = 1;
    let wait = Some(Duration::from_millis(20));
    stream.set_read_timeout(wait).expect("a time to wait");
    loop {
        match stream.read(&mut buffer) {
            Ok(length) => total += length,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => panic!("after {total} bytes: {error}"),
        }
        // The rest may fit into the buffers only towards the end.
        if total > ANSWER / 2
            && host
                .minictl(["ps", "-q", "--filter", &format!("name={name}")])
                .text()
                .is_empty()
        {
            return total;
        }
    }
}

#[test]
fn a_slow_client_gets_everything_that_was_written() {
    let mut host = tests::host!();
    let image = host.busybox();
    let peer = Peer::join(&host);
    for (options, namespaces, address) in [
        (
            "--rm --name web -p 8080:80",
            peer.namespaces(),
            "192.0.2.1:8080",
        ),
        ("--name web -p 8080:80", host.namespaces(), "127.0.0.1:8080"),
    ] {
        let mut words: Vec<&str> = vec!["run", "-d"];
        words.extend(options.split(' '));
        let script = answers_once();
        words.push(&image);
        words.extend(script.iter().map(String::as_str));
        host.minictl(words).ok();
        let mut stream = connect(namespaces, address);
        let before = read_until_it_ends(&host, "web", &mut stream);
        assert!(before < ANSWER, "something is to be delivered still");
        // The name and the published port are free at once.
        host.minictl("rm -f web");
        host.minictl(format!(
            "run -d --name web -p 8080:80 {image} httpd -f -p 80 -h /etc"
        ))
        .ok();
        std::thread::sleep(Duration::from_millis(300));
        stream
            .set_read_timeout(Some(tests::wait::timeout()))
            .expect("a time to wait");
        let mut rest = Vec::new();
        let read = stream.read_to_end(&mut rest);
        assert!(read.is_ok(), "{read:?} after {} bytes", before + rest.len());
        assert_eq!(before + rest.len(), ANSWER, "{address}");
        host.minictl("rm -f web").ok();
    }
}

#[test]
fn a_client_that_never_reads_does_not_keep_the_network() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create --subnet 10.123.0.0/24 own")
        .ok();
    let run = |linger: &str, command: &[&str]| {
        let options =
            format!("run -d --name web --network own --ip 10.123.0.9 --linger {linger} {image}");
        let mut words: Vec<&str> = options.split(' ').collect();
        words.extend(command);
        host.minictl(words).ok()
    };
    let keepers = || {
        let mut found = host.resources().processes();
        found.retain(|pid| {
            let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline"));
            line.is_ok_and(|line| line.contains("minirun") && line.contains("monitor"))
        });
        found
    };
    let busy = || {
        let stream = connect(host.namespaces(), "10.123.0.9:80");
        host.minictl("rm -f web").ok();
        stream
    };
    let script = answers_once();
    let script: Vec<&str> = script.iter().map(String::as_str).collect();

    // The linger time ends.
    run("300ms", &script);
    let begun = Instant::now();
    let stream = busy();
    tests::eventually("the network is released", || {
        keepers().is_empty().then_some(())
    });
    let kept = begun.elapsed();
    assert!(
        kept >= Duration::from_millis(300),
        "released after {kept:?}"
    );
    drop(stream);

    // Another container needs the address.
    run("1h", &script);
    let _stream = busy();
    assert_eq!(keepers().len(), 1, "one process keeps the network");
    run("1h", &script);

    // The process is killed: the next command cleans up.
    let _stream = busy();
    tests::eventually("the keeper of the former network has ended", || {
        (keepers().len() == 1).then_some(())
    });
    for pid in keepers() {
        host.kill9(pid);
    }
    host.minictl("ps").ok();
    assert_eq!(host.sh("ls $MINI_RUN_ROOT/network/lingering").text(), "");

    // The network can be removed at once, and its subnet used again.
    run("1h", &script);
    let _stream = busy();
    host.minictl("network rm own").ok();
    host.minictl("network create --subnet 10.123.0.0/24 own")
        .ok();
    host.minictl("network rm own").ok();
}
