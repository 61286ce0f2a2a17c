//! No command takes a stack for a project, also when it can't ask the daemon.

use tests::accounts::Accounts;
use tests::cluster_registry::BUSYBOX;

use crate::stacks::server::Server;

testkit::module_settings!(tier = ci);

/// Starts a server with the stack `shop`, which has no containers that could give it away. Returns
/// the path of its file too.
fn server_with_stack() -> Option<(Server, String)> {
    let server = Server::start()?;
    let shop = format!(
        "name: shop
services: {{web: {{image: '{BUSYBOX}', init: true, command: sleep 9999, network_mode: none}}}}"
    );
    let file = server.host().write_file("compose.yaml", shop);

    server.script("minictl up -d --scale web=0").ok();
    server.until("test -e $MINI_RUN_ROOT/stacks/shop");
    Some((server, file.display().to_string()))
}

#[test]
fn a_user_who_forgets_sudo_is_told_so() {
    let Some((server, file)) = server_with_stack() else {
        return;
    };
    let host = server.host();
    let accounts = Accounts::create(host);
    let ann = accounts.user("ann");
    let run_root = server.script("echo $MINI_RUN_ROOT").ok().text();
    host.sh(&format!(
        "chmod 711 {run_root}; mkdir /run/mini; mount --bind {run_root} /run/mini"
    ))
    .ok();

    for verb in ["up -d", "down", "stop", "restart", "ps"] {
        ann.minictl(format!("compose -f {file} {verb}"))
            .refused(1, &["shop is a stack", "as root", "--local"]);
    }
    ann.minictl(format!("compose -f {file} down --local")).ok();
    ann.minictl(format!("compose -f {file} -p blog down")).ok();
    ann.sh("! ls /run/mini/stacks").ok();

    server.script("minictl down").ok();
    server.until("test ! -e $MINI_RUN_ROOT/stacks/shop");
    ann.minictl(format!("compose -f {file} down")).ok();
}

#[test]
fn a_stopped_daemon_keeps_the_names_of_its_stacks_and_a_name_that_is_both_is_not_guessed() {
    let Some((server, _)) = server_with_stack() else {
        return;
    };

    server.cluster.lab("kill", ["node1"]).ok();
    server
        .script("minictl up -d --local")
        .refused(1, &["shop is a stack"]);

    // As after a reboot.
    server
        .script("rm -r $MINI_RUN_ROOT/stacks; minictl up -d --local")
        .ok();
    server.cluster.lab("start", ["node1"]).ok();
    server.until("test -e $MINI_RUN_ROOT/stacks/shop");
    server
        .script("minictl down")
        .refused(1, &["both", "`minictl down --local -p shop`"]);

    server.minictl("down --local -p shop").ok();
    server.minictl("stack ls").ok().has("shop");
    server.script("minictl down").ok();
    server.script("! minictl stack ls | grep shop").ok();
}
