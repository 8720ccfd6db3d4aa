//! Node configuration from layers: flags override the environment, which overrides the file. The core crate defines the
//! defaults and all validation rules.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use cartwheel::config::{Config, ConfigError, DEFAULT_TOML, setting_from_text};
use toml::{Table, Value};

const PREFIX: &str = "CARTWHEEL_";
const SEPARATOR: &str = "__";

/// Configuration layers, in ascending priority.
#[derive(Default)]
pub struct Sources {
    layers: Vec<Layer>,
}

/// The settings of one source.
struct Layer {
    origin: String,
    settings: Table,
}

/// One setting from the command line.
#[derive(Clone, Debug)]
pub struct Setting {
    pub key: String,
    pub value: String,
}

#[derive(Debug, thiserror::Error)]
#[error("not SECTION.KEY=VALUE, as in coordination.read_fanout=all")]
pub struct NoSetting;

impl FromStr for Setting {
    type Err = NoSetting;

    fn from_str(text: &str) -> Result<Self, NoSetting> {
        let (key, value) = text.split_once('=').ok_or(NoSetting)?;
        let (key, value) = (key.trim().to_owned(), value.trim().to_owned());
        Ok(Self { key, value })
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, value } = self;
        write!(out, "{key}={value}")
    }
}

/// Invalid configuration, with the source of the bad setting.
#[derive(Debug, thiserror::Error)]
pub enum ConfigurationError {
    #[error("can't read the configuration file {}: {cause}", .path.display())]
    Unreadable { path: PathBuf, cause: std::io::Error },
    /// A setting fails validation.
    #[error("{origin}: {cause}")]
    Refused { origin: String, cause: Box<ConfigError> },
    #[error(transparent)]
    Variable(#[from] crate::variables::NearMiss),
    #[error("can't merge the configuration layers: {0}")]
    Layers(#[from] config::ConfigError),
}

impl ConfigurationError {
    pub fn advice(&self) -> Option<&'static str> {
        match self {
            Self::Refused { cause, .. } if matches!(&**cause, ConfigError::Missing { key, .. } if key.starts_with("cluster.")) => {
                Some(
                    "To join a cluster, copy cluster.secret from a member and start with --seed HOST:PORT. `cartwheel \
                     cluster init` writes the files of a new one.",
                )
            }
            Self::Refused { cause, .. } if matches!(**cause, ConfigError::Missing { .. }) => Some(
                "Set it in a file (--config FILE), the environment or with --set; `cartwheel dev` needs no settings.",
            ),
            _ => None,
        }
    }
}

impl Sources {
    /// The layers of a stopped node: its configuration file, the environment, and the flag `--data`.
    pub fn of_stopped_node(config: &Path, data: Option<&str>) -> Result<Self, ConfigurationError> {
        let mut sources = Self::default();
        sources.file(config)?;
        sources.environment(variables())?;
        if let Some(data) = data {
            sources.setting("--data", "node.data_dir", data)?;
        }
        Ok(sources)
    }

    pub fn file(&mut self, path: &Path) -> Result<(), ConfigurationError> {
        let text = crate::files::read_text(path).map_err(|cause| {
            let path = path.to_owned();
            ConfigurationError::Unreadable { path, cause }
        })?;
        self.text(path, &text)
    }

    /// Adds a layer from the text of a configuration file. The file need not exist yet.
    pub fn text(&mut self, path: &Path, text: &str) -> Result<(), ConfigurationError> {
        let origin = path.display().to_string();
        let mut settings = text.parse::<Table>().map_err(|cause| {
            let before = cause.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            refused(&format!("{origin}, line {}", before.matches('\n').count() + 1), cause.into())
        })?;
        anchor_paths(&mut settings, path);
        self.layers.push(Layer { origin, settings });
        Ok(())
    }

    /// Adds the settings of an environment: the variables named CARTWHEEL_SECTION__KEY.
    pub fn environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), ConfigurationError> {
        let settings = crate::variables::of_settings();
        for (name, text) in variables {
            crate::variables::check([name.clone()], &settings)?;
            if let Some(key) = setting_of(&name) {
                // A variable that was filled from a file ends with a line break.
                self.setting(&format!("{name} in the environment"), &key, text.trim_end_matches(['\r', '\n']))?;
            }
        }
        Ok(())
    }

    pub fn setting(&mut self, origin: &str, key: &str, text: &str) -> Result<(), ConfigurationError> {
        let value = setting_from_text(key, text).map_err(|cause| refused(origin, cause))?;
        let mut names = key.rsplit('.');
        let innermost = names.next().unwrap_or(key).to_owned();
        let settings = names.fold(Table::from_iter([(innermost, value)]), |inner, name| {
            Table::from_iter([(name.to_owned(), inner.into())])
        });
        let origin = origin.to_owned();
        self.layers.push(Layer { origin, settings });
        Ok(())
    }

    /// Whether any layer has a setting.
    pub fn has(&self, key: &str) -> bool {
        self.layers.iter().any(|layer| has(&layer.settings, key))
    }

    /// A string setting, before any validation; `None` if it is empty.
    pub fn text_of(&self, section: &str, name: &str) -> Option<String> {
        let defaults = DEFAULT_TOML.parse::<Table>().ok();
        let tables = self.layers.iter().rev().map(|layer| &layer.settings);
        let value = tables.chain(&defaults).find_map(|table| table.get(section)?.get(name))?;
        value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
    }

    /// Gives the most recently added layer the lowest priority.
    pub fn lower_last(&mut self) {
        let last = self.layers.pop();
        self.layers.splice(..0, last);
    }

    /// Merges the layers and validates the result.
    pub fn load(&self) -> Result<Config, ConfigurationError> {
        let mut builder = config::Config::builder();
        for layer in &self.layers {
            builder = builder.add_source(config::Config::try_from(&layer.settings)?);
        }
        if let Some(secret) = self.secret_from_file().map_err(|cause| self.refused(cause))? {
            builder = builder.set_override("cluster.secret", secret)?;
        }
        let joined: Table = builder.build()?.try_deserialize()?;
        Config::from_table(joined).map_err(|cause| self.refused(cause))
    }

    fn secret_from_file(&self) -> Result<Option<String>, ConfigError> {
        let Some(path) = self.text_of("cluster", "secret_file") else {
            return Ok(None);
        };
        let secret = if self.has("cluster.secret") {
            Err("cluster.secret is set too: remove one of them".to_owned())
        } else {
            crate::files::read_text(&path).map_err(|cause| cause.to_string())
        };
        let key = "cluster.secret_file".to_owned();
        let secret = secret.map_err(|cause| ConfigError::File { key, path, cause })?;
        Ok(Some(secret.trim().to_owned()))
    }

    /// Adds to an error the name of the layer that supplied the invalid setting.
    pub fn refused(&self, cause: ConfigError) -> ConfigurationError {
        refused(&self.origin_of(&cause), cause)
    }

    /// The name of the highest-priority layer that has the setting named in an error.
    fn origin_of(&self, error: &ConfigError) -> String {
        let gave = |layer: &&Layer| error.key().is_some_and(|key| has(&layer.settings, key));
        match self.layers.iter().rev().find(gave) {
            Some(layer) => layer.origin.clone(),
            None => "the configuration".to_owned(),
        }
    }
}

/// Makes the paths of secrets relative to their configuration file, so that a node's directory can be copied anywhere.
fn anchor_paths(settings: &mut Table, file: &Path) {
    let directory = file.parent().unwrap_or(Path::new(""));
    for (section, name) in [("cluster", "secret_file"), ("tls", "ca"), ("tls", "certificate"), ("tls", "key")] {
        let value = settings.get_mut(section).and_then(|section| section.get_mut(name));
        if let Some(Value::String(path)) = value
            && !path.is_empty()
        {
            *path = directory.join(&*path).display().to_string();
        }
    }
}

/// The setting named by an environment variable, if any.
pub fn setting_of(variable: &str) -> Option<String> {
    let setting = variable.strip_prefix(PREFIX)?.to_lowercase();
    let (section, key) = setting.split_once(SEPARATOR)?;
    // A setting of an extension has two separators: CARTWHEEL_EXTENSIONS__NAME__KEY.
    Some(format!("{section}.{}", key.replacen(SEPARATOR, ".", 1)))
}

/// The environment of this process. A value that is not UTF-8 fails the validation of its setting.
pub fn variables() -> impl Iterator<Item = (String, String)> {
    let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(move |(name, value)| (lossy(name), lossy(value)))
}

/// Whether a table holds a setting such as `node.id` or `cluster.members[1].client`, or a
/// section such as `[node]`.
fn has(settings: &Table, key: &str) -> bool {
    if let Some(section) = key.strip_prefix('[') {
        let mut names = section.trim_end_matches(']').split('.');
        let table = |value: &Value| value.as_table().cloned();
        let found = names.try_fold(settings.clone(), |inner, name| table(inner.get(name)?));
        return found.is_some();
    }
    let (section, rest) = key.split_once('.').unwrap_or((key, ""));
    let name = rest.split(['[', '.']).next().unwrap_or_default();
    let section = settings.get(section).and_then(toml::Value::as_table);
    section.is_some_and(|section| section.contains_key(name))
}

fn refused(origin: &str, cause: ConfigError) -> ConfigurationError {
    ConfigurationError::Refused { origin: origin.to_owned(), cause: Box::new(cause) }
}

#[cfg(test)]
mod tests {
    use cartwheel::config::settings_of_extension;

    use super::*;

    const LOCAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../config/local/node-1.toml");

    fn sources() -> Sources {
        let mut sources = Sources::default();
        sources.file(Path::new(LOCAL)).unwrap();
        sources
    }

    fn variables(list: &[(&str, &str)]) -> Vec<(String, String)> {
        let own = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        list.iter().map(own).collect()
    }

    #[test]
    fn flags_override_the_environment_which_overrides_the_file() {
        let mut sources = sources();
        assert_eq!(sources.load().unwrap().node.id.0, 1);
        let environment = variables(&[
            ("CARTWHEEL_NODE__ID", "2"),
            ("CARTWHEEL_NODE__DATA_DIR", "/tmp/two"),
            ("CARTWHEEL_ENDPOINTS", "no setting"),
        ]);
        sources.environment(environment).unwrap();
        assert_eq!(sources.load().unwrap().node.id.0, 2);
        sources.setting("--set", "node.id", "3").unwrap();
        let config = sources.load().unwrap();
        assert_eq!((config.node.id.0, config.node.data_dir.as_str()), (3, "/tmp/two"));
        assert_eq!(config.cluster.members.len(), 3);
        assert_eq!(config.coordination.request_timeout_ms, 5000);
    }

    #[test]
    fn settings_of_an_extension_are_merged_from_all_layers() {
        let mut sources = sources();
        let environment = variables(&[("CARTWHEEL_EXTENSIONS__CHANGE_FEED__KEEP", "7")]);
        sources.environment(environment).unwrap();
        sources.setting("--set", "extensions.expiry.bucket", "123").unwrap();
        sources.setting("--set", "extensions.expiry.after_ms", "9").unwrap();
        let extensions = sources.load().unwrap().extensions;
        #[derive(Debug, PartialEq, serde::Deserialize)]
        struct Expiry {
            bucket: String,
            after_ms: u64,
        }
        assert_eq!(extensions["change_feed"]["keep"].as_str(), Some("7"));
        let expiry: Expiry = settings_of_extension(extensions["expiry"].clone()).unwrap();
        let (bucket, after_ms) = ("123".to_owned(), 9);
        assert_eq!(expiry, Expiry { bucket, after_ms });
    }

    #[test]
    fn a_value_of_digits_alone_passes_the_layers_unchanged() {
        let digits = "00000000000000000000000000000012";
        let mut sources = sources();
        sources.environment(variables(&[("CARTWHEEL_CLUSTER__ID", digits)])).unwrap();
        assert_eq!(sources.load().unwrap().cluster.id.to_string(), digits);
    }

    #[test]
    fn an_error_names_the_source_of_its_setting() {
        let mut sources = sources();
        sources.environment(variables(&[("CARTWHEEL_NODE__ID", "9")])).unwrap();
        assert_eq!(
            sources.load().unwrap_err().to_string(),
            "CARTWHEEL_NODE__ID in the environment: node.id = 9 is not among cluster.members: they are 1, 2, 3; to join them, set the addresses of this node, node.client and node.bridge"
        );
        let unknown = sources.setting("--set", "node.name", "x").unwrap_err().to_string();
        assert!(unknown.starts_with("--set: unknown setting \"node.name\""), "{unknown}");
        let missing = Sources::default().load().unwrap_err().to_string();
        assert!(missing.starts_with("the configuration: node.id is missing"), "{missing}");
        let absent = Sources::default().file(Path::new("/no/such/file")).unwrap_err();
        assert!(absent.to_string().starts_with("can't read the configuration file /no/such/file"));
    }

    #[test]
    fn a_setting_is_found_in_its_layer() {
        let settings = "[cluster]\nmembers = []\n[extensions.expiry]\n";
        let settings: Table = settings.parse().unwrap();
        for key in ["cluster.members", "cluster.members[1].client", "[cluster]", "[extensions.expiry]"] {
            assert!(has(&settings, key), "{key}");
        }
        assert!(!has(&settings, "cluster.id"));
        assert!(!has(&settings, "[node]"));
        assert!(!has(&settings, "[extensions.feed]"));
    }
}
