//! Options of `awa serve`.

use std::net::SocketAddr;

use clap::Args;

pub(crate) const HELP: &str = "\
Access:
  On a loopback address, such as the default, no login is required. On any other address,
  set a token of at least 16 characters in $AWA_PAGE_TOKEN; browsers are prompted for it
  once. The dashboard uses plain HTTP, so put it behind a TLS proxy or use a tunnel
  (ssh -L 8700:localhost:8700 HOST).

  Always set a token behind a proxy, even a local one. If the proxy authenticates users,
  name its user header with --user-header and have it send the token as
  Authorization: Bearer TOKEN. It must strip both headers from incoming requests.

  Without --write, all transactions are READ ONLY and reader privileges are enough
  (awa grants reader --to ROLE).";

#[derive(Debug, Args)]
pub(crate) struct Serve {
    /// Address to listen on.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8700")]
    pub(crate) listen: SocketAddr,
    /// Allow viewers to change jobs and limits, and to pause queues and schedules. Each change is logged.
    #[arg(long)]
    pub(crate) write: bool,
    /// Allowed host name, such as awa.example.org (repeatable). IP addresses and localhost are
    /// always allowed.
    #[arg(long = "host", value_name = "NAME")]
    pub(crate) hosts: Vec<String>,
    /// Header in which an authenticating proxy passes the user name.
    #[arg(long, value_name = "HEADER")]
    pub(crate) user_header: Option<String>,
    /// Hide the data of this job kind, such as args, errors, logs and results (repeatable).
    #[arg(long = "hide-args", value_name = "KIND")]
    pub(crate) hidden_kinds: Vec<String>,
    /// The retention to assume if none is stored.
    #[command(flatten)]
    pub(crate) retention: super::Retention,
}
