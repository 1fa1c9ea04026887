//! One connection through the proxy.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use socket2::SockRef;

use super::message::{Frame, History};
use super::trigger::{self, Rule, Trigger};
use super::{Direction, Flow, Target, lock};

/// Maximum number of bytes per read.
const CHUNK: usize = 64 * 1024;
/// Pause after which a blocked write checks whether the connection was closed: nothing else ends
/// the write when the client's side is to be reset.
const WRITE_PAUSE: Duration = Duration::from_millis(50);

pub(super) enum Socket {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl Socket {
    pub(super) fn connect(target: &Target) -> io::Result<Self> {
        match target {
            Target::Socket(path) => UnixStream::connect(path).map(Self::Unix),
            Target::Port(port) => TcpStream::connect((Ipv4Addr::LOCALHOST, *port)).map(Self::Tcp),
        }
    }

    fn prepare(&self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => {
                stream.set_nodelay(true)?;
                stream.set_write_timeout(Some(WRITE_PAUSE))
            }
            Self::Unix(stream) => stream.set_write_timeout(Some(WRITE_PAUSE)),
        }
    }

    fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => (&*stream).read(buffer),
            Self::Unix(stream) => (&*stream).read(buffer),
        }
    }

    fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => (&*stream).write(bytes),
            Self::Unix(stream) => (&*stream).write(bytes),
        }
    }

    /// Shuts the socket down. Errors are ignored: a closed socket needs no shutdown.
    fn shutdown(&self, how: Shutdown) {
        let _ = match self {
            Self::Tcp(stream) => stream.shutdown(how),
            Self::Unix(stream) => stream.shutdown(how),
        };
    }

    /// Ends reads and writes. With [`Flow::Reset`] the other side gets nothing until the socket is
    /// dropped, and then RST.
    pub(super) fn close(&self, flow: Flow) {
        match self {
            Self::Tcp(stream) if flow == Flow::Reset => {
                match SockRef::from(stream).set_linger(Some(Duration::ZERO)) {
                    Ok(()) => self.shutdown(Shutdown::Read),
                    Err(e) => {
                        eprintln!("awa-devpg: a connection is closed instead of reset: {e}");
                        self.shutdown(Shutdown::Both);
                    }
                }
            }
            Self::Tcp(_) | Self::Unix(_) => self.shutdown(Shutdown::Both),
        }
    }
}

pub(super) struct Connection {
    client: Socket,
    server: Socket,
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    /// Flows to the server and to the client. If one of them closes the connection, both do.
    flows: [Flow; 2],
    history: History,
}

impl Connection {
    pub(super) fn new(number: usize, client: Socket, server: Socket) -> io::Result<Arc<Self>> {
        client.prepare()?;
        server.prepare()?;
        let state = State { flows: [Flow::Pass; 2], history: History::new(number) };
        Ok(Arc::new(Self { client, server, state: Mutex::new(state), changed: Condvar::new() }))
    }

    /// Changes the flow of one direction. A closed connection stays closed.
    pub(super) fn set(&self, direction: Direction, flow: Flow) {
        let mut state = lock(&self.state);
        if state.flows[0].closes() {
            return;
        }
        if flow.closes() {
            state.flows = [flow; 2];
            self.client.close(flow);
            self.server.close(Flow::Cut);
        } else {
            state.flows[direction as usize] = flow;
        }
        self.changed.notify_all();
    }

    /// Waits for as long as the direction's flow is one of `flows`, and returns the flow after that.
    fn wait_while(&self, direction: Direction, flows: &[Flow]) -> Flow {
        let state = lock(&self.state);
        let waiting = |state: &mut State| flows.contains(&state.flows[direction as usize]);
        let state = self.changed.wait_while(state, waiting);
        state.unwrap_or_else(PoisonError::into_inner).flows[direction as usize]
    }

    fn is_closed(&self) -> bool {
        lock(&self.state).flows[0].closes()
    }

    /// Forwards one direction until its sender or the proxy ends it.
    pub(super) fn forward(&self, direction: Direction, rules: &Mutex<Vec<Rule>>) {
        let sender = match direction {
            Direction::ToServer => &self.client,
            Direction::ToClient => &self.server,
        };
        let mut messages = Messages { tagged: direction == Direction::ToClient, bytes: Vec::new() };
        let mut chunk = vec![0; CHUNK];
        while !self.wait_while(direction, &[Flow::Stall]).closes() {
            match sender.read(&mut chunk) {
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                // A connection that was reset has ended, too.
                Ok(0) | Err(_) => break,
                Ok(count) => {
                    messages.bytes.extend_from_slice(&chunk[..count]);
                    if !self.deliver(direction, &mut messages, rules) {
                        return;
                    }
                }
            }
        }
        if self.wait_while(direction, &[Flow::Stall, Flow::Swallow]).closes() {
            return;
        }
        match direction {
            // The server may still answer.
            Direction::ToServer => self.server.shutdown(Shutdown::Write),
            Direction::ToClient => self.set(direction, Flow::Cut),
        }
    }

    /// Handles all complete messages; false if the connection was closed.
    fn deliver(
        &self,
        direction: Direction,
        messages: &mut Messages,
        rules: &Mutex<Vec<Rule>>,
    ) -> bool {
        let bytes = &messages.bytes;
        // Messages from `sent` to `next` pass, and are written together.
        let (mut sent, mut next) = (0, 0);
        while let Some(frame) = Frame::read(&bytes[next..], messages.tagged) {
            let message = &bytes[next..next + frame.length];
            if frame.asks_for_encryption(message) {
                self.refuse_encryption();
                next += frame.length;
                sent = next;
                continue;
            }
            let (mut flow, trigger) = self.decide(direction, frame.tag, frame.body(message), rules);
            let is_reported = trigger.is_some();
            let end = if flow == Flow::Pass { next + frame.length } else { next };
            if flow != Flow::Pass || is_reported {
                self.write(direction, &bytes[sent..end]);
                sent = end;
            }
            if flow.closes() {
                self.set(direction, flow);
            }
            if let Some(trigger) = trigger {
                trigger.fire();
            }
            if flow == Flow::Stall {
                flow = self.wait_while(direction, &[Flow::Stall]);
                if !is_reported {
                    // The rules have not seen it yet.
                    continue;
                }
            }
            messages.tagged = true;
            next += frame.length;
            match flow {
                Flow::Pass | Flow::Stall => {}
                Flow::Swallow => sent = next,
                Flow::Cut | Flow::Reset => return false,
            }
        }
        self.write(direction, &bytes[sent..next]);
        messages.bytes.drain(..next);
        true
    }

    /// Decides whether a message passes, by the direction's flow and the rules. A rule changes the flow.
    fn decide(
        &self,
        direction: Direction,
        tag: u8,
        body: &[u8],
        rules: &Mutex<Vec<Rule>>,
    ) -> (Flow, Option<Trigger>) {
        let mut state = lock(&self.state);
        let State { flows, history } = &mut *state;
        let flow = &mut flows[direction as usize];
        if *flow == Flow::Stall || flow.closes() {
            return (*flow, None);
        }
        let swallowed = *flow == Flow::Swallow;
        let found = match direction {
            Direction::ToServer => {
                trigger::find(rules, direction, &history.sent(tag, body, swallowed))
            }
            Direction::ToClient => {
                let message = history.received(tag, body, swallowed);
                let found = trigger::find(rules, direction, &message);
                history.finish(tag, body);
                found
            }
        };
        let Some((new, trigger)) = found else { return (*flow, None) };
        if !new.closes() {
            *flow = new;
        }
        (new, Some(trigger))
    }

    /// Answers a request for TLS with "no", if both directions let that through.
    fn refuse_encryption(&self) {
        let passes = |direction| self.wait_while(direction, &[Flow::Stall]) == Flow::Pass;
        if passes(Direction::ToServer) && passes(Direction::ToClient) {
            self.write(Direction::ToClient, b"N");
        }
    }

    /// Writes to the receiver. Errors are ignored: the other direction notices that the receiver has gone.
    fn write(&self, direction: Direction, mut bytes: &[u8]) {
        let receiver = match direction {
            Direction::ToServer => &self.server,
            Direction::ToClient => &self.client,
        };
        while !bytes.is_empty() {
            match receiver.write(bytes) {
                Ok(count) => bytes = &bytes[count..],
                Err(e) => match e.kind() {
                    ErrorKind::Interrupted => {}
                    ErrorKind::WouldBlock | ErrorKind::TimedOut if !self.is_closed() => {}
                    _ => return,
                },
            }
        }
    }
}

/// Messages that were read and not yet handled; the last may be incomplete.
struct Messages {
    bytes: Vec<u8>,
    /// A client's first message has no tag.
    tagged: bool,
}
