//! Image registries on the nodes of a cluster.

use std::path::Path;

use crate::Cluster;
use crate::image::Image;
use crate::images::registry_program;
use crate::registry::Registry;

/// The image of most tasks in tests: [`Image::busybox`].
pub const BUSYBOX: &str = "127.0.0.1:5000/busybox:latest";

impl Cluster {
    /// Starts a registry on 127.0.0.1:5000 of each of these nodes. They share their storage, so an
    /// image name means the same on every node. They serve [`BUSYBOX`] and what is pushed to the
    /// returned registry.
    #[track_caller]
    pub fn registry(&mut self, nodes: &[&str]) -> &Registry {
        let directory = self.host().path("registry");
        for node in nodes {
            let command = self.command(node, &registry_program());
            let registry = Registry::spawn(command, &directory, 5000, None);
            self.registries.push(registry);
        }
        for (node, registry) in nodes.iter().zip(&self.registries) {
            self.wait_until_listening(node, registry);
        }
        let first = &self.registries[0];
        first.push("busybox", "latest", &Image::busybox());
        first
    }

    /// Starts a registry on a loopback port of a node, with its storage in `directory`. With
    /// `auth`, it requires a password.
    #[track_caller]
    pub fn registry_on(
        &self,
        node: &str,
        directory: &Path,
        port: u16,
        auth: Option<()>,
    ) -> Registry {
        let command = self.command(node, &registry_program());
        let registry = Registry::spawn(command, directory, port, auth);
        self.wait_until_listening(node, &registry);
        registry
    }

    #[track_caller]
    fn wait_until_listening(&self, node: &str, registry: &Registry) {
        self.eventually(&format!("a registry listens on {node}"), || {
            let ask = format!("curl -so /dev/null http://{}/v2/", registry.address());
            (self.sh(node, &ask).code == 0).then_some(())
        });
    }
}
