//! Capabilities, no_new_privs, seccomp, sysctl.

use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixListener;

use serde_json::json;
use tests::bundle::Bundle;

fn field(status: &str, name: &str) -> u64 {
    let line = status
        .lines()
        .find(|line| line.starts_with(name))
        .expect("a field");
    u64::from_str_radix(line.split_whitespace().nth(1).expect("a value"), 16).expect("a mask")
}

#[test]
fn capabilities_are_set_in_all_five_sets() {
    let host = tests::host!();
    let sets = json!({
        "bounding": ["CAP_CHOWN", "CAP_KILL", "CAP_NET_RAW"], "permitted": ["CAP_CHOWN", "CAP_KILL"], "effective": ["CAP_CHOWN"],
        "inheritable": ["CAP_KILL"], "ambient": ["CAP_KILL"],
    });
    let run = |uid: u32| {
        let bundle = Bundle::new(&host, "c1", "")
            .set("/process/args", json!(["/bin/cat", "/proc/self/status"]));
        bundle
            .set("/process/capabilities", sets.clone())
            .set("/process/user/uid", json!(uid))
            .run()
            .ok()
            .stdout
    };
    let chown = 1;
    let kill = 1 << 5;
    let raw = 1 << 13;
    // After exec, users other than root keep only the ambient set. Root gets the bounding and
    // inheritable sets.
    let status = run(1000);
    assert_eq!(field(&status, "CapBnd"), chown | kill | raw);
    assert_eq!(
        (
            field(&status, "CapPrm"),
            field(&status, "CapEff"),
            field(&status, "CapAmb"),
            field(&status, "CapInh")
        ),
        (kill, kill, kill, kill)
    );
    assert_eq!(field(&run(0), "CapBnd"), chown | kill | raw);
}

#[test]
fn capabilities_that_cannot_be_granted_are_warnings() {
    let host = tests::host!();
    // Buildah asks for ambient capabilities without inheritable ones.
    let sets = json!({"bounding": ["CAP_NOSUCH", "CAP_KILL"], "permitted": ["CAP_KILL"], "ambient": ["CAP_KILL"]});
    let bundle =
        Bundle::new(&host, "c1", "cat /proc/self/status").set("/process/capabilities", sets);
    let done = bundle.run().ok();
    assert_eq!(field(&done.stdout, "CapBnd"), 1 << 5);
    assert_eq!(field(&done.stdout, "CapAmb"), 0);
    assert_eq!(
        done.stderr,
        "minirun: warning: unknown capability \"CAP_NOSUCH\" is ignored\n"
    );
    let log = host.path("log");
    let logged = host.sh(&bundle.command_line(&format!("--log {} run", log.display())));
    assert_eq!(logged.ok().stderr, "");
    let log = std::fs::read_to_string(log).expect("the log");
    assert!(
        log.contains("CAP_NOSUCH") && log.contains("ambient"),
        "{log}"
    );
}

#[test]
fn no_new_privileges() {
    let host = tests::host!();
    for asked in [false, true] {
        let bundle = Bundle::new(
            &host,
            "c1",
            "grep NoNewPrivs /proc/self/status | tr -dc 0-9",
        )
        .set("/process/noNewPrivileges", json!(asked));
        bundle.run().ok().prints(if asked { "1" } else { "0" });
    }
}

#[test]
fn seccomp_filters_are_applied() {
    let host = tests::host!();
    let run = |profile: serde_json::Value, args: serde_json::Value| {
        Bundle::new(&host, "c1", "")
            .set("/process/args", args)
            .set("/linux/seccomp", profile)
            .run()
    };
    let errno = json!({
        "defaultAction": "SCMP_ACT_ALLOW",
        "architectures": ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86", "SCMP_ARCH_X32"],
        "syscalls": [
            {"names": ["keyctl", "no_such_call"], "action": "SCMP_ACT_ERRNO", "errnoRet": 38},
            {"names": ["personality"], "action": "SCMP_ACT_ERRNO", "errnoRet": 1, "args": [{"index": 0, "value": 0x0040_0000, "op": "SCMP_CMP_EQ"}]},
        ],
    });
    run(
        errno.clone(),
        json!([
            "/bin/probe",
            "syscall",
            "keyctl",
            "getpid",
            "personality-query",
            "personality-odd"
        ]),
    )
    .ok()
    .prints("keyctl ENOSYS\ngetpid ok\npersonality-query ok\npersonality-odd EPERM");
    let deadly = json!({
        "defaultAction": "SCMP_ACT_ALLOW",
        "syscalls": [{"names": ["keyctl"], "action": "SCMP_ACT_KILL_PROCESS"}],
    });
    run(deadly, json!(["/bin/probe", "syscall", "keyctl"])).code(159);
    let nonsense = json!({"defaultAction": "SCMP_ACT_NONSENSE"});
    run(nonsense, json!(["/bin/true"])).refused(1, &["SCMP_ACT_NONSENSE"]);
}

/// Accepts a runtime's connection, and makes the first notified call fail with EXDEV. Returns the
/// runtime's message.
fn act_as_agent(socket: &UnixListener) -> serde_json::Value {
    let (stream, _) = socket.accept().expect("a connection");
    let mut text = [0_u8; 4096];
    let mut control = [0_u64; 4];
    let mut part = libc::iovec {
        iov_base: text.as_mut_ptr().cast(),
        iov_len: text.len(),
    };
    // SAFETY: all structures may be zeroes, and all buffers outlive the calls. The descriptor is
    // only read if the kernel has stored one.
    unsafe {
        let mut message: libc::msghdr = std::mem::zeroed();
        (message.msg_iov, message.msg_iovlen) = (&raw mut part, 1);
        (message.msg_control, message.msg_controllen) =
            (control.as_mut_ptr().cast(), size_of_val(&control));
        let length = libc::recvmsg(stream.as_raw_fd(), &raw mut message, libc::MSG_CMSG_CLOEXEC);
        let header = libc::CMSG_FIRSTHDR(&raw const message);
        assert!(
            length > 0 && !header.is_null(),
            "a message with a descriptor"
        );
        let listener = OwnedFd::from_raw_fd(libc::CMSG_DATA(header).cast::<i32>().read());
        let mut call: libc::seccomp_notif = std::mem::zeroed();
        libc::ioctl(
            listener.as_raw_fd(),
            libc::SECCOMP_IOCTL_NOTIF_RECV,
            &raw mut call,
        );
        let mut answer: libc::seccomp_notif_resp = std::mem::zeroed();
        (answer.id, answer.error) = (call.id, -libc::EXDEV);
        libc::ioctl(
            listener.as_raw_fd(),
            libc::SECCOMP_IOCTL_NOTIF_SEND,
            &raw mut answer,
        );
        serde_json::from_slice(&text[..length.unsigned_abs()]).expect("JSON")
    }
}

#[test]
fn a_seccomp_agent_answers_notified_calls() {
    let host = tests::host!();
    let path = host.path("agent.sock");
    let profile = json!({
        "defaultAction": "SCMP_ACT_ALLOW", "listenerPath": path, "listenerMetadata": "hello",
        "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_NOTIFY"}],
    });
    let bundle =
        Bundle::new(&host, "c1", "mkdir /new 2>&1; exec sleep 1000").set("/linux/seccomp", profile);
    bundle.run().refused(1, &["seccomp agent", "agent.sock"]);
    let socket = UnixListener::bind(&path).expect("a socket");
    let agent = std::thread::spawn(move || [act_as_agent(&socket), act_as_agent(&socket)]);
    bundle.start();
    tests::eventually("the call fails", || {
        bundle.output().contains("cross-device").then_some(())
    });
    bundle
        .verb("exec", &["mkdir", "/new"])
        .refused(1, &["cross-device"]);
    let [init, exec] = agent.join().expect("the agent");
    assert_eq!(
        (&init["metadata"], &init["fds"]),
        (&json!("hello"), &json!(["seccompFd"]))
    );
    assert_eq!(init["pid"], bundle.verb("state", &[]).json()["pid"]);
    assert_eq!(exec["state"]["pid"], init["pid"]);
    assert_ne!(exec["pid"], init["pid"]);
    bundle.delete();
}

#[test]
fn sysctls_of_its_namespaces_are_set() {
    let host = tests::host!();
    let run = |sysctl: serde_json::Value, command: &str| {
        Bundle::new(&host, "c1", command)
            .set("/linux/sysctl", sysctl)
            .run()
    };
    run(
        json!({"net.ipv4.ip_default_ttl": "33", "kernel.msgmax": "4096"}),
        "cat /proc/sys/net/ipv4/ip_default_ttl /proc/sys/kernel/msgmax",
    )
    .ok()
    .prints("33\n4096");
    let before = std::fs::read_to_string("/proc/sys/vm/swappiness").expect("a setting of the host");
    run(json!({"vm.swappiness": "1"}), "true").refused(1, &["vm.swappiness"]);
    run(json!({"net.ipv4.nosuch": "1"}), "true").refused(1, &["net.ipv4.nosuch"]);
    run(json!({"kernel.../../../etc/x": "1"}), "true").refused(1, &["etc"]);
    assert_eq!(
        std::fs::read_to_string("/proc/sys/vm/swappiness").expect("a setting of the host"),
        before
    );
}
