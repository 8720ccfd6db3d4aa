//! Running the program to its end.

use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;

/// No command may take longer, on however slow a machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// What a command ended with.
#[derive(Debug)]
pub struct Ended {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// The program, without any settings of whoever runs the tests.
pub fn program() -> Command {
    behind(&[])
}

/// The program as the last words of another command.
pub fn behind(fence: &[String]) -> Command {
    let program = env!("CARGO_BIN_EXE_cartwheel").to_owned();
    let mut words = fence.iter().chain([&program]);
    let mut command = Command::new(words.next().unwrap_or(&program));
    command.args(words);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("CARTWHEEL_") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs the program with these words.
pub async fn run(words: &[&str]) -> Ended {
    run_with_input(words, b"").await
}

/// Runs the program with these words and this on its standard input.
pub async fn run_with_input(words: &[&str], input: &[u8]) -> Ended {
    let mut command = program();
    command.args(words);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_vec();
    // One that reads no input closes it, which is no concern of the test.
    tokio::spawn(async move { stdin.write_all(&input).await });
    let ended = timeout(PATIENCE, child.wait_with_output()).await;
    let output = ended.unwrap_or_else(|_| panic!("{words:?} took longer than {PATIENCE:?}"));
    Ended::from(output.unwrap())
}

/// Has a file end at 4096 bytes: what would be longer can't be written.
pub const SHORT_FILES: &str = "trap '' XFSZ; ulimit -f 8; exec \"$0\" \"$@\"";

/// The same, but whoever writes more is killed on the spot.
pub const DEADLY_FILES: &str = "ulimit -c 0; ulimit -f 8; exec \"$0\" \"$@\"";

/// Runs the program in a shell, with this behind its words.
pub async fn redirected(words: &[&str], redirection: &str) -> Ended {
    in_shell(words, &format!("exec \"$0\" \"$@\" {redirection}")).await
}

/// Runs a script with the program as its name and these words as its arguments.
pub async fn in_shell(words: &[&str], script: &str) -> Ended {
    let mut shell = behind(&["sh".to_owned(), "-c".to_owned(), script.to_owned()]);
    let ended = timeout(PATIENCE, shell.args(words).output()).await;
    let output = ended.unwrap_or_else(|_| panic!("{words:?} took longer than {PATIENCE:?}"));
    Ended::from(output.unwrap())
}

impl From<Output> for Ended {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

impl Ended {
    /// The output of a command that has to succeed.
    pub fn ok(self) -> String {
        assert_eq!(self.code, Some(0), "{self:?}");
        self.stdout
    }

    /// The error of a command that has to end with this code.
    pub fn failed(self, code: i32) -> String {
        assert_eq!(self.code, Some(code), "{self:?}");
        self.stderr
    }

    /// The output as JSON.
    pub fn json(self) -> serde_json::Value {
        serde_json::from_str(&self.ok()).unwrap()
    }
}
