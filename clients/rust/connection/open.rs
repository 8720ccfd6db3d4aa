//! Handshake of a connection: `Hello`, and the node's `Welcome`.

use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use bytes::BytesMut;
use cartwheel_wire::limits::ANSWER_FRAME_LEN_MAX;
use cartwheel_wire::message::client::{Login, Password, RequestError};
use cartwheel_wire::message::frame::{Flags, Frame, Parsed};
use cartwheel_wire::message::hello::{Hello, Welcome};
use cartwheel_wire::message::{Message, decode, encode_as};
use cartwheel_wire::node::ClusterId;
use futures::future::BoxFuture;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;

use super::calls::Calls;
use super::{Connection, OUTBOX_LEN_MAX};
use crate::connect::{Connect, Streams};
use crate::connection_error::{BadAnswer, ConnectionError};
use crate::write_clock::WriteClock;

/// The call id of the first frame; the ids of requests are greater.
const HELLO_CALL: u64 = 1;

/// Handshake parameters: the `Hello`, and the timeout for connecting and receiving the `Welcome`.
#[derive(Debug)]
pub(crate) struct Handshake {
    pub(crate) hello: Hello,
    /// The cluster that the caller has named, or else the cluster of the first `Welcome`.
    pub(crate) cluster: OnceLock<ClusterId>,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) patience: Duration,
    /// The client's estimate of the cluster time, which each `Welcome` updates.
    pub(crate) clock: WriteClock,
}

/// Returns user and password.
pub(crate) struct Credentials(pub(crate) Box<dyn Fn() -> UserAndPassword + Send + Sync>);

type UserAndPassword = BoxFuture<'static, io::Result<(String, String)>>;

impl fmt::Debug for Credentials {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Credentials(…)")
    }
}

/// An open connection with the streams for its task.
pub(crate) struct Opened {
    pub(crate) connection: Connection,
    pub(crate) streams: Streams,
    /// Bytes received after the `Welcome`.
    pub(crate) rest: BytesMut,
}

impl Handshake {
    pub(crate) async fn open(&self, connect: &dyn Connect, endpoint: &str) -> Result<Opened, ConnectionError> {
        let opened = timeout(self.patience, self.shake_hands(connect, endpoint)).await;
        let after = self.patience;
        opened.unwrap_or(Err(ConnectionError::NotWelcomed { after }))
    }

    async fn shake_hands(&self, connect: &dyn Connect, endpoint: &str) -> Result<Opened, ConnectionError> {
        let mut hello = self.hello.clone();
        if let Some(cluster) = self.cluster.get() {
            hello.cluster = Some(cluster.0.to_be_bytes().to_vec());
        }
        if let Some(Credentials(credentials)) = &self.credentials {
            let (user, password) = credentials().await.map_err(|source| ConnectionError::Credentials { source })?;
            hello.login = Some(Login { user, password: Password(password) });
        }
        let connected = connect.connect(endpoint).await;
        let mut streams =
            connected.map_err(|source| ConnectionError::of(source, |source| ConnectionError::Connect { source }))?;
        let written = streams.write.write_all(&self.frame(&hello)).await.and(streams.write.flush().await);
        written.map_err(|source| ConnectionError::Broken { source })?;
        let mut rest = BytesMut::new();
        let frame = first_frame(&mut streams, &mut rest).await?;
        let welcome = welcome(&frame)?;
        self.check_cluster(&welcome)?;
        self.clock.observe(welcome.time_ms);
        if !welcome.time_unverified {
            self.clock.observe_verified(welcome.time_ms);
        }
        Ok(Opened { connection: Connection::new(welcome), streams, rest })
    }

    /// Remembers the cluster of the first `Welcome`, and refuses any other. The nodes can't check this in the first
    /// handshakes, which run concurrently and name no cluster.
    fn check_cluster(&self, welcome: &Welcome) -> Result<(), ConnectionError> {
        let Ok(bytes) = welcome.cluster.as_slice().try_into() else {
            return Err(BadAnswer::ClusterIdLength { len: welcome.cluster.len() }.into());
        };
        let found = ClusterId(u128::from_be_bytes(bytes));
        let wanted = *self.cluster.get_or_init(|| found);
        if found != wanted {
            let refusal = RequestError::WrongCluster { wanted: wanted.to_string(), found: found.to_string() };
            return Err(ConnectionError::Refused { refusal });
        }
        Ok(())
    }

    fn frame(&self, hello: &Hello) -> BytesMut {
        let mut buffer = BytesMut::new();
        let frame = Frame {
            kind: Hello::KIND,
            flags: Flags::REQUEST,
            call: HELLO_CALL,
            remaining_ms: u32::try_from(self.patience.as_millis()).unwrap_or(u32::MAX),
            body: encode_as(Hello::KIND, hello),
        };
        frame.encode(&mut buffer);
        buffer
    }
}

impl Connection {
    pub(super) fn new(welcome: Welcome) -> Self {
        // Use at least one credit, or no request could ever be sent. A node that wants no more requests stops reading
        // from the socket instead.
        let credits = (welcome.credits as usize).clamp(1, Semaphore::MAX_PERMITS);
        Self {
            frame_limit: welcome.frame_limit,
            credits: Semaphore::new(credits),
            outbox_bytes: Semaphore::new(OUTBOX_LEN_MAX),
            calls: Mutex::new(Calls::new()),
            queued: Notify::new(),
            rearmed: Notify::new(),
        }
    }
}

async fn first_frame(streams: &mut Streams, buffer: &mut BytesMut) -> Result<Frame, ConnectionError> {
    loop {
        let parsed = Frame::parse(buffer, ANSWER_FRAME_LEN_MAX).map_err(BadAnswer::from)?;
        if let Parsed::Frame(frame) = parsed {
            return Ok(frame);
        }
        let unread = buffer.len();
        match streams.read.read_buf(buffer).await {
            Ok(0) => return Err(ConnectionError::Closed { unread }),
            Ok(_) => {}
            Err(source) => {
                return Err(ConnectionError::of(source, |source| ConnectionError::Broken { source }));
            }
        }
    }
}

fn welcome(frame: &Frame) -> Result<Welcome, ConnectionError> {
    if frame.flags == Flags::ERROR {
        let refusal = decode(frame.kind, &frame.body).map_err(BadAnswer::from)?;
        return Err(ConnectionError::Refused { refusal });
    }
    if frame.flags != Flags::REPLY {
        let flags = frame.flags;
        return Err(BadAnswer::NotAnAnswer { flags }.into());
    }
    if frame.kind != Hello::KIND {
        let (asked, answered) = (Hello::KIND, frame.kind);
        return Err(BadAnswer::WrongKind { asked, answered }.into());
    }
    Ok(decode(frame.kind, &frame.body).map_err(BadAnswer::from)?)
}
