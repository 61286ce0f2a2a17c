//! Sends batches to nf_tables, and returns the acknowledgement or the first error.

use std::io;
use std::os::fd::AsRawFd;

use libc::NETLINK_NETFILTER;
use netlink_sys::Socket;
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};

use super::attribute::*;
use super::delta::delta;
use super::ruleset::Ruleset;
use super::table::{self, Datum, Element, NAME, Table};
use super::wire::{self, Attributes, Batch, DUMP, Family, Kind};
use crate::error::{Error, Result};
use crate::model::Network;
use crate::netlink::split_message;

const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_ACK: u16 = 4;

/// A socket to nf_tables in the calling thread's network namespace.
#[derive(Debug)]
pub struct Nft {
    socket: Socket,
}

impl Nft {
    /// Opens the socket.
    pub fn open() -> Result<Nft> {
        let socket =
            Socket::new(NETLINK_NETFILTER).map_err(Error::system("open", "nfnetlink socket"))?;
        socket
            .bind_auto()
            .map_err(Error::system("bind", "nfnetlink socket"))?;
        Ok(Nft { socket })
    }

    /// Replaces our table.
    pub fn replace(&mut self, table: &Table) -> Result<()> {
        self.commit("write", table.replace())
    }

    /// Writes a table without sets. Unlike `replace`, it keeps the hooks of an existing table, and
    /// leaves the kernel nothing to clean up for a new one.
    pub(crate) fn refill(&mut self, table: &Table) -> Result<()> {
        self.commit("write", table.refill())
    }

    /// Replaces our table by as much of this one as the kernel takes: elements that it refuses are
    /// taken out of `table`. Returns a sentence on each of them.
    pub fn replace_most(&mut self, table: &mut Table) -> Result<Vec<String>> {
        let refused: Vec<(usize, Element, io::Error)> = {
            let (batch, singles) = table.replace_one_by_one();
            let answers = self.exchange("write", &batch);
            let answers = answers.map_err(|error| failed("write", &batch, "all", error))?;
            let refused = answers.into_iter().filter_map(|(sequence, refusal)| {
                let (set, element) = singles.get(&sequence)?;
                Some((*set, (*element).clone(), refusal?))
            });
            refused.collect()
        };
        let mut reasons = Vec::new();
        for (index, element, refusal) in refused {
            if let Some(set) = table.sets.get_mut(index) {
                set.elements.remove(&element);
                reasons.push(format!(
                    "{element} in {} of table {} {} is refused by the kernel and left out: {refusal}",
                    set.name,
                    table.family.name(),
                    table.name
                ));
            }
        }
        // Any other refusal occurs again here, and is returned.
        self.replace(table).map(|()| reasons)
    }

    /// Deletes our table, if it is there.
    pub(crate) fn remove(&mut self) -> Result<()> {
        self.remove_table(Family::Ip, NAME)
    }

    /// Deletes a table of ours, if it is there.
    pub fn remove_table(&mut self, family: Family, name: &'static str) -> Result<()> {
        self.commit("delete", table::removal(family, name))
    }

    /// Atomically turns the kernel's table `from` into `to`, which has the same name.
    pub fn change(&mut self, from: &Table, to: &Table) -> Result<()> {
        self.commit("change", delta(from, to))
    }

    /// Adds elements to sets and maps of our table.
    pub(crate) fn add(&mut self, elements: &[(&str, &[Element])]) -> Result<()> {
        let mut batch = Batch::about(Family::Ip, NAME);
        for (set, elements) in elements {
            table::add_elements(&mut batch, set, *elements);
        }
        self.commit("add", batch.finish())
    }

    /// Deletes elements. Missing ones are not an error.
    pub(crate) fn delete(&mut self, elements: &[(&str, &[Element])]) -> Result<()> {
        let mut batch = Batch::about(Family::Ip, NAME);
        for (set, elements) in elements {
            table::delete_elements(&mut batch, set, *elements);
        }
        match self.commit("delete", batch.finish()) {
            Err(error) if is_absent(&error) => self.delete_one_by_one(elements),
            other => other,
        }
    }

    fn delete_one_by_one(&mut self, elements: &[(&str, &[Element])]) -> Result<()> {
        for (set, elements) in elements {
            for element in *elements {
                let mut batch = Batch::about(Family::Ip, NAME);
                table::delete_elements(&mut batch, set, [element]);
                match self.commit("delete", batch.finish()) {
                    Err(error) if !is_absent(&error) => return Err(error),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Whether our table is there.
    pub(crate) fn exists(&mut self) -> Result<bool> {
        self.has_table(Family::Ip, NAME)
    }

    /// Whether a table is there.
    pub fn has_table(&mut self, family: Family, name: &str) -> Result<bool> {
        let mut question = Attributes::default();
        question.put_str(NFTA_TABLE_NAME, name);
        self.is_found(Kind::GetTable, family, &question.bytes)
    }

    /// Whether our table is there and knows this network. Tables are only ever replaced whole, so
    /// it then holds every rule of it.
    pub(crate) fn knows(&mut self, network: &Network) -> Result<bool> {
        let (set, elements) = Ruleset::markers_of(network);
        for element in &elements {
            if !self.has_element(set, element)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether a set or map of our table has this key.
    pub(crate) fn has_element(&mut self, set: &str, element: &Element) -> Result<bool> {
        self.has_key(NAME, set, element.key.clone())
    }

    /// Whether a set or map of an IPv4 table has this key. A missing table has none.
    pub fn has_key(&mut self, table: &str, set: &str, key: Vec<Datum>) -> Result<bool> {
        let key = Element { key, value: vec![] };
        let mut question = Attributes::default();
        question
            .put_str(NFTA_SET_ELEM_LIST_TABLE, table)
            .put_str(NFTA_SET_ELEM_LIST_SET, set)
            .nest(NFTA_SET_ELEM_LIST_ELEMENTS, |list| {
                key.list(list);
            });
        self.is_found(Kind::GetSetElem, Family::Ip, &question.bytes)
    }

    fn is_found(&mut self, kind: Kind, family: Family, attributes: &[u8]) -> Result<bool> {
        let request = wire::request(kind, NLM_F_ACK, Some(family), attributes);
        match self.ask(&request) {
            Ok(_) => Ok(true),
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(false),
            Err(error) => Err(Error::system("look up", "an nftables table")(error)),
        }
    }

    /// Every base chain of every family.
    pub(crate) fn base_chains(&mut self) -> Result<Vec<BaseChain>> {
        let request = wire::request(Kind::GetChain, DUMP, None, &[]);
        let answers = self
            .ask(&request)
            .map_err(Error::system("list", "nftables chains"))?;
        Ok(answers
            .iter()
            .filter_map(|message| read_chain(message))
            .collect())
    }

    /// Sends a request and collects the answers up to the acknowledgement.
    pub(super) fn ask(&mut self, request: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        self.socket.send(request, 0)?;
        let mut answers = Vec::new();
        let mut buffer = vec![0u8; 64 * 1024];
        loop {
            let received = receive(&self.socket, &mut buffer, MsgFlags::empty())?;
            let mut rest = &buffer[..received];
            while let Some((message, next)) = split_message(rest) {
                rest = next;
                match kind_of(message) {
                    NLMSG_DONE => return Ok(answers),
                    NLMSG_ERROR => return refusal_in(message).map_or(Ok(answers), Err),
                    _ => answers.push(message.to_vec()),
                }
            }
        }
    }

    /// Commits a finished batch.
    pub(super) fn commit(&mut self, operation: &'static str, batch: Batch<'_>) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let answers = self.exchange(operation, &batch);
        let answers = answers.map_err(|error| failed(operation, &batch, "all", error))?;
        if answers.is_empty() {
            let silence = io::Error::other("the kernel gave no answer");
            return Err(failed(operation, &batch, "all", silence));
        }
        let mut refusals = answers
            .into_iter()
            .filter_map(|(sequence, refusal)| Some((sequence, refusal?)));
        let Some((sequence, refusal)) = refusals.next() else {
            return Ok(());
        };
        let subject = batch.subjects.iter().find(|(s, _)| *s == sequence);
        let subject = subject.map_or("all", |(_, words)| words);
        Err(failed(operation, &batch, subject, refusal))
    }

    /// Sends a batch and returns what the kernel says of single messages, by their sequence
    /// numbers: a refusal, or none for an acknowledgement. The kernel does all work and queues all
    /// answers before `send` returns.
    fn exchange(
        &mut self,
        operation: &str,
        batch: &Batch<'_>,
    ) -> io::Result<Vec<(u32, Option<io::Error>)>> {
        let answers = self.send_batch(batch);

        let error = match &answers {
            Ok(answers) => answers.iter().find_map(|(_, refusal)| refusal.as_ref()),
            Err(error) => Some(error),
        };
        tracing::debug!(
            operation,
            family = batch.family.name(),
            table = batch.table,
            changes = batch.subjects.len(),
            first = batch.subjects.first().map(|(_, subject)| subject.as_str()),
            error = error.map(tracing::field::display),
            "nftables transaction"
        );
        answers
    }

    fn send_batch(&mut self, batch: &Batch<'_>) -> io::Result<Vec<(u32, Option<io::Error>)>> {
        if batch.bytes.len() > 64 * 1024 {
            setsockopt(&self.socket, sockopt::SndBufForce, &(2 * batch.bytes.len()))?;
        }
        self.socket.send(&batch.bytes, 0)?;
        let mut buffer = vec![0u8; 64 * 1024];
        let mut answers = Vec::new();
        loop {
            let received = match receive(&self.socket, &mut buffer, MsgFlags::MSG_DONTWAIT) {
                Ok(received) => received,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(answers),
                // There were more refusals than fit: the first ones are still to be read.
                Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) => continue,
                Err(error) => return Err(error),
            };
            let mut rest = &buffer[..received];
            while let Some((message, next)) = split_message(rest) {
                rest = next;
                if kind_of(message) == NLMSG_ERROR {
                    let sequence = message
                        .get(8..12)
                        .map_or(0, |b| u32::from_ne_bytes([b[0], b[1], b[2], b[3]]));
                    answers.push((sequence, refusal_in(message)));
                }
            }
        }
    }
}

/// What went wrong with a part of a batch.
fn failed(operation: &'static str, batch: &Batch<'_>, subject: &str, error: io::Error) -> Error {
    let object = format_args!("{subject} of table {} {}", batch.family.name(), batch.table);
    Error::system(operation, object)(error)
}

/// A chain that the kernel calls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BaseChain {
    /// The family of the chain's table (`NFPROTO_*`).
    pub(crate) family: u8,
    pub(crate) table: String,
    pub(crate) name: String,
    /// The hook that calls the chain (`NF_INET_*`).
    pub(crate) hook: u32,
    /// Whether it is there to filter, not to translate.
    pub(crate) filters: bool,
    /// Whether its policy is to drop.
    pub(crate) drops: bool,
}

fn read_chain(message: &[u8]) -> Option<BaseChain> {
    let family = *message.get(16)?;
    let mut table = String::new();
    let mut name = String::new();
    let mut kind = String::new();
    let mut hook = None;
    let mut policy = 1;
    for (attribute, value) in wire::attributes(message.get(wire::PAYLOAD.start..)?) {
        match attribute {
            NFTA_CHAIN_TABLE => table = text(value),
            NFTA_CHAIN_NAME => name = text(value),
            NFTA_CHAIN_HOOK => {
                hook = wire::attributes(value)
                    .find(|(kind, _)| *kind == NFTA_HOOK_HOOKNUM)
                    .and_then(|(_, v)| number(v))
            }
            NFTA_CHAIN_POLICY => policy = number(value)?,
            NFTA_CHAIN_TYPE => kind = text(value),
            _ => {}
        }
    }
    Some(BaseChain {
        family,
        table,
        name,
        hook: hook?,
        filters: kind == "filter",
        drops: policy == 0,
    })
}

fn number(bytes: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(bytes.try_into().ok()?))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.strip_suffix(&[0]).unwrap_or(bytes)).into_owned()
}

fn is_absent(error: &Error) -> bool {
    matches!(error, Error::System { source, .. } if source.raw_os_error() == Some(libc::ENOENT))
}

fn receive(socket: &Socket, buffer: &mut [u8], flags: MsgFlags) -> io::Result<usize> {
    loop {
        match recv(socket.as_raw_fd(), buffer, flags) {
            Err(Errno::EINTR) => {}
            other => return Ok(other?),
        }
    }
}

fn kind_of(message: &[u8]) -> u16 {
    message
        .get(4..6)
        .map_or(0, |b| u16::from_ne_bytes([b[0], b[1]]))
}

/// The error in an NLMSG_ERROR message; none in an acknowledgement.
fn refusal_in(message: &[u8]) -> Option<io::Error> {
    let code = message
        .get(16..20)
        .map_or(-libc::EIO, |b| i32::from_ne_bytes([b[0], b[1], b[2], b[3]]));
    (code != 0).then(|| io::Error::from_raw_os_error(-code))
}
