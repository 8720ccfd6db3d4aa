//! The examples at the end of each help page.

use clap::Command;

/// One command line on each line. A command shows its own lines, and a command with
/// subcommands the first line of each.
const EXAMPLES: &str = include_str!("examples.txt");

/// Adds the examples to the command with these words, and to its subcommands.
pub fn with_examples(command: Command, words: &str) -> Command {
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
