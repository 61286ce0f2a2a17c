//! Serves the dashboard of `--ui`, and issues its tokens.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use api::v1::UiTokenReply;
use dashboard::web::{Listener, TokenKey};
use dashboard::{Dashboard, Setup};
use engine::Engine;
use spec::Timestamp;
use sys::files::{self, Durable};
use tokio::sync::watch;
use tonic::Status;

use crate::error::{Error, Result};
use crate::options::Options;
use crate::work;

/// The file in the data root. The key is stored so that viewers stay logged in when the daemon
/// restarts.
const KEY_FILE: &str = "ui-token-key";

/// A dashboard that is being served.
pub(crate) struct Ui {
    url: String,
    /// Locked while the key is replaced.
    key_file: Mutex<PathBuf>,
    key: watch::Sender<TokenKey>,
}

impl Ui {
    /// Starts to serve; `None` if the options don't ask for it.
    pub(crate) async fn start(options: &Options) -> Result<Option<Ui>> {
        let Some(ui) = &options.ui else {
            return Ok(None);
        };
        let tls = ui
            .tls
            .as_ref()
            .map(|(chain, key)| (chain.as_path(), key.as_path()));
        let listener = Listener::bind(ui.address, tls).await?;
        let url = listener.url().map_err(Error::io("listen on", ui.address))?;
        if tls.is_none() && !ui.address.ip().is_loopback() {
            tracing::warn!(
                "tokens of the dashboard cross the network unencrypted: set --ui-cert and --ui-key"
            );
        }
        let key_file = options.data_root.join(KEY_FILE);
        let key = load_key(&key_file).map_err(Error::io("open", key_file.display()))?;
        let key = watch::Sender::new(key);
        // The dashboard is a client like any other, so that it shows what `minictl ui` shows.
        let dashboard = Dashboard::start(Setup {
            daemon: api::connect::unix(&options.socket),
            engine: Engine::open(work::config(options)).ok(),
            minictl: minictl(options),
            key: None,
        });
        tokio::spawn(listener.serve(dashboard, ui.access, key.subscribe()));
        tracing::info!(url, access = ?ui.access, "serving the dashboard");
        Ok(Some(Ui {
            url,
            key_file: Mutex::new(key_file),
            key,
        }))
    }

    /// A token that is valid for this many milliseconds.
    pub(crate) fn create_token(&self, valid_ms: u64) -> Result<UiTokenReply, Status> {
        if valid_ms == 0 {
            return Err(Status::invalid_argument(
                "a token must be valid for some time, such as --expires 1h",
            ));
        }
        let expires_at = Timestamp::from(SystemTime::now()) + Duration::from_millis(valid_ms);
        Ok(UiTokenReply {
            token: self.key.borrow().sign(expires_at),
            url: self.url.clone(),
        })
    }

    /// Replaces the key. If it can't be stored, the old tokens are still refused until the daemon
    /// restarts.
    pub(crate) fn revoke_tokens(&self) -> Result<(), Status> {
        let path = self
            .key_file
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let key = TokenKey::random()?;
        self.key.send_replace(key.clone());
        tracing::info!("the tokens of the dashboard were revoked");
        // Without the file, the next daemon draws another key. Removing it works on a full disk
        // too.
        let stored = files::replace(&path, &key.0, Durable::Yes).or_else(|_| files::remove(&path));
        stored.map_err(|error| {
            Status::internal(format!(
                "replace {}: {error}; the old tokens will work again when minid restarts",
                path.display()
            ))
        })
    }
}

/// Reads the key, or draws and stores one.
fn load_key(path: &Path) -> io::Result<TokenKey> {
    if let Some(Ok(key)) = files::if_there(std::fs::read(path))?.map(TryInto::try_into) {
        return Ok(TokenKey(key));
    }
    let key = TokenKey::random()?;
    let stored = path
        .parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .and_then(|()| files::replace(path, &key.0, Durable::Yes));
    if let Err(error) = stored {
        // A node must start with a full disk.
        tracing::warn!(%error, "tokens of the dashboard will be invalid after a restart");
    }
    Ok(key)
}

/// The path of `minictl`, and the options that make it use this daemon.
pub(crate) fn minictl(options: &Options) -> Vec<OsString> {
    let mut host = OsString::from("unix://");
    host.push(&options.socket);
    let settings = [
        ("--host", host),
        ("--data-root", options.data_root.clone().into()),
        ("--run-root", options.run_root.clone().into()),
        ("--cgroup-parent", options.cgroup_parent.clone().into()),
    ];
    let settings = settings
        .into_iter()
        .flat_map(|(name, value)| [name.into(), value]);
    [options.minictl.clone().into()]
        .into_iter()
        .chain(settings)
        .collect()
}
