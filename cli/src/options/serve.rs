//! Options of `awa serve`.

use std::net::SocketAddr;

use clap::Args;

pub(crate) const HELP: &str = "\
Access:
  The dashboard always needs a login. By default, it generates a token at each start and
  prints the address that signs in; on a loopback address, /metrics then needs no token.
  For a permanent token, set at least 16 characters in $AWA_PAGE_TOKEN; browsers are
  prompted for it once. The dashboard uses plain HTTP, so put it behind a TLS proxy or use
  a tunnel (ssh -L 8700:localhost:8700 HOST).

  If a proxy authenticates users, set $AWA_PAGE_TOKEN, name the proxy's user header with
  --user-header and have it send the token as Authorization: Bearer TOKEN. It must strip
  both headers from incoming requests.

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
