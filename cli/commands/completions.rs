//! `cartwheel completions SHELL`.

use clap::{Arg, Args, Command, CommandFactory, ValueHint};
use clap_complete::Shell;

use crate::arguments::Arguments;
use crate::error::failure::Failure;
use crate::output;

/// Print the completion script of a shell, as in `source <(cartwheel completions bash)`
#[derive(Debug, Args)]
pub struct Completions {
    /// Shell
    shell: Shell,
}

impl Completions {
    pub fn run(self) -> Result<(), Failure> {
        Ok(output::value(&script(self.shell))?)
    }
}

fn script(shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    let mut command = without_needless_files(Arguments::command());
    clap_complete::generate(shell, &mut command, "cartwheel", &mut script);
    script
}

/// Turns off file completion for keys, numbers and addresses: shells offer files by default.
fn without_needless_files(command: Command) -> Command {
    command
        .mut_args(|arg| {
            if is_path(&arg) || !arg.get_action().takes_values() { arg } else { arg.value_hint(ValueHint::Other) }
        })
        .mut_subcommands(without_needless_files)
}

fn is_path(arg: &Arg) -> bool {
    arg.get_value_hint() != ValueHint::Unknown
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;

    fn all_commands(command: &Command) -> Vec<&Command> {
        let below = command.get_subcommands().flat_map(all_commands);
        [command].into_iter().chain(below).collect()
    }

    #[test]
    fn every_shell_has_a_script_that_names_every_command() {
        let command = Arguments::command();
        for shell in Shell::value_variants() {
            let script = String::from_utf8(script(*shell)).unwrap();
            for below in all_commands(&command) {
                let name = below.get_name();
                assert!(script.contains(name), "{shell}: {name}");
            }
        }
    }

    /// Zsh scripts contain these texts unescaped: a quote would end the text, a colon its field.
    #[test]
    fn value_names_and_choice_helps_do_not_break_the_zsh_script() {
        let command = Arguments::command();
        for below in all_commands(&command) {
            for arg in below.get_arguments() {
                let id = arg.get_id();
                let names = arg.get_value_names().unwrap_or_default();
                assert!(names.iter().all(|name| !name.contains(':')), "{id}");
                for choice in arg.get_possible_values() {
                    let help = choice.get_help().unwrap_or_default().to_string();
                    assert!(!help.contains('"'), "{id}: {help}");
                }
            }
        }
    }

    #[test]
    fn files_are_offered_for_paths_only() {
        let script = String::from_utf8(script(Shell::Zsh)).unwrap();
        for path in [
            "--resume=[Record the progress in this journal file, and resume from there]:FILE:_files'",
            "--data=[Data directory of the cluster]:DIR:_files -/'",
            ":path -- File, directory, or `-` for standard input:_files'",
            ":file -- Configuration file:_files'",
        ] {
            assert!(script.contains(path), "{path}");
        }
        assert!(!script.contains("_default"), "a value without a completion hint");
    }
}
