//! `[ADDRESS:][PUBLISHED:]TARGET[/PROTOCOL]`.

use spec::port::PublishedPorts;

use crate::error::{Fault, Result};
use crate::location::{Notes, Path};
use crate::tree::{Map, Node, Value};

/// Rewrites ports in the long form. On one host, a range for one container port stays a range: each
/// container takes a free port of it.
pub(super) fn long(node: &mut Node, path: &Path, notes: &Notes) -> Result<()> {
    let Value::List(items) = &mut node.value else {
        let why = format!("must be a list, but is {}", node.kind());
        return Err(Fault::new(node.at, path, why));
    };
    let mut ports = Vec::new();
    for (index, item) in std::mem::take(items).into_iter().enumerate() {
        let Some(text) = item.as_final_text(notes) else {
            ports.push(item);
            continue;
        };
        let short: PublishedPorts = text
            .parse()
            .map_err(|why: spec::ParseError| Fault::new(item.at, &path.index(index), why))?;
        let (target, last_target) = short.container_ports;
        if let Some((first, last)) = short.host_ports
            && notes.on_host
            && first != last
            && target == last_target
        {
            ports.push(port(&short, Some(format!("{first}-{last}")), target, &item));
            continue;
        }
        let port = |(published, target): (u16, u16)| {
            let published = (published != 0).then(|| published.to_string());
            port(&short, published, target, &item)
        };
        ports.extend(short.pairs().into_iter().map(port));
    }
    *items = ports;
    Ok(())
}

fn port(short: &PublishedPorts, published: Option<String>, target: u16, item: &Node) -> Node {
    let at = item.at;
    let mut map = Map::default();
    if let Some(address) = &short.host_ip {
        map.put("host_ip", Node::text(address.to_string(), at));
    }
    map.put("mode", Node::plain("ingress", at));
    map.put("protocol", Node::plain(short.protocol.to_string(), at));
    if let Some(published) = published {
        map.put("published", Node::text(published, at));
    }
    map.put("target", Node::plain(target.to_string(), at));
    Node::map(map, at)
}
