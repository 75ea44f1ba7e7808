//! The certificate of an HTTP server. Browsers do not take the raw public keys by which members know each other.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context as _, ensure};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// A certificate chain and its key, read again when their files change, so that a renewal needs no restart.
#[derive(Debug)]
pub(crate) struct Certificate {
    files: [PathBuf; 2],
    modified: [Option<SystemTime>; 2],
    config: Arc<ServerConfig>,
}

impl Certificate {
    pub(crate) fn open(chain: PathBuf, key: PathBuf) -> anyhow::Result<Self> {
        let files = [chain, key];
        Ok(Self { modified: modified(&files), config: read(&files)?, files })
    }

    pub(crate) fn config(&mut self) -> Arc<ServerConfig> {
        let now = modified(&self.files);
        if std::mem::replace(&mut self.modified, now) != now {
            match read(&self.files) {
                Ok(config) => self.config = config,
                Err(error) => tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot use the new TLS certificate; the old one stays"
                ),
            }
        }
        Arc::clone(&self.config)
    }
}

fn modified(files: &[PathBuf; 2]) -> [Option<SystemTime>; 2] {
    files.each_ref().map(|file| file.metadata().and_then(|it| it.modified()).ok())
}

fn read([chain, key]: &[PathBuf; 2]) -> anyhow::Result<Arc<ServerConfig>> {
    let about_chain = || format!("--http-certificate {}", chain.display());
    let about_key = || format!("--http-key {}", key.display());
    let chain: Vec<_> = CertificateDer::pem_file_iter(chain)
        .and_then(Iterator::collect)
        .with_context(about_chain)?;
    ensure!(!chain.is_empty(), "{}: the file holds no certificate in PEM", about_chain());
    let key = PrivateKeyDer::from_pem_file(key).with_context(about_key)?;
    #[expect(
        deprecated,
        reason = "the provider with post-quantum key exchange takes CMake to build"
    )]
    let provider = rustls::crypto::ring::default_provider();
    let config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .with_context(about_key)?;
    Ok(Arc::new(config))
}
