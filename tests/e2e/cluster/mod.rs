//! End-to-end tests of clusters: joining, failures and recovery, with a real daemon on each host of
//! a lab.
//!
//! Every test has its own lab and fails if it leaves anything behind.

mod disk;
mod expiry;
mod hostile;
mod identity;
mod life;
mod mistakes;
mod old_disks;
mod recovery;
mod single;
mod witness;
mod writes;

testkit::module_settings!(tier = release, speed = slow);
