//! A node's TLS files: loaded at the start, and again whenever they change.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::config::TlsSection;
use cartwheel::node::NodeId;
use cartwheel_actors::runtime::tls::{Tls, TlsError, TlsPem};

/// Files are polled, since Kubernetes and most tools replace a certificate without a signal.
const POLL: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
pub enum TlsFilesError {
    #[error("can't read {key} = {path:?}: {cause}")]
    Unreadable { key: &'static str, path: String, cause: std::io::Error },
    #[error(transparent)]
    Invalid(#[from] TlsError),
}

pub struct TlsFiles {
    paths: TlsSection,
    loaded: TlsPem,
    pub tls: Arc<Tls>,
}

impl TlsFiles {
    /// `None` if TLS is off. Checks that the certificate belongs to `node`, if the node is known.
    pub fn load(paths: &TlsSection, node: Option<NodeId>) -> Result<Option<Self>, TlsFilesError> {
        if !paths.is_on() {
            return Ok(None);
        }
        let loaded = read(paths)?;
        let mut tls = Tls::new(&loaded)?;
        tls.mode = paths.mode;
        node.into_iter().try_for_each(|node| tls.check_node(node))?;
        Ok(Some(Self { paths: paths.clone(), loaded, tls: Arc::new(tls) }))
    }

    /// Reloads the files until the process ends, on a thread of its own: a read may block.
    pub fn watch(mut self) -> std::io::Result<()> {
        let watch = move || {
            let mut logged = None;
            loop {
                std::thread::sleep(POLL);
                let error = self.reload().err().map(|error| error.to_string());
                self.tls.set_reload_failing(error.is_some());
                if let Some(error) = error.as_ref().filter(|_| error != logged) {
                    tracing::warn!(%error, "the TLS files have changed, but can't be used: the earlier ones stay in use");
                }
                logged = error;
            }
        };
        std::thread::Builder::new().name("tls-files".to_owned()).spawn(watch).map(drop)
    }

    fn reload(&mut self) -> Result<(), TlsFilesError> {
        let found = read(&self.paths)?;
        if found != self.loaded {
            self.tls.reload(&found)?;
            self.loaded = found;
            tracing::info!("reloaded the TLS files");
        }
        Ok(())
    }
}

fn read(paths: &TlsSection) -> Result<TlsPem, TlsFilesError> {
    let read = |key, path: &String| {
        crate::files::read_text(path).map(String::into_bytes).map_err(|cause| TlsFilesError::Unreadable {
            key,
            path: path.clone(),
            cause,
        })
    };
    Ok(TlsPem {
        ca: read("tls.ca", &paths.ca)?,
        certificate: read("tls.certificate", &paths.certificate)?,
        key: read("tls.key", &paths.key)?,
    })
}
