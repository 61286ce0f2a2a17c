//! `minictl certificate settings`.

use std::path::Path;

use api::v1::CertificatesRequest;
use model::AcmeSettings;
use remote::{Caller, FileArgument};

use crate::arguments::reach::Reach;
use crate::commands::cluster::single;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// Show or change how certificates are ordered
///
/// An empty value ('') resets a setting. With another directory, all certificates are ordered
/// again, and the CA file, the profile and the EAB are reset. Ordering accepts the authority's
/// terms.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl certificate settings --directory staging
  minictl certificate settings --directory https://ca.internal/acme/directory --ca-file ca.pem
  minictl certificate settings --dns-server ns1.example.org --dns-key-file tsig.txt")]
pub(crate) struct Args {
    /// Order from this ACME directory, or from Let's Encrypt's `staging` (default: Let's Encrypt)
    #[arg(long, value_name = "URL")]
    directory: Option<String>,
    /// Trust only these certificates when connecting to the directory
    #[arg(long, value_name = "FILE")]
    ca_file: Option<String>,
    /// Give the authority this contact
    #[arg(long, value_name = "ADDRESS")]
    email: Option<String>,
    /// Ask for this certificate profile, such as shortlived
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// Bind to an external account, with KEY_ID:KEY from this file
    #[arg(long, value_name = "FILE")]
    eab_file: Option<String>,
    /// Prove wildcard names with dynamic updates (RFC 2136) to this name server
    #[arg(long, value_name = "HOST[:PORT]")]
    dns_server: Option<String>,
    /// Sign those with hmac-sha256:NAME:SECRET from this file
    #[arg(long, value_name = "FILE")]
    dns_key_file: Option<String>,
    /// Prove wildcard names with `PROGRAM present|cleanup NAME VALUE`, which every manager needs
    #[arg(long, value_name = "PROGRAM")]
    dns_hook: Option<String>,
    /// Wait this long for a record to reach all name servers (default: 30s)
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::milliseconds)]
    dns_delay: Option<u64>,
    /// Check that a name leads here before ordering; set false if hosts can't reach their own
    /// public address
    #[arg(long, value_name = "BOOL")]
    precheck: Option<bool>,
}

impl Args {
    pub(super) fn reach(&self) -> Reach {
        let Args {
            directory: _,
            ca_file,
            email: _,
            profile: _,
            eab_file,
            dns_server: _,
            dns_key_file,
            dns_hook: _,
            dns_delay: _,
            precheck: _,
        } = self;
        let paths = [ca_file, eab_file, dns_key_file].into_iter().flatten();
        let paths = paths.filter(|path| !path.is_empty());
        Reach::host_or_cluster().naming(paths.map(|path| FileArgument::SmallFile(path.into())))
    }
}

/// Returns the text of a file. An empty path, which resets the setting, stays as it is.
fn content(path: Option<String>, caller: &Caller) -> Result<Option<String>, Failure> {
    let Some(file) = path.as_ref().filter(|path| !path.is_empty()) else {
        return Ok(path);
    };
    match caller.files().read_to_string(Path::new(file)) {
        Ok(text) if text.trim().is_empty() => Err(format!("{file} is empty").into()),
        Ok(text) => Ok(Some(text)),
        Err(error) => Err(format!("read {file}: {error}").into()),
    }
}

pub(crate) fn settings(args: Args, invocation: &Invocation) -> Outcome {
    let changes = AcmeSettings {
        directory: args.directory,
        roots_pem: content(args.ca_file, &invocation.caller)?,
        email: args.email,
        profile: args.profile,
        eab: content(args.eab_file, &invocation.caller)?,
        dns_server: args.dns_server,
        dns_key: content(args.dns_key_file, &invocation.caller)?,
        dns_hook: args.dns_hook,
        dns_delay_ms: args.dns_delay,
        precheck: args.precheck,
    };
    let request = CertificatesRequest {
        settings: Some(changes).filter(|settings| *settings != AcmeSettings::default()),
        ..CertificatesRequest::default()
    };
    let client = match request.settings {
        Some(_) => single::ensure(invocation)?,
        None => invocation.client()?,
    };

    let now = client.certificates(request)?.settings.unwrap_or_default();
    for (name, value) in [
        ("Directory:", now.directory()),
        (
            "CA file:",
            if now.roots_pem().is_empty() {
                ""
            } else {
                "set"
            },
        ),
        ("Email:", now.email()),
        ("Profile:", now.profile()),
        ("EAB:", now.eab()),
        ("DNS server:", now.dns_server()),
        ("DNS key:", now.dns_key()),
        ("DNS hook:", now.dns_hook()),
        (
            "DNS delay:",
            &format!("{}s", now.dns_delay_ms() as f64 / 1e3),
        ),
        ("Precheck:", &now.precheck().to_string()),
    ] {
        print(&format!(
            "{name:12}{}\n",
            if value.is_empty() { "-" } else { value }
        ))?;
    }
    Ok(0)
}
