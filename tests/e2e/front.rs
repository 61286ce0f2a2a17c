//! Debian's nginx in front of the service `app`, with a visitor.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use tests::command::run;
use tests::images::repository;
use tests::{Host, eventually};

/// `/once` looks the name up when nginx starts, and `/again` every second. Neither retries.
const CONFIGURATION: &str = "
user root root; master_process off; pid /tmp/pid; events {}
http {
    access_log off; proxy_next_upstream off; resolver 127.0.0.11 valid=1s;
    server {
        location /once { proxy_pass http://app:8000; }
        location /again { set $name app; proxy_pass http://$name:8000; }
    }
}";

const SCRIPT: &str = r#"
mkdir -p /var/lib/nginx
until wget -qO- app:8000; do sleep 0.1; done
/libraries/ld-linux* --library-path /libraries /nginx -e stderr -c /front/nginx.conf || exit
for path in once again; do
    while sleep 0.02; do wget -qO- 127.0.0.1/$path || echo "failed $path"; done >>/front/visits &
done
wait
"#;

/// The files that the container shares with the test.
pub(crate) struct Front {
    visits: PathBuf,
    /// The keys that make a service with the image busybox the front.
    pub(crate) keys: String,
}

impl Front {
    pub(crate) fn new(host: &Host) -> Front {
        let mut setup = Command::new(repository().join("tests/setup/debian"));
        setup.args(["bookworm", "nginx", "nginx"]);
        host.write_file("front/nginx.conf", CONFIGURATION);
        host.write_file("front/run", SCRIPT);
        Front {
            visits: host.write_file("front/visits", ""),
            keys: format!(
                "command: sh /front/run, init: true, volumes: ['{}:/front', \
                 '{}/usr/sbin/nginx:/nginx:ro', '/usr/lib/{}-linux-gnu:/libraries:ro']",
                host.path("front").display(),
                run(setup).ok().text(),
                std::env::consts::ARCH,
            ),
        }
    }

    /// Waits until a version answers on both paths. Returns how many requests have failed so far.
    #[track_caller]
    pub(crate) fn failures_until(&self, version: &str) -> usize {
        let read = || fs::read_to_string(&self.visits).expect("the visitor's log");
        let earlier = read().len();
        for path in ["/once", "/again"] {
            eventually(&format!("{version} answers at {path}"), || {
                let is_answer = |line: &&str| line.starts_with(version) && line.ends_with(path);
                read()[earlier..].lines().filter(is_answer).nth(5).map(drop)
            });
        }
        read().matches("failed").count()
    }
}
