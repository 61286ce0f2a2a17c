//! The two things that clients do with build graphs: they pass the result of one build to another,
//! and they have a file downloaded. Pure.

use bollard_buildkit_proto::pb::{Definition, Input, Op, SourceOp, op};
use images::Digest;
use prost::Message;

const OF_BUILD: &str = "mini://";

/// A graph that stands for the result of a build.
pub(crate) fn of_build(id: &str) -> Definition {
    let source = SourceOp {
        identifier: format!("{OF_BUILD}{id}"),
        ..SourceOp::default()
    };
    let source = Op {
        op: Some(op::Op::Source(source)),
        ..Op::default()
    }
    .encode_to_vec();
    let digest = Digest::of(&source).to_string();
    // The last node of a graph only points at the result.
    let last = Op {
        inputs: vec![Input {
            digest: digest.clone(),
            index: 0,
        }],
        ..Op::default()
    };
    Definition {
        def: vec![source, last.encode_to_vec()],
        metadata: [(digest, Default::default())].into(),
        source: None,
    }
}

/// The ID that [`of_build`] was given.
pub(crate) fn build(graph: &Definition) -> Option<String> {
    only_source(graph)?
        .identifier
        .strip_prefix(OF_BUILD)
        .map(str::to_owned)
}

/// The URL, if the graph only downloads a file with this name.
pub(crate) fn download(graph: &Definition, name: &str) -> Option<String> {
    only_source(graph)
        .filter(|source| {
            source
                .attrs
                .get("http.filename")
                .is_some_and(|filename| filename == name)
        })
        .map(|source| source.identifier)
}

fn only_source(graph: &Definition) -> Option<SourceOp> {
    let [first, _] = &graph.def[..] else {
        return None;
    };
    match Op::decode(&first[..]).ok()?.op? {
        op::Op::Source(source) => Some(source),
        _ => None,
    }
}
