//! `cartwheel cert`.

use std::path::PathBuf;

use cartwheel::bucket::is_plain_name;
use cartwheel::node::NodeId;
use cartwheel::ring::layout::node_of;
use clap::{Args, Subcommand, ValueHint};

use super::cluster::node;
use crate::certificates::{Authority, DAYS};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::output::{self, Format};
use crate::whole_number;

/// Make certificates for nodes and users, with the CA of `cluster init --tls`
///
/// The files of an earlier certificate are replaced. A running node reloads its files within two seconds.
#[derive(Debug, Args)]
pub struct Cert {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Write ca.crt, node.crt and node.key for a node
    Node {
        /// The node's id, as 4 or node-4
        #[arg(value_parser = node)]
        node: NodeId,
        /// Host names and IP addresses under which clients reach the node
        #[arg(required = true, value_name = "HOST", value_delimiter = ',')]
        hosts: Vec<String>,
        #[command(flatten)]
        signing: Signing,
    },
    /// Write ca.crt, client.crt and client.key for a user who was added with `user add --certificate`
    Client {
        /// The user's name
        name: String,
        #[command(flatten)]
        signing: Signing,
    },
    /// Add a certificate to the revocation list in the CA's ca.crt, which every node then needs
    Revoke {
        /// The certificate of a node or user
        #[arg(value_hint = ValueHint::FilePath)]
        file: PathBuf,
        /// Directory with the CA's ca.crt and ca.key
        #[arg(long, default_value = "ca", value_name = "DIR", value_hint = ValueHint::DirPath)]
        ca: PathBuf,
    },
    /// Write ca.crt and ca.key of a new CA, which is valid for ten years
    Ca {
        /// Directory for the files
        #[arg(long, default_value = "ca", value_hint = ValueHint::DirPath)]
        dir: PathBuf,
    },
}

#[derive(Debug, Args)]
struct Signing {
    /// Directory with the CA's ca.crt and ca.key
    #[arg(long, default_value = "ca", value_name = "DIR", value_hint = ValueHint::DirPath)]
    ca: PathBuf,
    /// Directory for the files [default: the name of the node or user]
    #[arg(long, value_hint = ValueHint::DirPath)]
    dir: Option<PathBuf>,
    /// Days until the certificate expires
    #[arg(long, default_value_t = DAYS, value_parser = whole_number::between::<u16>(1, 3650))]
    days: u16,
}

impl Cert {
    pub fn run(self, format: Option<Format>) -> Result<(), Failure> {
        let directory = match self.command {
            Command::Node { node, hosts, signing: Signing { ca, dir, days } } => {
                let directory = dir.unwrap_or_else(|| node.to_string().into());
                Authority::open(&ca)?.sign_node(node, &hosts, days, &directory)?;
                directory
            }
            Command::Client { name, .. } if !is_plain_name(&name) || node_of(&name).is_some() => {
                return Err(UsageError::UserName { name }.into());
            }
            Command::Client { name, signing: Signing { ca, dir, days } } => {
                let directory = dir.unwrap_or_else(|| name.clone().into());
                Authority::open(&ca)?.sign_client(&name, days, &directory)?;
                directory
            }
            Command::Revoke { file, ca } => {
                Authority::open(&ca)?.revoke(&file, &ca)?;
                let path = ca.join("ca.crt").display().to_string();
                let next = |path: &String| {
                    format!(
                        "Copy {path} to every node, during a rotation of the CA together with the other ca.crt: a node without it still accepts the certificate"
                    )
                };
                return Ok(output::show(format, &path, next)?);
            }
            Command::Ca { dir } => Authority::create(&dir).map(|_| dir)?,
        };
        let directory = directory.display().to_string();
        Ok(output::show(format, &directory, |directory| format!("The certificate and its key are in {directory}"))?)
    }
}
