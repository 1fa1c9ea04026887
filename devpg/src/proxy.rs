//! A TCP proxy that stalls, swallows and cuts connections to a server, at chosen messages.
//!
//! The proxy listens on a free port of 127.0.0.1, forwards to a private server's Unix socket, and
//! understands PostgreSQL's messages, so that a fault can be placed between any two of them. A
//! [`Flow`] is the treatment of messages in one [`Direction`] of a connection: [`Proxy::set`]
//! changes it at once, and [`Proxy::on`] at a certain message.
//!
//! A commit that succeeds, and whose answer never arrives:
//!
//! ```no_run
//! use awa_devpg::proxy::{Direction, Flow, Proxy};
//! use awa_devpg::{Options, Server};
//! use std::time::Duration;
//!
//! let server = Server::acquire(&Options { ignore_database_url: true, ..Options::default() })?;
//! let proxy = Proxy::to(&server)?;
//! let unheard = proxy.on(Direction::ToClient, |m| m.completes("COMMIT"), Flow::Cut);
//! // Here the client connects to `proxy.url()`, commits, and gets an error.
//! assert!(unheard.wait(Duration::from_secs(60)), "no COMMIT was answered");
//! # Ok::<(), awa_devpg::DevPgError>(())
//! ```
//!
//! A statement outside an explicit transaction is answered before it commits. Two rules let nothing of the
//! answer through, and close the connection when the server has committed:
//!
//! ```no_run
//! # use awa_devpg::proxy::{Direction::ToClient, Flow, Proxy};
//! # fn f(proxy: &Proxy) {
//! proxy.on(ToClient, |m| m.transaction_ran("insert into t"), Flow::Swallow);
//! let unheard = proxy.on(ToClient, |m| m.is_swallowed() && m.ends_transaction(), Flow::Cut);
//! # }
//! ```
//!
//! Everything that a client sends after a certain statement is lost, that statement included:
//!
//! ```no_run
//! # use awa_devpg::proxy::{Direction::ToServer, Flow, Proxy};
//! # fn f(proxy: &Proxy) {
//! proxy.on(ToServer, |m| m.sql().contains("insert into t"), Flow::Swallow);
//! # }
//! ```
//!
//! A network that has fallen silent, for open connections and for new ones:
//!
//! ```no_run
//! # use awa_devpg::proxy::{Connections, Direction, Flow, Proxy};
//! # fn f(proxy: &Proxy) {
//! proxy.set(Connections::All, Direction::ToServer, Flow::Swallow);
//! proxy.set(Connections::All, Direction::ToClient, Flow::Swallow);
//! # }
//! ```
//!
//! No TLS: a client that asks for it is told that there is none. The proxy runs on its own threads;
//! of its functions only [`Trigger::wait`] blocks.

mod connection;
mod message;
mod trigger;

use std::io;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::{self, JoinHandle};

use crate::{DevPgError, PgBouncer, Server};
use connection::{Connection, Socket};
pub use message::Message;
use trigger::Rule;
pub use trigger::Trigger;

/// One of the two directions of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// From the client to the server.
    ToServer,
    /// From the server to the client.
    ToClient,
}

/// Treatment of the messages of one direction of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flow {
    /// Messages are forwarded. So is the end of the connection.
    Pass,
    /// Messages are no longer read: the buffers of the operating system fill, and then the sender
    /// can't write. After a change to [`Flow::Pass`] everything arrives.
    Stall,
    /// Messages are read, which acknowledges them, and dropped. The receiver doesn't learn that the sender
    /// has closed the connection. After a change to [`Flow::Pass`] it gets the messages that follow.
    Swallow,
    /// The connection is closed on both sides. A new one is accepted and closed.
    Cut,
    /// As [`Flow::Cut`], but the client's side is reset (RST).
    Reset,
}

impl Flow {
    fn closes(self) -> bool {
        match self {
            Self::Cut | Self::Reset => true,
            Self::Pass | Self::Stall | Self::Swallow => false,
        }
    }
}

/// The connections that [`Proxy::set`] changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connections {
    /// Open connections.
    Open,
    /// Future connections.
    New,
    /// Both.
    All,
}

/// A proxy in front of a server. Dropping it closes its port and all its connections.
pub struct Proxy {
    shared: Arc<Shared>,
    port: u16,
    acceptor: Option<JoinHandle<()>>,
}

struct Shared {
    plan: Mutex<Plan>,
    rules: Mutex<Vec<Rule>>,
}

struct Plan {
    target: Target,
    /// Flows of new connections: to the server, to the client.
    flows: [Flow; 2],
    connections: Vec<Weak<Connection>>,
    /// The proxy is being dropped.
    ended: bool,
}

#[derive(Clone)]
enum Target {
    Socket(PathBuf),
    Port(u16),
}

impl Target {
    fn of(server: &Server) -> Result<Self, DevPgError> {
        Ok(Self::Socket(server.as_private("forward to")?.socket.clone()))
    }
}

impl Proxy {
    /// Starts a proxy in front of a private server. Each direction passes everything at first.
    ///
    /// # Errors
    ///
    /// [`DevPgError::Control`] when the server isn't private, [`DevPgError::Port`] when there is no port.
    pub fn to(server: &Server) -> Result<Self, DevPgError> {
        Self::start(Target::of(server)?)
    }

    /// Starts a proxy in front of a PgBouncer.
    ///
    /// # Errors
    ///
    /// [`DevPgError::Port`] when there is no port to listen on.
    pub fn to_pooler(pooler: &PgBouncer) -> Result<Self, DevPgError> {
        Self::start(Target::Socket(pooler.socket()))
    }

    /// Starts a proxy in front of any other program that speaks PostgreSQL's protocol on a port of
    /// 127.0.0.1, such as another proxy.
    ///
    /// # Errors
    ///
    /// [`DevPgError::Port`] when there is no port to listen on.
    pub fn to_port(port: u16) -> Result<Self, DevPgError> {
        Self::start(Target::Port(port))
    }

    fn start(target: Target) -> Result<Self, DevPgError> {
        let listen = || {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            let port = listener.local_addr()?.port();
            Ok((listener, port))
        };
        let (listener, port) = listen().map_err(|source| DevPgError::Port { source })?;
        let plan = Plan { target, flows: [Flow::Pass; 2], connections: Vec::new(), ended: false };
        let shared = Arc::new(Shared { plan: Mutex::new(plan), rules: Mutex::default() });
        let accepting = Arc::clone(&shared);
        let acceptor = thread::spawn(move || accept(&listener, &accepting));
        Ok(Self { shared, port, acceptor: Some(acceptor) })
    }

    /// The port of 127.0.0.1 that it listens on.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Connection string for the proxy, as a private server's superuser:
    /// `host=127.0.0.1 port=... user=postgres dbname=postgres`.
    #[must_use]
    pub fn url(&self) -> String {
        crate::server::url(&Ipv4Addr::LOCALHOST.to_string(), self.port)
    }

    /// Forwards new connections to another private server, as when a name or an address moves in a
    /// failover. Open ones stay where they are.
    ///
    /// # Errors
    ///
    /// [`DevPgError::Control`] when the server isn't private.
    pub fn redirect(&self, server: &Server) -> Result<(), DevPgError> {
        lock(&self.shared.plan).target = Target::of(server)?;
        Ok(())
    }

    /// Changes the treatment of messages from now on. A message that is already being forwarded
    /// still arrives.
    pub fn set(&self, connections: Connections, direction: Direction, flow: Flow) {
        let mut plan = lock(&self.shared.plan);
        let (open, new) = match connections {
            Connections::Open => (true, false),
            Connections::New => (false, true),
            Connections::All => (true, true),
        };
        if new {
            plan.flows[direction as usize] = flow;
        }
        if open {
            plan.open().for_each(|connection| connection.set(direction, flow));
        }
    }

    /// Sets the [`Flow`] of one direction of a connection when a message matches: for this message
    /// and all later ones in that direction. Earlier messages are delivered first. This happens
    /// once, with the first message that matches on any connection.
    ///
    /// The rules see each message that isn't stalled, swallowed ones too. Of several that match a message,
    /// the one that was added first is used. With [`Flow::Pass`] a rule only reports that a message has
    /// been forwarded. `matches` must not call the proxy.
    pub fn on(
        &self,
        direction: Direction,
        matches: impl FnMut(&Message<'_>) -> bool + Send + 'static,
        flow: Flow,
    ) -> Trigger {
        self.add(Rule::new(direction, Box::new(matches), flow, true))
    }

    /// As [`Proxy::on`], for each message that matches, until the proxy is dropped.
    pub fn on_each(
        &self,
        direction: Direction,
        matches: impl FnMut(&Message<'_>) -> bool + Send + 'static,
        flow: Flow,
    ) -> Trigger {
        self.add(Rule::new(direction, Box::new(matches), flow, false))
    }

    /// Calls `observer` before each message is forwarded. It is a rule that never matches, so no message
    /// on any connection passes until it returns.
    pub fn observe(
        &self,
        direction: Direction,
        mut observer: impl FnMut(&Message<'_>) + Send + 'static,
    ) {
        let never = move |message: &Message<'_>| {
            observer(message);
            false
        };
        self.on_each(direction, never, Flow::Pass);
    }

    fn add(&self, rule: Rule) -> Trigger {
        let trigger = rule.trigger.clone();
        lock(&self.shared.rules).push(rule);
        trigger
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let mut plan = lock(&self.shared.plan);
        plan.ended = true;
        plan.open().for_each(|connection| connection.set(Direction::ToServer, Flow::Cut));
        drop(plan);
        // Wakes the acceptor. If this fails, the acceptor has ended.
        let woken = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port));
        if let (Ok(_), Some(acceptor)) = (woken, self.acceptor.take()) {
            // Errors are ignored: the acceptor has printed its panic, if any.
            let _ = acceptor.join();
        }
    }
}

impl Plan {
    fn open(&self) -> impl Iterator<Item = Arc<Connection>> {
        self.connections.iter().filter_map(Weak::upgrade)
    }
}

fn accept(listener: &TcpListener, shared: &Arc<Shared>) {
    for (number, client) in listener.incoming().enumerate() {
        if lock(&shared.plan).ended {
            return;
        }
        match client {
            Ok(client) => {
                let shared = Arc::clone(shared);
                thread::spawn(move || serve(&shared, number, client));
            }
            // The client has gone already.
            Err(e) if e.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(e) => {
                eprintln!("awa-devpg: the proxy accepts no more connections: {e}");
                return;
            }
        }
    }
}

/// Forwards one connection until it ends.
fn serve(shared: &Shared, number: usize, client: TcpStream) {
    let client = Socket::Tcp(client);
    let (target, flows) = {
        let plan = lock(&shared.plan);
        (plan.target.clone(), plan.flows)
    };
    if let Some(flow) = flows.into_iter().find(|flow| flow.closes()) {
        client.close(flow);
        return;
    }
    // If the server doesn't accept connections, the client's is closed.
    let Ok(server) = Socket::connect(&target) else { return };
    let Ok(connection) = Connection::new(number, client, server) else { return };
    {
        let mut plan = lock(&shared.plan);
        // The flows may have changed meanwhile.
        let flows = if plan.ended { [Flow::Cut; 2] } else { plan.flows };
        connection.set(Direction::ToServer, flows[0]);
        connection.set(Direction::ToClient, flows[1]);
        plan.connections.retain(|other| other.strong_count() > 0);
        plan.connections.push(Arc::downgrade(&connection));
    }
    thread::scope(|scope| {
        scope.spawn(|| connection.forward(Direction::ToClient, &shared.rules));
        connection.forward(Direction::ToServer, &shared.rules);
    });
}

/// Locks a mutex, also after a rule has panicked: the panic was printed, and the data is consistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
