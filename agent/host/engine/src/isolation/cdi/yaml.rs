//! Reads the YAML subset of CDI files as JSON.

use granit_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};

/// A document that can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum YamlError {
    #[error("not valid YAML: {0}")]
    Syntax(String),
    #[error("it ends within a value")]
    Truncated,
    #[error("it is nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("a key is not a single word")]
    Key,
    #[error("anchors are not supported")]
    Anchor,
    #[error("it is empty")]
    Empty,
}

/// The deepest nesting that a document may have.
const MAX_DEPTH: usize = 32;

/// The first document of a file.
pub(super) fn read(text: &str) -> Result<Value, YamlError> {
    let mut parser = Parser::new_from_str(text);
    loop {
        match next(&mut parser)? {
            Event::StreamStart { .. } | Event::DocumentStart { .. } => {}
            event => return value(&mut parser, event, 0),
        }
    }
}

fn next<'text>(parser: &mut Parser<'text, StrInput<'text>>) -> Result<Event<'text>, YamlError> {
    match parser.next_event() {
        Some(Ok((event, _))) => Ok(event),
        Some(Err(error)) => Err(YamlError::Syntax(error.info().clone())),
        None => Err(YamlError::Truncated),
    }
}

fn value<'text>(
    parser: &mut Parser<'text, StrInput<'text>>,
    event: Event<'text>,
    depth: usize,
) -> Result<Value, YamlError> {
    if depth > MAX_DEPTH {
        return Err(YamlError::TooDeep);
    }
    match event {
        Event::Scalar {
            value: text,
            style: ScalarStyle::Plain { .. },
            ..
        } => Ok(plain(&text)),
        Event::Scalar { value: text, .. } => Ok(Value::String(text.into_owned())),
        Event::SequenceStart { .. } => {
            let mut items = Vec::new();
            loop {
                match next(parser)? {
                    Event::SequenceEnd { .. } => return Ok(Value::Array(items)),
                    event => items.push(value(parser, event, depth + 1)?),
                }
            }
        }
        Event::MappingStart { .. } => {
            let mut entries = Map::new();
            loop {
                let key = match next(parser)? {
                    Event::MappingEnd { .. } => return Ok(Value::Object(entries)),
                    Event::Scalar { value: text, .. } => text.into_owned(),
                    _ => return Err(YamlError::Key),
                };
                let event = next(parser)?;
                entries.insert(key, value(parser, event, depth + 1)?);
            }
        }
        Event::Alias { .. } => Err(YamlError::Anchor),
        _ => Err(YamlError::Empty),
    }
}

/// Converts an unquoted scalar. Numbers with a leading 0 are octal, as in file modes.
fn plain(text: &str) -> Value {
    let octal = text
        .strip_prefix('0')
        .map(|digits| digits.strip_prefix('o').unwrap_or(digits))
        .and_then(|digits| i64::from_str_radix(digits, 8).ok());
    match text {
        "" | "~" | "null" => Value::Null,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ => match octal.or_else(|| text.parse().ok()) {
            Some(number) => Value::from(number),
            None => Value::String(text.to_owned()),
        },
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::read;

    #[test]
    fn documents_are_read() {
        let text =
            "---\nkind: a/b\nlist:\n- {x: 0666, y: \"7\", z: 0}\n- /dev/a\nnone:\non: true\n";
        let expected = json!({
            "kind": "a/b", "list": [{"x": 438, "y": "7", "z": 0}, "/dev/a"], "none": null, "on": true,
        });
        assert_eq!(read(text), Ok(expected));
        assert_eq!(read("{\"a\": [\"b\", -1]}"), Ok(json!({"a": ["b", -1]})));
    }

    #[test]
    fn unsupported_yaml_is_refused() {
        for text in ["", "a: [1", "a: &x 1\nb: *x\n", "? [a]\n: b\n"] {
            assert!(read(text).is_err(), "{text}");
        }
        let deep = format!("{}{}", "[".repeat(40), "]".repeat(40));
        assert!(read(&deep).is_err());
    }
}
