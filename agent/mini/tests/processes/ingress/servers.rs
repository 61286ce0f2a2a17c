//! Real servers and clients on both sides.

use std::path::Path;
use std::process::Stdio;

use ingress::{Backend, Certificate, Config, Listener};
use rustix::process::{Pid, Signal, kill_process_group};
use testkit::wait;
use tokio::process::{Child, Command};

use crate::ingress::rig::{Ingress, listener, route_to};
use crate::ports::free_port;

/// A directory with programs that run in it, behind an ingress.
pub(crate) struct Servers {
    directory: tempfile::TempDir,
    running: Vec<Child>,
    pub(crate) ingress: Ingress,
    /// The port of the ingress, which scripts have as `$PORT`.
    pub(crate) port: u16,
}

impl Servers {
    /// Returns `None` without privileges, because no servers have been installed then.
    pub(crate) async fn new() -> Option<Servers> {
        if !testkit::has(testkit::Need::Privileges) {
            return None;
        }
        Some(Servers {
            directory: tempfile::tempdir().expect("a directory"),
            running: Vec::new(),
            ingress: Ingress::start().await,
            port: free_port(),
        })
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.directory.path().join(name), text).expect("a file");
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(&self.directory);
        command
            .env("HOME", self.directory.path())
            .env("no_proxy", "*");
        command.env("PORT", self.port.to_string());
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Starts a server that listens on the port `$OWN`, and waits for that.
    pub(crate) async fn start(&mut self, command: &str) -> Backend {
        let address = ([127, 0, 0, 1], free_port()).into();
        let backend = Backend {
            names: Default::default(),
            role: Default::default(),
            id: "a".to_owned(),
            address,
            ready: true,
            tier: 0,
        };
        let mut shell = self.shell(&format!("exec {command}"));
        shell.env("OWN", address.port().to_string());
        self.running
            .push(shell.process_group(0).spawn().expect("a shell"));
        wait::holds(command, || std::net::TcpStream::connect(address).is_ok()).await;
        backend
    }

    /// Serves each backend with the labels beside it.
    pub(crate) async fn serve(&mut self, routes: &[(&str, &Backend)]) {
        let routes = routes
            .iter()
            .map(|(labels, backend)| route_to(labels, vec![(*backend).clone()]));
        self.listen(listener(self.port, routes.collect())).await;
    }

    pub(crate) async fn listen(&mut self, listener: Listener) {
        let config = Config {
            version: 1,
            listeners: vec![listener],
        };
        let applied = self.ingress.client.apply(&config).await.expect("applied");
        assert_eq!(applied.problems, []);
    }

    /// Runs a script that must succeed, and returns what it prints.
    pub(crate) async fn run(&self, script: &str) -> String {
        let output = self.shell(script).output().await.expect("a shell");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "{script}: {}: {errors}",
            output.status
        );
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Makes `site.pem` and `site.key` for the names `a.test` and `b.test`.
    pub(crate) fn certificate(&self) -> Certificate {
        let hosts = vec!["a.test".to_owned(), "b.test".to_owned()];
        let made = rcgen::generate_simple_self_signed(hosts.clone()).expect("a certificate");
        self.write("site.pem", &made.cert.pem());
        self.write("site.key", &made.signing_key.serialize_pem());
        Certificate {
            only_by_name: false,
            hosts,
            certificate_pem: made.cert.pem(),
            key_pem: made.signing_key.serialize_pem(),
        }
    }
}

impl Drop for Servers {
    /// Ends the servers with their workers.
    fn drop(&mut self) {
        let pids = self.running.iter().filter_map(Child::id);
        for group in pids.filter_map(|pid| Pid::from_raw(pid.cast_signed())) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Returns the path of a program from `tests/setup`, which may have to download it.
pub(crate) fn set_up(words: &str) -> String {
    let script = format!("{}/../../tests/setup/{words}", env!("CARGO_MANIFEST_DIR"));
    let output = std::process::Command::new("sh")
        .args(["-c", &script])
        .output()
        .expect("a shell");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[tokio::test]
async fn php_finds_a_header_by_its_usual_spelling() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    servers.write("index.php", "<?php echo getallheaders()['Authorization'];");
    let php = servers.start("php -n -q -S 127.0.0.1:$OWN").await;
    servers.serve(&[("", &php)]).await;
    let script = "curl -sSf --http2-prior-knowledge -H 'authorization: Bearer a' 127.0.0.1:$PORT";
    assert_eq!(servers.run(script).await, "Bearer a");
}

const SLOPPY: &str = r"
require('net').createServer(socket => socket.on('error', () => {}).once('data', request => {
  if (request.includes('Expect: 100-continue')) return socket.end('HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n');
  socket.write('HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n');
  socket.end('HTTP/1.1 200 OK\r\nX-Folded: a\r\n b\r\nX-Frame-Options : DENY\r\nA Name: c\r\n'
    + 'Set-Cookie: a=b\r\n'.repeat(120) + 'Content-Length: 2\r\n\r\nok');
})).listen(process.env.OWN, '127.0.0.1');
";

#[tokio::test]
async fn sloppy_and_interim_responses_pass() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    servers.write("server.js", SLOPPY);
    let node = servers.start("node server.js").await;
    servers.serve(&[("", &node)]).await;
    let answer = servers
        .run("curl -sSfi 127.0.0.1:$PORT")
        .await
        .to_lowercase();
    for part in [
        "103 early hints\r\nlink: </a.css>",
        "x-folded: a b",
        "x-frame-options: deny",
        "\r\n\r\nok",
    ] {
        assert!(answer.contains(part), "{part}: {answer}");
    }
    assert_eq!(answer.matches("set-cookie").count(), 120);
    // The task is asked before the client sends its body.
    let upload = "curl -sS -H 'Expect: 100-continue' -d body -w %{http_code} 127.0.0.1:$PORT";
    assert_eq!(servers.run(upload).await, "401");
}

const WITH_TLS: &str = "
const read = require('fs').readFileSync;
const options = { cert: read('site.pem'), key: read('site.key'), allowHTTP1: true };
require('http2').createSecureServer(options, (request, response) => response.end(`${request.httpVersion} ${request.socket.servername}`))
  .listen(process.env.OWN, '127.0.0.1');
";

#[tokio::test]
async fn a_task_can_speak_https() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    servers.certificate();
    servers.write("server.js", WITH_TLS);
    let node = servers.start("node server.js").await;
    servers
        .serve(&[
            ("host=a.test protocol=https", &node),
            ("host=b.test protocol=h2", &node),
        ])
        .await;
    for (host, expected) in [("a.test", "1.1 a.test"), ("b.test", "2.0 b.test")] {
        let script = format!("curl -sSf -H 'Host: {host}' 127.0.0.1:$PORT");
        assert_eq!(servers.run(&script).await, expected);
    }
}

/// Runs `git http-backend` as a CGI program (RFC 3875).
const GIT: &str = r"
require('http').createServer((request, response) => {
  const [PATH_INFO, QUERY_STRING = ''] = request.url.split('?');
  const env = { ...process.env, PATH_INFO, QUERY_STRING, REQUEST_METHOD: request.method, REMOTE_USER: 'a',
    CONTENT_TYPE: request.headers['content-type'], GIT_PROJECT_ROOT: '.', GIT_HTTP_EXPORT_ALL: '1' };
  const git = require('child_process').execFile('git', ['http-backend'], { env, encoding: 'buffer', maxBuffer: 1e8 }, (_, output) => {
    const end = output.indexOf('\r\n\r\n');
    response.writeHead(200, output.toString('latin1', 0, end).split('\r\n').flatMap(line => line.split(': ')));
    response.end(output.subarray(end + 4));
  });
  request.pipe(git.stdin.on('error', () => {}));
}).listen(process.env.OWN, '127.0.0.1');
";

#[tokio::test]
async fn git_pushes_to_a_site_without_http2_beside_one_with_it() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    servers.write("server.js", GIT);
    let git = servers.start("node server.js").await;
    let routes = ["host=a.test http2=false", "host=b.test"]
        .map(|labels| route_to(labels, vec![git.clone()]));
    let secure = Listener {
        tls: true,
        certificates: vec![servers.certificate()],
        ..listener(servers.port, routes.into())
    };
    servers.listen(secure).await;
    let versions = "git init -q --bare server
        for host in a.test b.test; do
            curl -sSf --cacert site.pem --connect-to ::127.0.0.1: -o /dev/null -w '%{http_version} ' https://$host:$PORT/server/HEAD
        done";
    assert_eq!(servers.run(versions).await, "1.1 2");
    let push = "export GIT_SSL_CAINFO=$PWD/site.pem; git config --global http.curloptResolve a.test:$PORT:127.0.0.1
        git init -q -b main one; cd one; head -c 20000000 /dev/urandom >large; git add large
        git -c user.name=a -c user.email=a@a.test commit -qm large; git push -q https://a.test:$PORT/server main
        git clone -q -b main https://a.test:$PORT/server ../two; cmp large ../two/large";
    servers.run(push).await;
}

#[tokio::test]
async fn oauth2_proxy_sees_the_credentials_that_it_may_replace() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    let program = set_up("newest oauth2-proxy");
    if !Path::new(&program).exists() {
        return testkit::skip("oauth2-proxy comes from conda-forge; install micromamba");
    }
    // The password is `correct horse`.
    servers.write(
        "users",
        "reader:$2b$05$abcdefghijklmnopqrstuuHNbAKRhpaujgo33bRWs.NLUTJO3lOy2\n",
    );
    let options = "--provider github --client-id a --client-secret b --cookie-secret 0123456789abcdef01234567 \
        --email-domain '*' --htpasswd-file users --set-xauthrequest --standard-logging=false --request-logging=false";
    let auth = servers
        .start(&format!(
            "{program} --http-address 127.0.0.1:$OWN {options}"
        ))
        .await;
    servers.write(
        "index.php",
        "<?php echo @$_SERVER['HTTP_X_AUTH_REQUEST_USER'], '/', @$_SERVER['PHP_AUTH_USER'];",
    );
    let php = servers.start("php -n -q -S 127.0.0.1:$OWN index.php").await;
    let labels = format!(
        "host=app protect=/admin forward-auth=http://auth:{}/oauth2/auth forward-auth-headers=Authorization,X-Auth-Request-User",
        servers.port
    );
    servers
        .serve(&[(&labels, &php), ("host=auth", &auth)])
        .await;
    let get = async |password: &str, path: &str| {
        let script = format!(
            "curl -sS -u 'reader:{password}' -H 'Host: app' -H 'X-Auth-Request-User: forged' -w ' %{{http_code}}' 127.0.0.1:$PORT{path}"
        );
        servers.run(&script).await
    };
    assert_eq!(get("correct horse", "/admin").await, "reader/ 200");
    assert!(get("wrong", "/admin").await.ends_with("401"));
    assert_eq!(get("its own", "/public").await, "/reader 200");
}

#[tokio::test]
async fn a_site_keeps_its_certificate_until_it_has_another() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    servers.write("index.php", "page");
    let php = servers.start("php -n -q -S 127.0.0.1:$OWN").await;
    for certificates in [vec![servers.certificate()], Vec::new()] {
        let routes = vec![route_to("host=a.test", vec![php.clone()])];
        servers
            .listen(Listener {
                tls: true,
                certificates,
                ..listener(servers.port, routes)
            })
            .await;
        let script = "curl -sSf --cacert site.pem --connect-to ::127.0.0.1: https://a.test:$PORT";
        assert_eq!(servers.run(script).await, "page");
    }
}
