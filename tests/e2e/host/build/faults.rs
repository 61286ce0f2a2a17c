//! Builds that run out of memory or disk space, and contexts with unusual files.

use super::{context, inside};
use crate::host::faults::{large_disk, small_disk};

#[test]
fn a_step_that_runs_out_of_memory_says_so() {
    let mut host = tests::host!();
    let path = context(
        &mut host,
        "FROM BASE
RUN --mount=type=cache,target=/c grep -qx 1000 /proc/1/oom_score_adj || exit; echo wait''ing; until [ -e /c/go ]; do sleep 0.05; done; dd if=/dev/zero of=/dev/null bs=256M count=1
",
    );
    let build = super::cache::start_and_wait(&host, &path);
    let containers = host.data_root().join("containers");
    let id = host.sh(&format!("ls {}", containers.display())).ok().text();
    // Without swap, if the kernel counts it.
    for (files, value) in [
        (["memory.max", "memory.limit_in_bytes"], "32M"),
        (["memory.swap.max", "memory.swappiness"], "0"),
    ] {
        if let Some(file) = host.cgroup_file(&id, "memory", &files) {
            std::fs::write(file, value).unwrap();
        }
    }
    super::cache::let_go(&host);
    build
        .wait()
        .refused(1, &["Dockerfile:2", "ran out of memory"]);
}

#[test]
fn a_build_or_a_load_on_a_full_disk_works_once_there_is_room() {
    let mut host = tests::host!();
    small_disk(&host, 16);
    let path = context(
        &mut host,
        "FROM BASE\nCOPY noise /\nRUN head -c 600k /dev/urandom > /more\n",
    );
    host.sh(&format!("head -c 600k /dev/urandom > {path}/noise"))
        .ok();
    let data = host.data_root();
    let archive = host.path("app.tar");
    let data = data.display();
    let archive = archive.display();
    // With more and more room, the command fails in each of its phases.
    let until_it_fits = |command: &str| {
        let mut sizes = (0..30).map(|step| step * 400);
        let fitting = sizes.find(|kibibytes| {
            host.sh(&format!(
                "cd {data}; head -c {kibibytes}k /dev/zero > room; cat /dev/zero > filler || rm room"
            ))
            .ok();
            let output = host.minictl(command);
            host.sh(&format!("rm {data}/filler")).ok();
            if output.code != 0 {
                let said = output.stderr.to_lowercase();
                assert!(said.contains("no space"), "{kibibytes} KiB: {output}");
                host.minictl("images -q app").ok().prints("");
            }
            output.code == 0
        });
        assert!(fitting > Some(0), "{command}: {fitting:?}");
        host.minictl("image verify").ok().prints("No damage found");
        inside(&host, "app", "cat /noise /more | wc -c").prints("1228800");
    };
    until_it_fits(&format!("build --network none -t app {path}"));
    host.minictl(format!("save -o {archive} app")).ok();
    host.minictl("rmi app").ok();
    host.minictl("builder prune -af").ok();
    until_it_fits(&format!("load -i {archive}"));
    host.sh(&format!("ls -A {data}/images/staging"))
        .ok()
        .prints("");
    large_disk(&host);
}

#[test]
fn a_context_may_have_many_files_and_special_ones() {
    let mut host = tests::host!();
    let path = context(&mut host, "FROM BASE\nCOPY d /d\n");
    let long = "n".repeat(255);
    host.sh(&format!(
        "mkdir -p {path}/d/{long} {path}/d/many; cd {path}/d; echo long > {long}/{long}; echo bytes > \"$(printf '\\377')\"
        mkfifo fifo; mknod zero c 1 5; seq 600 | split -l 1 -a 3 - many/; ln many/aaa same"
    ))
    .ok();
    std::os::unix::net::UnixListener::bind(host.path("context/d/socket")).unwrap();
    host.minictl(format!("build -t app {path}")).ok();
    host.minictl("image verify").ok().prints("No damage found");
    let script = "cd /d; cat n*/n* $(printf '\\377'); stat -c %F fifo zero; test ! -e socket; cat many/* | sort -u | wc -l; stat -c %h same";
    inside(&host, "app", script).prints("long\nbytes\nfifo\ncharacter special file\n600\n2");

    // Overlayfs would take it for a deleted file.
    host.sh(&format!("mknod {path}/d/gone c 0 0")).ok();
    host.minictl(format!("build {path}"))
        .refused(1, &["Dockerfile:2", "/d/gone"]);
}

#[test]
fn writing_an_archive_leaves_the_same_image_of_another_build_alone() {
    let mut host = tests::host!();
    let context = context(&mut host, "FROM BASE\nCOPY Dockerfile /\n");
    // The first build waits in the middle of its archive, which is larger than a pipe.
    let script = format!(
        "minictl={}
        $minictl build -o type=oci,dest=- {context} | {{
            head -c 1 >/dev/null
            $minictl build -t keep:1 {context}
            cat >/dev/null
        }}",
        tests::host::binary("minictl").display()
    );
    host.sh(&script).ok();
    host.minictl("run --rm --pull never keep:1 cat /Dockerfile")
        .ok();
}
