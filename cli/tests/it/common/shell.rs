//! Runs command lines as an operator would type or paste them.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use super::{Bench, Ended};

/// Runs its argument in a shell on a pseudo-terminal. The options of `script` differ between systems.
const ON_TERMINAL: &str = r#"if [ "$(uname)" = Linux ]; then script -qec "$0" /dev/null; else script -q /dev/null sh -c "$0"; fi"#;

impl Bench {
    /// Runs `awa` with the arguments in this shell text.
    pub fn typed(&self, arguments: &str) -> Ended {
        self.pasted(&format!("awa --schema={} {arguments}", self.schema))
    }

    /// Runs a suggested command, which must name the schema itself.
    pub fn pasted(&self, line: &str) -> Ended {
        self.shell(line).output().unwrap().into()
    }

    /// Like [`Bench::typed`] on a terminal, so `out` has both output streams.
    pub fn on_terminal(&self, arguments: &str, keys: &str) -> Ended {
        let mut shell = self.shell(ON_TERMINAL);
        shell.arg(format!("awa --schema={} {arguments}", self.schema)).env("SHELL", "/bin/sh");
        let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        input.write_all(keys.as_bytes()).unwrap();
        child.wait_with_output().unwrap().into()
    }

    fn shell(&self, line: &str) -> Command {
        let directory = Path::new(env!("CARGO_BIN_EXE_awa")).parent().unwrap();
        let path = format!("{}:{}", directory.display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).env("PATH", path).env("DATABASE_URL", &self.url);
        shell.env_remove("AWA_LOG").env_remove("AWA_SCHEMA");
        shell
    }
}

impl Ended {
    /// The last command that standard error suggests.
    pub fn suggested(&self) -> &str {
        let command = self.err.rsplit('`').find(|part| part.starts_with("awa "));
        command.unwrap_or_else(|| panic!("no command is suggested: {self:?}"))
    }
}
