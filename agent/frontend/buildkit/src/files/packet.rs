//! Packets, and the modes of files as Go writes them (`io/fs.FileMode`).

use std::io;

use bollard_buildkit_proto::fsutil::types::Packet;
use bollard_buildkit_proto::fsutil::types::packet::PacketType;

use crate::session::Responses;

/// Go's bits and ours. A character device also has the bit of a block device.
const KINDS: [(u32, u32); 6] = [
    (1 << 31, libc::S_IFDIR),
    (1 << 27, libc::S_IFLNK),
    (1 << 26 | 1 << 21, libc::S_IFCHR),
    (1 << 26, libc::S_IFBLK),
    (1 << 25, libc::S_IFIFO),
    (1 << 24, libc::S_IFSOCK),
];
const FLAGS: [(u32, u32); 3] = [
    (1 << 23, libc::S_ISUID),
    (1 << 22, libc::S_ISGID),
    (1 << 20, libc::S_ISVTX),
];

/// Returns the file type of a Go file mode: `S_IFDIR`, `S_IFREG` and so on.
pub(super) fn kind(mode: u32) -> u32 {
    KINDS
        .iter()
        .find(|(go, _)| mode & go == *go)
        .map_or(libc::S_IFREG, |pair| pair.1)
}

pub(super) fn permissions(mode: u32) -> u32 {
    FLAGS
        .iter()
        .filter(|(go, _)| mode & go != 0)
        .fold(mode & 0o777, |all, pair| all | pair.1)
}

/// Converts an `st_mode` to the bits of Go's `fs.FileMode`.
pub fn go_mode(mode: u32) -> u32 {
    let kind = KINDS
        .iter()
        .filter(|(_, ours)| mode & libc::S_IFMT == *ours);
    kind.chain(FLAGS.iter().filter(|(_, ours)| mode & ours != 0))
        .fold(mode & 0o777, |all, pair| all | pair.0)
}

pub(super) fn packet(kind: PacketType, id: u32) -> Packet {
    Packet {
        r#type: kind.into(),
        id,
        ..Packet::default()
    }
}

/// The next packet, which must be of one of these kinds.
pub(super) fn expect(
    responses: &mut Responses<Packet>,
    kinds: &[PacketType],
) -> io::Result<Packet> {
    match responses.next()? {
        Some(packet) if kinds.contains(&packet.r#type()) => Ok(packet),
        Some(packet) if packet.r#type() == PacketType::PacketErr => {
            Err(io::Error::other(String::from_utf8_lossy(&packet.data)))
        }
        _ => Err(unexpected()),
    }
}

pub(super) fn unexpected() -> io::Error {
    io::Error::other("the client has broken the protocol for files")
}
