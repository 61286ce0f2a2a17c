//! Runs simulated clusters with services.

mod automation;
mod chaos;
mod data;
mod deployments;
mod draining;
mod failures;
mod graphs;
mod groups;
mod jobs;
mod lifecycle;
mod neighbours;
mod pods;
mod releases;
mod scenarios;
mod suspension;
