//! `COPY`, `ADD` and `WORKDIR` on an image: owners, archives, `--link`, and links that point to the
//! host.

use tests::image::{Compression, Image, Layer};

use super::{context, inside, layers};

#[test]
fn owners_and_modes_are_those_of_docker() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        r#"FROM BASE AS other
FROM BASE
RUN echo app:x:400:500::/: >> /etc/passwd && echo thou:x:1001:50::/: >> /etc/passwd && mkdir /real && ln -s /real /lnk && ln -s /real /via
COPY f /plain
COPY --chown=app f /name/in/
COPY --chown=1001 f /number
COPY --chown=alice:staff --chmod=u=rwX,go= d /both
COPY --from=other /srv /kept
COPY --link f /lnk/
COPY --link --chmod=700 f /via/
COPY --link --chown=7:8 f /linked/
COPY --link f /tmp/
COPY <<TEXT /text
one
TEXT
USER 7:8
WORKDIR /w/x
ADD f ./in/
"#,
    );
    host.write_file("context/f", "f");
    host.write_file("context/d/g", "g");
    host.sh(&format!("cd {path}; chmod 644 f; chown 5:5 f"))
        .ok();
    host.minictl(format!("build --network none -t app {path}"))
        .ok();
    let expected = [
        "/plain -rw-r--r-- 0:0",
        "/name drwxr-xr-x 400:500",
        "/name/in/f -rw-r--r-- 400:500",
        "/number -rw-r--r-- 1001:1001",
        "/both/g -rw------- 1000:50",
        "/kept/data/seed -rw-r----- 1000:50",
        "/lnk drwxr-xr-x 0:0",
        "/via lrwxrwxrwx 0:0",
        "/real/f -rwx------ 0:0",
        "/linked drwxr-xr-x 7:8",
        "/tmp drwxr-xr-x 0:0",
        "/text -rw-r--r-- 0:0",
        "/w drwxr-xr-x 7:8",
        "/w/x drwxr-xr-x 7:8",
        "/w/x/in drwxr-xr-x 0:0",
        "/w/x/in/f -rw-r--r-- 0:0",
    ];
    let paths = expected.map(|line| line.split(' ').next().unwrap());
    let stat = format!("stat -c '%n %A %u:%g' {}", paths.join(" "));
    assert_eq!(inside(&host, "app", &stat).lines(), expected);
}

#[test]
fn add_extracts_archives_and_copies_other_files() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE
ADD --chmod=600 --chown=7:8 t.tar /plain/
ADD t.tgz /gzip
ADD t.tar.xz /xz/
ADD t.tar.zst /zstd/
ADD text.gz empty /files/
ADD --unpack=false t.tar /files/
COPY t.tgz /files/
",
    );
    host.sh(&format!(
        "cd {path}; umask 022; echo member > m; truncate -s 1M disk; echo end >> disk; touch empty
        tar -cSf t.tar m disk; gzip < t.tar > t.tgz; xz -0 < t.tar > t.tar.xz; echo text | gzip > text.gz"
    ))
    .ok();
    let zstd = Image::new().layer(Layer::new().file("m", 0o644, "zstd\n"), Compression::Zstd);
    let mut blobs = zstd.blobs().into_iter();
    let layer = blobs.find(|blob| blob.digest == zstd.layer_digests()[0]);
    host.write_file("context/t.tar.zst", layer.unwrap().bytes);
    host.minictl(format!("build -t app {path}")).ok();
    let script =
        "stat -c '%a %u:%g %s' /plain/m /plain/disk; cat /gzip/m /xz/m /zstd/m; echo $(ls /files)";
    inside(&host, "app", script)
        .prints("644 7:8 7\n644 7:8 1048580\nmember\nmember\nzstd\nempty t.tar t.tgz text.gz");
}

#[test]
fn links_never_lead_to_the_host() {
    let mut host = tests::host!();
    let outside = host.write_file("outside/file", "of the host");
    let outside = outside.parent().unwrap().display().to_string();
    let path = context(
        &mut host,
        &format!(
            "FROM BASE AS links
RUN ln -s {outside} /out && ln -s ../../../../../../../..{outside} /up
FROM links AS write
COPY f /out/file
ADD t.tar /up/
WORKDIR /up/made
FROM links AS stage
COPY --from=links /out/file /
FROM links AS mount
RUN --mount=source=out,target=/m true
FROM links
COPY out/file /
"
        ),
    );
    host.sh(&format!(
        "cd {path}; echo new > f; tar -cf t.tar f; ln -s {outside} out"
    ))
    .ok();
    let build = format!("build --network none -t app {path}");
    host.minictl(format!("{build} --target write")).ok();
    assert!(layers(&host, "app")[2].ends_with("outside/file"));
    host.minictl(format!("{build} --target stage"))
        .refused(1, &["has no file /out/file"]);
    host.minictl(format!("{build} --target mount"))
        .refused(1, &["has no file out"]);
    host.minictl(&*build).refused(1, &["has no file out/file"]);
    host.sh(&format!("cd {outside}; ls; cat file"))
        .ok()
        .prints("file\nof the host");
}
