//! The errors that people see when they mistype something, word for word: `snapshots/errors.snap`.

use std::fmt::Write as _;

use tests::args::Args;
use tests::command::run;
use tests::host::binary;

/// Command lines that fail before they change anything.
const MISTYPED: &str = "
minictl frobnicate
minictl strat web
minictl network frobnicate
minictl ps web
minictl ps --formt json
minictl ps --format '{{.Names'
minictl ps --filter name
minictl ps --filter color=red
minictl run
minictl run --foo alpine
minictl run --pull never --name 'a b' alpine
minictl run --pull sometimes alpine
minictl run --pull never alpine
minictl run --pull never --memory much alpine
minictl run --pull never --cpus many alpine
minictl run --pull never --publish 99999:80 alpine
minictl run --pull never --volume data alpine
minictl run --pull never --mount type=disk,target=/data alpine
minictl run --pull never --mount type=bind,target=/data alpine
minictl run --pull never --tmpfs data alpine
minictl run --pull never --ulimit files=3 alpine
minictl run --pull never --cap-add NONSENSE alpine
minictl run --pull never --device nothing alpine
minictl run --pull never --security-opt nonsense alpine
minictl run --pull never --sysctl nonsense alpine
minictl run --pull never --env-file nothing alpine
minictl run --pull never --health-interval soon alpine
minictl run --pull never --stop-signal SIGNONSENSE alpine
minictl run --pull never --restart always --rm alpine
minictl run --pull never --restart often alpine
minictl run --pull never --network nothing alpine
minictl run --detach-keys ctrl- alpine
minictl start nothing
minictl stop nothing
minictl rm nothing
minictl rename nothing
minictl rename nothing web
minictl logs nothing
minictl logs --since yesterday nothing
minictl logs --tail few nothing
minictl exec nothing
minictl exec nothing true
minictl port nothing
minictl inspect nothing
minictl inspect --type thing nothing
minictl pull 'Not An Image'
minictl rmi nothing
minictl network create --subnet 10.0.0.0 own
minictl network create --driver weave own
minictl network create bridge
minictl network rm nothing
minictl network rm bridge
minictl volume create --opt color=red data
minictl volume inspect nothing
minictl volume rm nothing
minictl context use nothing
minictl service ls
minictl service create
minictl service create --replicas many nginx
minictl service create --publish 99999:80 nginx
minictl service create --limit-memory much nginx
minictl service create --update-delay soon nginx
minictl service create --health-interval soon nginx
minictl service create --mount type=disk,target=/data nginx
minictl service update --env A=b web
minictl service scale web
minictl stack up --resolve-image maybe
minirun frobnicate
minirun --log-format xml list
minirun state
minirun state nothing
minirun kill nothing SIGNONSENSE
minirun delete nothing
minirun list --format xml
minid --frobnicate
minid --cluster-port many
minid --snapshot-every 3
minid --label lonely
";

#[test]
fn errors() {
    let host = tests::host!();
    let here = host.directory().display().to_string();
    let mut told = String::new();
    for line in MISTYPED.trim().lines() {
        let words = line.args();
        let mut command = host.command(binary(&words[0]));
        if words[0] == "minirun" {
            command.arg("--root").arg(host.run_root().join("minirun"));
        }
        command.args(&words[1..]);
        let done = run(command);
        assert_ne!(done.code, 0, "should fail: {done}");
        let stderr = done.stderr.replace(&here, "/HOST");
        writeln!(told, "$ {line}\n{}\n[{}]\n", stderr.trim_end(), done.code).expect("in memory");
    }
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!("errors", told);
    });
}
