//! The ingress as its process: clients on one side, tasks on the other, all on loopback.

mod applications;
mod attacks;
mod configs;
mod confinement;
mod differential;
mod evidence;
mod files;
mod floods;
mod framing;
mod protocols;
mod rig;
mod servers;
mod sites;
mod slow_visitors;
mod takeover;
mod timeouts;
mod updates;
