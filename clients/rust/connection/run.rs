//! Task of a connection, from its handshake to its end.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;

use super::Connection;
use crate::connect::Streams;
use crate::connection_error::ConnectionError;

impl Connection {
    /// Runs reader, writer and timer until one of them ends, and then ends every call in flight.
    pub(crate) async fn run(&self, streams: Streams, rest: BytesMut, patience: Duration) -> Arc<ConnectionError> {
        let cause = tokio::select! {
            biased;
            silent = self.watch(patience) => silent,
            unreadable = self.read(streams.read, rest) => unreadable,
            unwritable = self.write(streams.write) => unwritable,
        };
        let cause = Arc::new(cause);
        self.end(&cause);
        cause
    }
}
