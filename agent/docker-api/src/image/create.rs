//! Creates images from archives and from containers.

use engine::NewImage;
use serde_json::{Map, Value, json};

use super::name_in;
use crate::error::{ApiError, Result};
use crate::http::{Call, Query, Response, response};
use crate::messages;

pub(super) async fn import(mut call: Call) -> Result<Response> {
    match call.query.text("fromSrc") {
        Some("-") => {}
        Some(url) => {
            return Err(ApiError::invalid(format!(
                "can't import from a URL; use `curl -fL {url} | docker import -`"
            )));
        }
        None => {
            return Err(ApiError::invalid(
                "the parameter fromImage or fromSrc is required",
            ));
        }
    }
    let mut new = new_image(&call.query, "message");
    new.message.get_or_insert("Imported from -".to_owned());
    let platform = call.query.text("platform").map(str::to_owned);
    let archive = call.reader();
    let image =
        call.blocking(move |engine, _| Ok(engine.import(archive, &new, platform.as_deref())?));
    Ok(response::json(
        &json!({ "status": image.await?.id.to_string() }),
    ))
}

pub(super) async fn load(mut call: Call) -> Result<Response> {
    let platform = call.query.text("platform").map(platform).transpose()?;
    let archive = call.reader();
    messages::stream(call, move |engine, messages| {
        Ok(
            engine.load_images(archive, platform.as_deref(), &mut |loaded| {
                messages.print(&match loaded.reference {
                    Some(name) => format!("Loaded image: {name}\n"),
                    None => format!("Loaded image ID: {}\n", loaded.id),
                });
            })?,
        )
    })
    .await
}

/// Converts a platform from JSON to `os/arch[/variant]`.
fn platform(json: &str) -> Result<String> {
    let platform: Value = serde_json::from_str(json)
        .map_err(|error| ApiError::invalid(format!("invalid parameter platform: {error}")))?;
    let parts = ["os", "architecture", "variant"].map(|name| platform[name].as_str());
    Ok(parts.into_iter().flatten().collect::<Vec<_>>().join("/"))
}

pub(super) async fn commit(mut call: Call) -> Result<Response> {
    let container = call.query.text("container").map(str::to_owned);
    let container =
        container.ok_or_else(|| ApiError::invalid("the parameter container is required"))?;
    let mut new = new_image(&call.query, "comment");
    new.changes = [instructions(&call.json().await?)?, new.changes].concat();
    let pause = call.query.flag_or("pause", true);
    let image = call.blocking(move |engine, _| Ok(engine.commit(&container, &new, pause)?));
    Ok(response::created(
        &json!({ "Id": image.await?.id.to_string() }),
    ))
}

fn new_image(query: &Query, message: &str) -> NewImage {
    let changes = query.all("changes").into_iter();
    NewImage {
        name: name_in(query, "repo"),
        author: query.text("author").map(str::to_owned),
        message: query.text(message).map(str::to_owned),
        changes: changes
            .filter(|change| !change.is_empty())
            .map(str::to_owned)
            .collect(),
    }
}

/// Converts the configuration in the body of a commit to Dockerfile instructions.
fn instructions(config: &Map<String, Value>) -> Result<Vec<String>> {
    let quoted = |text: &str| {
        let escaped = text
            .replace('\\', r"\\")
            .replace('"', "\\\"")
            .replace('$', r"\$");
        format!("\"{escaped}\"")
    };
    let pair =
        |keyword, key: &str, value: &str| format!("{keyword} {}={}", quoted(key), quoted(value));
    let mut lines = Vec::new();
    // ENTRYPOINT resets CMD, so it comes first.
    for name in ["Entrypoint", "Cmd"] {
        let command = config.get(name).filter(|command| command.is_array());
        lines.extend(command.map(|command| format!("{} {command}", name.to_uppercase())));
    }
    for (name, value) in config {
        match (name.as_str(), value) {
            ("Entrypoint" | "Cmd", Value::Array(_)) | (_, Value::Null | Value::Bool(_)) => {}
            (_, Value::String(text)) if text.is_empty() => {}
            // An image has no use for these.
            ("Hostname" | "Domainname" | "Image" | "MacAddress" | "StopTimeout", _) => {}
            ("User", Value::String(user)) => lines.push(format!("USER {}", quoted(user))),
            ("WorkingDir", Value::String(path)) => lines.push(format!("WORKDIR {}", quoted(path))),
            ("ExposedPorts", Value::Object(ports)) => {
                lines.extend(ports.keys().map(|port| format!("EXPOSE {port}")));
            }
            ("Volumes", Value::Object(paths)) => {
                lines.extend(paths.keys().map(|path| format!("VOLUME {}", json!([path]))));
            }
            ("Labels", Value::Object(labels)) => {
                let values = labels
                    .iter()
                    .filter_map(|(key, value)| Some((key, value.as_str()?)));
                lines.extend(values.map(|(key, value)| pair("LABEL", key, value)));
            }
            ("Env", Value::Array(variables)) => {
                let values = variables
                    .iter()
                    .filter_map(|text| text.as_str()?.split_once('='));
                lines.extend(values.map(|(name, value)| pair("ENV", name, value)));
            }
            _ => {
                return Err(ApiError::invalid(format!(
                    "this value of {name} is not supported in a commit; set it with the parameter changes"
                )));
            }
        }
    }
    Ok(lines)
}
