//! Confirmation of a command that deletes many keys.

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
    /// Asks the user to type the bucket's name, unless --yes is given. `effect` says what the command deletes.
    pub fn ask(self, effect: &str, bucket: &str) -> Result<(), UsageError> {
        if self.yes {
            return Ok(());
        }
        if !io::stdin().is_terminal() {
            let effect = effect.to_owned();
            return Err(UsageError::NeedsConfirmation { effect });
        }
        output::note(&format!("This deletes {effect}, and can't be undone. Type the bucket's name to confirm:"));
        let mut answer = String::new();
        match io::stdin().read_line(&mut answer) {
            Ok(_) if answer.trim() == bucket => Ok(()),
            _ => Err(UsageError::NotConfirmed),
        }
    }
}
