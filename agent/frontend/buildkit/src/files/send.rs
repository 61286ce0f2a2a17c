//! Sends the outputs of a build to its client. `output` is the position of one in the client's
//! list.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bollard_buildkit_proto::fsutil::types::packet::PacketType::{
    PacketData, PacketErr, PacketFin, PacketReq, PacketStat,
};
use bollard_buildkit_proto::fsutil::types::{Packet, Stat};
use bollard_buildkit_proto::moby::buildkit::v1::BytesMessage;
use nix::sys::stat::{major, minor};

use super::packet::{expect, go_mode, kind, packet, unexpected};
use crate::session::{Session, both, in_chunks};

const METHOD: &str = "/moby.filesync.v1.FileSend/DiffCopy";
const OUTPUT: &str = "buildkit-attachable-exporter-id";

pub(crate) fn send_file(session: &Session, output: usize, path: &Path) -> io::Result<()> {
    let (requests, responses) = session.open::<_, ()>(METHOD, &[(OUTPUT, &output.to_string())]);
    in_chunks(File::open(path)?, |data| {
        requests.send(BytesMessage { data })
    })?;
    drop(requests);
    responses.finish()
}

pub(crate) fn send_directory(session: &Session, output: usize, root: &Path) -> io::Result<()> {
    let entries = list(root)?;
    let (requests, mut responses) = session.open(METHOD, &[(OUTPUT, &output.to_string())]);
    let (asked, wanted) = std::sync::mpsc::channel();
    let send = move || {
        for stat in entries.iter().cloned().map(Some).chain([None]) {
            requests.send(Packet {
                stat,
                ..packet(PacketStat, 0)
            });
        }
        let sent = wanted.iter().try_for_each(|id: u32| {
            let entry = entries
                .get(id as usize)
                .filter(|entry| kind(entry.mode) == libc::S_IFREG)
                .ok_or_else(unexpected)?;
            in_chunks(File::open(root.join(&entry.path))?, |data| {
                requests.send(Packet {
                    data,
                    ..packet(PacketData, id)
                })
            })?;
            requests.send(packet(PacketData, id));
            Ok(())
        });
        requests.send(packet(if sent.is_ok() { PacketFin } else { PacketErr }, 0));
        sent
    };
    let responses = both(send, move || {
        loop {
            let packet = expect(&mut responses, &[PacketReq, PacketFin])?;
            if packet.r#type() == PacketFin || asked.send(packet.id).is_err() {
                return Ok(responses);
            }
        }
    })?;
    responses.finish()
}

/// Lists all entries below `root`, each directory followed by its content, sorted by name.
fn list(root: &Path) -> io::Result<Vec<Stat>> {
    let text = |name: std::ffi::OsString| {
        name.into_string().map_err(|name| {
            io::Error::other(format!(
                "the name {name:?} is not UTF-8; use --output type=tar"
            ))
        })
    };
    let children = |directory: &str| -> io::Result<Vec<String>> {
        let names = fs::read_dir(root.join(directory))?
            .map(|entry| text(Path::new(directory).join(entry?.file_name()).into()));
        let mut names = names.collect::<io::Result<Vec<_>>>()?;
        names.sort_unstable_by(|a, b| b.cmp(a));
        Ok(names)
    };
    let mut pending = children("")?;
    let mut first_names = HashMap::new();
    let mut entries = Vec::new();
    while let Some(path) = pending.pop() {
        let whole = root.join(&path);
        let metadata = whole.symlink_metadata()?;
        let mut linkname = String::new();
        if metadata.is_dir() {
            pending.extend(children(&path)?);
        } else if metadata.is_symlink() {
            linkname = text(whole.read_link()?.into())?;
        } else if metadata.nlink() > 1
            && *first_names.entry(metadata.ino()).or_insert(path.clone()) != path
        {
            linkname.clone_from(&first_names[&metadata.ino()]);
        }
        let attributes = sys::attributes::all(&whole)?
            .into_iter()
            .filter(|(name, _)| builder::is_image_attribute(name.as_bytes()));
        entries.push(Stat {
            mode: go_mode(metadata.mode()),
            size: metadata.size().cast_signed(),
            mod_time: metadata
                .mtime()
                .saturating_mul(1_000_000_000)
                .saturating_add(metadata.mtime_nsec()),
            devmajor: major(metadata.rdev()).cast_signed(),
            devminor: minor(metadata.rdev()).cast_signed(),
            xattrs: attributes
                .map(|(name, value)| (name.to_string_lossy().into_owned(), value))
                .collect(),
            path,
            linkname,
            ..Stat::default()
        });
    }
    Ok(entries)
}
