//! `cartwheel cluster init`.

use std::path::{Path, PathBuf, absolute};
use std::{fs, io};

use cartwheel::message::client::MemberDescription;
use cartwheel::node::NodeId;
use clap::{Args, ValueHint};

use crate::configuration::Sources;
use crate::endpoint::Endpoint;
use crate::failure::Failure;
use crate::files;
use crate::node::members_as_toml;
use crate::output::{self, Format};

#[derive(Debug, Args)]
pub struct Init {
    /// Client address of each founding member, as HOST:PORT. Nodes talk to each other on PORT + 1
    #[arg(required = true, value_name = "ADDRESS", value_delimiter = ',')]
    members: Vec<Endpoint>,
    /// Directory for the files node-1.toml, node-2.toml and so on, and for the data of the nodes
    #[arg(long, default_value = ".", value_hint = ValueHint::DirPath)]
    dir: PathBuf,
    /// Allow addresses other than loopback, although traffic is not encrypted
    #[arg(long)]
    insecure: bool,
}

impl Init {
    pub fn run(self, format: Option<Format>) -> Result<(), Failure> {
        // Use an absolute path, so that a node started from another working directory finds the same store.
        let data = absolute(&self.dir).map_err(|cause| not_created(&self.dir, cause))?;
        let files = self.files(&data);
        files
            .iter()
            .try_for_each(|(path, text)| check(path, text))?;
        fs::create_dir_all(&self.dir).map_err(|cause| not_created(&self.dir, cause))?;
        for (path, text) in &files {
            files::replace(path, text).map_err(|cause| not_created(path, cause))?;
        }
        let paths: Vec<_> = files
            .iter()
            .map(|(path, _)| path.display().to_string())
            .collect();
        Ok(output::show(format, &paths, |paths| as_text(paths))?)
    }

    fn files(&self, data: &Path) -> Vec<(PathBuf, String)> {
        let members: Vec<_> = (1..).zip(&self.members).map(member).collect();
        let [id, secret] = rand::random::<[u128; 2]>();
        let (insecure, listed) = (self.insecure, members_as_toml(&members));
        let shared = format!(
            "[listen]\ninsecure = {insecure}\n\n[cluster]\nid = \"{id:032x}\"\nsecret = \"{secret:032x}\"\n{listed}"
        );
        let file = |MemberDescription { node, .. }| {
            let data = data.join(node.to_string());
            let text = format!("[node]\nid = {}\ndata_dir = {data:?}\n\n{shared}", node.0);
            (self.dir.join(format!("{node}.toml")), text)
        };
        members.into_iter().map(file).collect()
    }
}

fn member((id, client): (u64, &Endpoint)) -> MemberDescription {
    let (host, port) = client.as_str().rsplit_once(':').unwrap_or_default();
    // `check` refuses a port over 65535.
    let next = port.parse::<u32>().unwrap_or_default() + 1;
    MemberDescription {
        node: NodeId(id),
        client: client.to_string(),
        bridge: format!("{host}:{next}"),
        zone: String::new(),
    }
}

/// Refuses an invalid configuration, and refuses to replace a file, which may hold the only copy of a secret.
fn check(path: &Path, text: &str) -> Result<(), Failure> {
    if path.exists() {
        let cause = io::Error::other("it exists: remove it, or name another --dir");
        return Err(not_created(path, cause));
    }
    let mut sources = Sources::default();
    sources.text(path, text)?;
    Ok(sources.load().map(drop)?)
}

fn not_created(path: &Path, cause: io::Error) -> Failure {
    let (action, path) = ("create", path.to_owned());
    Failure::File {
        action,
        path,
        cause,
    }
}

fn as_text(paths: &[String]) -> String {
    if let [path] = paths {
        return format!(
            "This file holds the secret of the new cluster. Start its node, with --bootstrap the first time \
             only:\n  cartwheel serve --config {path} --bootstrap"
        );
    }
    let commands = paths
        .iter()
        .map(|path| format!("\n  cartwheel serve --config {path}"));
    let commands: String = commands.collect();
    format!(
        "These files hold the secret of the new cluster. Start each node on its machine:{commands}"
    )
}
