//! The thread that encodes long JSON bodies. A megabyte of values takes about ten milliseconds, for which the other
//! connections of an event loop would wait, probes included.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::limits::LARGE_RECORD_LEN;
use cartwheel::message::client::RequestError;
use cartwheel_actors::runtime::{Account, Shards};
use tokio::sync::oneshot;

#[derive(Clone)]
pub struct Encoder {
    shards: Arc<dyn Shards>,
    thread: u16,
}

impl Encoder {
    /// Starts the HTTP thread with this number, which must serve no connection.
    pub fn start(shards: Arc<dyn Shards>, thread: u16) -> Self {
        shards.run_http(thread, Box::new(|| ()));
        Self { shards, thread }
    }

    /// Runs `encode` on the encoder's thread, or inline if the body's `values_len` bytes of values are few. Fails with
    /// `Overloaded` if the node stops meanwhile.
    pub async fn run(
        &self,
        account: &Arc<Account>,
        values_len: usize,
        encode: impl FnOnce() -> Bytes + Send + 'static,
    ) -> Result<Bytes, RequestError> {
        if values_len < LARGE_RECORD_LEN {
            return Ok(encode());
        }
        // The job carries its memory, so the clients' shares bound the queue even after a client has left.
        let held = account.hold(values_len / 3 * 4);
        let (sender, encoded) = oneshot::channel();
        let job = move || {
            if !sender.is_closed() {
                let _ = sender.send((encode(), held));
            }
        };
        self.shards.run_http(self.thread, Box::new(job));
        let (body, _held) = encoded.await.map_err(|_| RequestError::overloaded())?;
        Ok(body)
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use cartwheel_actors::runtime::{ArbiterShards, ClientMemory};

    use super::*;

    #[test]
    fn a_long_body_is_encoded_on_another_thread_and_counts_meanwhile() {
        actix_rt::System::new().block_on(async {
            let encoder = Encoder::start(Arc::new(ArbiterShards::default()), 0);
            let caller = thread::current().id();
            for (values_len, expected) in [(100, "true 0"), (3 << 20, "false 4194304")] {
                let memory = ClientMemory::new(1 << 30);
                let account = memory.open(Vec::new());
                let encode = move || format!("{} {}", thread::current().id() == caller, memory.total()).into();
                assert_eq!(encoder.run(&account, values_len, encode).await.unwrap(), expected);
            }
            encoder.shards.stop();
        });
    }
}
