#![no_main]
//! Dockerfiles, from the text to the plan, and ignore files.

use std::collections::BTreeMap;

use dockerfile::{Config, Dockerfile, Ignore, Options, PlanOutcome};

libfuzzer_sys::fuzz_target!(|data: &str| {
    let _ = Ignore::parse(data);
    let Ok(file) = Dockerfile::parse(data) else {
        return;
    };
    let options = Options::default();
    let mut images = BTreeMap::new();
    while let Ok(PlanOutcome::NeedsImages(missing)) = dockerfile::plan(&file, &options, &images) {
        images.extend(missing.into_keys().map(|name| (name, Config::default())));
    }
});
