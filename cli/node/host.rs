//! Facts about the host, for the status of a node.

use cartwheel_actors::HostFacts;

use crate::process_time;

/// This process on this machine.
pub struct Host {
    file_system: String,
}

impl Host {
    /// Takes the file system of the data directory as an argument, since the file system never changes.
    pub fn new(file_system: String) -> Self {
        Self { file_system }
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

    fn file_system(&self) -> String {
        self.file_system.clone()
    }
}
