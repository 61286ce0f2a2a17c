//! The secret part of a deploy key, as one line of text.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use x509_parser::prelude::X509Name;

use crate::bundle::TrustBundle;
use crate::credential::Credential;
use crate::error::IdentityError;
use crate::peer::values;

/// The organizational unit in the certificate of a deploy key. It is not a [`Role`](crate::Role),
/// so all code that expects a node refuses it.
pub const DEPLOY_KEY_ROLE: &str = "mini-deploy-key";
const PREFIX: &str = "MINIDEPLOY-1-";

/// Everything that the holder of a deploy key needs to connect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeployCredential {
    /// The addresses of the managers, as `host:port`.
    pub managers: Vec<String>,
    /// The private key, its certificate, and the only roots that the holder trusts.
    pub credential: Credential,
}

impl DeployCredential {
    /// Encodes it with characters that need no quoting.
    pub fn encode(&self) -> String {
        let Credential {
            key_pem,
            chain_pem,
            bundle,
        } = &self.credential;
        let json = serde_json::json!([self.managers, key_pem, chain_pem, bundle.pem()]);
        PREFIX.to_owned() + &BASE64_URL_SAFE_NO_PAD.encode(json.to_string())
    }

    /// Reads what [`encode`](Self::encode) has written. Errors don't quote the text.
    pub fn decode(text: &str) -> Result<Self, IdentityError> {
        let invalid = || {
            IdentityError::unreadable("the deploy key")(
                &"it must be the whole line that `minictl key create` has printed",
            )
        };
        let encoded = text.trim().strip_prefix(PREFIX).ok_or_else(invalid)?;
        let json = BASE64_URL_SAFE_NO_PAD
            .decode(encoded)
            .map_err(|_| invalid())?;
        let (managers, key_pem, chain_pem, roots): (_, _, _, String) =
            serde_json::from_slice(&json).map_err(|_| invalid())?;
        let bundle = TrustBundle::from_pem(&roots)?;
        let credential = Credential {
            key_pem,
            chain_pem,
            bundle,
        };
        Ok(DeployCredential {
            managers,
            credential,
        })
    }
}

/// The ID in the certificate (DER) of a deploy key; `None` for any other certificate. TLS has to
/// verify the certificate.
pub fn deploy_key_id(certificate: &[u8]) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let subject = certificate.subject();
    let is_key = values(subject, X509Name::iter_organizational_unit) == [DEPLOY_KEY_ROLE];
    values(subject, X509Name::iter_common_name)
        .pop()
        .filter(|_| is_key)
}
