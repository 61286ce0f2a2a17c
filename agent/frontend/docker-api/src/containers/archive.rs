//! The files of a container: `docker cp`, `diff` and `export`.

use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::{ChangeKind, ContainerFiles, CopyOptions, FileInfo};
use http::{HeaderValue, StatusCode};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::error::{ApiError, Result};
use crate::http::{Call, Response, response};

const STAT_HEADER: &str = "x-docker-container-path-stat";

pub(super) async fn stat(call: Call) -> Result<Response> {
    let path = path(&call)?;
    let info =
        call.blocking(move |engine, name| look_up(&engine.containers().files(name)?, name, &path));
    with_stat(response::empty(StatusCode::OK), &info.await?)
}

pub(super) async fn download(call: Call) -> Result<Response> {
    let path = path(&call)?;
    let opened = call.blocking(move |engine, name| {
        let files = engine.containers().files(name)?;
        Ok((look_up(&files, name, &path)?, files, path))
    });
    let (info, files, path) = opened.await?;
    let response = response::stream(response::TAR, |body| {
        call.blocking(move |_, _| {
            let mut out = body.writer();
            files.write_archive(&path, &CopyOptions::default(), &mut out)?;
            Ok(out.flush()?)
        })
    });
    with_stat(response, &info)
}

pub(super) async fn upload(mut call: Call) -> Result<Response> {
    let path = path(&call)?;
    let options = CopyOptions {
        archive: call.query.flag("copyUIDGID"),
        ..CopyOptions::default()
    };
    let mut body = call.reader();
    call.blocking(move |engine, name| {
        let mut extract = || {
            let files = engine.containers().files(name)?;
            look_up(&files, name, &path.join("."))?;
            let extracted = files.extract(&mut body, &path, &options);
            extracted.map_err(|error| match error {
                engine::Error::Image(_) => ApiError::invalid(sys::error::chain(&error)),
                error => error.into(),
            })
        };
        let extracted = extract();
        // A client that is still sending would not see the response.
        let _ = io::copy(&mut body, &mut io::sink());
        extracted.map(|_| response::empty(StatusCode::OK))
    })
    .await
}

pub(super) async fn export(call: Call) -> Result<Response> {
    let container = call.blocking(|engine, name| Ok(engine.containers().get(name)?));
    let id = container.await?.record.id;
    Ok(response::stream("application/octet-stream", |body| {
        call.blocking(move |engine, _| {
            let mut out = body.writer();
            engine.containers().export(&id, &mut out)?;
            Ok(out.flush()?)
        })
    }))
}

pub(super) async fn changes(call: Call) -> Result<Response> {
    let changes = call
        .blocking(|engine, name| Ok(engine.containers().changes(name)?))
        .await?;
    let changes = changes.iter().map(|change| {
        let kind = match change.kind {
            ChangeKind::Changed => 0,
            ChangeKind::Added => 1,
            ChangeKind::Deleted => 2,
        };
        json!({ "Path": change.path.to_string_lossy(), "Kind": kind })
    });
    let changes: Vec<Value> = changes.collect();
    Ok(response::json(&(!changes.is_empty()).then_some(changes)))
}

fn path(call: &Call) -> Result<PathBuf> {
    let path = call.query.text("path").map(PathBuf::from);
    path.ok_or_else(|| ApiError::invalid("the parameter path is missing"))
}

fn look_up(files: &ContainerFiles, container: &str, path: &Path) -> Result<FileInfo> {
    files.stat(path).map_err(|error| match &error {
        engine::Error::Io { source, .. } if source.kind() == io::ErrorKind::NotFound => {
            let message = format!(
                "Could not find the file {} in container {container}",
                path.display()
            );
            ApiError::new(StatusCode::NOT_FOUND, message)
        }
        engine::Error::Io { source, .. } => ApiError::invalid(format!(
            "{container}:{}: {source}",
            path.components().as_path().display()
        )),
        _ => ApiError::invalid(sys::error::chain(&error)),
    })
}

fn with_stat(mut response: Response, info: &FileInfo) -> Result<Response> {
    let stat = json!({
        "name": info.name.to_string_lossy(),
        "size": info.metadata.len(),
        "mode": buildkit::go_mode(info.metadata.mode()),
        "mtime": Timestamp::try_from(info.metadata.modified()?).unwrap_or_default(),
        "linkTarget": info.link_target.as_deref().map(Path::to_string_lossy).unwrap_or_default(),
    });
    let value = HeaderValue::try_from(STANDARD.encode(stat.to_string()));
    let value = value.map_err(ApiError::internal)?;
    response.headers_mut().insert(STAT_HEADER, value);
    Ok(response)
}
