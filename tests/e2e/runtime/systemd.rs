//! `minirun` as the program of a systemd unit: socket activation and notifications.

use std::os::unix::net::UnixDatagram;

use serde_json::json;
use tests::bundle::Bundle;

#[test]
fn activated_sockets_are_passed_on() {
    let host = tests::host!();
    let script = "echo $LISTEN_PID $LISTEN_FDS $LISTEN_FDNAMES; ls /proc/1/fd; true";
    let run = Bundle::new(&host, "c1", script).command_line("run");
    let run = |pid: &str| {
        host.sh(&format!("export LISTEN_PID={pid} LISTEN_FDS=1 LISTEN_FDNAMES=web; exec {run} 3</dev/null 4</dev/null"))
    };
    run("$$").ok().prints("1 1 web\n0\n1\n2\n3");
    run("1").ok().prints("0\n1\n2");
}

#[test]
fn notifications_are_forwarded() {
    let host = tests::host!();
    let path = host.path("manager.sock");
    let manager = UnixDatagram::bind(&path).expect("a socket");
    let timeout = tests::wait::timeout();
    manager.set_read_timeout(Some(timeout)).expect("a timeout");
    let next = || {
        let mut message = [0; 256];
        let length = manager.recv(&mut message).expect("a message");
        String::from_utf8_lossy(&message[..length]).into_owned()
    };
    let bundle = Bundle::new(
        &host,
        "c1",
        "probe notify 'MAINPID=1\nREADY=1'; exec sleep 1000",
    )
    .set("/process/user/uid", json!(7));
    let start = |verb: &str| {
        let mut command = host.command("/bin/sh");
        let line = format!("exec {} >/dev/null 2>&1", bundle.command_line(verb));
        command.args(["-c", &line]).env("NOTIFY_SOCKET", &path);
        tests::Running::start(command)
    };
    let detached = start("run --detach");
    let ready = next();
    let barrier = next();
    let pid = &bundle.verb("state", &[]).json()["pid"];
    assert_eq!(ready, format!("MAINPID={pid}\nREADY=1\n"));
    assert_eq!(barrier, "BARRIER=1");
    detached.wait().ok();
    bundle.delete();
    let foreground = start("run");
    assert_eq!(next(), "READY=1\n");
    bundle.verb("kill", &["KILL"]).ok();
    foreground.wait().code(137);
}
