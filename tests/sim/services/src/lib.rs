#![forbid(unsafe_code)]
//! A cluster in memory: the real store and orchestrator, simulated nodes, and a clock that tests
//! control. There are no processes, no network and no waiting, so hours of simulated time take a
//! moment. The same seed always gives the same run.
//!
//! [`chaos`] runs random failures from a seed, and [`operator`] random commands.
//!
//! [`World`] is the interface for tests. After every commit it checks the invariants (`rules`), and
//! panics with the seed and the time if one is broken.

pub mod chaos;
mod disk;
mod fabric;
mod leader;
mod machine;
pub mod operator;
mod rng;
mod rules;
pub mod specs;
mod volumes;
mod world;

pub use machine::Behaviour;
pub use world::World;
pub use world::volumes::VolumeWorld;
