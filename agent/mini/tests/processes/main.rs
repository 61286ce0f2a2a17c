//! The daemon and the ingress as real processes, on loopback.

mod cluster;
mod ingress;
mod ports;

testkit::module_settings!(tier = ci, isolation = network);
