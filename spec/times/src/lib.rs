#![forbid(unsafe_code)]
//! Times and ages in Docker's notations. They are not in `spec`, which is pure, because they depend
//! on the machine's time zone.

pub mod age;
pub mod moment;
