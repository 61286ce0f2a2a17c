//! The ingress as its process: clients on one side, tasks on the other, all on loopback.

mod applications;
mod attacks;
mod configs;
mod floods;
#[path = "../common/ports.rs"]
mod ports;
mod protocols;
mod rig;
mod sites;
mod takeover;
mod updates;
