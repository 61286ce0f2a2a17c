//! Lists and signals the processes of a task's container, copies files, and reaches its ports.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Seek, Write};
use std::path::Path;
use std::sync::Arc;

use api::v1::{CopyFromTask, CopyToTask, ExecInput, ExecOutput, ProcessList, ProcessRow};
use bytes::Bytes;
use engine::{CopyOptions, Engine};
use prost::Message;
use tokio::sync::mpsc;

use crate::failure::Failure;

/// The bytes of an archive that one message carries.
const PIECE: usize = 64 << 10;

/// Sends the processes of a container as an encoded [`ProcessList`].
pub(super) async fn processes(
    engine: Arc<Engine>,
    container: String,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    produce(output, move |out| {
        let table = engine.containers().top(&container)?;
        let rows = table.rows.into_iter().map(|cells| ProcessRow { cells });
        let list = ProcessList {
            titles: table.titles,
            rows: rows.collect(),
        };
        let written = out.write_all(&list.encode_to_vec());
        written.map_err(Failure::io("send", "the processes"))
    })
    .await
}

/// Sends a signal to the first process of a container.
pub(super) async fn signal(
    engine: Arc<Engine>,
    container: String,
    name: String,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    produce(output, move |_| {
        Ok(engine.containers().kill(&container, Some(&name))?)
    })
    .await
}

/// Relays a connection to a TCP port of a container.
pub(super) async fn port(
    engine: Arc<Engine>,
    container: String,
    number: u32,
    input: mpsc::Receiver<ExecInput>,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    let port = u16::try_from(number);
    let port = port.map_err(|_| Failure::Invalid(format!("{number} is not a valid port")))?;
    let connect = move || engine.containers().connect_to_port(&container, port);
    let connected = tokio::task::spawn_blocking(connect).await;
    let stream = connected.map_err(|_| Failure::Interrupted("connecting to a container"))??;

    let stream = stream
        .set_nonblocking(true)
        .and_then(|()| stream.set_nodelay(true))
        .and_then(|()| tokio::net::TcpStream::from_std(stream))
        .map_err(Failure::io("use", "the connection"))?;
    crate::docker_socket::relay_stream(stream, input, output).await
}

/// Sends a file or directory of a container as a tar archive.
pub(super) async fn copy_from(
    engine: Arc<Engine>,
    container: String,
    request: CopyFromTask,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    let options = CopyOptions {
        follow_link: request.follow_link,
        archive: false,
    };
    produce(output, move |out| {
        let files = engine.containers().files(&container)?;
        Ok(files.write_archive(Path::new(&request.path), &options, out)?)
    })
    .await
}

/// Receives a tar archive, and then copies it into a container.
pub(super) async fn copy_to(
    engine: Arc<Engine>,
    container: String,
    request: CopyToTask,
    mut input: mpsc::Receiver<ExecInput>,
    output: mpsc::Sender<ExecOutput>,
) -> Result<(), Failure> {
    let (sender, reader) = api::chunks::reader();
    let receiving = async move {
        while let Some(message) = input.recv().await {
            if sender.send(message.stdin).await.is_err() || message.stdin_closed {
                break;
            }
        }
    };
    let copying = produce(output, move |_| {
        let workspace = engine.build_workspace()?;
        let archive = receive(reader, request.bytes, workspace.directory())
            .map_err(Failure::io("receive", "the files"))?;
        place(
            &engine,
            &container,
            &request,
            archive,
            workspace.directory(),
        )
    });
    tokio::pin!(copying);
    tokio::select! {
        copied = &mut copying => copied,
        () = receiving => copying.await,
    }
}

/// Stores an archive of a known size, so that a lost connection leaves nothing half copied.
fn receive(archive: impl Read, bytes: u64, directory: &Path) -> io::Result<File> {
    let mut file = File::create_new(directory.join("archive"))?;
    if io::copy(&mut archive.take(bytes), &mut file)? < bytes {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    file.rewind()?;
    Ok(file)
}

fn place(
    engine: &Engine,
    container: &str,
    request: &CopyToTask,
    archive: File,
    directory: &Path,
) -> Result<(), Failure> {
    let files = engine.containers().files(container)?;
    let target = Path::new(&request.path);
    let options = CopyOptions {
        follow_link: false,
        archive: request.archive,
    };
    let Some(entry) = &request.entry else {
        files.extract(archive, target, &options)?;
        return Ok(());
    };
    if entry.contains('/') || entry == ".." {
        return Err(Failure::Invalid(format!("{entry:?} is not a file name")));
    }
    let copy = directory.join("copy");
    fs::create_dir(&copy).map_err(Failure::io("make", copy.display()))?;
    engine::extract_directory(archive, &copy)?;
    files.copy_in(&copy.join(entry), target, &options)?;
    Ok(())
}

/// Sends what blocking work writes, and the exit code 0 if it has succeeded.
async fn produce(
    output: mpsc::Sender<ExecOutput>,
    work: impl FnOnce(&mut dyn Write) -> Result<(), Failure> + Send + 'static,
) -> Result<(), Failure> {
    let (writer, mut written) = api::chunks::writer();
    let working = tokio::task::spawn_blocking(move || {
        let mut writer = BufWriter::with_capacity(PIECE, writer);
        work(&mut writer)?;
        writer.flush().map_err(Failure::io("send", "the reply"))
    });
    let message = |stdout: Bytes, exit_code| ExecOutput {
        stdout,
        exit_code,
        ..ExecOutput::default()
    };
    while let Some(piece) = written.recv().await {
        if output.send(message(piece, None)).await.is_err() {
            return Ok(());
        }
    }
    let done = working.await;
    done.map_err(|_| Failure::Interrupted("reading a container"))??;
    // The caller may have gone.
    let _ = output.send(message(Bytes::new(), Some(0))).await;
    Ok(())
}
