use model::volume::BackupPolicy;
use model::*;
use store::{Change, Transaction};

use super::*;

/// A default value with some fields changed.
fn with<T: Default>(change: impl FnOnce(&mut T)) -> T {
    let mut value = T::default();
    change(&mut value);
    value
}

/// A stack with one service that has these settings, each `NAME=VALUE`.
fn spec(stack: &str, settings: &str) -> StackSpec {
    let mut spec: StackSpec = with(|spec: &mut StackSpec| spec.name = stack.into());
    let mut service = ServiceSpec::default();
    let settings = format!("name={stack}_web image=nginx network={stack}_default {settings}");
    for setting in settings.split_whitespace() {
        let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
        set(&mut spec, &mut service, name, value.to_owned());
    }
    spec.services.push(service);
    spec
}

#[rustfmt::skip]
fn set(stack: &mut StackSpec, service: &mut ServiceSpec, name: &str, value: String) {
    let container = &mut service.task.container;
let ports = &mut service.endpoint.ports;
    let mount = |kind: MountKind, source| MountSpec { kind: kind.into(), source, ..Default::default() };
    let port = |mode: PublishMode| PortSpec { mode: mode.into(), published: value.parse().unwrap(), ..Default::default() };
    match name {
        "name" => service.name = value,
        "spelling" => service.spelling = value,
        "image" => container.image = value,
        "auth" => container.registry_auth = Some(RegistryAuth::default()),
        "network" => service.task.networks = vec![with(|attachment: &mut NetworkAttachment| attachment.network = value)],
        "no-network" => service.task.networks.clear(),
        "depends" => service.depends_on.push(with(|dependency: &mut Dependency| dependency.service = value)),
        "secret" => container.secrets.push(with(|file: &mut FileReference| file.source = value)),
        "config" => container.configs.push(with(|file: &mut FileReference| file.source = value)),
        "bind" => container.mounts.push(mount(MountKind::Bind, value)),
        "volume" => container.mounts.push(mount(MountKind::Volume, value)),
        "mounted" => container.mounts.push(mount(MountKind::Image, value)),
        "tmpfs" => container.mounts.push(MountSpec { tmpfs_options: vec![value], ..mount(MountKind::Tmpfs, String::new()) }),
        "ro" => container.mounts[0].read_only = true,
        "external" => container.mounts[0].external = true,
        "propagation" => container.mounts[0].propagation = value,
        "o" => container.mounts[0].driver_options = [("o".into(), value)].into(),
        "volume-stack" => container.mounts[0].labels = StackSpec::labels(&value),
        "policy" => service.volumes.push(with(|policy: &mut VolumePolicy| policy.source = value)),
        "backup" => service.volumes[0].backup = Some(BackupPolicy { to: value, secret: "s3".into(), ..Default::default() }),
        "port" => ports.push(port(PublishMode::Ingress)),
        "http" => ports.push(port(PublishMode::Http)),
        "label" => container.labels = [(value, "x".into())].into(),
        "privileged" => container.privileged = true,
        "cap" => container.cap_add.push(value),
        "drop" => container.cap_drop.push(value),
        "device" => container.devices.push(value),
        "security" => container.security_opt.push(value),
        "ulimit" => container.ulimits.push(value),
        "dns" => container.dns.push(value),
        "oom" => container.oom_score_adj = value.parse().ok(),
        "logging" => container.log_driver = value,
        "pid" => container.pid = value,
        "ipc" => container.ipc = value,
        "cgroup" => container.cgroup_parent = value,
        "uts" => container.options.uts = value,
        "runtime" => container.options.runtime = value,
        "device-rule" => container.options.device_cgroup_rules.push(value),
        "link" => container.options.external_links.push(value),
        "mac" => service.task.networks[0].mac_address = Some(value),
        "lan" => service.task.node_networks.push(NodeAttachment { attachment: NetworkAttachment::new(value), network: Some(NodeNetwork::default()), ipv4_address: None }),
        "joins" => service.task.shares.push(with(|share: &mut Share| share.owner = value)),
        "of-container" => service.task.shares[0].of_container = true,
        "hook" => service.task.pre_stop.push(with(|hook: &mut Hook| hook.privileged = value == "privileged")),
        "before" => service.task.pre_start = Some(PreStart { service: value, has_own_image: true }),
        "compose-names" => service.task.naming = Some(ComposeNaming::default()),
        "container-name" => service.task.naming = Some(ComposeNaming { container_name: Some(value), ..Default::default() }),
        "new-secret" => stack.secrets.push(with(|secret: &mut SecretSpec| secret.name = value)),
        "new-config" => stack.configs.push(with(|config: &mut ConfigSpec| config.name = value)),
        "new-network" => stack.networks.push(with(|network: &mut NetworkSpec| network.name = value)),
        "subnet" => stack.networks[0].subnets.push(value),
        "parent" => stack.networks[0].options = [("parent".into(), value)].into(),
        rule => drop(service.labels.insert(format!("mini.http.{rule}"), value)),
    }
}

fn key(stack: &str, allowances: &str) -> DeployKey {
    DeployKey {
        id: "id".into(),
        name: "new".into(),
        stacks: vec![stack.into()],
        allowances: allowances.split_whitespace().map(Into::into).collect(),
        expires_at: Timestamp::from_secs(1),
        ..DeployKey::default()
    }
}

/// The stack `shop` has a key. Other stacks have objects whose names look like its own.
#[rustfmt::skip]
fn cluster() -> View {
    let deploy_keys = vec![DeployKey { name: "ci".into(), ..key("shop", "") }];
    let mut changes = vec![Change::create(Cluster { id: "c".into(), deploy_keys, ..Default::default() })];
    for (stack, settings) in [
        ("shop", "name=shop_api image=example.org/api auth port=81 http=80 host=shop.org,both.org privileged"),
        ("blog", "name=shop_theirs image=acme/private:1 auth volume=shop_planned http=80 host=both.org"),
        ("shop-test", "image=cluster.local/shop-shared:1"),
        ("a_b", ""),
    ] {
        let spec = spec(stack, settings).services.remove(0);
        changes.push(Change::create(Stack { id: stack.into(), name: stack.into(), ..Default::default() }));
        changes.push(Change::create(Service { id: stack.into(), stack_id: stack.into(), spec, ..Default::default() }));
    }
    for (name, stack) in [("shop_own", "shop"), ("shop_nfs", "shop"), ("shop_theirs", "blog")] {
        let fields = || (format!("id-{name}"), name.to_owned(), StackSpec::labels(stack));
        changes.extend([
            Change::create(with(|secret: &mut Secret| (secret.id, secret.spec.name, secret.spec.labels) = fields())),
            Change::create(with(|config: &mut Config| (config.id, config.spec.name, config.spec.labels) = fields())),
            Change::create(Network { stack_id: stack.into(), ..with(|network: &mut Network| (network.id, network.spec.name, _) = fields()) }),
            Change::create(Volume { has_options: name == "shop_nfs", ..with(|volume: &mut Volume| (volume.id, volume.name, volume.labels) = fields()) }),
        ]);
    }
    for name in ["shop_api", "shop_eu_db"].map(|service| anonymous_volume(service, 1, "/data")) {
        changes.push(Change::create(Volume { id: name.clone(), name, ..Default::default() }));
    }
    changes.push(Change::create(ClusterImage { id: "cluster.local/bank-web:1@sha256:00".into(), ..Default::default() }));
    let storage = NodeStorage { local: vec!["shop_fresh".into()], projects: vec!["shop_us".into()], ..Default::default() };
    changes.push(Change::create(Node { id: "n".into(), storage: Some(storage), ..Default::default() }));
    let mut view = View::default();
    assert_eq!(view.apply(Transaction { changes, ..Default::default() }).reply.refusal, None);
    view
}

/// Settings, and the allowances that they need.
const CASES: &str = "\
    secret=shop_own config=shop_own volume=shop_own network=shop_own depends=shop_api ->
    new-secret=shop_a new-config=shop_a new-network=shop_a volume=shop_b{{.Task.Slot}} volume ->
    cap=cap_chown security=no-new-privileges ulimit=nofile=9 oom=5 ipc=private tmpfs=uid=1 ->
    image=cluster.local/shop-web:1@sha256:00 label=org.example port=0 network=none ->
    name=blog_db -> service=blog_db
name=shop_eu_db -> volume=shop_eu_db.1.data-49f653fe
    name=shopping depends=shop_theirs -> service=shop_theirs service=shopping
    secret=shop_theirs config=shop_theirs -> config=shop_theirs secret=shop_theirs
    new-secret=a new-config=a new-network=ingress -> config=a network=ingress secret=a
    network=shop_theirs -> network=shop_theirs
    network=id-shop_theirs -> network=id-shop_theirs
    network=host -> network=host
    no-network -> network=bridge
    new-network=shop_a subnet=8.8.8.0/24 parent=eth0 -> option=network_opts subnet=8.8.8.0/24
    volume=blog_data volume=shop_theirs -> volume=blog_data volume=shop_theirs
    volume=shop_nfs volume=shop_planned -> volume=shop_nfs volume=shop_planned
    volume=shop_t{{.Node.Hostname}} -> volume=shop_t{{.Node.Hostname}}
    volume=shop_/../a -> volume=shop_/../a
    volume=shop_a external -> volume=shop_a
    volume o=bind -> option=driver_opts
    volume=shop_a volume-stack=blog -> label=com.docker.stack.namespace
    policy=blog_data backup=/etc -> backup=/etc secret=s3 volume=blog_data
    bind=/srv propagation=rshared -> bind=/srv option=propagation
    bind=/srv ro tmpfs=uid=0,dev -> bind-ro=/srv option=tmpfs
    image=cluster.local/blog-web -> image=cluster.local/blog-web
    image=cluster.local/shop-test-web:1 -> image=cluster.local/shop-test-web
    image=cluster.local/shop-shared:2 -> image=cluster.local/shop-shared
    image=index.docker.io/acme/private@sha256:00 auth -> image=acme/private
    image=3f -> image=3f
    mounted=nginx mounted=cluster.local/shop-assets ->
    mounted=cluster.local/blog-web mounted=3f -> image=3f image=cluster.local/blog-web
    mounted=acme/private mounted=localhost/a -> image=acme/private registry=localhost
    name=shop_api image=example.org/api mounted=example.org/api:1 mounted=example.org/b -> image=example.org/b
    image=bank-web:1 -> image=bank-web
    image=127.0.0.1:5000/a -> registry=127.0.0.1:5000
    image=localhost/a -> registry=localhost
    image=[::1]:80/a -> registry=[::1]:80
    image=169.254.169.254/a -> registry=169.254.169.254
    image=0.0.0.0:80/a -> registry=0.0.0.0:80
    image=[::]:80/a -> registry=[::]:80
    image=127.1:80/a -> registry=127.1:80
    image=192.0.2.1:5000/a ->
    image=1password/a ->
    network=ingress -> network=bridge
    no-network port=0 -> cap=NET_RAW
    volume=shop_fresh -> volume=shop_fresh
    volume=shop_us_data new-network=shop_us_back -> network=shop_us_back volume=shop_us_data
    network=ingress port=0 -> cap=NET_RAW
    network=ingress port=0 drop=net_raw ->
    image=sha256:3f -> image=sha256
    name=shop_api image=example.org/api:2 ->
    name=shop_api image=evil.org:5000/api auth ->
    name=shop_api image=evil.org:5000/api -> image=evil.org:5000/api
    name=shop_api image=docker.io/example.org/api -> image=docker.io/example.org/api
    port=22 port=80 -> port=22 port=80
    http=80 -> host=*
    http=80 http=443 host=A.org redirect-from=b.org tls=auto -> host=a.org host=b.org
    http=443 host=*.org -> host=*.org port=443/http
    basic-auth=own tls.certificate=a tls.key=b -> secret=a secret=b secret=own
    forward-auth=http://blog.org/ -> option=forward-auth
    proxy-protocol=true trusted-proxies=0.0.0.0/0 -> option=proxy-protocol
    label=mini.cloud-metadata -> label=mini.cloud-metadata
    label=mini.task.id -> label=mini.task.id
    label=mini.http.host -> label=mini.http.host
    label=com.docker.compose.project -> label=com.docker.compose.project
    label=Traefik.enable spelling={} -> label=traefik option=spelling
    privileged cap=all device=/dev/sda -> cap=ALL device=/dev/sda option=privileged
    pid=host ipc=container:a cgroup=/ -> option=cgroup_parent option=ipc option=pid
    security=seccomp=unconfined ulimit=rtprio=99 -> option=security_opt option=ulimits
    no-network joins=shop_vpn hook=plain before=shop_db container-name=shop-web ->
    no-network joins=shop_api -> option=privileged
    no-network joins=blog_db before=blog_web -> service=blog_db service=blog_web
    no-network joins=shop_vpn of-container link=db:alias -> container=db container=shop_vpn
    lan=shop_lan mac=02:00:00:00:00:01 -> network=shop_lan option=mac_address option=macvlan
    uts=host runtime=other device-rule=a -> option=device_cgroup_rules option=runtime option=uts
    hook=privileged container-name=shopping -> name=shopping option=privileged
    container-name=shop-test-web-1 -> name=shop-test-web-1
    name=shop_test-web compose-names -> name=shop-test-web-1
    name=shop_tester compose-names ->
    logging=none ->
    logging=syslog -> option=logging
    dns=127.0.0.1 oom=-1 -> option=dns option=oom_score_adj";

#[test]
fn every_way_out_of_a_stack_needs_an_allowance() {
    let view = cluster();
    for case in CASES.lines() {
        let (settings, expected) = case.split_once("->").unwrap();
        let spec = spec("shop", settings);
        let needed: Vec<_> = missing(&view, &key("shop", ""), &spec)
            .into_keys()
            .collect();
        assert_eq!(needed.join(" "), expected.trim(), "{case}");
        let allowed = create(&view, key("shop", expected)).unwrap();
        assert_eq!(check_spec(&view, &allowed, &spec), Ok(()), "{case}");
    }
}

#[test]
fn a_shared_service_counts_with_the_version_that_its_update_can_return_to() {
    for (state, expected) in [
        (RolloutState::Updating, "bind=/srv"),
        (RolloutState::Paused, "bind=/srv"),
        (RolloutState::Completed, ""),
    ] {
        let owner = |settings| {
            spec("shop", &format!("name=shop_vpn {settings}"))
                .services
                .remove(0)
        };
        let service = Service {
            id: "vpn".into(),
            stack_id: "shop".into(),
            spec: owner(""),
            revision: 2,
            rollout: Some(Rollout {
                state: state.into(),
                from: 1,
                to: 2,
                ..Rollout::default()
            }),
            ..Service::default()
        };
        let old = Revision {
            id: Revision::id_of("vpn", 1),
            service_id: "vpn".into(),
            number: 1,
            task: owner("bind=/srv").task,
            ..Revision::default()
        };
        let mut view = cluster();
        let transaction = Transaction {
            changes: vec![Change::create(service), Change::create(old)],
            ..Transaction::default()
        };
        assert_eq!(view.apply(transaction).reply.refusal, None);

        let needed = missing(&view, &key("shop", ""), &spec("shop", "joins=shop_vpn"));
        let needed: Vec<_> = needed.into_keys().collect();
        assert_eq!(needed.join(" "), expected, "{state:?}");
    }
}

#[test]
fn a_build_needs_the_same_allowances_as_a_service() {
    let (view, spec) = (cluster(), spec("shop", ""));
    let build = |image: &str, base: &str, network: Option<&str>, ulimit: &str| BuildSpec {
        service: "shop_web".into(),
        image: Some(image.into()),
        base_images: vec![base.into()],
        network: network.map(Into::into),
        ulimits: vec![ulimit.into()],
        host_network: network.is_some(),
    };

    let harmless = build("cluster.local/shop-web", "nginx", None, "nofile=9");
    let check = |allowances, builds: &[BuildSpec]| {
        check_with_builds(&view, &key("shop", allowances), &spec, builds)
    };
    assert_eq!(check("", std::slice::from_ref(&harmless)), Ok(()));
    assert_eq!(
        check("", &[harmless.clone(), harmless]),
        Err(KeyError::LargeBuilds)
    );

    let outside = [build(
        "cluster.local/shop-test-web",
        "127.0.0.1:5000/base",
        Some("shop_own"),
        "rtprio=99",
    )];
    let expected = "network=host network=shop_own option=ulimits push=cluster.local/shop-test-web registry=127.0.0.1:5000";
    let Err(KeyError::Missing(needed)) = check("", &outside) else {
        panic!("the build is not refused for its allowances");
    };
    assert_eq!(needed.into_keys().collect::<Vec<_>>().join(" "), expected);
    assert_eq!(check(expected, &outside), Ok(()));
}

#[test]
fn an_allowance_covers_nothing_wider() {
    let view = cluster();
    let key = key(
        "shop",
        "bind=/a bind-ro=/b image=cluster.local/a push=cluster.local/b",
    );
    let deploys = |settings| check_spec(&view, &key, &spec("shop", settings)).is_ok();
    assert!(deploys("bind=/a ro image=cluster.local/b"));
    assert!(!deploys("bind=/a/link") && !deploys("bind=/b"));
    let pushes = |name| check_push(&view, &key, &format!("cluster.local/{name}:1")).is_ok();
    assert!(pushes("shop-web") && pushes("b"));
    assert!(!pushes("a") && !pushes("shop-test-web") && !pushes("shop-inc/web"));
    assert!(check_spec(&view, &key, &spec("other", "")).is_err());
}

#[test]
fn a_new_key_gets_the_ports_and_host_names_that_only_its_stack_has() {
    let view = cluster();
    let key = create(&view, key("shop", "")).unwrap();
    assert_eq!(key.allowances, ["host=shop.org", "port=81"]);
    assert_eq!(
        missing_now(&view, &key),
        ["host=both.org", "option=privileged"]
    );
}

#[test]
fn a_stack_with_a_key_shares_its_prefix_with_no_other() {
    let view = cluster();
    for stack in ["a", "blog_eu", "shop_eu"] {
        let refused = create(&view, key(stack, ""));
        assert!(matches!(
            refused,
            Err(KeyError::Stack(StackError::Overlap(..)))
        ));
    }
    let refused = crate::stack::deploy(
        &view,
        &spec("shop_eu", ""),
        "",
        Timestamp::EPOCH,
        &mut String::new,
    );
    assert!(matches!(refused, Err(StackError::Overlap(..))));
}

#[test]
fn a_key_is_valid_until_it_expires_or_is_removed() {
    let view = cluster();
    assert!(valid(&view, "id", Timestamp::from_millis(999)).is_ok());
    assert_eq!(
        valid(&view, "id", Timestamp::from_secs(1)),
        Err(KeyError::Expired("ci".into()))
    );
    assert_eq!(valid(&view, "ci", Timestamp::EPOCH), Err(KeyError::Revoked));
}
