//! What the builder and the registry client ask of a session.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bollard_buildkit_proto::moby::buildkit::secrets::v1::{GetSecretRequest, GetSecretResponse};
use bollard_buildkit_proto::moby::buildkit::v1::BytesMessage;
use bollard_buildkit_proto::moby::filesync::v1::{CredentialsRequest, CredentialsResponse};
use bollard_buildkit_proto::moby::sshforward::v1::CheckAgentRequest;
use dockerfile::Ignore;
use images::{CredentialProvider, Credentials};
use tonic::Code;

use crate::files;
use crate::session::{Session, io_error, messages_of, write_messages};

/// The name of the main context in a session.
pub(crate) const CONTEXT: &str = "context";

/// The client of one build.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) session: Arc<Session>,
    /// Tells projects apart whose directories have the same name.
    pub(crate) project: String,
    /// The ignore file beside the Dockerfile, which replaces that of the main context.
    pub(crate) ignore_file: Option<String>,
    /// Files that earlier builds have received are not used.
    pub(crate) no_cache: bool,
}

impl builder::Client for Client {
    fn key(&self, directory: &str) -> String {
        format!("{:?}", [&self.session.shared_key, &self.project, directory])
    }

    fn fetch(
        &self,
        directory: &str,
        paths: &[String],
        cache: &Path,
    ) -> io::Result<(PathBuf, Ignore)> {
        let [text] = match self.ignore_file.clone().filter(|_| directory == CONTEXT) {
            None => files::read(&self.session, directory, [".dockerignore".to_owned()])?,
            own => [own],
        };
        let ignore = Ignore::parse(&text.unwrap_or_default())
            .map_err(|why| io::Error::other(format!(".dockerignore: {why}")))?;
        if self.no_cache {
            files::forget(cache)?;
        }
        Ok((
            files::receive(&self.session, directory, paths, &ignore, cache)?,
            ignore,
        ))
    }

    fn secret(&self, id: &str) -> io::Result<Option<Vec<u8>>> {
        let request = GetSecretRequest {
            id: id.to_owned(),
            ..Default::default()
        };
        let answer = self
            .session
            .ask("/moby.buildkit.secrets.v1.Secrets/GetSecret", request);
        Ok(answer
            .map_err(io_error)?
            .map(|response: GetSecretResponse| response.data))
    }

    fn has_agent(&self, id: &str) -> io::Result<bool> {
        match self.session.ask::<_, ()>(
            "/moby.sshforward.v1.SSH/CheckAgent",
            CheckAgentRequest { id: id.to_owned() },
        ) {
            // A client with other agents gives no better code. Errors of the connection have a
            // source.
            Err(status)
                if status.code() == Code::Unknown
                    && std::error::Error::source(&status).is_none() =>
            {
                Ok(false)
            }
            other => Ok(other.map_err(io_error)?.is_some()),
        }
    }

    fn forward_agent(&self, id: &str, socket: UnixStream) -> io::Result<()> {
        let _entered = self.session.runtime.enter();
        socket.set_nonblocking(true)?;
        let (input, output) = tokio::net::UnixStream::from_std(socket)?.into_split();
        let call = self.session.stream(
            "/moby.sshforward.v1.SSH/ForwardAgent",
            &[("buildkit.ssh.id", id)],
            messages_of(input),
        );
        tokio::spawn(async {
            // Otherwise the command sees a closed connection.
            if let Ok(messages) = call.await {
                write_messages(messages, output).await;
            }
        });
        Ok(())
    }
}

impl CredentialProvider for Session {
    fn credentials(&self, registry: &str) -> io::Result<Credentials> {
        let host = images::host_of(registry).to_owned();
        let answer = self.ask(
            "/moby.filesync.v1.Auth/Credentials",
            CredentialsRequest { host },
        );
        let CredentialsResponse { username, secret } =
            answer.map_err(io_error)?.unwrap_or_default();
        Ok(match (&*username, &*secret) {
            (_, "") => Credentials::Anonymous,
            ("", _) => Credentials::IdentityToken(secret),
            _ => Credentials::Basic {
                username,
                password: secret,
            },
        })
    }
}

/// Saves what the client has got on its standard input.
pub(crate) fn save_upload(session: &Session, id: &str, path: &Path) -> io::Result<()> {
    let (_requests, mut responses) = session.open::<(), BytesMessage>(
        "/moby.upload.v1.Upload/Pull",
        &[("urlhost", "buildkit-session"), ("urlpath", id)],
    );
    let mut file = File::create_new(path)?;
    while let Some(message) = responses.next()? {
        file.write_all(&message.data)?;
    }
    Ok(())
}
