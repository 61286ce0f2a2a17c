//! OCI layouts of a client, which it serves with containerd's content service (`content.proto`).

use std::fmt;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::sync::Arc;

use images::{Blob, Digest, Layout, Reference};
use prost::Message;

use crate::session::{Responses, Session, both, in_chunks};

const STORE: &str = "buildkit-attachable-store-id";
const WRITE: i32 = 1;
const COMMIT: i32 = 2;

#[derive(Message)]
struct ReadRequest {
    #[prost(string, tag = "1")]
    digest: String,
}

#[derive(Message)]
struct ReadResponse {
    #[prost(bytes = "vec", tag = "2")]
    data: Vec<u8>,
}

#[derive(Message)]
struct WriteRequest {
    #[prost(int32, tag = "1")]
    action: i32,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(uint64, tag = "3")]
    total: u64,
    #[prost(string, tag = "4")]
    expected: String,
    #[prost(uint64, tag = "5")]
    offset: u64,
    #[prost(bytes = "vec", tag = "6")]
    data: Vec<u8>,
}

/// The client itself reads and writes the index, so only blobs are exchanged.
#[derive(Debug)]
pub(crate) struct ClientLayout {
    pub(crate) session: Arc<Session>,
    /// Its name in the session.
    pub(crate) store: String,
    /// The digest that the client has looked up.
    pub(crate) entry: Option<String>,
}

impl Layout for ClientLayout {
    fn root(&self) -> io::Result<Digest> {
        self.entry
            .as_deref()
            .unwrap_or_default()
            .parse()
            .map_err(io::Error::other)
    }

    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read>> {
        let (requests, responses) = self.session.open(
            "/containerd.services.content.v1.Content/Read",
            &[(STORE, &self.store)],
        );
        requests.send(ReadRequest {
            digest: digest.to_string(),
        });
        Ok(Box::new(Reader(responses, Cursor::default())))
    }

    fn put(&self, blob: &Blob, content: File) -> io::Result<()> {
        let (requests, responses) = self.session.open::<_, ()>(
            "/containerd.services.content.v1.Content/Write",
            &[(STORE, &self.store)],
        );
        // Two builds may write the same blob, and must not share its temporary file.
        let name = format!("{} {:?}", blob.digest, std::time::SystemTime::now());
        let request = |action, offset, data| WriteRequest {
            action,
            name: name.clone(),
            total: blob.size,
            expected: blob.digest.to_string(),
            offset,
            data,
        };
        let write = move || {
            let mut offset = 0;
            in_chunks(content, |data| {
                let request = request(WRITE, offset, data);
                offset += request.data.len() as u64;
                requests.send(request)
            })?;
            requests.send(request(COMMIT, offset, Vec::new()));
            Ok(())
        };
        match both(write, || responses.finish()) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            other => other,
        }
    }

    fn set_root(&self, _: &Blob, _: &[Reference]) -> io::Result<()> {
        // The client takes it from the answer to its build.
        Ok(())
    }
}

impl fmt::Display for ClientLayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            self.store
                .strip_prefix("local:")
                .unwrap_or("the client's layout"),
        )
    }
}

struct Reader(Responses<ReadResponse>, Cursor<Vec<u8>>);

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.1.position() == self.1.get_ref().len() as u64 {
            let Some(response) = self.0.next()? else {
                return Ok(0);
            };
            self.1 = Cursor::new(response.data);
        }
        self.1.read(buffer)
    }
}
