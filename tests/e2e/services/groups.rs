//! A real etcd cluster keeps its majority while its members are replaced.

use tests::Cluster;
use tests::databases::{programs, set_up, version};

use crate::services::applications::in_shop;

const MEMBER: &str = "
x-member: &member
  image: 127.0.0.1:5000/databases:$VERSION
  command:
    - sh
    - -c
    - >-
      exec /etcd/etcd --name $$HOSTNAME --data-dir /data/etcd --election-timeout 3000
      --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$$HOSTNAME:2379
      --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$$HOSTNAME:2380
      --initial-cluster m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380 $$OPTION
  environment: {OPTION: '${OPTION:-}'}
services:
  client:
    image: 127.0.0.1:5000/databases:1
    stop_signal: SIGKILL
    command: sleep 1d
    environment: {ETCDCTL_ENDPOINTS: 'm1:2379,m2:2379,m3:2379'}
    volumes: ['$PROGRAMS', '$ETCD']
";

const SERVICES: &str = "
  m1: {<<: *member, hostname: m1, volumes: ['d1:/data', '$PROGRAMS', '$ETCD']}
  m2: {<<: *member, hostname: m2, volumes: ['d2:/data', '$PROGRAMS', '$ETCD']}
  m3: {<<: *member, hostname: m3, volumes: ['d3:/data', '$PROGRAMS', '$ETCD']}
volumes: {d1: , d2: , d3: }
";

const SLOTS: &str = "
  m:
    <<: *member
    hostname: 'm{{.Task.Slot}}'
    deploy: {replicas: 3}
    volumes: ['data:/data', '$PROGRAMS', '$ETCD']
volumes: {data: {name: 'data-{{.Task.Slot}}'}}
";

/// The client notes each write that was acknowledged, and the members that answer in between.
const SCRIPT: &str = r#"
    in_client() { minictl compose exec -T client sh -ec "PATH=/etcd:\$PATH; $1"; }
    all_are_healthy() { eventually in_client 'etcdctl endpoint health'; }
    export VERSION=1
    refuses 'a group, whose members stop one at a time' minictl compose plan
    minictl up -d --wait; all_are_healthy

    in_client 'until [ -e /tmp/done ]; do
        number=$((number + 1))
        ! etcdctl put row$number x >/dev/null 2>&1 || echo row$number >>/tmp/written
        python3 -c "import urllib.request
answers = 0
for name in 1, 2, 3:
    try: answers += bool(urllib.request.urlopen(f\"http://m{name}:2379/version\", timeout=10))
    except OSError: pass
print(answers)" >>/tmp/answers
    done' &

    VERSION=2 minictl up -d --wait; all_are_healthy
    VERSION=2 OPTION=--nonsense refuses 'rolled back' minictl up -d --wait; all_are_healthy

    in_client 'touch /tmp/done'; wait $!
    in_client 'sort -u /tmp/answers' | tee ../answers
    code 1 grep -x '[01]' ../answers
    in_client 'etcdctl get --prefix --keys-only row >/tmp/stored; test -s /tmp/written
        ! grep -vxFf /tmp/stored /tmp/written'
"#;

fn update_etcd(members: &str) {
    let Some(mut cluster) = Cluster::start(1, 0) else {
        return;
    };
    let registry = cluster.registry(&["node1"]);
    for number in ["1", "2"] {
        registry.push("databases", number, &version(number));
    }

    let etcd = set_up("conda etcd 3.4.16");
    let variables = format!("PROGRAMS={}\nETCD={etcd}/bin:/etcd:ro", programs());
    let host = cluster.host();
    host.write_file("shop/compose.yaml", format!("{MEMBER}{members}"));
    host.write_file("shop/.env", variables);
    in_shop(&cluster, "node1", SCRIPT);
}

#[test]
fn etcd_as_three_services_keeps_its_majority_in_a_release() {
    update_etcd(SERVICES);
}

#[test]
fn etcd_as_three_slots_keeps_its_majority_in_a_release() {
    update_etcd(SLOTS);
}
