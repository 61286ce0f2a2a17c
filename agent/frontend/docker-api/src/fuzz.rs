//! Entry point for `tests/fuzz`: no request body makes the translation panic.

use docker_objects::names::Names;
use docker_objects::spec;
use serde_json::Value;

use crate::containers::request;
use crate::fields::Fields;
use crate::http::parse_json;

/// Reads a body as a new container, as a change of its limits, and as a service. Returns whether it
/// is a valid container or service.
pub fn body(data: &[u8]) -> bool {
    let Ok(body) = parse_json::<Value>(data) else {
        return false;
    };
    let fields = || Fields::new(body.as_object().cloned().unwrap_or_default());
    let container = request::create(fields(), &str::to_owned);
    let _ = request::update(fields());
    let names = Names {
        networks: Vec::new(),
        files: Vec::new(),
    };
    let service = spec::read(body, &names).map(|spec| spec::show(&spec, &names));
    container.is_ok() || service.is_ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_understood() {
        let seeds = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../tests/fuzz/seeds/docker-api"
        );
        for seed in std::fs::read_dir(seeds).unwrap() {
            let path = seed.unwrap().path();
            assert!(super::body(&std::fs::read(&path).unwrap()), "{path:?}");
        }
    }
}
