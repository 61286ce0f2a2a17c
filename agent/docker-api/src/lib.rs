#![forbid(unsafe_code)]
//! The Docker Engine API.
