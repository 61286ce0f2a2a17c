//! An image whose users and groups have numbers as their names.

use tests::docker_socket::DockerSocket;

use super::{context, inside};

const DOCKERFILE: &str = r#"FROM BASE
RUN for name in 700 0700 +700 4294967295; do echo $name:x:5:5::/: >>/etc/passwd; echo $name:x:5: >>/etc/group; done
COPY --chown=700:staff Dockerfile /owner
COPY --chown=alice:700 Dockerfile /group
USER 700:700
RUN touch /tmp/built
"#;

const PROJECT: &str = r#"
name: ids
services:
  app:
    image: app
    command: sleep 1000
    init: true
    network_mode: none
    healthcheck: {test: touch /tmp/checked, interval: 200ms}
    post_start: [{command: touch /tmp/hooked, user: "700:700"}]
    secrets: [{source: word, uid: "${OWNER:-700}", gid: "700"}]
secrets: {word: {file: compose.yaml}}
"#;

#[test]
fn a_numeric_user_or_group_is_always_that_id() {
    let mut host = tests::host!();
    let path = context(&mut host, DOCKERFILE);
    let build = format!("build --network none -t app {path}");
    host.minictl(&*build).ok();
    inside(&host, "app", "stat -c %u:%g /owner /group /tmp/built")
        .prints("700:50\n1000:700\n700:700");

    let run = |options: &str| {
        format!("run --rm --network none {options} app sh -c 'echo $(id -u) $(id -G)'")
    };
    let socket = DockerSocket::start(&host);
    for (options, expected) in [
        ("", "700 700"),
        ("-u 700", "700 0"),
        ("-u 0700:0700", "700 700"),
        ("-u 9:9 --group-add 700", "9 9 700"),
    ] {
        host.minictl(run(options)).prints(expected);
        socket.docker(run(options)).prints(expected);
    }
    for options in [
        "-u +700",
        "-u 4294967295",
        "-u 9:+700",
        "--group-add 4294967295",
    ] {
        host.minictl(run(options)).refused(125, &["from 0 to"]);
    }
    drop(socket);

    host.write_file("compose.yaml", PROJECT);
    host.script("OWNER=4294967295 minictl up -d")
        .refused(1, &["from 0 to"]);
    host.script("minictl up -d --wait; minictl compose exec -T -u 700:700 app touch /tmp/entered")
        .ok();
    host.script("minictl compose exec -T app stat -c %u:%g /tmp/checked /tmp/hooked /tmp/entered /run/secrets/word")
        .prints(&["700:700"; 4].join("\n"));
    host.script("minictl down").ok();

    context(&mut host, "FROM BASE\nCOPY --chown=4294967295 Dockerfile /");
    host.minictl(build).code(1);
}
