//! BuildKit's API, with Debian 13's buildx. `make clients` runs the same jobs with the newest one.

use tests::docker_socket::{DockerSocket, client};
use tests::registry::{PASSWORD, Registry, USER};
use tests::{Host, Running, eventually, images, wait};

/// Starts a script in which `docker` has buildx, and the functions of the jobs are defined.
fn script(host: &Host, image: &str, text: &str) -> Running {
    let [docker, buildx, clients] = [
        client("docker"),
        client("docker-buildx"),
        images::repository().join("tests/compat/clients"),
    ]
    .map(|path| path.display().to_string());
    host.write_file("script", format!("mkdir -p config/cli-plugins; ln -sf $(dirname {buildx})/* config/cli-plugins
        export DOCKER_CONFIG=$PWD/config DOCKER_HOST=unix://$PWD/docker.sock PATH=$(dirname {docker}):$PATH IMAGE={image}
        JOBS={clients}/jobs; . {clients}/checks; {text}"));
    host.spawn_script("exec bash -euxo pipefail script </dev/null")
}

fn job(text: &str) {
    let mut host = tests::host!();
    let image = host.busybox();
    let _socket = DockerSocket::start(&host);
    script(&host, &image, text)
        .wait_for(wait::timeout() * 4)
        .ok();
}

#[testkit::settings(tier = release)]
#[test]
fn docker_builds_with_its_default_settings() {
    job(". $JOBS/buildx");
}

#[test]
fn a_source_whose_name_begins_like_an_exception_is_copied() {
    job(
        r#"mkdir in; echo 1 >'in/!x'; printf 'FROM scratch\nCOPY !x* /' >in/Dockerfile
        docker build -o out in; prints 1 cat 'out/!x'"#,
    );
}

#[testkit::settings(tier = release)]
#[test]
fn each_form_of_a_secret_works_with_each_builder() {
    job("for one in minictl compose docker; do . $JOBS/../../../e2e/host/build/secrets $one; done");
}

#[testkit::settings(tier = release)]
#[test]
fn docker_builds_as_in_ci() {
    job(". $JOBS/buildx-ci");
}

#[test]
fn minictl_builds_as_in_ci() {
    job("DOCKER_COMMAND=minictl; . $JOBS/buildx-ci");
}

#[test]
fn docker_works_over_ssh_where_minictl_has_its_name() {
    job(r#"mkdir near far; ln -s $(command -v minictl) far/docker
        printf '#!/bin/sh\nuntil [ $1 = docker ]; do shift; done; PATH=%s exec "$@"' $PWD/far >near/ssh; chmod +x near/ssh; PATH=$PWD/near:$PATH
        docker context create far --docker host=ssh://far
        docker -c far build -t far - <<<"FROM $IMAGE"
        prints hello docker -H ssh://far run -i --rm --network none far cat /.dockerenv - <<<hello"#);
}

#[test]
fn a_build_uses_the_credentials_of_its_client() {
    let mut host = tests::host!();
    let image = host.busybox();
    let _registry = Registry::start(host.namespaces(), &host.path("private"), 5001, Some(()));
    let _socket = DockerSocket::start(&host);
    let text = format!(
        r#"name=127.0.0.1:5001/app
        refuses denied docker build --push -t $name - <<<"FROM $IMAGE"
        docker login -u {USER} -p '{PASSWORD}' 127.0.0.1:5001
        docker build --push -t $name - <<<"FROM $IMAGE"
        docker build --pull - <<<"FROM $name""#
    );
    script(&host, &image, &text).wait().ok();
}

#[test]
fn a_build_ends_with_its_client() {
    let mut host = tests::host!();
    let image = host.busybox();
    let _socket = DockerSocket::start(&host);
    for signal in ["INT", "KILL"] {
        let text = r#"echo $$ >pid; exec config/cli-plugins/docker-buildx build --network none -t never - <<<"FROM $IMAGE
            RUN echo \$((6 * 7000)); sleep 600""#;
        let build = script(&host, &image, text);
        eventually("the step runs", || {
            build.stderr().contains("42000").then_some(())
        });
        host.script(&format!("kill -{signal} $(cat pid)")).ok();
        assert_ne!(build.wait().code, 0);
        eventually("the step is removed", || {
            host.script("ls data/containers")
                .ok()
                .text()
                .is_empty()
                .then_some(())
        });
    }
    host.minictl("images -q never").ok().prints("");
}
