//! A call for each input of the table, with a value of any size.

#[derive(Clone, Copy, Debug)]
pub enum Spelling {
    Compact,
    /// With white space, escapes and exponents.
    Loose,
}

impl Spelling {
    pub fn of(input: &str) -> Vec<Self> {
        let is_json = ["Args", "Metadata", "Signal", "Result"].contains(&input);
        if is_json { vec![Self::Compact, Self::Loose] } else { vec![Self::Compact] }
    }

    /// A JSON array whose compact text has this many bytes.
    fn array(self, bytes: usize) -> String {
        let words = "plain, words: ".repeat(8);
        let compact = format!(r#"{{"я😀/\"\u0001{words}":[1000,null,0.010,0]}},"#);
        let count = (bytes - 4) / compact.len();
        let element = match self {
            Self::Compact => compact.clone(),
            Self::Loose => format!(
                "{{ \"\\u044f\\ud83d\\ude00\\/\\u0022\\u0001{words}\": [1e3, null, 1.0E-2, -0] }},\n  "
            ),
        };
        format!("[{}\"{}\"]", element.repeat(count), "x".repeat(bytes - 4 - count * compact.len()))
    }
}

pub enum Call {
    /// A job with this field, whose value is JSON text.
    Enqueue(&'static str, String),
    EnqueueOnce {
        token: String,
    },
    Declare {
        queue: String,
        shards: usize,
    },
    Track {
        parents: usize,
    },
    Batch {
        members: usize,
    },
    Many {
        jobs: usize,
    },
    /// Jobs whose args have this many bytes in all.
    Heavy {
        bytes: usize,
    },
    Signal {
        address: String,
        value: String,
    },
    Schedule {
        name: String,
        expression: String,
        catch_up: usize,
    },
    PauseGroup(String),
    PauseQueue {
        reason: String,
    },
    /// A job in a file, with this run time.
    RunAt(String),
    Result(String),
    Progress(String),
    Steps {
        count: usize,
        name: String,
        value: String,
    },
}

impl Call {
    pub fn of(input: &str, size: usize, spelling: Spelling) -> Self {
        // Two bytes each, so that a limit in characters would be noticed.
        let name = || "é".repeat(size / 2) + &"x".repeat(size % 2);
        let quoted = || format!("\"{}\"", name());
        let nested = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        let number = format!("[1e{}]", size - 1);
        let signal = |value| Self::Signal { address: crate::common::unique_name(), value };
        let schedule = |name: &str, expression: &str, catch_up| Self::Schedule {
            name: name.to_owned(),
            expression: expression.to_owned(),
            catch_up,
        };
        let steps = |count, name: &str, value: &str| Self::Steps {
            count,
            name: name.to_owned(),
            value: value.to_owned(),
        };
        match input {
            "Queue name" => Self::Declare { queue: name(), shards: 1 },
            "Shards of a queue" => Self::Declare { queue: "sharded".to_owned(), shards: size },
            "Kind" => Self::Enqueue("kind", quoted()),
            "Tag" => Self::Enqueue("tags", format!("[{}]", quoted())),
            "Unique key" => Self::Enqueue("key", quoted()),
            "Enqueue token" => Self::EnqueueOnce { token: name() },
            "Priority" => Self::Enqueue("priority", size.to_string()),
            "Attempts" => Self::Enqueue("max_attempts", size.to_string()),
            "Args" => Self::Enqueue("args", spelling.array(size)),
            "Depth of args" => Self::Enqueue("args", nested(size)),
            "Number in args" => Self::Enqueue("args", number),
            "Metadata" => {
                let array = spelling.array(size - r#"{"metadata":{"m":}}"#.len());
                Self::Enqueue("metadata", format!(r#"{{"m":{array}}}"#))
            }
            "Depth of metadata" => {
                Self::Enqueue("metadata", format!(r#"{{"m":{}}}"#, nested(size - 1)))
            }
            "Parents of a job" => Self::Track { parents: size },
            "Initial members of a batch" => Self::Batch { members: size },
            "Jobs of one `enqueue_many`" => Self::Many { jobs: size },
            "Size of those jobs, or of a batch" => Self::Heavy { bytes: size },
            "Signal" => signal(spelling.array(size)),
            "Depth of a signal" => signal(nested(size)),
            "Number in a signal" => signal(number),
            "Signal address" => Self::Signal { address: name(), value: "1".to_owned() },
            "Result" => Self::Result(spelling.array(size)),
            "Progress" => Self::Progress(spelling.array(size)),
            "Value of a durable step" => steps(1, "step", &spelling.array(size)),
            "Name of a durable step" => steps(1, &name(), "1"),
            "Durable steps of a job" => steps(size, "step", "1"),
            "Schedule name" => schedule(&name(), "@yearly", 1),
            "Cron expression" => schedule("s", &format!("0{}0 1 1 *", " ".repeat(size - 8)), 1),
            "Catch-up of a schedule" => schedule("s", "@yearly", size),
            "Group name" => Self::PauseGroup(name()),
            "Reason for a pause" => Self::PauseQueue { reason: name() },
            "Time or duration in a file" => Self::RunAt(format!("{:>size$}", "1h")),
            other => panic!("no call has the input {other:?}"),
        }
    }
}
