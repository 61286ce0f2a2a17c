#![no_main]
//! Compose files, as a stack and as a project of one host.

libfuzzer_sys::fuzz_target!(|data: &str| {
    let request = compose::Request {
        stack: "shop".to_owned(),
        files: vec![compose::Source::Stdin(data.to_owned())],
        directory: "/nonexistent".into(),
        ..compose::Request::default()
    };
    let _ = compose::render(&request);
    let _ = compose::load_project(&request);
});
