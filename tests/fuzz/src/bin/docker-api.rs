#![no_main]
//! Request bodies of the Docker Engine API.

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    docker_api::fuzz::body(data);
});
