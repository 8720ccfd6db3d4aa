//! `cartwheel cluster init`.

use std::path::{Path, PathBuf, absolute};

use cartwheel::config::{Config, founding_version_as_toml, host_of};
use cartwheel::message::client::MemberDescription;
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Users;
use cartwheel::ring::layout::partitions_for;
use clap::{Args, ValueHint};

use crate::certificates::{self, Authority, DAYS};
use crate::connection::{BadEndpoint, Endpoint};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::node::members_as_toml;
use crate::node::sources::Sources;
use crate::output::{self, Format};
use crate::whole_number;

/// The value of `--tls` if the flag is given; `CARTWHEEL_TLS` in the environment does not count.
const FLAG_GIVEN: &str = "-";

const PORT: u16 = 7400;

/// The directory of the stores, if the nodes run on other machines.
const SYSTEM_DATA: &str = "/var/lib/cartwheel";

pub(super) const SECRET_FILE: &str = "secret_file = \"cluster.secret\"";
pub(super) const TLS_SECTION: &str = "[tls]\nca = \"ca.crt\"\ncertificate = \"node.crt\"\nkey = \"node.key\"\n\n";

#[derive(Debug, Args)]
pub struct Init {
    /// Each founding member, as HOST or HOST:PORT. Clients use PORT (7400), nodes PORT + 1, and HTTP PORT + 2
    #[arg(required = true, value_name = "HOST", value_delimiter = ',', value_parser = endpoint)]
    members: Vec<Endpoint>,
    /// Use TLS and users: write a CA, a directory for each node, and the certificate of the user `admin`
    // The id and type are those of the inherited `--tls DIR`, which this flag replaces.
    #[arg(long, num_args = 0, default_missing_value = FLAG_GIVEN)]
    tls: Option<PathBuf>,
    /// A further host name for the certificates of all nodes, such as that of a load balancer; may be repeated
    #[arg(long = "name", value_name = "HOST", requires = "tls")]
    names: Vec<String>,
    /// The most nodes that the cluster may grow to, which fixes its number of partitions [default: 32, or the founders]
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u32>(1, 512))]
    expected_nodes: Option<u32>,
    /// Directory for the files
    #[arg(long, default_value = ".", value_hint = ValueHint::DirPath)]
    dir: PathBuf,
    /// Directory of the stores, on each node's machine [default: /var/lib/cartwheel with --tls, else --dir]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    data: Option<PathBuf>,
    /// Allow addresses other than loopback without TLS, although anyone who reaches them is an admin
    #[arg(long)]
    insecure: bool,
}

/// The configuration of one founding member.
struct Founder {
    member: MemberDescription,
    path: PathBuf,
    text: String,
}

impl Init {
    pub fn run(self, format: Option<Format>) -> Result<(), Failure> {
        let data =
            self.data.clone().unwrap_or_else(|| if self.is_secure() { SYSTEM_DATA.into() } else { self.dir.clone() });
        // Use an absolute path, so that a node started from another working directory finds the same store.
        let data = absolute(&data).map_err(|cause| Failure::File { action: "use", path: data, cause })?;
        let secret = format!("{:032x}", rand::random::<u128>());
        let founders = self.founders(&data, &secret);
        let configs = founders.iter().map(|founder| founder.check(&secret));
        check_ports(&configs.collect::<Result<Vec<_>, _>>()?)?;
        if self.is_secure() {
            self.write_secrets(&founders, &secret)?;
        }
        for Founder { path, text, .. } in &founders {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            certificates::write(&path.with_file_name(""), &[(&name, text)])?;
        }
        let paths: Vec<_> = founders.iter().map(|founder| founder.path.display().to_string()).collect();
        Ok(output::show(format, &paths, |_| self.as_text(&founders))?)
    }

    fn is_secure(&self) -> bool {
        self.tls.as_deref() == Some(Path::new(FLAG_GIVEN))
    }

    fn founders(&self, data: &Path, secret: &str) -> Vec<Founder> {
        let members: Vec<_> = (1..).zip(&self.members).map(member).collect();
        let (id, listed) = (rand::random::<u128>(), members_as_toml(&members));
        let version = founding_version_as_toml(Some(CLUSTER_VERSIONS.max));
        let nodes = self.expected_nodes.unwrap_or(0).max(u32::try_from(members.len()).unwrap_or(u32::MAX));
        let ring = match partitions_for(nodes) {
            partitions if partitions == partitions_for(1) => String::new(),
            partitions => format!("[ring]\npartitions = {partitions}\n\n"),
        };
        let founder = |member: MemberDescription| {
            let (node, listen) = (member.node, listen_section(&member, self.is_secure(), self.insecure));
            let (path, tls, secret) = if self.is_secure() {
                (format!("{node}/cartwheel.toml"), TLS_SECTION, SECRET_FILE.to_owned())
            } else {
                (format!("{node}.toml"), "", format!("secret = \"{secret}\""))
            };
            let own = format!("[node]\nid = {}\ndata_dir = {:?}\n\n", node.0, data.join(node.to_string()));
            let text = format!("{own}{listen}{tls}{ring}[cluster]\nid = \"{id:032x}\"\n{secret}\n{version}{listed}");
            Founder { member, path: self.dir.join(path), text }
        };
        members.into_iter().map(founder).collect()
    }

    fn write_secrets(&self, founders: &[Founder], secret: &str) -> Result<(), Failure> {
        let admin = self.dir.join(Users::FIRST);
        certificates::refuse_existing(&admin.join("client.key"))?;
        let authority = Authority::create(&self.dir.join("ca"))?;
        authority.sign_client(Users::FIRST, DAYS, &admin)?;
        for Founder { member, path, .. } in founders {
            let hosts = [&[host_of(&member.client).to_owned()], &self.names[..]].concat();
            let directory = path.with_file_name("");
            authority.sign_node(member.node, &hosts, DAYS, &directory)?;
            certificates::write(&directory, &[("cluster.secret", &format!("{secret}\n"))])?;
        }
        Ok(())
    }

    fn as_text(&self, founders: &[Founder]) -> String {
        let (flag, once) = match founders {
            [_] => (" --bootstrap", ", with --bootstrap the first time only"),
            _ => ("", ""),
        };
        let start = |founder: &Founder| format!("\n  cartwheel serve --config {}{flag}", founder.path.display());
        let starts: String = founders.iter().map(start).collect();
        if !self.is_secure() {
            return format!(
                "These files hold the secret of the new cluster. Start each node on its machine{once}:{starts}"
            );
        }
        let endpoints: Vec<&str> = self.members.iter().map(Endpoint::as_str).collect();
        let [ca, admin] =
            ["ca", Users::FIRST].map(|name| self.dir.join(name)).map(|path| absolute(&path).unwrap_or(path));
        format!(
            "Copy each node's directory to its machine, and start the node there{once}:{starts}\nThen, as the user \
             admin:\n  export CARTWHEEL_TLS={} CARTWHEEL_ENDPOINTS={}\n  cartwheel health\nKeep {} off the nodes: its \
             key signs any node or user.",
            admin.display(),
            endpoints.join(","),
            ca.display()
        )
    }
}

impl Founder {
    fn check(&self, secret: &str) -> Result<Config, Failure> {
        certificates::refuse_existing(&self.path)?;
        let mut sources = Sources::default();
        sources.text(&self.path, &self.text)?;
        // The file of the secret does not exist yet.
        sources.setting("init", "cluster.secret_file", "")?;
        sources.setting("init", "cluster.secret", secret)?;
        Ok(sources.load()?)
    }
}

/// Refuses nodes of one host whose HTTP port is another node's port. Validation has compared the other ports.
fn check_ports(configs: &[Config]) -> Result<(), UsageError> {
    for client in configs.iter().map(Config::public_client) {
        let is_http = |other: &&str| host_of(other) == host_of(client) && port_of(other) == port_of(client) + 2;
        if let Some(address) = configs.iter().map(Config::public_client).find(is_http) {
            return Err(UsageError::PortsOverlap { address: address.to_owned() });
        }
    }
    Ok(())
}

pub(super) fn endpoint(text: &str) -> Result<Endpoint, BadEndpoint> {
    text.parse().or_else(|error| format!("{text}:{PORT}").parse().map_err(|_| error))
}

pub(super) fn port_of(address: &str) -> u32 {
    address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or_default()
}

/// The member with this id and client address. Its bridge is on the next port.
pub(super) fn member((id, client): (u64, &Endpoint)) -> MemberDescription {
    let (host, _) = client.as_str().rsplit_once(':').unwrap_or_default();
    // Validation refuses a port over 65535.
    let bridge = format!("{host}:{}", port_of(client.as_str()) + 1);
    MemberDescription { node: NodeId(id), client: client.to_string(), bridge, zone: String::new() }
}

/// The `[listen]` section. With TLS a node listens on all interfaces, unless its host is local: its own name may
/// resolve to loopback, or to a NAT's address.
pub(super) fn listen_section(member: &MemberDescription, is_secure: bool, insecure: bool) -> String {
    let (host, port) = (host_of(&member.client), port_of(&member.client));
    let all = match host.parse::<std::net::IpAddr>() {
        _ if !is_secure => return format!("[listen]\ninsecure = {insecure}\n\n"),
        Ok(address) if address.is_loopback() => return String::new(),
        Err(_) if host == "localhost" => return String::new(),
        Ok(address) if address.is_ipv6() => "[::]",
        _ => "0.0.0.0",
    };
    format!("[listen]\nclient = \"{all}:{port}\"\nbridge = \"{all}:{}\"\nhttp = \"{all}:{}\"\n\n", port + 1, port + 2)
}
