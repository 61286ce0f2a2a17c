//! `minictl inspect` for containers: everything, in Docker's shape.

use engine::Engine;
use engine::docker::inspect;
use serde_json::{Value, json};

use crate::arguments::container::information::InspectArgs;
use crate::commands::container::suggest::explain;
use crate::failure::Outcome;
use crate::invocation::Invocation;
use crate::output::inspect::several;

/// Prints the objects that exist. Exit code 1 if one doesn't.
pub(crate) fn inspect(args: InspectArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    several(&args.containers, args.format.as_deref(), |name| {
        let mut object = object_of(&engine, name).map_err(explain(invocation, "inspect", name))?;
        if args.size {
            add_size(&engine, &mut object)?;
        }
        Ok(object)
    })
}

/// Adds the size of its files to the object of a container.
pub(crate) fn add_size(engine: &Engine, object: &mut Value) -> Result<(), engine::Error> {
    let container = engine
        .containers()
        .get(object["Id"].as_str().unwrap_or_default())?;
    if let Some(size) = engine.containers().size(&container.record)? {
        object["SizeRw"] = json!(size.writable);
        object["SizeRootFs"] = json!(size.total);
    }
    Ok(())
}

/// The container of this name, as JSON.
pub(crate) fn object_of(engine: &Engine, name: &str) -> Result<Value, engine::Error> {
    let container = engine.containers().get(name)?;
    Ok(inspect::with_network_ids(&container, engine))
}

#[cfg(test)]
mod tests {
    use engine::{Config, Container, Health};
    use spec::health::HealthCheck;

    use super::*;
    use crate::commands::container::sample;
    use crate::output::template::Template;

    fn object(container: &Container) -> Value {
        inspect::object(container, &Config::defaults().unwrap())
    }

    #[test]
    fn health_is_in_dockers_shape() {
        let mut container = sample::container();
        assert!(object(&container)["State"].get("Health").is_none());
        assert!(object(&container)["Config"].get("Healthcheck").is_none());
        container.record.health = Some(HealthCheck {
            test: vec!["CMD-SHELL".to_owned(), "up".to_owned()],
            interval: Some(std::time::Duration::from_millis(1500)),
            retries: Some(2),
            ..HealthCheck::default()
        });
        container.state.health = Some(Health {
            status: engine::HealthStatus::Unhealthy,
            failing_streak: 2,
            was_healthy: false,
            is_recovering: false,
            log: vec![engine::HealthLog {
                start: jiff::Timestamp::UNIX_EPOCH,
                end: jiff::Timestamp::UNIX_EPOCH,
                exit_code: 1,
                output: "down".to_owned(),
            }],
        });
        let object = object(&container);
        assert_eq!(
            object["Config"]["Healthcheck"],
            json!({ "Test": ["CMD-SHELL", "up"], "Interval": 1_500_000_000_u64, "Retries": 2 })
        );
        let epoch = "1970-01-01T00:00:00Z";
        assert_eq!(
            object["State"]["Health"],
            json!({
                "Status": "unhealthy",
                "FailingStreak": 2,
                "Log": [{ "Start": epoch, "End": epoch, "ExitCode": 1, "Output": "down" }],
            })
        );
    }

    #[test]
    fn the_fields_that_scripts_use_exist() {
        fn check(template: &str, expected: &str) {
            let object = object(&sample::container());
            let text = Template::parse(template).and_then(|template| template.render(&object));
            assert_eq!(text.as_deref(), Ok(expected), "{template}");
        }
        check("{{.Name}}", "/web");
        check(
            "{{.State.Status}} {{.State.Running}} {{.State.Pid}} {{.State.ExitCode}}",
            "running true 4711000 0",
        );
        check(
            "{{.State.StartedAt}} {{.State.FinishedAt}}",
            "2026-01-02T03:00:01Z 0001-01-01T00:00:00Z",
        );
        check(
            "{{.Config.Image}} {{.Config.Cmd}}",
            "registry.example/shop:2 [serve --port=80]",
        );
        check("{{.NetworkSettings.IPAddress}}", "10.20.0.2");
        check(
            "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}",
            "10.20.0.2",
        );
        check(
            r#"{{(index (index .NetworkSettings.Ports "80/tcp") 0).HostPort}}"#,
            "8080",
        );
        check(
            r#"{{json (index .NetworkSettings.Ports "443/tcp")}}"#,
            "null",
        );
        check(r#"{{index .Config.Labels "app"}}"#, "shop");
        check(
            "{{range .Mounts}}{{.Type}}:{{.Name}}:{{.Destination}}{{end}}",
            "volume:data:/srv/data",
        );
        check(
            "{{.HostConfig.AutoRemove}} {{.HostConfig.Memory}}",
            "false 0",
        );
    }
}
