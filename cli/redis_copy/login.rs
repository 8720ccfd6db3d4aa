//! The URL, the password and the TLS files of a Redis server.

use std::fs;
use std::path::{Path, PathBuf};

use cartwheel_client::rustls;
use clap::{Args, ValueHint};
use redis::{Client, ClientTlsConfig, ConnectionAddr, IntoConnectionInfo, ProtocolVersion, TlsCertificates};

use crate::credentials;
use crate::error::failure::Failure;
use crate::error::redis::CopyError;

/// The variable from which redis-cli and valkey-cli take their password.
const PASSWORD: &str = "REDISCLI_AUTH";

#[derive(Debug, Args)]
pub struct Login {
    /// Redis server: redis://USER@HOST:PORT/DATABASE, rediss://… for TLS, or unix:///PATH?db=DATABASE
    // A plain string, because clap would quote a refused URL with its password.
    url: String,
    /// File whose first line is the Redis password [default: REDISCLI_AUTH, or a prompt if the URL has a user]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    redis_password_file: Option<PathBuf>,
    /// Directory with the ca.crt of Redis, and with client.crt and client.key if Redis asks for a certificate
    /// [default: the system's CAs]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    redis_tls: Option<PathBuf>,
}

impl Login {
    pub fn client(&self) -> Result<Client, Failure> {
        let info = self.url.as_str().into_connection_info().map_err(|cause| CopyError::BadUrl { cause })?;
        // RESP3 would change the shapes of the replies.
        let mut settings = info.redis_settings().clone().set_protocol(ProtocolVersion::RESP2);
        if settings.password().is_some() {
            return Err(CopyError::PasswordInUrl.into());
        }
        // The library would ignore `?db=3`, and an export would overwrite the keys of database 0.
        if self.url.contains('?') && !matches!(info.addr(), ConnectionAddr::Unix(_)) {
            return Err(CopyError::QueryInUrl.into());
        }
        if let Some(password) = self.password(settings.username())? {
            settings = settings.set_password(password);
        }
        let info = info.set_redis_settings(settings);
        // An error means that the process has a default provider already.
        #[allow(deprecated, reason = "ring lacks post-quantum key exchange, but is the provider of all our TLS")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = match &self.redis_tls {
            Some(directory) => {
                Client::build_with_tls(info, certificates(directory)?).map_err(|cause| CopyError::BadTls { cause })
            }
            None => Client::open(info).map_err(|cause| CopyError::BadUrl { cause }),
        };
        Ok(client?)
    }

    fn password(&self, user: Option<&str>) -> Result<Option<String>, Failure> {
        if let Some(path) = &self.redis_password_file {
            return Ok(Some(credentials::password_in(path)?.0));
        }
        if let Some(password) = credentials::password_of_variable(PASSWORD) {
            return Ok(Some(password.0));
        }
        // Without a password the library would ignore the user, and connect as `default`.
        if user.is_none() {
            return Ok(None);
        }
        // The prompt omits the user's name: to redis-cli, the word in `redis://WORD@HOST` is a password.
        match credentials::prompt("Redis password: ") {
            Some(password) => Ok(Some(password.0)),
            None => Err(CopyError::NoPassword.into()),
        }
    }
}

fn certificates(directory: &Path) -> Result<TlsCertificates, Failure> {
    let read = |name: &str| {
        let path = directory.join(name);
        fs::read(&path).map_err(|cause| Failure::File { action: "read", path, cause })
    };
    let mut client_tls = None;
    if directory.join("client.crt").exists() {
        client_tls = Some(ClientTlsConfig { client_cert: read("client.crt")?, client_key: read("client.key")? });
    }
    Ok(TlsCertificates { client_tls, root_cert: Some(read("ca.crt")?) })
}
