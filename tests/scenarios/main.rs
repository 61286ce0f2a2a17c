#![forbid(unsafe_code)]

//! Runs the scripts of the random operator on real labs: see the crate `scenario`.
//!
//! It types commands of `minictl`. What runs and what is stored is read from `/proc` and from the
//! disks, without asking the product.

mod commands;
mod disk_images;
mod lab;
mod machines;
mod observe;
mod ssh;

use std::process::ExitCode;

fn main() -> ExitCode {
    scenario::campaign::main(lab::Lab::start)
}
