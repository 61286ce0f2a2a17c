//! Sends the changed blocks of volumes to another host. Messages are lines of JSON.
//!
//! ```text
//! sender                                    receiver
//!   Offer: the checksums that it expects ─▶
//!                                        ◀─ for each volume: true, or false and the index of its copy
//!   for each volume: changes, checksum   ─▶
//!                                        ◀─ true, when all of it is on the disk
//! ```
//!
//! Whatever went wrong before, the receiver's index says what it really has. So one mechanism
//! resumes a transfer, repairs a damaged copy, and catches up after a restart. A replica is only
//! changed if the offer's lineage shows that the volume descends from it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufWriter, Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use mirror::{Encoder, Index, Pass, Writer};
use safeguards::lineage::Lineage;
use safeguards::provenance::Provenance;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use spec::Timestamp;
use sys::files::Durable;

use super::capture::{Capture, CaptureTiming};
use super::replica::{JOURNAL, OpenCopy};
use super::store::{
    CopyInfo, DATA, INFO, NEXT_INFO, Origin, Place, now, refusal, sync_file_system, write_info,
};
use crate::base::Base;
use crate::copies::handle::Copies;
use crate::error::{Error, Result};
use crate::record::records;
use crate::state::json;
use crate::volume::{self, Volume};

/// How often a replica is read completely, to find and repair damage.
const VERIFY_INTERVAL: Duration = Duration::from_hours(24);
const MAX_MESSAGE: u64 = 1 << 20;

/// A connection to another host.
pub struct Wire<'a> {
    /// The bytes from the other host.
    pub input: &'a mut dyn BufRead,
    /// The bytes to the other host.
    pub output: &'a mut dyn Write,
}

impl Wire<'_> {
    fn send(&mut self, message: &impl Serialize) -> Result<()> {
        let sent = serde_json::to_writer(&mut self.output, message).map_err(io::Error::from);
        sent.and_then(|()| writeln!(self.output))
            .and_then(|()| self.output.flush())
            .map_err(broken)
    }

    fn receive<T: DeserializeOwned>(&mut self) -> Result<T> {
        let mut line = String::new();
        match self
            .input
            .take(MAX_MESSAGE)
            .read_line(&mut line)
            .map_err(broken)?
        {
            0 => Err(broken(io::ErrorKind::UnexpectedEof.into())),
            _ => serde_json::from_str(&line).map_err(|error| broken(error.into())),
        }
    }
}

fn broken(error: io::Error) -> Error {
    Error::io("talk to", "the other node")(error)
}

#[derive(Default, Serialize, Deserialize)]
struct Offer {
    /// The ID of each volume, and the checksum of what the sender has sent last.
    volumes: Vec<(String, Option<String>)>,
    /// The instant that the result shows; `None` if containers are writing.
    #[serde(rename = "taken_ms")]
    taken_at: Option<Timestamp>,
    /// The generation of each volume, by its ID.
    generations: BTreeMap<String, u64>,
    /// The lineage of each volume, by its ID.
    lineages: BTreeMap<String, Lineage>,
    /// The provenance of each volume that has one, by its ID.
    provenances: BTreeMap<String, Provenance>,
}

impl Offer {
    fn generation(&self, volume: &Volume) -> u64 {
        self.generations.get(&volume.id()).copied().unwrap_or(0)
    }

    /// Fails unless the offered files of a volume descend from its replica.
    fn require_descent(&self, volume: &Volume, replica: &CopyInfo) -> Result<()> {
        let Some(mark) = replica.lineage.last() else {
            return Ok(());
        };
        let why = match self.lineages.get(&volume.id()) {
            Some(lineage) if lineage.may_overwrite(mark) => return Ok(()),
            Some(_) => "the copy has writes that the volume lacks",
            None => "the sender has left out the lineage of the volume",
        };
        Err(refusal("overwrite the copy of", volume, why))
    }
}

struct Source<'a> {
    volume: &'a Volume,
    files: PathBuf,
    checksum: Option<&'a str>,
    provenance: Option<Provenance>,
}

/// Sends volumes to one host, and remembers what that has.
#[derive(Debug, Default)]
pub struct Sender {
    /// The index of what was sent, by the ID of the volume.
    sent: BTreeMap<String, Index>,
}

impl Sender {
    /// Updates the other host's replicas.
    pub fn replicate(
        &mut self,
        copies: Copies<'_>,
        capture: &Capture,
        taken: CaptureTiming,
        wire: Wire<'_>,
    ) -> Result<()> {
        let captured = capture.volumes.iter().zip(&capture.copies);
        let sources = captured.map(|(volume, (draft, mirror))| Source {
            volume,
            files: draft.data(),
            checksum: mirror.checksum(),
            provenance: capture.provenances.get(&volume.id()).cloned(),
        });
        self.send(
            copies.base,
            &sources.collect::<Vec<_>>(),
            Some(taken.at),
            Pass::Early,
            wire,
        )
    }

    /// Sends volumes that are in use, so that [`Sender::hand_over`] has little left to do.
    pub fn send_ahead(
        &mut self,
        copies: Copies<'_>,
        volumes: &[Volume],
        wire: Wire<'_>,
    ) -> Result<()> {
        self.send(
            copies.base,
            &movable(copies.base, volumes)?,
            None,
            Pass::Early,
            wire,
        )
    }

    /// Sends the rest of volumes whose containers have stopped, and returns the instant that the
    /// other host has then. The volumes stay: see [`Copies::retire`].
    pub fn hand_over(
        &mut self,
        copies: Copies<'_>,
        volumes: &[Volume],
        wire: Wire<'_>,
    ) -> Result<Timestamp> {
        let reserved = volumes
            .iter()
            .map(|volume| volume::reserve(&copies.base.layout.volumes(), &volume.name));
        let _locks = (
            reserved.collect::<Result<Vec<_>>>()?,
            copies.require_stopped("move", volumes)?,
        );

        let taken_at = now();
        self.send(
            copies.base,
            &movable(copies.base, volumes)?,
            Some(taken_at),
            Pass::Last,
            wire,
        )?;

        for volume in volumes {
            // Without this note, the old files are later kept as if they had changed. So a full or
            // read-only disk is no reason to fail.
            let _ = copies.change_info(volume, |info| {
                let sent = CopyInfo {
                    taken_at: Some(taken_at),
                    checksum: self.checksum(volume),
                    generation: info.live_generation,
                    ..CopyInfo::default()
                };
                *info = sent.continuing(info);
            });
        }

        Ok(taken_at)
    }

    fn checksum(&self, volume: &Volume) -> Option<String> {
        self.sent.get(&volume.id())?.checksum().map(str::to_owned)
    }

    fn send(
        &mut self,
        base: &Base,
        sources: &[Source<'_>],
        taken_at: Option<Timestamp>,
        pass: Pass,
        mut wire: Wire<'_>,
    ) -> Result<()> {
        let scratch = Copies::new(base).scratch();
        let mut offer = Offer {
            taken_at,
            ..Offer::default()
        };
        for Source {
            volume, provenance, ..
        } in sources
        {
            let live = Copies::new(base).live_info(volume)?.unwrap_or_default();
            offer.volumes.push((volume.id(), self.checksum(volume)));
            offer.generations.insert(volume.id(), live.live_generation);
            offer.lineages.insert(volume.id(), live.lineage);
            if let Some(provenance) = provenance {
                offer.provenances.insert(volume.id(), provenance.clone());
            }
        }
        wire.send(&offer)?;

        for source in sources {
            if !wire.receive::<bool>()? {
                let index = Index::receive(wire.input, &scratch)
                    .map_err(Error::io("get the index of volume", &source.volume.name))?;
                self.sent.insert(source.volume.id(), index);
            }
        }

        let mut sent = BTreeMap::new();
        for Source {
            volume,
            files,
            checksum,
            ..
        } in sources
        {
            let known = self.sent.remove(&volume.id());
            let index = mirror::compare(files, known, &scratch, pass, &mut Encoder(wire.output))
                .map_err(Error::io("send volume", &volume.name))?;
            if checksum.is_some() && *checksum != index.checksum() {
                return Err(refusal(
                    "send",
                    volume,
                    "its snapshot was damaged on this node's disk",
                ));
            }

            wire.send(&index.checksum())?;
            sent.insert(volume.id(), index);
        }

        wire.receive::<bool>()?;
        self.sent = sent;
        Ok(())
    }
}

/// A container that is no task would stay behind, and get an empty volume at its next start.
fn movable<'a>(base: &Base, volumes: &'a [Volume]) -> Result<Vec<Source<'a>>> {
    let mut others = records::all(&base.layout)?;
    others.retain(|record| !record.spec.container.labels.contains_key(crate::TASK_LABEL));

    let source = |volume: &'a Volume| match (
        others
            .iter()
            .find(|container| container.mounts_volume(&volume.name)),
        Copies::new(base).live(volume)?,
    ) {
        (Some(user), _) => {
            let why = match user.labels.get(crate::COMPOSE_PROJECT_LABEL) {
                Some(project) => format!(
                    "project {project} uses it, and can't leave its host; first make a stack of it with `minictl compose adopt`"
                ),
                None => format!(
                    "container {} uses it and belongs to no service; remove that container",
                    user.name
                ),
            };
            Err(refusal("move", volume, why))
        }
        (_, None) => Err(refusal("move", volume, "it is no longer on this host")),
        (_, Some(live)) => Ok(Source {
            volume,
            files: live.current_files()?.to_owned(),
            checksum: None,
            provenance: Copies::new(base).provenance(volume)?,
        }),
    };
    volumes.iter().map(source).collect()
}

impl Copies<'_> {
    /// Updates this host's copies from a [`Sender`], which must offer exactly these volumes.
    ///
    /// # Errors
    /// The connection or the disk fails, or a volume doesn't descend from its replica. A replica
    /// that was complete still is.
    pub fn receive(&self, volumes: &[Volume], place: &Place, mut wire: Wire<'_>) -> Result<()> {
        let offer: Offer = wire.receive()?;
        let (group, expected): (Vec<_>, Vec<_>) = offer.volumes.iter().cloned().unzip();
        if volumes.iter().map(Volume::id).ne(group.iter().cloned()) {
            return Err(Error::Refused("this node expects other volumes".to_owned()));
        }

        volumes
            .iter()
            .try_for_each(|volume| self.expect_volume(volume, place))?;
        let mut copies = self.open_copies(volumes, place)?;
        if *place == Place::Replica {
            for (volume, replica) in volumes.iter().zip(&copies) {
                offer.require_descent(volume, &replica.info)?;
            }
        }

        for (copy, expected) in copies.iter_mut().zip(expected) {
            describe(self.base, copy, expected, &mut wire)?;
        }

        let origin = if *place == Place::Replica {
            Origin::Replicated
        } else {
            Origin::Requested
        };
        let next = CopyInfo {
            taken_at: offer.taken_at,
            origin,
            group,
            ..CopyInfo::default()
        };

        let received = volumes.iter().zip(&copies).try_for_each(|(volume, copy)| {
            let next = CopyInfo {
                generation: offer.generation(volume),
                provenance: offer.provenances.get(&volume.id()).cloned(),
                lineage: offer
                    .lineages
                    .get(&volume.id())
                    .cloned()
                    .unwrap_or_default(),
                ..next.clone()
            };
            receive(volume, copy, &next, &mut wire)
        });

        // After a failure, this drops the journals.
        let finished = copies
            .iter()
            .try_for_each(|copy| self.finish_update(&copy.directory));
        received.and(finished)?;

        drop(copies);
        wire.send(&true)
    }
}

/// Tells the sender what a copy contains.
fn describe(
    base: &Base,
    copy: &mut OpenCopy,
    expected: Option<String>,
    wire: &mut Wire<'_>,
) -> Result<()> {
    let is_trusted = copy.info.verified_at.is_within(VERIFY_INTERVAL, now());
    if is_trusted && expected.is_some() && expected == copy.info.checksum {
        return wire.send(&true);
    }
    let index = copy.verify(base)?;
    if copy.info.checksum.is_none() {
        // An interrupted transfer has not synced what it wrote.
        sync_file_system(&copy.directory)?;
    }
    wire.send(&false)?;
    index
        .send(wire.output)
        .and_then(|()| wire.output.flush())
        .map_err(broken)
}

fn receive(volume: &Volume, copy: &OpenCopy, next: &CopyInfo, wire: &mut Wire<'_>) -> Result<()> {
    let directory = &copy.directory;
    let has_journal = next.origin == Origin::Replicated && copy.info.taken_at.is_some();
    if !has_journal {
        write_info(
            directory,
            &CopyInfo {
                origin: next.origin,
                damaged: copy.info.damaged,
                ..CopyInfo::default()
            },
        )?;
    }

    let mut store = || {
        if has_journal {
            let mut journal =
                BufWriter::with_capacity(1 << 20, Journal(File::create(directory.join(JOURNAL))?));
            mirror::decode(wire.input, &mut Encoder(&mut journal))?;
            return journal.into_inner()?.0.sync_all();
        }
        let mut writer = Writer::new(&directory.join(DATA))?;
        mirror::decode(wire.input, &mut writer)?;
        writer.sync()
    };
    store().map_err(Error::io("receive volume", &volume.name))?;

    let next = CopyInfo {
        checksum: Some(wire.receive()?),
        verified_at: copy.info.verified_at,
        ..next.clone()
    };
    json::write(
        &directory.join(if has_journal { NEXT_INFO } else { INFO }),
        &next,
        Durable::Yes,
    )
}

/// A file that leaves room on its disk for as much again, which applying it may take.
struct Journal(File);

impl Write for Journal {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        mirror::check_room(&self.0, self.0.metadata()?.len() + 2 * bytes.len() as u64)?;
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
