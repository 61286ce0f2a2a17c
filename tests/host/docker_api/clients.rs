//! Docker's own clients, unmodified.

use tests::docker_socket::{DockerSocket, client};
use tests::{Running, eventually};

#[test]
fn the_docker_command_runs_containers() {
    let mut host = tests::host!();
    let image = host.busybox();
    let socket = DockerSocket::start(&host);
    let ran = socket.docker(format!(
        "run --rm {image} sh -c 'echo out; echo err >&2; exit 7'"
    ));
    assert_eq!(ran.code(7).prints("out").stderr, "err\n");
    socket
        .docker(format!("run --rm {image} absent"))
        .refused(127, &["absent"]);
    socket
        .docker(format!("run --rm {image} notexec"))
        .refused(126, &["notexec"]);
    socket
        .docker(format!("run --rm --link a:b {image}"))
        .refused(125, &["Links is not supported"]);
    let mut piped = socket.spawn(format!("run --rm -i {image} wc -c"));
    piped.write(&"x".repeat(300_000));
    piped.wait().ok().prints("300000");

    let options = "-m 64m --cpus 0.5 --cap-drop ALL --ulimit nofile=99 --tmpfs /run -u alice -e A=1 -l tier=front";
    socket
        .docker(format!("run -d --name web {options} {image} sleep 600"))
        .ok();
    socket
        .docker("exec web sh -c 'echo $A $(whoami) $(ulimit -n)'")
        .ok()
        .prints("1 alice 99");
    socket.docker("exec web false").code(1);
    socket
        .docker("ps -f label=tier --format {{.Names}}:{{.State}}")
        .ok()
        .prints("web:running");
    socket
        .docker("inspect -f '{{.HostConfig.Memory}} {{.HostConfig.CapDrop}}' web")
        .ok()
        .prints("67108864 [ALL]");
    socket.docker("rm web").refused(1, &["running"]);

    let docker = client("docker");
    for command in [format!("run --rm -it {image}"), "exec -it web".to_owned()] {
        let script = "stty size; read line; echo got $line; exit 5";
        let line = format!(
            "stty rows 40 cols 132; {} {command} sh -c '{script}'",
            docker.display()
        );
        let mut terminal = socket.command("/usr/bin/script");
        terminal.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        let mut running = Running::start(terminal);
        eventually("the size is shown", || {
            running.stdout().contains("40 132").then_some(())
        });
        running.write("this\n");
        eventually("it exits", || running.has_ended().then_some(()));
        running.wait().code(5).has("got this");
    }
    socket.docker("rm -f web").ok();
}
