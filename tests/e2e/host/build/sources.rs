//! Where the files of a build come from, and where its result goes.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use tests::host::Host;
use tests::image::digest;

use super::{context, inside};

/// Serves `content` at every path of the host's 127.0.0.1:8000, except /absent. Only /dated has a
/// time.
fn serve(host: &Host, content: Vec<u8>) {
    let bind = || TcpListener::bind("127.0.0.1:8000").expect("a free port");
    let listener = host.namespaces().enter(bind);
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let lines = BufReader::new(&client).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let status = match head[0].split(' ').nth(1) {
                Some("/absent") => "404 Not Found",
                Some("/dated") => "200 OK\r\nLast-Modified: Sun, 09 Sep 2001 01:46:40 GMT",
                _ => "200 OK",
            };
            let _ = write!(client, "HTTP/1.0 {status}\r\n\r\n");
            let _ = client.write_all(&content);
        }
    });
}

#[test]
fn a_context_is_a_directory_an_archive_a_url_or_a_repository() {
    let host = tests::host!();
    host.write_file("context/Dockerfile", "FROM scratch\nCOPY . /\n");
    host.write_file("context/.dockerignore", "*ockerfile*\n.dockerignore\nb\n");
    host.write_file("context/other.Dockerfile", "FROM scratch\nCOPY ? /\n");
    host.write_file("context/other.Dockerfile.dockerignore", "a");
    host.write_file("context/a", "a");
    host.write_file("context/b", "b");
    host.script(
        "tar -C context -czf context.tgz .; mkdir repository; cp -r context repository/sub; cd repository
        git init -q -b work; git add .; git -c user.name=a -c user.email=a@b commit -qm first",
    )
    .ok();
    serve(&host, std::fs::read(host.path("context.tgz")).unwrap());
    for (source, expected) in [
        ("context", "a"),
        ("-f context/other.Dockerfile context", "b"),
        ("-f - context < context/Dockerfile", "a"),
        ("context.tgz", "a"),
        ("-f other.Dockerfile - < context.tgz", "b"),
        ("- < context/Dockerfile", ""),
        ("http://127.0.0.1:8000/context.tgz", "a"),
        ("file://$PWD/repository#work:sub", "a"),
    ] {
        let script = format!("minictl build -q -o type=tar,dest=out.tar {source}; tar -tf out.tar");
        host.script(&script).ok().prints(expected);
    }
    host.script("minictl build repository")
        .refused(1, &["has no Dockerfile"]);
    host.script("minictl build context/Dockerfile")
        .refused(1, &["use -f"]);
    host.minictl("images -q").ok().prints("");

    host.minictl("import http://127.0.0.1:8000/absent")
        .refused(1, &["404"]);
    host.minictl("import http://127.0.0.1:8000/context.tgz files")
        .ok();
    let read = "printf 'FROM files' | minictl build -qo - - | tar -xO b";
    host.script(read).ok().prints("b");
    host.minictl("rmi files")
        .ok()
        .has("Untagged: files:latest\n");
}

#[test]
fn files_come_from_urls_repositories_images_and_named_contexts() {
    let mut host = tests::host!();
    let checksum = digest(b"remote");
    let path = context(
        &mut host,
        &format!(
            "FROM replaced AS base
FROM base AS absent
ADD http://127.0.0.1:8000/absent /
FROM base AS wrong
ADD --checksum={} http://127.0.0.1:8000/a /
FROM base
ADD --checksum={checksum} http://127.0.0.1:8000/dated http://127.0.0.1:8000/d/plain?query /o/
ADD https://example.test/repository.git /o/git
COPY --from=docs page /o/
COPY --from=BASE /srv/data/seed /o/
",
            digest(b"other")
        ),
    );
    serve(&host, b"remote".to_vec());
    host.write_file("docs/page", "page");
    host.write_file("repository.git/tracked", "tracked");
    host.script(
        "cd repository.git; git init -q; git add .; git -c user.name=a -c user.email=a@b commit -qm first",
    )
    .ok();
    let rewrite = format!("url.{}/.insteadOf", host.directory().display());
    host.set_env("GIT_CONFIG_COUNT", "1");
    host.set_env("GIT_CONFIG_KEY_0", rewrite);
    host.set_env("GIT_CONFIG_VALUE_0", "https://example.test/");
    let base = host.busybox();
    let build = format!(
        "build -t app --build-context replaced=docker-image://{base} --build-context docs={} {path}",
        host.path("docs").display()
    );
    host.minictl(&*build).ok();
    let script = "cd /o; stat -c '%n %a %Y' dated plain; ls -A git; cat page seed";
    inside(&host, "app", script)
        .prints("dated 600 1000000000\nplain 600 0\ntracked\npagefrom the image");
    host.minictl(format!("{build} --target absent"))
        .refused(1, &["Dockerfile:3", "404"]);
    host.minictl(format!("{build} --target wrong"))
        .refused(1, &[&checksum, "change --checksum"]);
}

#[test]
fn the_result_is_written_to_a_directory_an_archive_or_a_registry() {
    let mut host = tests::host!();
    host.write_file(
        "context/Dockerfile",
        "FROM scratch\nCOPY f /d/\nCMD [\"x\"]\n",
    );
    host.write_file("context/f", "content");
    host.script("minictl build -o out context; cat out/d/f")
        .ok()
        .prints("content");
    host.script("minictl build -qo - context | tar -xO d/f")
        .ok()
        .prints("content");
    for (kind, transport) in [("oci", "oci-archive"), ("docker", "docker-archive")] {
        let script = format!(
            "minictl build -t app:1 -o type={kind},dest=image.tar context; skopeo inspect --config {transport}:image.tar"
        );
        assert_eq!(host.script(&script).ok().json()["config"]["Cmd"][0], "x");
    }
    host.minictl("images -q").ok().prints("");

    let name = format!("{}/app:1", host.registry().address());
    host.script(&format!("minictl build --push -t {name} context"))
        .ok();
    let manifest = host.minictl(["manifest", "inspect", &name]).ok().json();
    assert_eq!(
        manifest["mediaType"],
        "application/vnd.oci.image.manifest.v1+json"
    );
}

/// buildah pulls and unpacks with the libraries of podman.
#[test]
fn another_engine_runs_what_was_built_and_pushed() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE
RUN rm -r /srv/data /bin/notexec && mkdir /srv/data && truncate -s 1M /srv/data/holes && ln /bin/fetch /srv/data/link
COPY --link Dockerfile /srv/data/
",
    );
    let name = "127.0.0.1:5000/app";
    host.minictl(format!("build --network none --push -t {name} {path}"))
        .ok();
    let buildah = "buildah --root $PWD/buildah --runroot $PWD/buildah-run --storage-driver vfs";
    let look = "ls /srv/data; stat -c %s /srv/data/holes; test ! -e /bin/notexec";
    let script = format!(
        "{buildah} run --isolation chroot $({buildah} from -q --tls-verify=false {name}) sh -ec '{look}'"
    );
    host.script(&script)
        .ok()
        .prints("Dockerfile\nholes\nlink\n1048576");
}

#[test]
fn an_archive_stays_in_its_destination_and_the_dockerfile_may_set_the_time() {
    let host = tests::host!();
    let archive = tests::image::Layer::new()
        .symlink("up", "..")
        .file("up/etc/f", 0o644, "f");
    host.write_file("context/a.tar", archive.bytes());
    host.write_file(
        "context/Dockerfile",
        "ARG SOURCE_DATE_EPOCH=1000000000\nFROM scratch\nADD a.tar /d\n",
    );
    host.script("minictl build -qo - context | tar -t | grep /f")
        .ok()
        .prints("d/etc/f");
    host.script("minictl build -t app context; minictl image inspect -f {{.Created}} app")
        .ok()
        .has("2001-09-09");
    host.script("minictl build --build-arg SOURCE_DATE_EPOCH=stage context")
        .refused(1, &["SOURCE_DATE_EPOCH"]);
}

#[test]
fn a_git_url_may_have_a_query_and_its_password_is_stored_nowhere() {
    let host = tests::host!();
    host.write_file(
        "server.py",
        r#"
import base64, os, http.server as h
class Files(h.SimpleHTTPRequestHandler):
    def do_GET(self):
        os.system('cat /proc/[0-9]*/cmdline >>command-lines 2>/dev/null')
        if self.headers['Authorization'] in ['Basic ' + base64.b64encode(user + b':s3cret').decode() for user in [b'ci', b'x-access-token']]:
            return super().do_GET()
        self.send_response(401); self.send_header('WWW-Authenticate', 'Basic'); self.end_headers()
h.test(Files, port=8000, bind='127.0.0.1')
"#,
    );
    host.script("git() { command git -c user.name=a -c user.email=a@b -c protocol.file.allow=always \"$@\"; }
        publish() { git clone -q --bare $1 $1.git; git -C $1.git update-server-info; }
        git init -q sub; echo inner >sub/f; git -C sub add f; git -C sub commit -qm 1; publish sub
        git init -q top; cd top; git submodule -q add ../sub.git; echo tagged >f; git add f; git commit -qm 1; git tag v1
        echo later >f; git commit -qam 2; cd ..; publish top").ok();
    let server = host.spawn_script("exec python3 -u server.py");
    tests::eventually("the server listens", || {
        server.stdout().contains("Serving").then_some(())
    });
    host.write_file(
        "context/Dockerfile",
        "FROM scratch\nADD http://ci:s3cret@127.0.0.1:8000/top.git?tag=v1&keep-git-dir /\n",
    );
    host.script(
        "minictl build -o out context 2>log; test -d out/.git/modules; cat out/f out/sub/f",
    )
    .ok()
    .prints("tagged\ninner");
    host.script("grep -aq remote-http command-lines").ok();
    host.script("grep -aq s3cret command-lines").code(1);
    host.write_file(
        "context/Dockerfile",
        "FROM scratch\nADD --keep-git-dir http://127.0.0.1:8000/top.git /\n",
    );
    let with_token = |id| {
        host.script(&format!("T=s3cret minictl build --secret id={id},env=T -o out/new context 2>>log; cat out/new/sub/f"))
    };
    with_token("GIT_AUTH_TOKEN.example.org").code(1);
    with_token("GIT_AUTH_TOKEN.127.0.0.1:8000")
        .ok()
        .prints("inner");
    host.script("grep -rl s3cret out log $MINI_DATA_ROOT")
        .code(1);
    server.kill9();
}
