//! `RUN`: its container, its mounts, its layer, and what happens when it fails.

use std::io::{Read, Write};
use std::os::unix::net::UnixListener;

use tests::accounts::Accounts;
use tests::image::Image;

use super::{context, inside, layers};

#[testkit::settings(tier = quick)]
#[test]
fn a_built_image_runs_and_its_layers_have_only_the_changes() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        r#"FROM BASE
ARG WHO=nobody
RUN true
RUN mkdir -p /d/e && touch /d/old /ref && printf cccc > /g && touch -r /ref /g
RUN rm -r /d && mkdir /d && touch /d/new && printf dddd > /g && touch -r /ref /g
RUN ! echo x >> /etc/hosts && ! echo x >> /etc/resolv.conf && echo kept > /etc/hostname
RUN cat <<TEXT > /h
C:\dir\new $WHO
TEXT
RUN <<SCRIPT
#!/bin/awk -f
BEGIN { print "awk" > "/script" }
SCRIPT
RUN ln -sf /h /etc/hostname
RUN cmp /h /etc/hostname
RUN chmod 755 /bin/fetch
USER alice
WORKDIR /tmp
ENV GREETING="hello $WHO"
CMD echo $GREETING from $(id -un) in $PWD
"#,
    );
    let id = host.path("id");
    let options = format!("--build-arg WHO=you --label a=b --iidfile {}", id.display());
    let built = host.minictl(format!("build -q -t app -t other:2 {options} {path}"));
    let built = built.ok().prints(&std::fs::read_to_string(id).unwrap());
    assert_eq!(built.stderr, "");
    host.minictl("run --rm --network none other:2")
        .ok()
        .prints("hello you from alice in /tmp");
    host.minictl("image inspect -f {{.Config.Labels.a}} app")
        .ok()
        .prints("b");
    inside(&host, "app", "cat /g /h /script; ls /d").prints("ddddC:\\dir\\new you\nawk\nnew");
    let layers = layers(&host, "app");
    assert_eq!(layers[1], "");
    let changes = [
        "d/ d/.wh..wh..opq d/new g",
        "etc/ etc/hostname",
        "h",
        "script",
        "etc/ etc/hostname",
        "",
        "bin/ bin/fetch",
        "",
    ];
    assert_eq!(layers[3..], changes);
}

#[test]
fn mounts_are_there_for_one_command_and_leave_nothing_in_the_layer() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        r#"FROM BASE AS tools
RUN mkdir /out && echo tool > /out/t
FROM BASE
RUN --mount=target=/src/in,rw --mount=from=tools,source=/out/t,target=/opt/t \
    --mount=type=tmpfs,target=/var/scratch \
    cat /src/in/f /opt/t && test ! -e /src/in/ignored && ! touch /opt/t && rm /src/in/f && touch /var/scratch/x
RUN --mount=type=cache,target=/var/cache/c,sharing=locked echo x >> /var/cache/c/n && echo count $(wc -l < /var/cache/c/n)
USER alice
RUN --mount=type=secret,id=file,uid=1000,required --mount=type=secret,id=TOKEN,env=T --mount=type=secret,id=absent \
    echo $(cat /run/secrets/*) $(stat -c %a /run/secrets/file) $T
RUN --mount=type=ssh,uid=1000 --mount=type=bind,source=probe,target=/probe /probe unix $SSH_AUTH_SOCK
"#,
    );
    host.write_file("context/f", "source\n");
    host.write_file("context/ignored", "");
    host.write_file("context/.dockerignore", "ignored");
    std::fs::copy(tests::host::binary("probe"), host.path("context/probe")).unwrap();
    let secret = host.write_file("secret", "s3cret");
    host.set_env("TOKEN", "t0ken");
    let socket = host.path("agent");
    let agent = UnixListener::bind(&socket).unwrap();
    std::thread::spawn(move || {
        for mut client in agent.incoming().flatten() {
            let mut question = String::new();
            client.read_to_string(&mut question).unwrap();
            write!(client, "the agent heard {question}").unwrap();
        }
    });
    let build = format!("build --network none -t app {path}");
    host.minictl(&*build)
        .refused(1, &["count 1", "Dockerfile:9", "--secret id=file,src=FILE"]);
    let provided = format!(
        "--secret id=file,src={} --secret id=TOKEN --ssh default={}",
        secret.display(),
        socket.display()
    );
    let built = host.minictl(format!("{build} --no-cache {provided}")).ok();
    for line in [
        "source",
        "tool",
        "count 2",
        "s3cret 400 t0ken",
        "the agent heard hello",
    ] {
        assert!(
            built.stderr.contains(&format!(" {line}\n")),
            "{line}: {built}"
        );
    }
    assert_eq!(layers(&host, "app")[1..], ["", "", "", ""]);
    assert!(host.path("context/f").exists());
    let roots = [host.data_root(), host.run_root()].map(|root| root.display().to_string());
    host.sh(&format!(
        "! grep -rl -e s3cret -e t0ken {}",
        roots.join(" ")
    ))
    .ok();
}

#[test]
fn commands_have_the_network_that_is_asked_for() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE AS default
RUN ip route | grep -q default && grep -q '192.0.2.9.*mirror' /etc/hosts && grep -q nameserver /etc/resolv.conf
RUN --network=none test ! -e /sys/class/net/eth0
FROM BASE AS named
RUN fetch web 80 /
FROM BASE
RUN --network=host fetch 127.0.0.1 5000 /v2/
",
    );
    host.minictl(format!(
        "build --target default --add-host mirror:192.0.2.9 {path}"
    ))
    .ok();
    host.minictl(format!("build {path}"))
        .refused(1, &["Dockerfile:7", "--allow network.host"]);
    host.minictl(format!("build --allow network.host {path}"))
        .ok();

    let by_compose = |keys: &str| {
        let file = format!("services: {{app: {{build: {{context: {path}, {keys}}}}}}}");
        host.write_file("shop/compose.yaml", file);
        host.script("cd shop; minictl compose build --no-cache")
    };
    let advice = "entitlements: [network.host]";
    by_compose("").refused(1, &[advice]);
    let built = by_compose(&format!("{advice}, provenance: false, sbom: false")).ok();
    assert!(!built.stderr.contains("warning"), "{built}");

    let base = host.busybox();
    host.minictl("network create own").ok();
    let serve = "sh -c 'echo served > /tmp/index.html; httpd -h /tmp; echo ready; sleep 600'";
    host.minictl(format!("run -d --name web --network own {base} {serve}"))
        .ok();
    host.wait_for_log("web", "ready");
    let built = host.minictl(format!("build --target named --network own {path}"));
    assert!(built.ok().stderr.contains(" served\n"));
    host.minictl("rm -f web").ok();
    host.minictl("network rm own").ok();
}

#[test]
fn a_failure_shows_the_output_and_the_lines_and_stops_other_stages() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE AS slow
RUN sleep 600
FROM BASE
RUN seq 100 && \\
    echo broken >&2 && exit 3
COPY --from=slow /etc/passwd /
",
    );
    let failed = host.minictl(format!("build -q --network none -t app {path}"));
    let message = "minictl: Dockerfile:4: the command exited with code 3\n  4 | RUN seq 100 && \\\n  5 |     echo";
    failed.refused(1, &["\n1\n2\n", "\n100\n", "broken\n", message]);
    host.minictl("images -q app").ok().prints("");

    host.write_file("context/Dockerfile", "FROM scratch\nCOPI a b\n");
    host.minictl(format!("build {path}"))
        .refused(1, &["Dockerfile:2", "did you mean COPY?", "2 | COPI a b"]);
    host.write_file("context/Dockerfile", "\nFROM 127.0.0.1:5000/absent\n");
    host.minictl(format!("build {path}"))
        .refused(1, &["Dockerfile:2", "absent"]);
}

#[test]
fn a_foreign_platform_is_built_as_far_as_nothing_has_to_run() {
    let mut host = tests::host!();
    let own = Image::busybox();
    let foreign = Image::busybox().architecture("mips64le");
    let both = Image::index(&[("linux/amd64", &own), ("linux/mips64le", &foreign)]);
    let base = host.registry().push("both", "latest", &both);
    let path = context(
        &mut host,
        &format!(
            "FROM --platform=$BUILDPLATFORM {base} AS compile
ARG TARGETARCH
RUN --network=none echo $TARGETARCH > /for
FROM {base} AS cross
COPY --from=compile /for /
FROM cross
RUN true
"
        ),
    );
    let build = format!("build --platform linux/mips64le -t app {path}");
    host.minictl(format!("{build} --target cross")).ok();
    host.minictl(["image", "inspect", "-f", "{{.Architecture}}", "app", &base])
        .ok()
        .prints("mips64le\namd64");
    host.minictl(&*build)
        .refused(1, &["Dockerfile:7", "binfmt_misc", "linux/mips64le"]);

    let name = "127.0.0.1:5000/app:all";
    let both = format!("build -q --platform linux/mips64le,linux/amd64 --target cross {path}");
    host.minictl(format!("{both} -t {name}"))
        .refused(0, &["--push"]);
    let index = host.minictl(format!("{both} --push -t {name}")).ok().text();
    inside(&host, name, "cat /for").prints("amd64");
    host.minictl(format!("{both} -o {path}/out")).ok();
    host.sh(&format!("cat {path}/out/linux_*/for"))
        .ok()
        .prints("amd64\nmips64le");
    host.sh(&format!(
        "skopeo inspect --tls-verify=false --override-arch mips64le -f {{{{.Architecture}}}}@{{{{.Digest}}}} docker://{name}"
    ))
    .ok()
    .prints(&format!("mips64le@{index}"));
}

#[test]
fn an_ordinary_user_builds() {
    let mut host = tests::host!();
    let base = host.registry().push("busybox", "latest", &Image::busybox());
    let accounts = Accounts::create(&host);
    let ann = accounts.user("ann");
    let dockerfile = format!(
        "FROM {base}
COPY --chown=alice f /srv/
RUN --mount=type=cache,target=/c --mount=type=secret,id=f rm -r /var /srv/data && mkdir /srv/data && cp /run/secrets/f /copy
COPY --link f /linked/"
    );
    let directory = ann.sh(&format!(
        "mkdir ~/context; cd ~/context; echo '{dockerfile}' > Dockerfile; echo mine > f; pwd"
    ));
    let path = directory.ok().text();
    ann.minictl(format!("build -t app --secret id=f,src={path}/f {path}"))
        .ok();
    let script = "cat /copy; ls /srv/data; test ! -e /var; stat -c %u /srv/f /linked/f";
    ann.minictl(format!("run --rm --network none app sh -ec '{script}'"))
        .ok()
        .prints("mine\n1000\n0");
}
