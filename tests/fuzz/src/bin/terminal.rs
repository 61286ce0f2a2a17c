#![no_main]
//! The output of a shell in the dashboard's terminal.

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    dashboard::fuzz_terminal(data);
});
