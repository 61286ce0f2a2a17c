//! Go's templates as people type them after `--format`, with the functions that Docker adds to Go's
//! own.

use gotmpl::parse::{Node, Parser};
use gotmpl::{MissingKey, TemplateError, Value};
use serde_json::Value as Json;

use crate::failure::Failure;

/// Fields that the JSON of containers (which have a `HostConfig`), services, tasks and nodes (which
/// have a `Spec`) leaves out when they are empty. Docker's types always have them, so templates
/// such as `{{if .State.Health}}` must work without them.
const OPTIONAL: [(&str, &str); 2] = [
    ("HostConfig", "Health Healthcheck Name"),
    (
        "Spec",
        "Aliases BindOptions CapabilityAdd CapabilityDrop CompletedAt Configs Constraints \
         ContainerStatus DNSConfig Data Delay Dir DriverConfig Env Err Groups Healthcheck \
         Hostname Hosts Init Interval JobIteration JobStatus Labels Limits ManagerStatus \
         MaxAttempts MaxReplicas MemoryBytes Message Mode Mounts Nameservers NanoCPUs Networks \
         NoCopy NodeID OomScoreAdj OpenStdin Options Order Pids Platforms Ports Propagation \
         PublishedPort ReadOnly Reservations Retries Search Secrets SizeBytes Slot Source \
         StartInterval StartPeriod StopSignal Sysctls TTY Timeout TmpfsOptions Ulimits \
         UpdateStatus User VolumeOptions Window",
    ),
];

/// A template that has been read and can be filled in.
pub(crate) struct Template(gotmpl::Template);

impl Template {
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        read(text, functions())
    }

    /// Reads the template of a table's rows to fill in the headings, which functions such as
    /// `upper` must not change.
    pub(crate) fn of_headings(text: &str) -> Result<Self, Failure> {
        let changing = [
            "index", "join", "json", "lower", "slice", "split", "title", "truncate", "upper",
        ];
        let functions = changing.iter().fold(functions(), |functions, name| {
            functions.func(name, |args| Ok(args.first().cloned().unwrap_or(Value::Nil)))
        });
        let label = |args: &[Value]| Ok(args.last().cloned().unwrap_or(Value::Nil));
        read(text, functions.func("label", label))
    }

    /// Fills in the template. A null prints as nothing; a field that does not exist is an error.
    pub(crate) fn render(&self, value: &Json) -> Result<String, Failure> {
        let data = gotmpl::to_value(value).map_err(reason)?;
        let text = match self.0.execute_to_string(&data) {
            Err(TemplateError::MissingKey { key }) if is_optional(value, &key) => {
                let lenient = self.0.clone().missing_key(MissingKey::Invalid);
                lenient.execute_to_string(&data)
            }
            // The field that Docker's JSON calls `Id` is `ID` in its Go types, and templates may
            // use both.
            Err(TemplateError::MissingKey { key })
                if key == "ID" && value.get("ID").is_none() && value.get("Id").is_some() =>
            {
                let mut both = value.clone();
                both["ID"] = value["Id"].clone();
                return self.render(&both);
            }
            text => text,
        };
        Ok(text.map_err(reason)?.replace("<no value>", ""))
    }
}

fn is_optional(value: &Json, field: &str) -> bool {
    // Events (which have an `Actor`) differ in their attributes, such as `exitCode`.
    let is_attribute = value.get("Actor").is_some() && field.starts_with(char::is_lowercase);
    is_attribute
        || OPTIONAL.iter().any(|(mark, fields)| {
            value.get(mark).is_some() && fields.split(' ').any(|word| word == field)
        })
}

fn read(text: &str, functions: gotmpl::Template) -> Result<Template, Failure> {
    // A shell's quotes leave `\t` and `\n` as they are. `.Label "a.b"` is the one method that
    // Docker's rows have.
    let text = text
        .replace("\\t", "\t")
        .replace("\\n", "\n")
        .replace("$.Label ", "label $ ")
        .replace(".Label ", "label . ");
    let template = functions.missing_key(MissingKey::Error).parse(&text);
    let template = template.map_err(reason)?;
    if !every_block_ends(&text) {
        return Err(Failure::new(
            "template: each {{if}}, {{range}} and {{with}} needs one {{end}}",
        ));
    }
    Ok(Template(template))
}

/// Whether each block has its `{{end}}`. The parser accepts a missing one, and ignores everything
/// after a superfluous one. In both cases, text that is appended to the template does not become
/// its last node.
fn every_block_ends(text: &str) -> bool {
    const LAST: char = '\0';
    let text = format!("{text}{LAST}");
    let parsed = Parser::new(&text, "{{", "}}").and_then(Parser::parse);
    parsed.is_ok_and(|(tree, _)| match tree.nodes.last() {
        Some(Node::Text(last)) => last.text.ends_with(LAST),
        _ => false,
    })
}

fn reason(error: TemplateError) -> String {
    match error {
        TemplateError::MissingKey { key } => {
            format!("template: no field {key:?}; --format json shows all fields")
        }
        TemplateError::Exec(message) => format!("template: {message}"),
        // These begin with `template: ` and the position.
        TemplateError::Parse { .. } | TemplateError::Lex { .. } => error.to_string(),
        _ => format!("template: {error}"),
    }
}

/// An empty template with the functions that Docker adds, and with an `index` and a `len` that
/// accept null, as they do with Docker's types.
fn functions() -> gotmpl::Template {
    gotmpl::Template::new("")
        .func("index", index)
        .func("len", |args| {
            let [value] = exactly::<1>("len", args)?;
            match value {
                Value::Nil => Ok(Value::Int(0)),
                _ => value
                    .len()
                    .map(|length| Value::Int(length as i64))
                    .ok_or_else(|| TemplateError::Exec(format!("len of {value}"))),
            }
        })
        .func("json", |args| {
            let [value] = exactly::<1>("json", args)?;
            Ok(to_json(value).to_string().into())
        })
        .func("join", |args| {
            let [items, separator] = exactly::<2>("join", args)?;
            let items: Vec<String> = match items {
                Value::List(items) => items.iter().map(ToString::to_string).collect(),
                Value::Nil => Vec::new(),
                other => return Err(mismatch("list", other)),
            };
            Ok(items.join(text_of(separator)?).into())
        })
        .func("split", |args| {
            let [text, separator] = exactly::<2>("split", args)?;
            let parts = text_of(text)?.split(text_of(separator)?);
            Ok(parts.map(Value::from).collect::<Vec<Value>>().into())
        })
        .func("lower", |args| {
            let [text] = exactly::<1>("lower", args)?;
            Ok(text_of(text)?.to_lowercase().into())
        })
        .func("upper", |args| {
            let [text] = exactly::<1>("upper", args)?;
            Ok(text_of(text)?.to_uppercase().into())
        })
        .func("title", |args| {
            let [text] = exactly::<1>("title", args)?;
            Ok(title(text_of(text)?).into())
        })
        .func("truncate", |args| {
            let [text, length] = exactly::<2>("truncate", args)?;
            let cut = text_of(text)?.chars().take(length_of(length)?);
            Ok(cut.collect::<String>().into())
        })
        .func("pad", |args| {
            let [text, before, after] = exactly::<3>("pad", args)?;
            let before = length_of(before)?;
            let after = length_of(after)?;
            Ok(match text_of(text)? {
                "" => "".into(),
                text => format!("{:before$}{text}{:after$}", "", "").into(),
            })
        })
        .func("label", |args| {
            let [row, name] = exactly::<2>("Label", args)?;
            let labels = row.field("Labels").and_then(Value::as_str);
            Ok(label(labels.unwrap_or_default(), text_of(name)?).into())
        })
}

/// Go's `index`. A key that a map does not have gives an empty text, as in Docker's maps of labels.
fn index(args: &[Value]) -> gotmpl::Result<Value> {
    let Some((first, keys)) = args.split_first() else {
        return Err(TemplateError::Exec("index needs a value".to_owned()));
    };
    keys.iter()
        .try_fold(first.clone(), |value, key| match (&value, key) {
            (Value::Map(fields), Value::String(name)) => {
                Ok(fields.get(name).cloned().unwrap_or_else(|| "".into()))
            }
            (Value::Nil, Value::String(_)) => Ok("".into()),
            _ => value.index(key),
        })
}

/// The value of one label in the list of a row, `a=1,b=2`. A comma belongs to the value unless
/// another `KEY=` follows it.
fn label(labels: &str, name: &str) -> String {
    let mut parts = labels.split(',');
    let value = parts.find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
    let Some(value) = value else {
        return String::new();
    };
    let more = parts.take_while(|part| !part.contains('='));
    more.fold(value.to_owned(), |value, part| value + "," + part)
}

/// Capitalizes each word, as Go's `strings.Title` does.
fn title(text: &str) -> String {
    let mut within = false;
    let mut titled = String::with_capacity(text.len());
    for letter in text.chars() {
        if within {
            titled.push(letter)
        } else {
            titled.extend(letter.to_uppercase())
        }
        within = letter.is_alphanumeric() || letter == '_';
    }
    titled
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Nil | Value::Function(_) => Json::Null,
        Value::Bool(truth) => Json::Bool(*truth),
        Value::Int(number) => Json::from(*number),
        Value::Uint(number) => Json::from(*number),
        Value::Float(number) => Json::from(*number),
        Value::String(text) => Json::from(&**text),
        Value::List(items) => Json::Array(items.iter().map(to_json).collect()),
        Value::Map(fields) => Json::Object(
            fields
                .iter()
                .map(|(name, value)| (name.to_string(), to_json(value)))
                .collect(),
        ),
    }
}

/// The arguments of a function that takes `N` of them.
fn exactly<'a, const N: usize>(name: &str, args: &'a [Value]) -> gotmpl::Result<&'a [Value; N]> {
    args.try_into().map_err(|_| TemplateError::ArgCount {
        name: name.to_owned(),
        expected: N,
        got: args.len(),
    })
}

fn text_of(value: &Value) -> gotmpl::Result<&str> {
    value.as_str().ok_or_else(|| mismatch("string", value))
}

/// A length, limited to the longest that `format!` accepts.
fn length_of(value: &Value) -> gotmpl::Result<usize> {
    let length = value.as_int().ok_or_else(|| mismatch("int", value))?;
    Ok(usize::try_from(length)
        .unwrap_or(0)
        .min(usize::from(u16::MAX)))
}

fn mismatch(expected: &'static str, value: &Value) -> TemplateError {
    TemplateError::TypeMismatch {
        expected,
        got: value.type_name(),
    }
}

#[cfg(test)]
mod tests;
