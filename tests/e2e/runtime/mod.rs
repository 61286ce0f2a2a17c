//! End-to-end tests of `minirun`: features of the OCI runtime specification, and malicious bundles.

mod cgroups;
mod hooks;
mod hostile;
mod lifecycle;
mod mounts;
mod namespaces;
mod process;
mod security;
mod systemd;
mod unified;
