use super::*;

#[test]
fn a_change_is_reported_even_if_its_value_is_not_shown() {
    let mut old = ServiceSpec::default();
    old.task.container.mounts.push(MountSpec::default());
    old.task.container.secrets.push(FileReference::default());
    old.endpoint.ports.push(PortSpec::default());
    let mut new = old.clone();
    new.task.container.entrypoint = Some(CommandLine::default());
    new.task.container.mounts[0].tmpfs_bytes = 1024;
    new.task.container.secrets[0].mode = Some(0o400);
    new.endpoint.ports[0].name = "web".to_owned();
    let expected = ["entrypoint", "mounts", "secrets", "ports"];
    assert_eq!(
        of_change(&old, &new),
        expected.map(|what| format!("{what}: changed"))
    );
}
