//! Generates the table from which `src/cost.rs` tells how much memory a request will take.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;

use prost_reflect::prost_types::FileDescriptorSet;
use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

/// The size of a `String`, a `Vec` or `Bytes`, and more than that of any number.
const FIELD_BYTES: usize = 32;

/// Returns the source of `SHAPES`, and of `Incoming` for the messages of all methods.
pub(crate) fn generate(files: FileDescriptorSet) -> Result<String, Box<dyn Error>> {
    let pool = DescriptorPool::from_file_descriptor_set(files)?;
    let messages: Vec<MessageDescriptor> = pool.all_messages().collect();
    let index = |wanted: &MessageDescriptor| messages.iter().position(|known| known == wanted);

    let mut source = String::from("static SHAPES: &[&[Field]] = &[\n");
    for message in &messages {
        source += "&[";
        for field in message.fields() {
            let content = match field.kind() {
                Kind::Message(inner) => {
                    format!("Message({})", index(&inner).ok_or("an unknown message")?)
                }
                Kind::String | Kind::Bytes => "Text".to_owned(),
                _ => "Numbers".to_owned(),
            };
            let number = field.number();
            let bytes = element_bytes(&field);
            write!(source, "Field::new({number}, {bytes}, Content::{content}),")?;
        }
        source += "],\n";
    }
    source += "];\n";

    let mut shapes = BTreeMap::new();
    for service in pool.services() {
        for method in service.methods() {
            shapes.entry(rust_name(&method.output())).or_insert(None);
            shapes.insert(rust_name(&method.input()), index(&method.input()));
        }
    }
    for (name, shape) in shapes {
        writeln!(
            source,
            "impl Incoming for {name} {{ const SHAPE: Option<usize> = {shape:?}; }}"
        )?;
    }
    Ok(source)
}

/// Returns the memory that each further occurrence of a field adds to its message.
fn element_bytes(field: &FieldDescriptor) -> usize {
    if !field.is_list() && !field.is_map() {
        return 0;
    }
    // A list doubles when it grows.
    2 * field.kind().as_message().map_or(FIELD_BYTES, struct_bytes)
}

/// Returns at least the size of a message's struct, with the messages that are stored in it.
fn struct_bytes(message: &MessageDescriptor) -> usize {
    let size = |field: FieldDescriptor| match field.kind() {
        Kind::Message(inner) if !field.is_list() && !field.is_map() && inner != *message => {
            struct_bytes(&inner)
        }
        _ => FIELD_BYTES,
    };
    message.fields().map(size).sum()
}

fn rust_name(message: &MessageDescriptor) -> String {
    match message.package_name() {
        "mini.objects.v1" => format!("::model::{}", message.name()),
        _ => format!("crate::v1::{}", message.name()),
    }
}
