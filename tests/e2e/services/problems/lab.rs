//! A lab with all views of one list of problems.

use diagnosis::Kind;
use serde_json::Value;
use tests::cluster_registry::BUSYBOX;
use tests::{Cluster, Output, Running};

use super::Case;
use crate::services::webhooks::{SET, webhook};

/// The web server of the cases. `/cgi-bin/page` answers 500 until the file `cured` is beside it.
const PAGE: &str = "#!/bin/sh
test -e /srv/cgi-bin/cured || echo 'Status: 500 Broken'
printf 'Content-Type: text/plain\\r\\n\\r\\npage'
";

/// Shell functions for the scripts of the cases.
const FUNCTIONS: &str = r#"
# Sends thirty requests to the site on port 8080, once it is served.
visit() {
    until curl -s -o /dev/null 127.0.0.1:8080; do sleep 0.1; done
    # One visitor alone raises no problem.
    for visitor in 2 3 4; do curl -s --interface 127.0.0.$visitor '127.0.0.1:8080/cgi-bin/page?[1-10]' >/dev/null; done
}
# Breaks a page that has worked, and visits it.
break_page() {
    touch srv/cgi-bin/cured; visit
    rm srv/cgi-bin/cured; visit; visit
}
# Writes a certificate for shop.test that ends after so many days, and its key.
certificate() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days "$1" -subj /CN=shop.test \
        -addext subjectAltName=DNS:shop.test -addext basicConstraints=CA:FALSE -keyout key.pem -out cert.pem
}
# Writes a certificate that is old and ends tomorrow.
expiring_certificate() {
    certificate 1
    openssl x509 -x509toreq -copy_extensions copy -in cert.pem -key key.pem -out request
    touch index
    printf '[ca]\ndatabase=index\nserial=serial\npolicy=any\ncopy_extensions=copy\n[any]\nCN=supplied' >config
    openssl ca -batch -config config -name ca -selfsign -keyfile key.pem -in request -md sha256 -create_serial \
        -outdir . -notext -out cert.pem -startdate 20200101000000Z -enddate "$(date -ud tomorrow +%Y%m%d%H%M%SZ)"
}
# Writes NAME.yml, whose service `web` is a web server with further keys.
compose() {
    echo "{services: {web: {image: '$IMAGE', init: true, command: httpd -f -h /srv, volumes: ['$PWD/srv:/srv:ro'], $2}}, $3}" >"$1.yml"
}
"#;

/// The keys of a compose file for a site with the files of `certificate`.
const TLS: &str = "ports: [{published: 8443, target: 80, mode: http}], deploy: {update_config: {monitor: 100ms}, \
    labels: {mini.http.tls.certificate: cert, mini.http.tls.key: key}}";
const TLS_FILES: &str = "secrets: {cert: {file: cert.pem}, key: {file: key.pem}}";

pub(super) struct Lab {
    /// The receiver of alerts, which only a cluster sends. It runs on a node, so it has to end
    /// before the cluster does.
    hook: Option<Running>,
    cluster: Cluster,
    /// The node on which the views are looked at.
    node: &'static str,
    is_host: bool,
}

impl Lab {
    /// Starts a lab for the list of a host. That host is a worker, because only a daemon has
    /// metrics.
    pub(super) fn of_host() -> Option<Lab> {
        Lab::start(1, "node2", true)
    }

    /// Starts a lab for the list of a cluster, whose leader is `node1`.
    pub(super) fn of_cluster(workers: usize) -> Option<Lab> {
        Lab::start(workers, "node1", false)
    }

    fn start(workers: usize, node: &'static str, is_host: bool) -> Option<Lab> {
        let mut cluster =
            Cluster::start_with_options(1, workers, node, "--metrics-address 127.0.0.1:9323")?;
        cluster.registry(if is_host || workers == 0 {
            std::slice::from_ref(&node)
        } else {
            &["node1", "node2"]
        });
        cluster.host().write_file("srv/cgi-bin/page", PAGE);
        let lab = Lab {
            hook: (!is_host).then(|| webhook(cluster.host(), cluster.command(node, "python3"))),
            cluster,
            node,
            is_host,
        };
        lab.run("chmod +x srv/cgi-bin/page; minictl pull -q $IMAGE");
        if lab.hook.is_some() {
            lab.minictl(&format!("{SET} --after 0")).ok();
        }
        Some(lab)
    }

    /// Runs a script on the node, in a directory that all nodes see. It has the [`FUNCTIONS`] and
    /// the variables below. A line `lab VERB NODE` is run on the lab, and a line `on NODE SCRIPT`
    /// on another node.
    #[track_caller]
    pub(super) fn run(&self, script: &str) {
        let directory = self.cluster.host().directory().display();
        let create = "minictl service create -q --init --update-monitor 100ms --rollback-monitor 100ms --constraint node.hostname==node1";
        let head = format!(
            "cd {directory}; IMAGE={BUSYBOX}; CREATE='{create}'; TLS='{TLS}'; TLS_FILES='{TLS_FILES}'{FUNCTIONS}"
        );
        for line in script.lines().map(str::trim) {
            let words: Vec<&str> = line.splitn(3, ' ').collect();
            match words[..] {
                ["lab", verb, node] => self.cluster.lab(verb, node),
                ["on", node, rest] => self.cluster.sh(node, &format!("{head}{rest}")),
                _ => self.cluster.sh(self.node, &format!("{head}{line}")),
            }
            .ok();
        }
    }

    #[track_caller]
    pub(super) fn minictl(&self, words: &str) -> Output {
        self.cluster.on(self.node, words)
    }

    /// Waits until every view shows a problem, and returns its advised command.
    #[track_caller]
    pub(super) fn wait_until_shown(&self, kind: Kind, case: &Case) -> Option<String> {
        let entry = self.wait(&format!("doctor lists {kind}"), || {
            let shown = self.minictl("doctor --format json");
            let list: Vec<Value> = serde_json::from_str(&shown.stdout).expect("a list");
            let is_it = |entry: &Value| {
                let cause = entry["Cause"].as_str().unwrap_or_default();
                entry["Kind"] == kind.name()
                    && entry["Subject"] == case.subject
                    && cause.contains(case.words)
            };
            list.into_iter()
                .find(is_it)
                .filter(|_| shown.code == 1)
                .ok_or(shown.to_string())
        });
        for (view, code, mark) in [
            (&*format!("why {}", case.why), 1, "problem: "),
            ("ui", 0, "✕ "),
        ] {
            self.wait(&format!("{view} shows {kind}"), || {
                let shown = self.minictl(view);
                let is_it = |line: &str| line.contains(mark) && line.contains(case.words);
                check(
                    shown.code == code && shown.stdout.lines().any(is_it),
                    &shown,
                )
            });
        }
        self.wait(&format!("the metrics have {kind}"), || {
            let name = case
                .subject
                .strip_prefix("container ")
                .or(case.subject.strip_prefix("service "));
            let labels = [
                format!("problem=\"{kind}\""),
                name.map(|name| format!("=\"{name}\"")).unwrap_or_default(),
            ];
            let lines = self.problem_metrics();
            check(
                lines
                    .iter()
                    .any(|line| labels.iter().all(|label| line.contains(label))),
                &lines.join("\n"),
            )
        });
        // A webhook can't be told that it fails.
        if let Some(hook) = &self.hook
            && kind != Kind::Webhook
        {
            self.wait(&format!("the webhook gets {kind}"), || {
                let received = hook.stdout();
                let messages = received
                    .lines()
                    .filter_map(|line| line.parse::<Value>().ok());
                let mut alerts = messages
                    .flat_map(|message| message["alerts"].as_array().cloned().expect("alerts"));
                let is_it = |alert: Value| {
                    let kinds = alert["problems"].as_array().expect("kinds");
                    alert["status"] != "resolved"
                        && alert["subject"] == case.subject
                        && kinds.contains(&kind.name().into())
                };
                check(alerts.any(is_it), &received.replace("heartbeat\n", ""))
            });
        }
        entry["Command"].as_str().map(str::to_owned)
    }

    /// Waits until no view shows a problem.
    #[track_caller]
    pub(super) fn wait_until_well(&self) {
        self.wait("the problems end", || {
            let doctor = self.minictl("doctor");
            check(doctor.code == 0, &doctor)?;
            let dashboard = self.minictl("ui");
            check(dashboard.stdout.contains("All is well"), &dashboard)?;
            let metrics = self.problem_metrics();
            check(metrics.is_empty(), &metrics.join("\n"))?;
            if self.hook.is_none() {
                return Ok(());
            }
            let alerts = self.minictl("alert status");
            check(
                alerts.code == 0 && !alerts.stdout.contains(": firing"),
                &alerts,
            )
        });
    }

    /// Asserts that `why` doesn't show a problem. Its subject may be gone.
    #[track_caller]
    pub(super) fn expect_no_explanation(&self, case: &Case) {
        let shown = self.minictl(&format!("why {}", case.why));
        assert!(!shown.stdout.contains("problem: "), "{shown}");
    }

    fn problem_metrics(&self) -> Vec<String> {
        let name = if self.is_host {
            "mini_host_problem{"
        } else {
            "mini_problem{"
        };
        let mut lines = self
            .cluster
            .sh(self.node, "curl -sS 127.0.0.1:9323/metrics")
            .ok()
            .lines();
        lines.retain(|line| line.starts_with(name));
        lines
    }

    /// Repeats a probe until it succeeds. Its error is what it has seen instead.
    #[track_caller]
    fn wait<T>(&self, what: &str, mut probe: impl FnMut() -> Result<T, String>) -> T {
        let mut seen = String::new();
        // A scheduled job may have to wait a minute for its run.
        let limit = std::time::Duration::from_secs(120);
        let found = tests::wait::within(limit, || probe().map_err(|text| seen = text).ok());
        found.unwrap_or_else(|| panic!("timed out: {what}\n{seen}"))
    }
}

fn check(is_so: bool, seen: &impl ToString) -> Result<(), String> {
    if is_so { Ok(()) } else { Err(seen.to_string()) }
}
