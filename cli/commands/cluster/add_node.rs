//! `cartwheel cluster add-node HOST`.

use std::io;
use std::path::{Path, PathBuf};

use cartwheel::config::{Config, TlsMode, host_of};
use cartwheel_client::{MemberDescription, NodeId};
use clap::{Args, ValueHint};

use super::init::{SECRET_FILE, TLS_SECTION, endpoint, listen_section, member, port_of};
use crate::certificates::{self, Authority, DAYS};
use crate::connection::{self, Endpoint, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::node::sources::Sources;
use crate::output::{self, Format};

/// Write the configuration and the certificate of one more node
///
/// Run it in the directory of `cluster init`, while the cluster is up. The new node gets an id that the cluster does not
/// know, and the members as its seeds. Settings that you have added to the other nodes' files are not copied.
#[derive(Debug, Args)]
pub struct AddNode {
    /// The new node, as HOST or HOST:PORT. Clients use PORT (7400), nodes PORT + 1, and HTTP PORT + 2
    #[arg(value_name = "HOST", value_parser = endpoint)]
    address: Endpoint,
    /// A further host name for the certificate, such as that of a load balancer; may be repeated
    #[arg(long = "name", value_name = "HOST")]
    names: Vec<String>,
    /// Directory with the files of `cluster init`
    #[arg(long, default_value = ".", value_hint = ValueHint::DirPath)]
    dir: PathBuf,
}

impl AddNode {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let is_secure = self.path_of(1, true).exists();
        let (first, secret) = self.first_node(is_secure)?;
        if first.tls.is_on() && first.tls.mode != TlsMode::Required {
            return Err(UsageError::MovingToTls.into());
        }
        let (cluster, ring) = connection::block_on(async {
            let client = target.connect().await?;
            Ok((client.cluster().await?, client.ring().await?))
        })?;
        let mut id = cluster.members.iter().map(|member| member.node.0).max().unwrap_or(0) + 1;
        // The cluster does not know a node whose files exist until that node has started.
        while self.path_of(id, is_secure).exists() {
            id += 1;
        }
        let new = member((id, &self.address));
        // A node takes three ports.
        let overlaps =
            |own: &str| host_of(own) == host_of(&new.client) && port_of(own).abs_diff(port_of(&new.client)) < 3;
        if ring.members.iter().any(|own| overlaps(&own.client)) {
            return Err(UsageError::AddressTaken { address: new.client }.into());
        }
        let path = self.path_of(id, is_secure);
        let directory = path.with_file_name("");
        if is_secure {
            let hosts = [&[host_of(&new.client).to_owned()], &self.names[..]].concat();
            Authority::open(&self.dir.join("ca"))?.sign_node(new.node, &hosts, DAYS, &directory)?;
            certificates::write(&directory, &[("cluster.secret", &secret)])?;
        }
        let text = configuration(&new, &ring.members, &first, &secret);
        certificates::write(&directory, &[(&path.file_name().unwrap_or_default().to_string_lossy(), &text)])?;
        let files = if is_secure { &directory } else { &path }.display();
        Ok(output::show(format, &path.display().to_string(), |path| {
            format!(
                "Copy {files} to its machine, and start the node there:\n  cartwheel serve --config {path}\nThen give it its \
                 share of the data:\n  cartwheel cluster join {id}\n  cartwheel cluster commit --wait"
            )
        })?)
    }

    fn path_of(&self, id: u64, is_secure: bool) -> PathBuf {
        self.dir.join(format!("{}{}.toml", NodeId(id), if is_secure { "/cartwheel" } else { "" }))
    }

    /// The configuration of the first founding member, and the cluster's secret as text.
    fn first_node(&self, is_secure: bool) -> Result<(Config, String), Failure> {
        let path = self.path_of(1, is_secure);
        let mut sources = Sources::default();
        sources.file(&path)?;
        let path = path.with_file_name("cluster.secret");
        let secret: io::Result<_> =
            sources.text_of("cluster", "secret").map_or_else(|| crate::files::read_text(&path), Ok);
        Ok((sources.load()?, secret.map_err(|cause| Failure::File { action: "read", path, cause })?))
    }
}

fn configuration(new: &MemberDescription, seeds: &[MemberDescription], first: &Config, secret: &str) -> String {
    let MemberDescription { node, client, bridge, .. } = new;
    let seeds = Vec::from_iter(seeds.iter().take(5).map(|seed| seed.client.as_str())).join(",");
    let data = Path::new(&first.node.data_dir).with_file_name(node.to_string());
    let listen = listen_section(new, first.tls.is_on(), first.listen.insecure);
    let (tls, secret) = if first.tls.is_on() {
        (TLS_SECTION, SECRET_FILE.to_owned())
    } else {
        ("", format!("secret = {:?}", secret.trim()))
    };
    format!(
        "[node]\nid = {}\nclient = {client:?}\nbridge = {bridge:?}\nseed = {seeds:?}\ndata_dir = {data:?}\n\n\
         {listen}{tls}[cluster]\n{secret}\n",
        node.0
    )
}
