//! "From one server to three", with WordPress, Gitea and a real ACME server, under load.

use std::fs;

use tests::acme::AcmeServer;
use tests::databases::{self, IMAGE, set_up};
use tests::sshd::SshLab;
use tests::{Cluster, Host, Running};

use super::{LAPTOP, SERVERS, commands, on_laptop};

const APPLICATIONS: [(&str, &str); 3] = [
    ("blog", include_str!("blog.yaml")),
    ("git", include_str!("git.yaml")),
    ("notes", include_str!("notes.yaml")),
];

const GITEA_SETTINGS: &str = "I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
ROOT_URL = https://git.test/
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2_v1
";

/// Functions that add a row to each site, and count its rows.
const SITES: &str = r#"
    curl() { command curl -sSf --max-time 300 --cacert "$ROOT" "$@"; }
    gitea() { curl -u ann:long-password "https://git.test/api/v1/$@"; }
    add_blog() { curl https://blog.test/wp-comments-post.php -d "comment_post_ID=1&author=ann&email=ann@example.org&comment=$1"; }
    add_git() { gitea repos/ann/ideas/issues -d "title=$1"; }
    add_notes() { curl https://notes.test -d "$1"; }
    rows_blog() { minictl compose -p blog exec db mariadb --no-defaults -S /tmp/db -N wordpress -e "select count(*) from wp_comments where comment_author = 'ann'"; }
    rows_git() { gitea repos/ann/ideas/issues -i | sed -n 's/^x-total-count: \([0-9]*\).*/\1/ip'; }
    rows_notes() { minictl compose -p notes exec web grep -c note /data/notes; }
    serial() { curl --connect-to ::$2: -o /dev/null -w '%{certs}' https://$1.test | sed -n '0,/^Serial Number:/s//serial /p'; }"#;

/// `notes` begins as a project.
const INSTALLATION: &str = r#"
    for site in blog git; do (cd $site; minictl up -d --wait); done
    (cd notes; minictl up -d --wait --local; minictl compose exec web sh -c 'echo kept >/data/first')
    curl 'https://blog.test/wp-admin/install.php?step=2' -o installed \
        -d 'weblog_title=Blog&user_name=admin&admin_password=long-password&admin_password2=long-password&admin_email=admin@example.org'
    curl -o /dev/null https://git.test
    minictl compose -p git exec server /opt/gitea/bin/gitea admin user create \
        --username ann --password long-password --email ann@example.org --must-change-password=false
    gitea user/repos -d 'name=ideas&auto_init=true&readme=Default' -o /dev/null"#;

/// Adds rows to a site until the file `enough` exists, and notes the result and the seconds of
/// each.
const VISITOR: &str = r#"
    number=0
    while [ ! -e enough ]; do
        began=$SECONDS
        if add_$0 "row $((++number))" >/dev/null; then result=ok; else result=failed; fi
        echo $result $((SECONDS - began)) >>$0.log; sleep 0.2
    done"#;

#[test]
fn three_applications_spread_from_one_server_to_three() {
    let Some(host) = Host::start() else { return };
    let mut cluster = Cluster::up_on(host, 4, 0, &["--no-cluster"]);
    let registry = cluster.registry(&SERVERS.map(|(name, _)| name));
    registry.push("databases", "latest", &databases::image());
    let _servers = SshLab::start(&cluster, LAPTOP, &SERVERS);
    let acme = start_authority(&cluster);
    write_applications(cluster.host());
    let root = cluster.host().path("acme/root.pem");
    let functions = format!("ROOT={root:?}\n{SITES}");
    let typed = |script: &str| on_laptop(&cluster, &format!("{functions}\n{script}"));
    let ask = |script: &str| {
        typed(&format!("set +x; {script} >answer"));
        let text = fs::read_to_string(cluster.host().path("answer")).unwrap();
        text.trim().to_owned()
    };

    typed(&format!("minictl {}\n{INSTALLATION}", acme.settings));
    typed(&commands("growing.md", "Make a stack of a project"));
    assert_eq!(
        ask("minictl compose -p notes exec web cat /data/first"),
        "kept"
    );
    let serials = APPLICATIONS.map(|(site, _)| ask(&format!("serial {site} {site}.test")));
    let visitors = APPLICATIONS.map(|(site, _)| {
        let directory = cluster.host().directory();
        let mut command = cluster.command(LAPTOP, "bash");
        let script = format!("cd {directory:?}; {functions}\n{VISITOR}");
        command.args(["-c", &script, site]);
        Running::start(command)
    });

    let tasks = "minictl ps -q --filter is-task=true | sort";
    let before = ask(tasks);
    let add_servers = commands("growing.md", "1. Add servers");
    typed(&format!("unset MINI_HOST\n{add_servers}"));
    assert_eq!(ask(tasks), before, "no task is restarted");

    typed(&commands("growing.md", "2. Use them"));
    cluster.host().write_file("enough", "");
    for visitor in visitors {
        visitor.wait().ok();
    }

    for (((site, _), serial), (node, _)) in APPLICATIONS.iter().zip(serials).zip(SERVERS) {
        let log = fs::read_to_string(cluster.host().path(format!("{site}.log"))).unwrap();
        let results = log.lines().filter_map(|line| line.split_once(' '));
        let longest = results.filter_map(|(_, seconds)| seconds.parse::<u32>().ok());
        let acknowledged = log.matches("ok").count();
        let failed = log.matches("failed").count();
        let rows: usize = ask(&format!("rows_{site}")).parse().unwrap();
        println!(
            "{site}: {acknowledged} writes, {failed} failed, {rows} rows, longest wait {} s, {serial}",
            longest.max().unwrap()
        );
        // A request that is cut off by the move may have written its row.
        assert!(failed <= usize::from(node != "node1"), "{site}");
        assert!(
            (acknowledged..=acknowledged + failed).contains(&rows),
            "{site}"
        );
        for (_, address) in SERVERS {
            assert_eq!(ask(&format!("serial {site} {address}")), serial);
        }
        let nodes = format!("minictl compose -p {site} ps --format '{{{{.Node}}}}' | uniq");
        assert_eq!(ask(&nodes), node);
    }
    assert_eq!(acme.orders(), (3, 3));
}

/// Starts Pebble on the laptop. The names of the sites lead to the first server.
fn start_authority(cluster: &Cluster) -> AcmeServer {
    let host = cluster.host();
    let names = "10.66.0.11 blog.test git.test notes.test\n10.66.0.14 acme.test\n";
    let mount = format!(
        "mount --bind {:?} /etc/hosts",
        host.write_file("hosts", names)
    );
    for node in ["node1", "node2", "node3", LAPTOP] {
        cluster.sh(node, &mount).ok();
    }
    let life = r#""certificateValidityPeriod": 7776000,"#;
    let on_laptop = |program: &str| cluster.command(LAPTOP, program);
    AcmeServer::start(on_laptop, host.path("acme"), "pebble", &[life])
}

fn write_applications(host: &Host) {
    let variables = format!(
        "IMAGE={IMAGE}\nPROGRAMS={}/usr:/usr:ro\nGITEA={}",
        set_up("applications"),
        set_up("conda gitea 1.25.5")
    );
    for (name, file) in APPLICATIONS {
        host.write_file(&format!("{name}/compose.yaml"), file);
        host.write_file(&format!("{name}/.env"), &variables);
    }
    host.write_file("git/app.ini", GITEA_SETTINGS);
}
