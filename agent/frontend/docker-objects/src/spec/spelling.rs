//! Docker stores a spec as it was sent, and tools such as Ansible compare the two. We store its
//! meaning, in which a default that was spelled out is the same as one that was left out. So the
//! places where that shows are stored with it.

use serde_json::{Value, json};

/// The keys that lead to a value, what we show there, and what the client has written. `null`
/// stands for a missing value.
type Difference = (Vec<String>, Value, Value);

/// Docker too replaces names by IDs in the first. Labels are translated, and always shown in one
/// form.
const LEFT_OUT: [&str; 2] = ["Networks", "Labels"];

/// The objects that we always show, and Docker only if the client has sent them.
const OPTIONAL: [&[&str]; 3] = [
    &["EndpointSpec"],
    &["TaskTemplate", "Placement"],
    &["TaskTemplate", "Resources"],
];

/// The places where `shown` lacks a value of `written`, has another, or has an object that was not
/// written; empty if there are none.
pub(super) fn record(written: &Value, shown: &Value) -> String {
    let mut found = differences(&[], written, shown);
    for path in OPTIONAL {
        let ours = value_at(shown, path);
        if value_at(written, path).is_null() && !ours.is_null() {
            let path = path.iter().map(|key| (*key).to_owned()).collect();
            found.push((path, ours.clone(), Value::Null));
        }
    }
    if found.is_empty() {
        String::new()
    } else {
        json!(found).to_string()
    }
}

fn value_at<'a>(root: &'a Value, path: &[&str]) -> &'a Value {
    path.iter().fold(root, |value, key| &value[key])
}

fn differences(path: &[String], written: &Value, shown: &Value) -> Vec<Difference> {
    match written {
        Value::Object(fields) if shown.is_object() => (fields
            .iter()
            .filter(|(key, _)| !LEFT_OUT.contains(&key.as_str())))
        .flat_map(|(key, value)| {
            differences(
                &[path, std::slice::from_ref(key)].concat(),
                value,
                &shown[key],
            )
        })
        .collect(),
        _ if written == "" || is_shown(written, shown) => Vec::new(),
        _ => vec![(path.to_vec(), shown.clone(), written.clone())],
    }
}

/// Checks whether `shown` stands for the value that was written. Like Docker, we fill in the
/// defaults of a list's items.
fn is_shown(written: &Value, shown: &Value) -> bool {
    match written {
        Value::Array(items) => items.iter().all(Value::is_object) || written == shown,
        _ => written == shown,
    }
}

/// Puts back what the client has written, except where the meaning has changed since.
pub(super) fn restore(shown: &mut Value, spelling: &str) {
    for (path, ours, written) in
        serde_json::from_str::<Vec<Difference>>(spelling).unwrap_or_default()
    {
        if let Some((key, parents)) = path.split_last()
            && let Some(Value::Object(parent)) = parents
                .iter()
                .try_fold(&mut *shown, |value, key| value.get_mut(key))
            && *parent.get(key).unwrap_or(&Value::Null) == ours
        {
            if written.is_null() {
                parent.remove(key);
            } else {
                parent.insert(key.clone(), written);
            }
        }
    }
}
