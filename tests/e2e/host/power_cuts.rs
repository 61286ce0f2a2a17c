//! Power cuts: the data root is an ext4 file system that is shut down without writing its journal.

use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use tests::Host;
use tests::image::Image;

/// A command that writes, a command that looks at its result after a boot, and the output of that.
const STEPS: [(&str, &str, &str); 22] = [
    ("pull -q $IMAGE", "images -q | wc -l", "1"),
    ("tag $IMAGE app", "images -q app | wc -l", "1"),
    ("volume create spare", "volume ls -q", "spare"),
    ("volume rm spare", "volume ls -q", ""),
    (
        "network create net",
        "network ls -q -f name=net | wc -l",
        "1",
    ),
    (
        "run -d --name db --restart unless-stopped -v data:/srv/data app sleep 999",
        "exec db cat /srv/data/seed",
        "from the image",
    ),
    (
        "cp note db:/srv/data/",
        "exec db cat /srv/data/note",
        "noted",
    ),
    (
        "network connect net db",
        "exec db ls /sys/class/net | grep -c eth",
        "2",
    ),
    (
        "update --pids-limit 77 db",
        "inspect -f {{.HostConfig.PidsLimit}} db",
        "77",
    ),
    ("stop -t 0 db", "inspect -f {{.State.ExitCode}} db", "137"),
    ("start db", "ps --format {{.Names}}", "db"),
    ("commit db copy", "run --rm copy echo runs", "runs"),
    ("rmi copy", "images -q copy", ""),
    ("rename db old", "exec old echo runs", "runs"),
    ("rm -f old", "ps -aq", ""),
    ("network rm net", "network ls -q -f name=net", ""),
    ("build -q -t built .", "run --rm built cat /note", "noted"),
    (
        "run --name job --restart on-failure app true",
        "inspect -f {{.State.ExitCode}} job",
        "0",
    ),
    ("container prune -f", "ps -aq", ""),
    (
        "up -d",
        "compose exec -T web cat /text /srv/data/seed",
        "text from the image",
    ),
    ("down -v -t 0", "volume ls -q", "data"),
    ("volume prune -af", "volume ls -q", ""),
];

/// A host whose data root writes only what is synced.
struct Machine(Host);

impl Machine {
    fn start() -> Option<Machine> {
        let mut host = Host::start()?;
        let image = host.registry().push("busybox", "latest", &Image::busybox());
        host.set_env("IMAGE", image);
        host.write_file("shop/note", "noted");
        host.write_file("shop/Dockerfile", "FROM app\nCOPY note /\nRUN touch /ran\n");
        host.write_file("shop/compose.yaml",
            "services: {web: {image: app, command: sleep 999, restart: always, configs: [text], volumes: [/srv/data]}}\n\
             configs: {text: {content: 'text '}}\n");
        host.script("truncate -s 2G disk; mkfs.ext4 -q -J size=8 disk")
            .ok();
        let machine = Machine(host);
        machine.mount();
        Some(machine)
    }

    fn mount(&self) {
        self.0
            .script("mount -o loop,commit=300,noauto_da_alloc,noinit_itable disk $MINI_DATA_ROOT")
            .ok();
    }

    fn unmount(&self) {
        self.0.reboot();
        tests::eventually("the disk is free", || {
            let script = "! mountpoint -q $MINI_DATA_ROOT || umount $MINI_DATA_ROOT; test -z \"$(losetup -j disk)\"";
            (self.0.script(script).code == 0).then_some(())
        });
    }

    fn spawn(&self, words: &str) -> tests::Running {
        self.0
            .spawn_script(&format!("cd shop; exec minictl {words}"))
    }

    /// Cuts the power of the file system: EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH.
    fn cut(&self) {
        self.0.script(r#"perl -e 'open(F, shift) and ioctl(F, 0x8004587d, my $how = pack("L", 2)) or die $!' $MINI_DATA_ROOT"#).ok();
    }

    #[track_caller]
    fn boot(&self) {
        self.unmount();
        self.mount();
        self.spawn("system start-containers").wait().ok();
    }

    #[track_caller]
    fn assert_nothing_is_damaged(&self, after: &str) {
        let found = self.spawn("doctor").wait();
        assert!(!found.stdout.contains("this host: "), "{after}: {found}");
        self.spawn("image verify").wait().ok();
    }
}

#[test]
fn acknowledged_changes_survive_a_power_cut() {
    let Some(machine) = Machine::start() else {
        return;
    };
    for (command, look, expected) in STEPS {
        machine.spawn(command).wait().ok();
        machine.cut();
        machine.boot();
        let found = machine.spawn(look).wait();
        assert!(
            found.code == 0 && found.text() == expected,
            "{command}: {found}"
        );
    }
    // The record of a temporary container is not synced, but another command's sync stores its
    // name.
    machine.spawn("run -d --rm app sleep 999").wait().ok();
    machine.spawn("tag app other").wait().ok();
    machine.cut();
    machine.boot();
    machine.assert_nothing_is_damaged("run --rm");
    machine.unmount();
}

#[test]
fn a_command_that_was_cut_at_a_random_point_can_be_repeated() {
    let Some(machine) = Machine::start() else {
        return;
    };
    for (command, look, expected) in STEPS {
        // Commands that write take a few times as long as one that reads.
        let begun = Instant::now();
        machine.spawn("ps").wait().ok();
        let delay = begun.elapsed() * (RandomState::new().hash_one(command) % 30) as u32 / 10;
        let running = machine.spawn(command);
        std::thread::sleep(delay);
        machine.cut();
        running.kill9();
        machine.boot();
        let case = format!("{command}, cut after {delay:?}");
        machine.assert_nothing_is_damaged(&case);
        if let Some((_, rest)) = command.split_once("--name ") {
            machine
                .spawn(&format!("rm -f {}", rest.split(' ').next().unwrap()))
                .wait()
                .ok();
        }
        if command.starts_with("stop") {
            machine.spawn("start db").wait().ok();
        }
        // It fails if the first attempt has taken effect.
        let again = machine.spawn(command).wait();
        let found = machine.spawn(look).wait();
        let is_anonymous = |line: &String| line.len() == 64;
        let lines = found.lines().into_iter().filter(|line| !is_anonymous(line));
        assert!(
            found.code == 0 && lines.collect::<String>() == expected,
            "{case}: {again}{found}"
        );
    }
    machine.unmount();
}

#[test]
fn a_container_stops_when_its_disk_has_failed() {
    let Some(machine) = Machine::start() else {
        return;
    };
    let host = &machine.0;
    host.script("minictl run -d --name db --restart always $IMAGE sleep 999")
        .ok();
    let process = format!("/proc/{}", host.inspect("db", "/State/Pid"));
    host.script("chattr +i $MINI_DATA_ROOT/containers/*").ok();
    // The stop can't be recorded, so the command fails.
    host.minictl("stop -t 0 db").code(1);
    assert!(!std::path::Path::new(&process).exists());
    host.script("chattr -i $MINI_DATA_ROOT/containers/*; minictl ps -q")
        .ok()
        .prints("");
    machine.unmount();
}
