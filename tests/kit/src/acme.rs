//! Real ACME servers, and sites that order from them.

use std::path::PathBuf;
use std::process::Command;

use crate::cluster::program;
use crate::cluster_registry::BUSYBOX;
use crate::cluster_with_client::ClusterWithClient;
use crate::command::run;
use crate::databases::set_up;
use crate::{Output, Running, eventually, images};

/// A server at `acme.test`, which the caller has put into `/etc/hosts`.
#[derive(Debug)]
pub struct AcmeServer {
    directory: PathBuf,
    /// The arguments of `minictl` that select it.
    pub settings: String,
    /// A `curl` that trusts what it issues.
    pub curl: String,
    _process: Running,
}

impl AcmeServer {
    /// `kind` is a word for `tests/setup/acme`, and `more` are the last arguments of
    /// `tests/kit/acme-server`. `on` starts a program on the right host.
    pub fn start(
        on: impl Fn(&str) -> Command,
        directory: PathBuf,
        kind: &str,
        more: &[&str],
    ) -> AcmeServer {
        let mut command = on(&images::repository()
            .join("tests/kit/acme-server")
            .to_string_lossy());
        command
            .arg(set_up(&format!("acme {kind}")))
            .arg(&directory)
            .args(more);
        let _process = Running::start(command);
        let at = directory.display();
        let (path, root) = match kind {
            "caddy" => (
                "acme/local/directory",
                "cat caddy/pki/authorities/local/root.crt",
            ),
            _ => ("dir", "$get:15000/roots/0"),
        };
        eventually("the ACME server answers", || {
            let mut command = on("sh");
            command.args(["-ec", &format!("cd {at}; get='curl -sf --cacert ca.pem https://acme.test'; $get:14000/{path}; {root} >root.pem")]);
            (run(command).code == 0).then_some(())
        });
        AcmeServer {
            settings: format!(
                "certificate settings --directory https://acme.test:14000/{path} --ca-file {at}/ca.pem"
            ),
            curl: format!("curl -sSf --cacert {at}/root.pem"),
            directory,
            _process,
        }
    }

    /// How often its log has these words.
    pub fn count(&self, words: &str) -> usize {
        std::fs::read_to_string(self.directory.join("log"))
            .expect("its log")
            .matches(words)
            .count()
    }

    /// How many orders Pebble has had, and how many certificates it has issued.
    pub fn orders(&self) -> (usize, usize) {
        (self.count("Added order"), self.count("Issued certificate"))
    }
}

/// A compose file whose service `web` answers with `who`. `keys` are further keys of that.
pub fn site(image: &str, who: &str, keys: &str) -> String {
    format!(
        "services: {{web: {{image: '{image}', command: [/probe, serve, '80', abrupt, {who}], volumes: ['{}:/probe:ro'], {keys}}}}}\n",
        program("probe")
    )
}

/// A cluster whose client runs Pebble. `shop.test` has the addresses of all other nodes.
#[derive(Debug)]
pub struct SiteCluster {
    /// The ACME server, Pebble.
    pub acme: AcmeServer,
    /// The nodes without the client.
    pub nodes: Vec<String>,
    /// The cluster.
    pub cluster: ClusterWithClient,
}

impl SiteCluster {
    /// Certificates are valid for `seconds`. `None` if skipped.
    pub fn start(managers: usize, seconds: u64) -> Option<SiteCluster> {
        let cluster = ClusterWithClient::start(managers, 0)?;
        let nodes: Vec<_> = (1..=managers)
            .map(|number| format!("node{number}"))
            .collect();
        let lines = nodes
            .iter()
            .map(|node| format!("{} shop.test\n", cluster.address(node)));
        let hosts = cluster.host().write_file(
            "hosts",
            format!(
                "{}{} acme.test\n",
                lines.collect::<String>(),
                cluster.address(&cluster.client)
            ),
        );
        for node in nodes.iter().chain([&cluster.client]) {
            cluster
                .sh(
                    node,
                    &format!("mount --bind {} /etc/hosts", hosts.display()),
                )
                .ok();
        }
        let life = format!(r#""certificateValidityPeriod": {seconds},"#);
        let acme = AcmeServer::start(
            |program| cluster.command(&cluster.client, program),
            cluster.host().path("acme"),
            "pebble",
            &[&life],
        );
        cluster.on("node1", &*acme.settings).ok();
        Some(SiteCluster {
            acme,
            nodes,
            cluster,
        })
    }

    /// Deploys a [`site`].
    pub fn up(&self, stack: &str, who: &str, keys: &str) -> Output {
        let file = self
            .cluster
            .host()
            .write_file("compose.yml", site(BUSYBOX, who, keys));
        self.cluster.on(
            "node1",
            format!("stack up -q -c {} {stack}", file.display()),
        )
    }

    /// The command that gets `http://shop.test` from one node, and follows its redirect.
    pub fn visit(&self, node: &str) -> String {
        format!(
            "{} -L --connect-to ::{}: http://shop.test",
            self.acme.curl,
            self.cluster.address(node)
        )
    }
}
