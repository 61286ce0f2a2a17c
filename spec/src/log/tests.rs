use super::*;

/// Reads `DRIVER NAME=VALUE...`.
fn config(line: &str) -> LogConfig {
    let mut words = line.split(' ');
    let driver = words.next().unwrap().parse().unwrap();
    let pairs = words.map(|word| word.split_once('=').unwrap());
    let options = pairs
        .map(|(name, value)| (name.into(), value.into()))
        .collect();
    LogConfig { driver, options }
}

#[test]
fn each_driver_has_its_options() {
    for (line, unsupported) in [
        (
            "local max-size=1m max-file=2 compress=true tag=x",
            "compress tag",
        ),
        (
            "journald env=A mode=blocking syslog-format=x",
            "mode syslog-format",
        ),
        ("syslog env=A mode=non-blocking max-buffer-size=4m", "env"),
    ] {
        assert_eq!(
            config(line).settings().unwrap().unsupported.join(" "),
            unsupported
        );
    }
    for (line, error) in [
        ("local max-file=0", "number of files"),
        ("journald env-regex=(", "regular expression"),
        ("journald tag={{.Nmae}}", "placeholders"),
        ("syslog syslog-facility=local8", "unknown"),
        ("syslog syslog-tls-ca-cert=/a", "not encrypted"),
        (
            "syslog syslog-address=tcp+tls://a syslog-tls-key=/a",
            "both",
        ),
        ("syslog syslog-tls-skip-verify=true", "always verified"),
    ] {
        let found = config(line).settings().unwrap_err().to_string();
        assert!(found.contains(error), "{line}: {found}");
    }
}

#[test]
fn syslog_addresses_are_parsed() {
    use SyslogAddress::*;
    for (text, expected) in [
        ("udp://logs", Some(Udp("logs".into(), 514))),
        ("tcp://[::1]", Some(Tcp("::1".into(), 514))),
        ("tcp+tls://[::1]:6514", Some(Tls("::1".into(), 6514))),
        ("unixgram:///a", Some(Unix("/a".into()))),
        ("unix://a", None),
        ("logs:514", None),
        ("tcp://::1", None),
        ("tcp://a:b", None),
        ("tcp://a/b", None),
        ("tcp://", None),
        ("tcp://127.0.0.1:1", Some(Tcp("127.0.0.1".into(), 1))),
    ] {
        assert_eq!(text.parse().ok(), expected, "{text}");
    }
}

#[test]
fn a_tag_has_placeholders() {
    let values = TagValues {
        id: "0123456789abcdef",
        name: "web",
        image_id: "sha256:fedcba9876543210",
        image: "nginx:1",
    };
    let tag = |line| config(line).tag(&values).unwrap();
    assert_eq!(tag("syslog"), "0123456789ab");
    assert_eq!(
        tag("syslog tag=a/{{.Name}}/{{.ImageID}}."),
        "a/web/fedcba987654."
    );
}
