//! Tests of the packages, on a Debian without a running systemd. Behaviour that depends on
//! systemd is tested in virtual machines.

mod contents;
mod life;
mod package;
mod release;

testkit::module_settings!(speed = slow, load = medium);
