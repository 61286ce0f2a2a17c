//! Tests the log through its public interface, on real and on simulated disks.

mod crashes;
mod damage;
mod disk;
mod model;
