//! A resolved document as a compose file.

use crate::canonical::SECTIONS;
use crate::tree::{Map, Node, Value};

/// The document, in one order whatever the order of the files. `escape` doubles dollar signs.
pub(crate) fn arrange(stack: Option<&str>, root: &Node, escape: bool) -> Node {
    let mut rendered = Map::default();
    if let Some(stack) = stack {
        rendered.put("name", Node::text(stack, root.at));
    }
    for section in SECTIONS {
        let entries = root.as_map().and_then(|map| map.given(section));
        if let Some(entries) = entries {
            let mut entries = entries.clone();
            tidy(&mut entries, escape);
            rendered.put(section, entries);
        }
    }
    Node::map(rendered, root.at)
}

/// Sorts keys and escapes dollar signs.
fn tidy(node: &mut Node, escape: bool) {
    match &mut node.value {
        Value::Scalar(scalar) if escape => scalar.text = scalar.text.replace('$', "$$"),
        Value::Null | Value::Scalar(_) => {}
        Value::List(items) => items.iter_mut().for_each(|item| tidy(item, escape)),
        Value::Map(map) => {
            map.0.iter_mut().for_each(|(_, node)| tidy(node, escape));
            map.0.sort_by(|(a, _), (b, _)| a.text.cmp(&b.text));
        }
    }
}
