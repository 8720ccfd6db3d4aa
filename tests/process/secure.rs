//! Three nodes with TLS, from the files of `cluster init --tls`.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use cartwheel::message::client::{Login, Password};
use cartwheel::message::frame::{Flags, Frame, Parsed};
use cartwheel::message::hello::{Hello, PROTOCOL_VERSIONS, PeerKind};
use cartwheel::message::{Kind, Message, decode, encode};
use cartwheel_client::{Client, ClientBuilder, Connect, Grant, RequestError, Role, Streams, Tls, UserEdit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::cluster::Cluster;
use crate::command::run;

pub const PASSWORD: &str = "correct horse";

pub struct Secure {
    pub cluster: Cluster,
    pub admin: Client,
    /// Trusts the cluster's CA, and has no certificate.
    pub tls: Tls,
}

impl Secure {
    pub async fn start() -> Self {
        Self::of(3).await
    }

    pub async fn of(nodes: u16) -> Self {
        let mut cluster = Cluster::planned_of(nodes);
        let dir = cluster.data.path().to_owned();
        let (text, members) = (dir.to_str().unwrap(), cluster.endpoints());
        run(&["cluster", "init", "--tls", "--dir", text, "--data", &format!("{text}/stores"), &members]).await.ok();
        for node in 1..=nodes {
            // The harness starts each node with a file of its own, so the paths in it get the node's directory.
            let config = fs::read_to_string(dir.join(format!("node-{node}/cartwheel.toml"))).unwrap();
            let files = ["ca.crt", "node.crt", "node.key", "cluster.secret"].into_iter();
            let config = files.fold(config, |config, file| config.replace(file, &format!("node-{node}/{file}")));
            fs::write(cluster.config(node), config).unwrap();
            cluster.start_node(node);
        }
        let tls = Tls::from_directory(dir.join("admin")).unwrap();
        let of = |endpoints: &str| {
            Client::builder().endpoints(endpoints.split(',')).tls(tls.clone()).timeout(Duration::from_secs(20))
        };
        for node in 1..=nodes {
            eventually(async || {
                of(&cluster.endpoint(node)).build().await.ok()?.repair().await.ok().filter(|own| !own.is_rebuilding)
            })
            .await;
        }
        let admin = of(&members).build().await.unwrap();
        Self { cluster, admin, tls: Tls::from_pem(&fs::read(dir.join("ca/ca.crt")).unwrap(), None).unwrap() }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.cluster.data.path().join(name)
    }

    /// Adds a user with [`PASSWORD`], and waits until every node knows the user.
    pub async fn add(&self, name: &str, grant: Option<(Role, &str)>) {
        let grants = grant.map(|(role, bucket)| Grant { bucket: bucket.to_owned(), role }).into_iter().collect();
        let password = Some(Password(PASSWORD.to_owned()));
        self.admin.change_user(name, UserEdit::Add { password, grants }).await.unwrap();
        for node in 1..=3 {
            eventually(async || self.builder(node).login(name, PASSWORD).build().await.ok()).await;
        }
    }

    /// A builder for one node, without a login.
    pub fn builder(&self, node: u16) -> ClientBuilder {
        Client::builder()
            .endpoints([self.cluster.endpoint(node)])
            .tls(self.tls.clone())
            .connect_timeout(Duration::from_secs(5))
    }
}

pub async fn eventually<T>(look: impl AsyncFn() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(began.elapsed() < Duration::from_secs(60), "not within a minute");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// A connection that sends any frame.
pub struct Raw(Streams, BytesMut);

impl Raw {
    pub async fn open(connect: &impl Connect, address: &str) -> Self {
        Self(connect.connect(address).await.unwrap(), BytesMut::new())
    }

    pub async fn hello(&mut self, peer_kind: PeerKind, user: Option<&str>) -> Result<Bytes, RequestError> {
        let login = user.map(|user| Login { user: user.to_owned(), password: Password(PASSWORD.to_owned()) });
        self.ask(Hello::KIND, encode(&Hello { versions: PROTOCOL_VERSIONS, cluster: None, peer_kind, login })).await
    }

    pub async fn ask(&mut self, kind: Kind, body: Bytes) -> Result<Bytes, RequestError> {
        self.send(kind, body).await;
        self.reply().await
    }

    pub async fn send(&mut self, kind: Kind, body: Bytes) {
        let mut bytes = BytesMut::new();
        Frame { kind, flags: Flags::REQUEST, call: 1, remaining_ms: 0, body }.encode(&mut bytes);
        self.0.write.write_all(&bytes).await.unwrap();
        self.0.write.flush().await.unwrap();
    }

    pub async fn reply(&mut self) -> Result<Bytes, RequestError> {
        loop {
            if let Parsed::Frame(Frame { kind, flags, body, .. }) = Frame::parse(&mut self.1, u32::MAX).unwrap() {
                return if flags.is_error() { Err(decode(kind, &body).unwrap()) } else { Ok(body) };
            }
            assert_ne!(self.0.read.read_buf(&mut self.1).await.unwrap(), 0, "closed without a reply");
        }
    }
}
