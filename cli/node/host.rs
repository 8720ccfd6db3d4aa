//! Facts about the host, for the status of a node.

use cartwheel_actors::HostFacts;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use std::time::Duration;

use crate::process_time;

const POLL: Duration = Duration::from_secs(2);

/// This process on this machine.
pub struct Host {
    file_system: String,
    has_bad_configuration: AtomicBool,
}

impl Host {
    /// Takes the file system of the data directory as an argument, since the file system never changes.
    pub fn new(file_system: String) -> Self {
        Self { file_system, has_bad_configuration: AtomicBool::new(false) }
    }

    /// Checks until the process ends whether the configuration still loads, on a thread of its own: a read may block.
    pub fn watch(self: &Arc<Self>, would_load: impl Fn() -> bool + Send + 'static) -> std::io::Result<()> {
        let host = Arc::clone(self);
        let watch = move || loop {
            std::thread::sleep(POLL);
            host.has_bad_configuration.store(!would_load(), Ordering::Relaxed);
        };
        std::thread::Builder::new().name("configuration".to_owned()).spawn(watch).map(drop)
    }
}

impl HostFacts for Host {
    fn version(&self) -> String {
        env!("CARGO_PKG_VERSION").to_owned()
    }

    fn process_id(&self) -> u32 {
        std::process::id()
    }

    fn cpu_us(&self) -> u64 {
        process_time::cpu_us()
    }

    fn has_bad_configuration(&self) -> bool {
        self.has_bad_configuration.load(Ordering::Relaxed)
    }

    fn file_system(&self) -> String {
        self.file_system.clone()
    }
}
