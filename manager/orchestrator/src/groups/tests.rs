use model::{GROUP_LABEL, MountKind, MountSpec, Replicated, ServiceMode, ServiceSpec};

use super::*;

/// Reads `NAME IMAGE REPLICAS SOURCE:TARGET [GROUP]`. Two names stand for further settings.
fn service(line: &str) -> ServiceSpec {
    let words: Vec<&str> = line.split(' ').collect();
    let (source, target) = words[3].split_once(':').unwrap();
    let mut spec = ServiceSpec {
        name: words[0].to_owned(),
        mode: Some(ServiceMode::Replicated(Replicated {
            replicas: words[2].parse().unwrap(),
        })),
        ..ServiceSpec::default()
    };

    match words[0] {
        "backup" => spec.task.container.healthcheck = Some(Default::default()),
        "spread" => spec.task.placement.max_replicas_per_node = 1,
        _ => {}
    }
    words[1].clone_into(&mut spec.task.container.image);
    spec.task.container.mounts.push(MountSpec {
        kind: MountKind::Volume.into(),
        source: source.to_owned(),
        target: target.to_owned(),
        ..MountSpec::default()
    });
    if let Some(group) = words.get(4) {
        spec.labels
            .insert(GROUP_LABEL.to_owned(), (*group).to_owned());
    }
    spec
}

#[test]
fn a_group_is_named_or_guessed_from_its_image_and_its_volumes() {
    for (services, expected) in [
        ("a db:1 1 a:/d; b db:2 1 b:/d; c db 1 c:/d", "a b c"),
        ("a db 3 d-{{.Task.Slot}}:/d", "a"),
        ("a db 1 a:/d; b db 1 b:/d", "a b?"),
        ("a db 1 d-{{.Task.Slot}}:/d", ""),
        ("a db 3 a:/d", ""),
        ("a db 1 a:/d; b web 1 b:/d", ""),
        (
            "a cluster.local/s-a 1 a:/d; b cluster.local/s-b 1 b:/d",
            "a b?",
        ),
        ("a db 1 a:/d; b db 1 b:/e", ""),
        ("a db 1 a:/d; b db 1 b:/d/", "a b?"),
        ("a db 1 a:/d; backup db 1 a:/d; b db 1 b:/d", "a b?"),
        ("spread db 3 a:/d", "spread"),
        ("a db 1 files:/d; b db 1 files:/d", ""),
        ("a db 1 a:/d; b db 1 b:/d false", ""),
        ("a db 1 a:/d x; b web 1 b:/e x; c db 1 c:/d", "a b"),
    ] {
        let specs: Vec<ServiceSpec> = services.split("; ").map(service).collect();
        let application: Vec<&ServiceSpec> = specs.iter().collect();

        let mut found = String::new();
        for group in of_application(&application) {
            let names: Vec<&str> = group.services.iter().map(|spec| &*spec.name).collect();
            found += &names.join(" ");
            found += if group.is_certain() { "" } else { "?" };
        }
        assert_eq!(found, expected, "{services}");
    }
}
