//! `minictl port`: where a container's ports are reached.

use engine::Container;

use super::suggest::explain;
use crate::arguments::container::information::PortArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Prints `80/tcp -> 0.0.0.0:8080`, or only the address for one port.
pub(crate) fn port(args: PortArgs, invocation: &Invocation) -> Outcome {
    let container = invocation
        .engine()?
        .containers()
        .get(&args.container)
        .map_err(explain(invocation, "port", &args.container))?;
    let port = args.port.as_deref().map(|port| {
        if port.contains('/') {
            port.to_owned()
        } else {
            format!("{port}/tcp")
        }
    });
    let lines = lines(&container, port.as_deref());
    if let (Some(port), true) = (&port, lines.is_empty()) {
        return Err(Failure::new(format!(
            "port {port} of container {} is not published",
            container.name()
        )));
    }
    print(&lines.concat())?;
    Ok(0)
}

fn lines(container: &Container, port: Option<&str>) -> Vec<String> {
    let ports = container
        .published_ports()
        .flat_map(|port| port.by_address());
    let line = |mapping: engine::PortMapping| {
        let inner = format!("{}/{}", mapping.container_port, mapping.protocol);
        let outer = mapping.host_address();
        match port {
            None => Some(format!("{inner} -> {outer}\n")),
            Some(port) => (port == inner).then(|| format!("{outer}\n")),
        }
    };
    ports.filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::container::sample;

    #[test]
    fn ports_are_listed() {
        fn check(port: Option<&str>, expected: &[&str]) {
            assert_eq!(lines(&sample::container(), port), expected);
        }
        check(None, &["80/tcp -> 127.0.0.1:8080\n"]);
        check(Some("80/tcp"), &["127.0.0.1:8080\n"]);
        check(Some("80/udp"), &[]);
    }
}
