//! `why` and `doctor` on one host. The rules have unit tests; these check that the facts are
//! gathered.

use tests::wait::eventually;

#[testkit::settings(tier = quick)]
#[test]
fn why_and_doctor_explain_what_is_wrong() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.sh("nft 'add table ip other; add chain ip other forward { type filter hook forward priority 0; policy drop; }'")
        .ok();
    let probe = format!("-v {}:/probe:ro", tests::host::binary("probe").display());
    let shop = "-l com.docker.compose.project=shop -l com.docker.compose.service";
    for options in [
        format!("--name good -p 8080:80 {probe} {image} /probe caller 80"),
        format!("--name shop-web-1 {shop}=web -p 8081:81 {probe} {image} /probe caller 80"),
        format!(
            "--name shop-db-1 {shop}=db --network none --restart always {image} sh -c 'echo no config; exit 3'"
        ),
        format!(
            "--name sick --network none --health-cmd 'echo down; false' --health-interval 20ms {image} sleep 1000"
        ),
        format!("--name greedy --network none -m 16m {probe} {image} /probe memory 200"),
    ] {
        host.minictl(format!("run -d {options}")).ok();
    }
    host.minictl(format!("run --name typo --network none {image} nosuch"))
        .code(127);
    let says = |command: &str, code: i32, parts: &[&str]| {
        eventually(&format!("{command} says {parts:?}"), || {
            let said = host.minictl(command);
            let has_all = parts.iter().all(|part| said.stdout.contains(part));
            (said.code == code && has_all).then_some(())
        });
    };
    says("why good", 0, &["container good: Up", "no problem found"]);
    says("why web", 1, &["port 81/tcp", "listens on 80/tcp"]);
    says(
        "why shop",
        1,
        &["shop-web-1", "shop-db-1: Restarting (3)", "    no config"],
    );
    says("why sick", 1, &["code 1: down"]);
    says("why greedy", 1, &["out of memory at its limit of 16"]);
    says("why typo", 1, &["nosuch", "minictl start typo"]);
    says("events --until 0s -f event=oom", 0, &["name=greedy"]);
    host.minictl("why nobody").refused(1, &["nobody"]);
    let findings = [
        "container shop-db-1: keeps exiting",
        "container sick: is unhealthy",
        "note: chain forward of nftables table other drops forwarded packets",
        "system start-containers",
    ];
    says("doctor", 1, &findings);
    host.sh("echo 0 >/proc/sys/net/ipv4/ip_forward").ok();
    says("why good", 0, &[]);
    host.sh("grep -v 0 /proc/sys/net/ipv4/ip_forward").ok();
    host.minictl("rm -f good shop-web-1 shop-db-1 sick greedy typo")
        .ok();
    host.sh("nft delete table ip other").ok();
}
