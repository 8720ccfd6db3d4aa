//! The TLS files and the login of a command.

use std::io::{self, BufRead, IsTerminal};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use cartwheel_client::{Client, ClientBuilder, Error, Password, Tls};
use clap::{Args, ValueHint};

use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::files;

/// There is no flag for the password itself: other users of the machine can read a command line.
pub const PASSWORD: &str = "CARTWHEEL_PASSWORD";

#[derive(Clone, Debug, Args)]
pub struct Credentials {
    /// Connect with TLS: a directory with ca.crt, and with client.crt and client.key to log in by certificate
    #[arg(long, global = true, help_heading = "Connection", env = "CARTWHEEL_TLS", value_name = "DIR", value_hint = ValueHint::DirPath)]
    tls: Option<PathBuf>,
    /// Log in with a password, from --password-file, CARTWHEEL_PASSWORD or a prompt
    #[arg(long, global = true, help_heading = "Connection", env = "CARTWHEEL_USER", value_name = "NAME")]
    user: Option<String>,
    /// File whose first line is the password of --user
    #[arg(long, global = true, help_heading = "Connection", env = "CARTWHEEL_PASSWORD_FILE", value_name = "FILE", value_hint = ValueHint::FilePath)]
    password_file: Option<PathBuf>,
    #[arg(skip)]
    loaded: Arc<OnceLock<Loaded>>,
}

#[derive(Debug)]
struct Loaded {
    tls: Option<Tls>,
    login: Option<(String, Password)>,
}

impl Credentials {
    /// A builder with TLS and login. The first call reads the files, and may prompt for the password.
    pub fn builder(&self) -> Result<ClientBuilder, Failure> {
        let Loaded { tls, login } = match self.loaded.get() {
            Some(loaded) => loaded,
            None => self.load().map(|loaded| self.loaded.get_or_init(|| loaded))?,
        };
        let builder = tls.iter().cloned().fold(Client::builder(), ClientBuilder::tls);
        Ok(login.iter().fold(builder, |builder, (user, Password(password))| builder.login(user, password)))
    }

    fn load(&self) -> Result<Loaded, Failure> {
        let tls = self.tls.as_ref().map(Tls::from_directory).transpose()?;
        let login = match &self.user {
            Some(_) if tls.is_none() => return Err(Error::LoginWithoutTls.into()),
            Some(user) => Some((user.clone(), self.password(user)?)),
            None => None,
        };
        Ok(Loaded { tls, login })
    }

    fn password(&self, user: &str) -> Result<Password, Failure> {
        if let Some(path) = &self.password_file {
            return password_in(path);
        }
        let password = password_of_variable(PASSWORD).or_else(|| prompt(&format!("Password of {user}: ")));
        Ok(password.ok_or(UsageError::NoPassword)?)
    }
}

/// A new password: typed twice on a terminal, or else the first line of standard input.
pub fn new_password(user: &str) -> Result<Password, UsageError> {
    if !io::stdin().is_terminal() {
        return first_line(io::stdin()).ok().flatten().ok_or(UsageError::NoNewPassword);
    }
    let first = prompt(&format!("New password of {user}: ")).ok_or(UsageError::NoNewPassword)?;
    prompt("Again: ").filter(|again| *again == first).ok_or(UsageError::PasswordsDiffer)
}

pub fn prompt(text: &str) -> Option<Password> {
    // Without a terminal, fail instead of prompting: a script would hang.
    io::stderr().is_terminal().then(|| rpassword::prompt_password(text).ok().map(Password))?
}

/// The password in the first line of a file.
pub fn password_in(path: &Path) -> Result<Password, Failure> {
    let unreadable = |cause| Failure::File { action: "read", path: path.to_owned(), cause };
    let password = std::fs::File::open(path).and_then(first_line).map_err(unreadable)?;
    let password = password.filter(|Password(password)| !password.is_empty());
    password.ok_or_else(|| unreadable(io::Error::other("it is empty, and its first line must be the password")))
}

/// The password in an environment variable, which is often filled from a file; `None` if it is empty.
pub fn password_of_variable(name: &str) -> Option<Password> {
    first_line(std::env::var(name).ok()?.as_bytes()).ok()?
}

fn first_line(source: impl io::Read) -> io::Result<Option<Password>> {
    let line = files::decoded(source).lines().next().transpose()?;
    Ok(line.map(|line| Password(line.trim_end_matches('\r').to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_byte_order_mark_nor_a_line_break_is_a_part_of_a_password() {
        let utf_16 = Vec::from_iter("\u{feff}pé \r\n".encode_utf16().flat_map(u16::to_le_bytes));
        for saved in ["pé ".as_bytes(), "pé \n".as_bytes(), "pé \r".as_bytes(), "\u{feff}pé \r\n".as_bytes(), &utf_16]
        {
            assert_eq!(first_line(saved).unwrap().unwrap().0, "pé ");
        }
    }
}
