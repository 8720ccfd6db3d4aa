//! Command-line arguments common to all commands. Each command's own arguments are in its file.

use std::env;
use std::ffi::{OsStr, OsString};

use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel_storage::Library;
use clap::error::{ContextKind, ErrorKind};
use clap::{Command as Words, CommandFactory, FromArgMatches, Parser};

use crate::commands::Command;
use crate::output::Format;

/// A leaderless, replicated key-value store.
///
/// Exit codes: 0 success; 1 key not found; 2 wrong usage or configuration; 3 refused by a node
/// ("quorum unreachable" included) or failed locally, or an import that skipped values; 4 no node
/// reachable, or no reply before the timeout.
#[derive(Debug, Parser)]
#[command(name = "cartwheel", version, max_term_width = 80)]
pub struct Arguments {
    /// Output format: a table for people, or one line of JSON for scripts
    #[arg(short, long, global = true, value_name = "FORMAT")]
    pub output: Option<Format>,
    #[command(subcommand)]
    pub command: Command,
}

impl Arguments {
    /// Parses a command line. Invalid arguments end the process, as `--help` does.
    pub fn from_words(words: impl IntoIterator<Item = OsString>) -> Self {
        let mut command = with_examples(without_empty_variables(Self::command()), "cartwheel");
        let words: Vec<_> = words.into_iter().collect();
        let mut matches = match command.clone().try_get_matches_from(&words) {
            Ok(matches) => matches,
            // The RocksDB version is looked up only for `--version`: other commands need not start RocksDB.
            Err(error) if error.kind() == ErrorKind::DisplayVersion => {
                let version = format!(
                    "{}\ncluster versions {CLUSTER_VERSIONS}\n{}",
                    env!("CARGO_PKG_VERSION"),
                    Library::in_use()
                );
                command.clone().version(&*version.leak()).get_matches_from(words)
            }
            Err(error) => explain_fixed_option(error).exit(),
        };
        let mut known = vec![crate::credentials::PASSWORD.to_owned()];
        add_variables(&Self::command(), &mut known);
        let names = crate::node::sources::variables().map(|(name, _)| name);
        if let Err(near_miss) = crate::variables::check(names, &known) {
            clap::Error::raw(ErrorKind::UnknownArgument, format!("{near_miss}\n")).exit();
        }
        let arguments = Self::from_arg_matches_mut(&mut matches);
        arguments.unwrap_or_else(|error| error.format(&mut command).exit())
    }
}

/// The options of `bucket create` that never change.
const FIXED_OPTIONS: [&str; 7] =
    ["--keyspace", "--conflict", "--linearizable", "--durability", "--ordered", "--partitioned", "--type"];

/// Replaces the "unexpected argument" of a fixed setting in `bucket update`, which would suggest a typo.
fn explain_fixed_option(error: clap::Error) -> clap::Error {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let option = context(ContextKind::InvalidArg);
    if !context(ContextKind::Usage).contains(" bucket update ") {
        return error;
    }
    if matches!(option.as_str(), "-n" | "--n") {
        let message = format!(
            "{option} follows the replication of the bucket's keyspace\n  Change it with `cartwheel cluster set replication`.\n"
        );
        return clap::Error::raw(ErrorKind::UnknownArgument, message);
    }
    if !FIXED_OPTIONS.contains(&option.as_str()) {
        return error;
    }
    let message = format!(
        "{option} is fixed when a bucket is created\n  Create another bucket with `cartwheel bucket create`, and move the \
         keys with\n  `cartwheel export` and `cartwheel import`.\n"
    );
    clap::Error::raw(ErrorKind::UnknownArgument, message)
}

/// Collects the environment variables of a command and its subcommands.
fn add_variables(command: &Words, known: &mut Vec<String>) {
    known.extend(command.get_arguments().filter_map(|arg| Some(arg.get_env()?.to_str()?.to_owned())));
    for subcommand in command.get_subcommands() {
        add_variables(subcommand, known);
    }
}

/// Treats an empty variable as unset: clap would parse the empty text as an address or a path.
fn without_empty_variables(command: Words) -> Words {
    let is_empty = |name: &OsStr| env::var_os(name).is_some_and(|value| value.is_empty());
    let command =
        command.mut_args(|arg| if arg.get_env().is_some_and(is_empty) { arg.env(None::<&'static str>) } else { arg });
    command.mut_subcommands(without_empty_variables)
}

/// One command line on each line. A command shows its own lines, and a command with
/// subcommands the first line of each.
const EXAMPLES: &str = include_str!("examples.txt");

/// Adds the examples to the help of a command and its subcommands. `words` is its path, such as `cartwheel bucket`.
pub fn with_examples(command: Words, words: &str) -> Words {
    let subcommands: Vec<String> = command.get_subcommands().map(|own| format!("{words} {}", own.get_name())).collect();
    let is_own = |line: &&str| !subcommands.iter().any(|words| begins_with(line, words));
    let firsts = subcommands.iter().filter_map(|words| lines_of(words).next());
    let lines: Vec<&str> = lines_of(words).filter(is_own).chain(firsts).take(EXAMPLES_MAX).collect();
    let command = command.after_help(format!("Examples:\n  {}", lines.join("\n  ")));
    command.mut_subcommands(|own| {
        let words = format!("{words} {}", own.get_name());
        with_examples(own, &words)
    })
}

const EXAMPLES_MAX: usize = 6;

fn lines_of(words: &str) -> impl Iterator<Item = &'static str> {
    EXAMPLES.lines().filter(move |line| begins_with(line, words))
}

fn begins_with(line: &str, words: &str) -> bool {
    line.strip_prefix(words).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::Endpoint;
    use crate::connection::OnCluster;

    #[test]
    fn the_argument_definitions_are_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn an_update_of_a_fixed_setting_is_told_that_the_setting_is_fixed() {
        let error = |action, option| {
            let words = ["cartwheel", "bucket", action, "carts", option];
            explain_fixed_option(Arguments::try_parse_from(words).unwrap_err()).to_string()
        };
        for option in FIXED_OPTIONS {
            assert!(error("update", option).contains(&format!("{option} is fixed")));
        }
        assert!(error("update", "--conflict=lww").contains("--conflict is fixed"));
        assert!(error("update", "--n").contains("cluster set replication"));
        assert!(error("update", "--typo").contains("unexpected argument"));
        assert!(error("delete", "--ordered").contains("unexpected argument"));
    }

    #[test]
    fn a_comma_separated_list_of_endpoints_is_parsed() {
        let words = ["cartwheel", "status", "--endpoint", "a:1,b:2"];
        let arguments = Arguments::try_parse_from(words).unwrap();
        let Command::Status(OnCluster { target, .. }) = arguments.command else {
            panic!("{arguments:?}");
        };
        let endpoints: Vec<_> = target.endpoints.iter().map(Endpoint::as_str).collect();
        assert_eq!(endpoints, ["a:1", "b:2"]);
    }

    #[test]
    fn arguments_that_scripts_rely_on_are_accepted() {
        for line in [
            "put b k v --endpoint h:1 --context AQ== -r 1 -w 2",
            "get b k --endpoint h:1,i:2 --context AQ== -r 1 -w 2 -o json",
            "delete b k --endpoint h:1 --context AQ== -r 1 -w 2",
            "put b k -5",
            "put b k",
            "import b /tmp",
            "export b /tmp -o table",
            "explain b k",
            "ring b k",
            "ring",
            "status -o json",
            "hints --watch -o json",
            "bucket list",
            "bucket list --endpoint h:1 --timeout 7",
            "bucket --endpoint h:1 list",
            "bucket create b --n 3 --durability buffered",
            "check-config f",
            "bucket create b --ordered --type set --ttl 30m",
            "bucket update b --strict=false --ttl never",
            "bucket delete b --yes",
            "put b k v --if-absent --ttl 1h",
            "delete b --prefix p --yes",
            "list b --prefix p --delimiter / --reverse --values",
            "set add b k milk eggs --ttl 1d",
            "counter add b k -5",
        ] {
            let words = ["cartwheel"].into_iter().chain(line.split(' '));
            let parsed = Arguments::try_parse_from(words);
            assert!(parsed.is_ok(), "{line}: {:?}", parsed.err());
        }
    }

    #[test]
    fn wrong_usage_is_refused() {
        for line in [
            "put b",
            "get b k -r 0",
            "get b k -r 16",
            "get b k --context *",
            "ring b",
            "put b k v --if-unchanged",
            "put b k v --ttl 30",
            "delete b",
            "delete b k --prefix p",
            "set add b k",
            "get b k --endpoint nowhere",
            "get b k --endpoint http://127.0.0.1:7400",
            "get b k --pw 1",
            "put b k v --pr 1",
            "get b k --timeout 0",
            "put b k v --file f",
            "check-config f --endpoint h:1",
            "completions bash --timeout 7",
            "serve --endpoint h:1",
            "dev --timeout 7",
        ] {
            let words = ["cartwheel"].into_iter().chain(line.split(' '));
            assert!(Arguments::try_parse_from(words).is_err(), "{line}");
        }
    }

    #[test]
    fn every_help_page_fits_a_terminal_and_has_examples_that_parse() {
        let mut root = with_examples(Arguments::command(), "cartwheel").term_width(80).disable_help_subcommand(true);
        root.build();
        let mut pages = vec![root];
        while let Some(mut page) = pages.pop() {
            let help = page.render_long_help().to_string();
            let is_wrapped = |line: &str| line.chars().count() <= 80 || line.starts_with("Usage:");
            assert!(help.lines().all(is_wrapped), "{help}");
            let examples = help.split_once("Examples:\n").unwrap().1.trim();
            assert!(!examples.is_empty(), "{help}");
            for line in examples.lines() {
                let words = line.split_whitespace().take_while(|word| !["<", ">", "|"].contains(word));
                assert!(Arguments::try_parse_from(words).is_ok(), "{line}");
            }
            pages.extend(page.get_subcommands().cloned());
        }
    }
}
