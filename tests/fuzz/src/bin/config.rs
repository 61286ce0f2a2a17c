#![no_main]
//! The `config.json` of an OCI bundle.

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    runtime::fuzz::config(data);
});
