//! The daemon and the ingress as real processes, on loopback.

mod cluster;
mod ingress;
mod ports;
