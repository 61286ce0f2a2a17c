//! Carries the frames of a host whose link delays or loses them. It runs in the holder of the
//! switch, because not every kernel has netem.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

use network::{Switch, SwitchPort};

use super::daemon::spawn_thread;
use super::protocol::ImpairedLink;
use crate::error::{Error, Result};
use crate::link::Link;
use crate::plan::LINK;

/// The most frames that travel in one direction at a time: 24 MB, or 1 Gbit/s for 200 ms.
const MAX_FRAMES: usize = 16_384;

/// Connects a host to the switch in this process's namespace, for as long as this process runs.
pub(super) fn connect(cable: &ImpairedLink) -> Result<()> {
    let open = |path: String| match File::open(&path) {
        Ok(file) => Ok(OwnedFd::from(file)),
        Err(error) => Err(Error::system("open", &path)(error)),
    };
    let mut switch = Switch::open(open("/proc/self/ns/net".to_owned())?)?;
    let ends = switch.plug_open(&SwitchPort {
        port: &cable.node.name,
        netns: &open(format!("/proc/{}/ns/net", cable.holder))?,
        link: LINK,
        address: cable.node.address,
        prefix_len: cable.prefix_len,
    })?;
    // A packet between two hosts meets the loss of its sender only.
    let outgoing = cable.node.link;
    let incoming = Link {
        loss: 0.0,
        ..outgoing
    };
    carry(&ends.host, &ends.port, outgoing)
        .and_then(|()| carry(&ends.port, &ends.host, incoming))
        .map_err(Error::system("start the link of", &cable.node.name))
}

/// Starts to carry frames in one direction.
fn carry(from: &File, to: &File, link: Link) -> io::Result<()> {
    let mut from = from.try_clone()?;
    let mut to = to.try_clone()?;
    let (queue, travelling) = mpsc::sync_channel::<(Instant, Vec<u8>)>(MAX_FRAMES);
    spawn_thread("link-in", move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length) = from.read(&mut buffer) {
            if rand::random_bool(link.loss) {
                continue;
            }
            let due = Instant::now() + link.delay + link.jitter.mul_f64(rand::random());
            for frame in link.fit(&buffer[..length]) {
                // A full queue drops frames, like that of a router.
                let _ = queue.try_send((due, frame));
            }
        }
    })?;
    spawn_thread("link-out", move || {
        for (due, frame) in travelling {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            // The frame is lost if the link is down.
            let _ = to.write(&frame);
        }
    })
}
