//! Secrets and configs.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bollard_stubs::models as docker;
use bytes::Bytes;
use model::{Config, ConfigSpec, Meta, Secret};
use serde_json::{Value, json};
use spec::filter::has_label;

use crate::error::{Invalid, Result};
use crate::object::{object, read_map, refuse, some, without_nulls};

/// The keys of Docker's filters.
pub const FILTERS: &[&str] = &["id", "name", "names", "label"];

/// A secret or a config.
#[derive(Default)]
pub struct File {
    /// Empty in a request.
    pub id: String,
    /// Its version and times.
    pub meta: Meta,
    /// The name of the secret or config.
    pub name: String,
    /// The labels of the secret or config.
    pub labels: BTreeMap<String, String>,
    /// The content of the file. It is left out for a stored secret.
    pub data: Bytes,
}

impl File {
    /// The spec of a secret has all fields of that of a config.
    pub fn read(spec: docker::SecretSpec) -> Result<File> {
        let is_named =
            |driver: Option<docker::Driver>| driver.is_some_and(|driver| !driver.name.is_empty());
        refuse(&[
            ("Driver", is_named(spec.driver)),
            ("Templating", is_named(spec.templating)),
        ])?;
        let data = STANDARD.decode(spec.data.unwrap_or_default());
        Ok(File {
            name: spec.name.unwrap_or_default(),
            labels: read_map(spec.labels),
            data: data
                .map_err(|_| Invalid::new("Data is not valid base64"))?
                .into(),
            ..File::default()
        })
    }

    /// Whether one of [`FILTERS`] holds.
    pub fn matches(&self, key: &str, value: &str) -> bool {
        match key {
            "id" => self.id.starts_with(value),
            "name" => self.name.starts_with(value),
            "names" => self.name == value,
            _ => has_label(&self.labels, value),
        }
    }

    /// Returns the secret or config in Docker's form, with the content in base64.
    pub fn show(&self) -> Value {
        let data = some(STANDARD.encode(&self.data));
        let spec = without_nulls(json!({ "Name": self.name, "Labels": self.labels, "Data": data }));
        object(&self.id, &self.meta, json!({ "Spec": spec }))
    }
}

impl From<Secret> for File {
    fn from(Secret { id, meta, spec }: Secret) -> File {
        let name = spec.name;
        let labels = spec.labels;
        let data = Bytes::new();
        File {
            id,
            meta,
            name,
            labels,
            data,
        }
    }
}

impl From<Config> for File {
    fn from(Config { id, meta, spec }: Config) -> File {
        let ConfigSpec { name, labels, data } = spec;
        File {
            id,
            meta,
            name,
            labels,
            data,
        }
    }
}
