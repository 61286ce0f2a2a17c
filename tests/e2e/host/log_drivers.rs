//! The log drivers, with a real rsyslogd and a real systemd-journald.

use serde_json::{Value, json};
use tests::docker_socket::DockerSocket;
use tests::{Host, Running, eventually};

const TCP: &str = "module(load=\"imptcp\") input(type=\"imptcp\" port=\"514\")";
const TO_TCP: &str = "--network none --log-driver syslog --log-opt syslog-address=tcp://127.0.0.1";

/// Starts rsyslogd with these inputs. It writes all messages to the file `received`.
fn rsyslogd(host: &Host, inputs: &str) -> Running {
    let format = r#"template(name="t" type="string" string="%programname% %pri-text% %msg%\n")"#;
    let output = format!("*.* {};t", host.path("received").display());
    host.write_file("rsyslog.conf", format!("{inputs}\n{format}\n{output}\n"));
    let daemon =
        host.spawn_script("touch received; exec /usr/sbin/rsyslogd -n -iNONE -f $PWD/rsyslog.conf");
    eventually("rsyslogd listens", || {
        host.sh("ss -Hltn").stdout.contains("514 ").then_some(())
    });
    daemon
}

/// Waits for a message with this tag that ends with `last`, and returns all with the tag.
#[track_caller]
fn received(host: &Host, tag: &str, last: &str) -> Vec<String> {
    eventually(&format!("{last} from {tag}"), || {
        let text = std::fs::read_to_string(host.path("received")).unwrap();
        let lines = text
            .lines()
            .filter_map(|line| line.strip_prefix(tag)?.strip_prefix(' '));
        let lines: Vec<_> = lines.map(|line| line.replace("  ", " ")).collect();
        lines
            .iter()
            .any(|line| line.ends_with(last))
            .then_some(lines)
    })
}

#[track_caller]
fn wait_for_alert(host: &Host, words: &str) {
    eventually(words, || {
        host.minictl("doctor").stdout.contains(words).then_some(())
    });
}

#[track_caller]
fn wait_until_sent(host: &Host) {
    let directory = host.data_root().join("forwarded-logs");
    eventually("the forwarders end", || {
        directory.read_dir().unwrap().next().is_none().then_some(())
    });
}

#[test]
fn syslog_gets_the_lines_over_each_transport() {
    let mut host = tests::host!();
    let image = host.busybox();
    let dir = host.directory().display().to_string();
    host.script("for name in own other; do
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name -keyout $name.key -out $name.pem \
            -addext subjectAltName=IP:127.0.0.1; done").ok();
    let inputs = format!(
        r#"
        global(defaultNetstreamDriverCAFile="{dir}/own.pem" defaultNetstreamDriverCertFile="{dir}/own.pem" defaultNetstreamDriverKeyFile="{dir}/own.key")
        module(load="imudp") input(type="imudp" port="514")
        module(load="imuxsock" SysSock.Use="off") input(type="imuxsock" socket="{dir}/log")
        module(load="imtcp" StreamDriver.Name="gtls" StreamDriver.Mode="1" StreamDriver.AuthMode="x509/certvalid") input(type="imtcp" port="6514")
        {TCP}"#
    );
    let _daemon = rsyslogd(&host, &inputs);
    let run = |name: &str, options: &str| {
        let options = options.replace(' ', " --log-opt syslog-");
        let driver = "--log-driver syslog --log-opt tag={{.Name}} --log-opt syslog-facility=local3";
        host.minictl(format!("run --rm --network none --name {name} {driver} --log-opt syslog-address={options} {image} sh -c 'echo bad >&2; printf end'"))
    };
    let tls = |ca| {
        format!(
            "tcp+tls://127.0.0.1:6514 format=rfc5424micro tls-ca-cert={dir}/{ca}.pem tls-cert={dir}/own.pem tls-key={dir}/own.key"
        )
    };
    for (name, options) in [
        ("unix", &*format!("unix://{dir}/log")),
        ("udp", "udp://127.0.0.1 format=rfc3164"),
        ("tcp", "tcp://127.0.0.1 format=rfc5424"),
        ("tls", &tls("own")),
    ] {
        run(name, options).ok();
        assert_eq!(
            received(&host, name, "end"),
            ["local3.err bad", "local3.info end"]
        );
    }
    run("missing", &tls("none")).refused(125, &["none.pem"]);
    run("distrusts", &tls("other")).ok();
    wait_for_alert(&host, "invalid peer certificate");
    host.script("cp own.pem other.pem").ok();
    assert_eq!(received(&host, "distrusts", "end").len(), 2);
    wait_until_sent(&host);
}

#[test]
fn a_receiver_that_is_down_or_stalls_blocks_nothing_and_gaps_are_reported() {
    let mut host = tests::host!();
    let image = host.busybox();
    let run = |name: &str, options: &str, script: &str| {
        host.minictl(format!(
            "run -d --name {name} {TO_TCP} --log-opt tag={name} {options} {image} sh -c '{script}'"
        ))
        .ok();
        host.minictl(["wait", name]).ok().prints("0");
        host.minictl(["rm", name]).ok();
    };
    // The lines outlive their container and their forwarder.
    run("late", "", "seq 1000");
    run("flood", "--log-opt cache-max-size=64k", "seq 50000");
    wait_for_alert(
        &host,
        "the log of container late can't be sent to tcp://127.0.0.1",
    );
    for pid in host
        .sh(&format!(
            "pgrep -f '{}.*[f]orward-log'",
            host.data_root().display()
        ))
        .ok()
        .lines()
    {
        host.kill9(pid.parse().expect("a process ID"));
    }
    let daemon = rsyslogd(&host, TCP);
    host.minictl("ps").ok();
    wait_until_sent(&host);
    let expected: Vec<_> = (1..=1000)
        .map(|number| format!("daemon.info {number}"))
        .collect();
    assert_eq!(received(&host, "late", " 1000"), expected);
    assert!(
        received(&host, "flood", " 50000")
            .concat()
            .contains("lines may be missing here")
    );
    let gaps = host
        .minictl("events --since 1h --until 0s --filter event=log_gap")
        .ok()
        .has("name=flood");
    assert!(!gaps.stdout.contains("name=late"), "{gaps}");

    // This is more than the buffers of the connection hold, and more than one file.
    daemon.signal(libc::SIGSTOP);
    run(
        "much",
        "",
        "yes $(printf %01000d 0) | head -n 12000; echo end",
    );
    wait_for_alert(&host, "it does not read");
    daemon.signal(libc::SIGCONT);
    wait_until_sent(&host);
    assert_eq!(received(&host, "much", "end").len(), 12001);

    let mut cat = host.spawn(format!(
        "run --rm -i {TO_TCP} --log-opt tag=cat {image} cat"
    ));
    cat.write("before\n");
    received(&host, "cat", "before");
    drop(daemon);
    cat.write("after\n");
    cat.close_stdin();
    cat.wait().ok();
    let _daemon = rsyslogd(&host, TCP);
    let notice = "daemon.err [lines may be missing here: the connection was lost]";
    assert_eq!(
        received(&host, "cat", "after")[1..],
        [notice, "daemon.info after"]
    );
    wait_until_sent(&host);
}

#[test]
fn journald_gets_each_line_once_with_its_fields() {
    let mut host = tests::host!();
    let image = host.busybox();
    // This journald has its own sockets and files, and does not see the kernel's log.
    host.script("mkdir -p /run/systemd /run/log; mount -t tmpfs none /run/systemd; mount -t tmpfs none /run/log
        mkdir /run/systemd/journald.conf.d
        printf '[Journal]\\nStorage=volatile\\nReadKMsg=no\\nAudit=\\n' >/run/systemd/journald.conf.d/test.conf
        printf '%032d\\n' 1 >machine-id; mount --bind machine-id /etc/machine-id").ok();
    let daemon = host.spawn_script("exec /lib/systemd/systemd-journald");
    let api = DockerSocket::start(&host);
    let config = json!({"Type": "journald", "Config": {"tag": "shop/{{.Name}}", "labels": "my.tier", "env-regex": "^APP_", "cache-max-size": "1m"}});
    let request = json!({
        "Image": image, "Cmd": ["sh", "-c", "echo >>/runs; wc -l </runs"], "Labels": {"my.tier": "a\nb"}, "Env": ["APP_X=1", "SECRET=2"],
        "HostConfig": {"NetworkMode": "none", "LogConfig": config},
    });
    api.post("/containers/create?name=web", &request).is(201);
    assert_eq!(
        api.get("/containers/web/json").json()["HostConfig"]["LogConfig"],
        config
    );
    let entries = |tag: &str, last: &str| {
        eventually("the entry", || {
            let lines = host
                .sh(&format!(
                    "journalctl -D /run/log/journal -q -o json -t {tag}"
                ))
                .lines();
            let entries: Vec<_> = lines
                .iter()
                .map(|line| line.parse::<Value>().unwrap())
                .collect();
            (entries.last()?["MESSAGE"] == last).then_some(entries)
        })
    };
    for run in 1..=3 {
        host.minictl("start -a web").ok();
        assert_eq!(entries("shop/web", &run.to_string()).len(), run);
    }
    let entry = &entries("shop/web", "3")[0];
    let fields =
        ["CONTAINER_NAME", "PRIORITY", "MY_TIER", "APP_X", "SECRET"].map(|name| &entry[name]);
    assert_eq!(json!(fields), json!(["web", "6", "a\nb", "1", null]));
    host.minictl("logs web").ok().prints("1\n2\n3");

    let service = json!({"image": image, "command": "echo hello", "network_mode": "none", "logging": {"driver": "journald", "options": {"tag": "composed"}}});
    host.write_file(
        "compose.yaml",
        json!({"name": "shop", "services": {"job": service}}).to_string(),
    );
    host.script("minictl compose run --rm -T job </dev/null; minictl down; minictl rm web")
        .ok();
    entries("composed", "hello");
    wait_until_sent(&host);
    drop(daemon);
    host.sh("umount /run/systemd /run/log /etc/machine-id").ok();
}
