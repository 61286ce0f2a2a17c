//! Creates images from archives and from containers.

use std::fs::File;

use engine::{Engine, NewImage, expand_xz_or_bzip2};
use serde_json::{Map, Value, json};

use super::name_in;
use super::platform::Platforms;
use crate::error::{ApiError, Result};
use crate::http::{Call, Query, Response, response};
use crate::messages;

pub(super) async fn import(mut call: Call) -> Result<Response> {
    let source = call.query.text("fromSrc").map(str::to_owned);
    let source = source
        .ok_or_else(|| ApiError::invalid("the parameter fromImage or fromSrc is required"))?;
    let mut new = new_image(&call.query, "message");
    // The URL itself may contain a password.
    let origin = if source == "-" { "-" } else { "a URL" };
    new.message.get_or_insert(format!("Imported from {origin}"));
    let platform = call.query.text("platform").map(str::to_owned);
    let body = call.reader();
    let image = call.blocking(move |engine, _| {
        let archive = match source.as_str() {
            "-" => expand_xz_or_bzip2(body)?,
            url => expand_xz_or_bzip2(download(engine, url)?)?,
        };
        Ok(engine.images().import(archive, &new, platform.as_deref())?)
    });
    Ok(response::json(
        &json!({ "status": image.await?.id.to_string() }),
    ))
}

/// The file has no name any more when this returns.
fn download(engine: &Engine, url: &str) -> Result<File> {
    let workspace = engine.build_workspace()?;
    let path = workspace.directory().join("archive");
    builder::download(url, &path)?;
    Ok(File::open(path)?)
}

pub(super) async fn load(mut call: Call) -> Result<Response> {
    let platform = Platforms::of(&call.query, "platform")?.first();
    let body = call.reader();
    messages::stream(call, move |engine, messages| {
        let archive = expand_xz_or_bzip2(body)?;
        Ok(engine
            .images()
            .load(archive, platform.as_deref(), &mut |loaded| {
                messages.print(&match loaded.reference {
                    Some(name) => format!("Loaded image: {name}\n"),
                    None => format!("Loaded image ID: {}\n", loaded.id),
                });
            })?)
    })
    .await
}

pub(super) async fn commit(mut call: Call) -> Result<Response> {
    let container = call.query.text("container").map(str::to_owned);
    let container =
        container.ok_or_else(|| ApiError::invalid("the parameter container is required"))?;
    let mut new = new_image(&call.query, "comment");
    new.changes = [instructions(&call.json().await?)?, new.changes].concat();
    let pause = call.query.flag_or("pause", true);
    let image =
        call.blocking(move |engine, _| Ok(engine.containers().commit(&container, &new, pause)?));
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
