//! Confirmation of a command that can't be undone.

use std::io::{self, IsTerminal};

use clap::Args;

use crate::error::usage::UsageError;
use crate::output;

// This struct has no doc comment, because clap would show that comment instead of the command's own help.
#[derive(Clone, Copy, Debug, Args)]
pub struct Confirmation {
    /// Do not ask for confirmation; required without a terminal
    #[arg(long)]
    yes: bool,
}

impl Confirmation {
    pub fn is_given(self) -> bool {
        self.yes
    }

    /// Asks the user to type `word`, unless --yes is given. `effect` follows "this would".
    pub fn ask(self, effect: &str, word: &str) -> Result<(), UsageError> {
        self.ask_with(effect, "and can't be undone", word)
    }

    /// Like [`Self::ask`], with another warning after the effect.
    pub fn ask_with(self, effect: &str, warning: &str, word: &str) -> Result<(), UsageError> {
        if self.yes {
            return Ok(());
        }
        if !io::stdin().is_terminal() {
            let effect = effect.to_owned();
            return Err(UsageError::NeedsConfirmation { effect });
        }
        output::note(&format!("This would {effect}, {warning}. Type `{word}` to confirm:"));
        let mut answer = String::new();
        match io::stdin().read_line(&mut answer) {
            Ok(_) if answer.trim() == word => Ok(()),
            _ => Err(UsageError::NotConfirmed),
        }
    }
}
