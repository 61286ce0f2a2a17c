//! Downloads files, and checks out Git repositories.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use dockerfile::{GitSource, without_password};
use reqwest::header::{AUTHORIZATION, HeaderValue, LAST_MODIFIED, LOCATION};
use reqwest::{Client, Response, StatusCode, Url, redirect};

use crate::error::{Error, Result};
use crate::files::Tree;
use crate::git_login::{GitLogin, UrlLogin};
use crate::http_login;
use crate::progress::Running;
use crate::request::Request;

/// How long a server may be silent.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How many redirects a download follows.
const MAX_REDIRECTS: usize = 10;

/// The variables in which Git gets logins, because all users can read its command line.
const LOGIN_VARIABLE: &str = "MINI_GIT_HEADER";
const PASSWORD_VARIABLE: &str = "MINI_GIT_PASSWORD";

/// Downloads a new file. As with Docker, its mode is 0600, and its time is that of `Last-Modified`,
/// or else 1970.
///
/// Blocks until it is done, so don't call it from async code.
///
/// # Errors
/// [`Error::Invalid`] if `url` is not one, [`Error::External`] if the server can't be reached or
/// refuses the request, or I/O errors.
pub fn download(url: &str, path: &Path) -> Result<()> {
    download_for(None, &Request::default(), url, path)
}

/// Downloads `url` to `path`, with the credentials among the secrets of `request`. A `step` shows
/// the progress, and can cancel the download.
pub(crate) fn download_for(
    step: Option<&Running<'_>>,
    request: &Request,
    url: &str,
    path: &Path,
) -> Result<()> {
    let failed = |why: String| Error::External {
        operation: format!("download {}", without_password(url)),
        why,
    };
    let broken = |error: reqwest::Error| failed(sys::error::root(&error).to_string());
    let url = reqwest::Url::parse(url).map_err(|error| {
        Error::Invalid(format!("{} is not a URL: {error}", without_password(url)))
    })?;
    let login = http_login::find(&url, request)?;

    let mut options = File::options();
    let file = options.write(true).create_new(true).mode(0o600).open(path);
    let mut file = file.map_err(Error::io("create", path))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| failed(error.to_string()))?;
    runtime.block_on(async {
        let client = trust::TrustStore::System
            .http_client()
            .user_agent(concat!("minictl/", env!("CARGO_PKG_VERSION")))
            .redirect(redirect::Policy::none())
            .connect_timeout(TIMEOUT)
            .read_timeout(TIMEOUT);
        let client = client.build().map_err(broken)?;
        let mut response = get(&client, &url, login).await.map_err(broken)?;

        let status = response.status();
        if !status.is_success() {
            let advice = if status == StatusCode::UNAUTHORIZED && step.is_some() {
                let id = http_login::token_id(&url);
                format!("; give the build a valid token as the secret {id}")
            } else {
                String::new()
            };
            return Err(failed(format!("the server answered {status}{advice}")));
        }

        let header = response.headers().get(LAST_MODIFIED);
        let modified = header.and_then(|text| httpdate::parse_http_date(text.to_str().ok()?).ok());
        let mut size = 0;
        while let Some(chunk) = response.chunk().await.map_err(broken)? {
            file.write_all(&chunk).map_err(Error::io("write", path))?;
            size += chunk.len() as u64;
            if let Some(step) = step {
                step.check()?;
                step.downloaded(size);
            }
        }
        file.set_modified(modified.unwrap_or(SystemTime::UNIX_EPOCH))
            .map_err(Error::io("write", path))
    })
}

/// Requests a URL and follows its redirects. Only its own server gets `login`, or else the login in
/// the URL.
async fn get(client: &Client, url: &Url, login: Option<HeaderValue>) -> reqwest::Result<Response> {
    let mut request = client.get(url.clone()).build()?;
    let login = login.or(request.headers_mut().remove(AUTHORIZATION));

    let mut redirects = 0;
    loop {
        if let Some(login) = &login
            && http_login::may_follow(url, request.url())
        {
            request.headers_mut().insert(AUTHORIZATION, login.clone());
        }
        let response = client.execute(request).await?;

        match redirect_target(&response) {
            Some(next) if redirects < MAX_REDIRECTS => request = client.get(next).build()?,
            _ => return Ok(response),
        }
        redirects += 1;
    }
}

fn redirect_target(response: &Response) -> Option<Url> {
    if !response.status().is_redirection() {
        return None;
    }
    let location = response.headers().get(LOCATION)?;
    response
        .url()
        .join(&String::from_utf8_lossy(location.as_bytes()))
        .ok()
}

/// The last name in the path of a URL.
pub(crate) fn file_name(url: &str) -> String {
    let url = reqwest::Url::parse(url).ok();
    let name = url
        .as_ref()
        .and_then(|url| url.path_segments()?.next_back());
    let name = name.filter(|name| !name.is_empty());
    name.unwrap_or("__unnamed__").to_owned()
}

/// The files of a commit.
pub(crate) struct Checkout {
    pub(crate) commit: String,
    /// The time of the commit, in seconds since 1970.
    pub(crate) time: String,
    /// The directory that the URL names.
    pub(crate) directory: PathBuf,
}

/// Fails unless the digest or commit of what was fetched from `url` begins with the expected one.
pub(crate) fn verify(url: &str, actual: &str, expected: Option<&str>) -> Result<()> {
    match expected {
        Some(expected) if !actual.starts_with(expected) => Err(Error::Invalid(format!(
            "{} has the checksum {actual}, not {expected}; if you trust the new content, change --checksum",
            without_password(url)
        ))),
        _ => Ok(()),
    }
}

/// Checks out a commit, using the host's `git`. It has the host's credentials, and those among the
/// secrets of the request.
pub(crate) fn check_out(
    source: &GitSource,
    directory: &Path,
    request: &Request,
) -> Result<Checkout> {
    let failed = |why: String| Error::External {
        operation: format!("check out {}", without_password(&source.address)),
        why: without_password(&why),
    };
    let (address, url_login) = UrlLogin::split(&source.address)?;
    let login = GitLogin::find(&address, request)?;
    let git = |arguments: &[&str]| {
        git(directory, url_login.as_ref(), login.as_ref(), arguments).map_err(failed)
    };
    let whole_commit = source.checksum.as_deref().filter(|hash| hash.len() >= 40);
    let reference = source
        .reference
        .as_deref()
        .or(whole_commit)
        .unwrap_or("HEAD");
    fs::create_dir(directory).map_err(Error::io("create", directory))?;
    let fetch = |format: &str| {
        git(&["init", "--quiet", "--object-format", format])?;
        git(&["remote", "add", "--", "origin", &address])?;
        // Not every server can send a single commit.
        git(&["fetch", "--quiet", "--depth=1", "--", "origin", reference])
            .or_else(|_| git(&["fetch", "--quiet", "--", "origin", reference]))
    };
    let metadata = directory.join(".git");
    let forget = || sys::files::remove_tree(&metadata).map_err(Error::io("remove", &metadata));
    if let Err(error) = fetch("sha1") {
        // Git doesn't take over the kind of hash from the server.
        forget()?;
        fetch("sha256").map_err(|_| error)?;
    }
    git(&["checkout", "--quiet", "FETCH_HEAD"])?;
    let commit = git(&["rev-parse", "HEAD"])?;
    verify(&address, &commit, source.checksum.as_deref())?;
    let time = git(&["log", "-1", "--no-show-signature", "--format=%ct"])?;
    if !source.skip_submodules {
        git(&["submodule", "update", "--quiet", "--init", "--recursive"])?;
    }
    if !source.keep_git_dir {
        forget()?;
    }
    let below = source.directory.as_deref().unwrap_or_default();
    let tree = Tree::of_directory(directory)?;
    let resolved = tree.resolve(below)?;
    if !tree.is_directory(&resolved)? {
        return Err(failed(format!("the repository has no directory {below}")));
    }
    Ok(Checkout {
        commit,
        time,
        directory: directory.join(resolved),
    })
}

/// Runs `git`, and returns its output or its complaint.
fn git(
    directory: &Path,
    url_login: Option<&UrlLogin>,
    login: Option<&GitLogin>,
    arguments: &[&str],
) -> Result<String, String> {
    sys::debug_log::child_process("git", arguments.first());

    let mut command = Command::new("git");
    command.args(["-c", "http.lowSpeedLimit=1"]);
    command.args(["-c", &format!("http.lowSpeedTime={}", TIMEOUT.as_secs())]);
    if let Some(UrlLogin { origin, answer }) = url_login {
        // The empty value switches the host's helpers off, which would store the password.
        let helper = format!(r#"!answer() {{ printf %s "${PASSWORD_VARIABLE}"; }}; answer"#);
        for helper in ["", &helper] {
            command.args(["-c", &format!("credential.{origin}.helper={helper}")]);
        }
        command.env(PASSWORD_VARIABLE, answer);
    }
    if let Some(GitLogin { setting, header }) = login {
        command.arg(format!("--config-env={setting}={LOGIN_VARIABLE}"));
        command.env(LOGIN_VARIABLE, header);
    }
    command.args(arguments).current_dir(directory);
    command.env("GIT_TERMINAL_PROMPT", "0").stdin(Stdio::null());
    // They are set if the build is started by a Git hook, and would lead to the caller's
    // repository.
    for name in ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"] {
        command.env_remove(name);
    }
    sys::user_namespace::start_as_ordinary_user(&mut command);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let output = command.spawn().and_then(sys::program::finish);
    let output = output.map_err(|error| format!("can't run git: {error}; install it"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr))
    }
}
