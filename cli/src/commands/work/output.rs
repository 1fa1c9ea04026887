//! Decides what becomes of the commands' output.

use awa::Attempt;

use crate::log;
use crate::options::Work;

/// Where whole lines of output go.
#[derive(Clone)]
pub(super) struct Outputs {
    pub(super) passes: bool,
    labels: bool,
    pub(super) stores: bool,
}

impl Outputs {
    pub(super) const fn new(options: &Work) -> Self {
        let (labels, stores) = (options.label_output, options.store_output);
        Self { passes: options.pass_output || labels, labels, stores }
    }

    pub(super) const fn is_wanted(&self) -> bool {
        self.passes || self.stores
    }

    /// Takes lines that belong to `attempt`, or to no job.
    pub(super) fn write(&self, attempt: Option<&Attempt>, lines: &[u8]) {
        if let Some(attempt) = attempt.filter(|_| self.stores) {
            attempt.log(&String::from_utf8_lossy(lines));
        }
        match attempt.filter(|_| self.labels) {
            Some(attempt) => log::write(&labelled(attempt, lines)),
            None if self.passes => log::write(lines),
            None => {}
        }
    }
}

fn labelled(attempt: &Attempt, lines: &[u8]) -> Vec<u8> {
    let label = match attempt.client().installation() {
        Some(name) => format!("job {name}/{}: ", attempt.job()),
        None => format!("job {}: ", attempt.job()),
    };
    let lines = lines.split_inclusive(|byte| *byte == b'\n');
    lines.flat_map(|line| [label.as_bytes(), line]).collect::<Vec<_>>().concat()
}
