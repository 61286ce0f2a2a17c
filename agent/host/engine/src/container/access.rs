//! Reaches into a running container without running anything of its image.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::process::Command;
use std::time::Duration;

use network::Netns;

use super::Containers;
use crate::error::{Error, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A container with tools, to run beside one that has none.
#[derive(Clone, Debug)]
pub struct DebugSpec {
    /// The image with the tools.
    pub image: String,
    /// The command; that of the image if this is empty.
    pub command: Vec<String>,
    /// Whether it gets a terminal.
    pub tty: bool,
}

impl Containers<'_> {
    /// Connects to a TCP port from inside a container, so the program may listen on its loopback
    /// address alone.
    ///
    /// # Errors
    /// The container doesn't run, or nothing listens on that port.
    pub fn connect_to_port(&self, name: &str, port: u16) -> Result<TcpStream> {
        let container = self.get(name)?;
        let object = format!("port {port} of container {}", container.name());
        let Some(process) = self.process(container.id())? else {
            return Err(Error::io("connect to", object)(io::Error::other(
                "it is not running",
            )));
        };

        let loopback: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        let own = container.endpoints.iter().map(|on| IpAddr::from(on.ip));
        let addresses: Vec<IpAddr> = loopback.into_iter().chain(own).collect();
        let connect =
            |address| TcpStream::connect_timeout(&(address, port).into(), CONNECT_TIMEOUT);

        // Since Linux 5.8, setns(2) takes the descriptor of a process.
        let connected = Netns::enter(process, || {
            let others = || addresses[1..].iter().find_map(|other| connect(*other).ok());
            Ok(connect(addresses[0]).or_else(|error| others().ok_or(error)))
        })?;
        connected.map_err(Error::io("connect to", object))
    }

    /// Returns the command that runs a temporary container with the processes and the network of
    /// another one, whose files it finds in `/proc/1/root`. It reads standard input.
    pub fn debug_command(&self, name: &str, spec: &DebugSpec) -> Result<Command> {
        let words = self.base.internal_command("debug");

        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .args(spec.tty.then_some("--tty"))
            .args(["--", self.get(name)?.id(), &spec.image])
            .args(&spec.command)
            .env("MINI_MINIRUN", &self.base.config.minirun);
        Ok(command)
    }
}
