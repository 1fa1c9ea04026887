//! Tests frozen and killed servers, and standbys.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use awa_devpg::{Options, Server};

use crate::common::{
    Holder, Scratch, ask, assert_gone, children, directory_of, program, signal, state, try_to_ask,
    until_blocking,
};

fn private(options: Options) -> Server {
    Server::acquire(&Options { ignore_database_url: true, ..options }).unwrap()
}

fn postmaster_in(directory: &Path) -> u32 {
    let lock_file = fs::read_to_string(directory.join("data/postmaster.pid")).unwrap();
    lock_file.lines().next().unwrap().parse().unwrap()
}

/// The postmaster and its children.
fn members(server: &Server) -> Vec<u32> {
    let postmaster = server.pid().unwrap();
    let mut members = children(postmaster);
    assert!(members.len() >= 3, "{members:?}");
    members.push(postmaster);
    members
}

#[test]
#[ignore = "slow tier"]
fn a_frozen_server_accepts_connections_and_answers_when_it_is_thawed() {
    let server = private(Options { tcp: true, ..Options::default() });
    server.freeze().unwrap();
    for pid in members(&server) {
        assert_eq!(state(pid), Some('T'), "{pid}");
    }
    let mut stream = TcpStream::connect(("127.0.0.1", server.port().unwrap())).unwrap();
    // Asks whether the server has TLS: one letter is the answer.
    stream.write_all(&[0, 0, 0, 8, 4, 210, 22, 47]).unwrap();
    stream.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let silence = stream.read(&mut [0]).unwrap_err();
    assert!(matches!(silence.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{silence}");
    server.thaw().unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let mut answer = [0];
    stream.read_exact(&mut answer).unwrap();
    assert_eq!(&answer, b"N");
    assert_eq!(ask(server.url(), "select 1"), "1");
    server.thaw().unwrap();
}

/// A frozen server reacts to the first signal of a stop, so it neither has to be killed nor leaves children behind.
#[test]
#[ignore = "slow tier"]
fn a_frozen_server_is_stopped_as_any_other() {
    let server = private(Options::default());
    server.freeze().unwrap();
    let members = members(&server);
    let directory = directory_of(server.url());
    let mut log = fs::File::open(directory.join("log")).unwrap();
    server.stop().unwrap();
    assert!(!directory.exists());
    assert!(members.into_iter().all(|pid| state(pid).is_none()));
    let mut said = String::new();
    log.read_to_string(&mut said).unwrap();
    assert!(said.contains("database system is shut down"), "{said}");
    assert!(!said.contains("immediate shutdown"), "{said}");
}

#[test]
#[ignore = "slow tier"]
fn a_frozen_server_is_gone_when_its_owner_is_killed() {
    let scratch = Scratch::new();
    let mut holder = Holder::start(&mut program(&scratch));
    let directory = holder.directory();
    let postmaster = postmaster_in(&directory);
    signal("STOP", postmaster.into());
    let children = children(postmaster);
    assert!(children.len() >= 3);
    children.iter().for_each(|pid| signal("STOP", (*pid).into()));
    holder.child.kill().unwrap();
    holder.child.wait().unwrap();
    assert_gone(&directory);
    until_blocking("its children end", || children.iter().all(|pid| state(*pid).is_none()));
}

#[test]
#[ignore = "slow tier"]
fn a_killed_server_is_gone_at_once_and_its_directory_in_the_end() {
    let server = private(Options { tcp: true, ..Options::default() });
    let directory = directory_of(server.url());
    let mut stream = TcpStream::connect(("127.0.0.1", server.port().unwrap())).unwrap();
    let members = members(&server);
    server.kill().unwrap();
    assert!(members.into_iter().all(|pid| state(pid).is_none()));
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    // A reset connection is closed, too.
    let read = stream.read(&mut [0]).map_err(|e| e.kind());
    assert!(matches!(read, Ok(0) | Err(ErrorKind::ConnectionReset)), "{read:?}");
    assert!(try_to_ask(server.url(), "select 1").is_err());
    let refused = [server.kill(), server.freeze()].map(|result| result.unwrap_err().to_string());
    assert!(refused.iter().all(|text| text.contains("it has ended")), "{refused:?}");
    assert!(directory.join("data/PG_VERSION").exists());
    server.stop().unwrap();
    assert_gone(&directory);
}

/// SIGKILL ends a server that ignores other signals, and goes to its children, too.
#[test]
#[ignore = "slow tier"]
fn a_server_that_ignores_signals_is_killed_with_its_children() {
    let scratch = Scratch::new();
    // A signal that is ignored stays so in the program that follows.
    let text = "[ \"$1\" != --version ] || exec echo 'postgres (PostgreSQL) 98.0'\n\
         trap '' INT QUIT\n\
         sleep 600 &\n\
         printf '%s\\n\\n\\n\\n\\n\\n\\nready\\n' $$ >\"$2/postmaster.pid\"\n\
         exec sleep 600";
    let dir = scratch.script("fake", "postgres", text);
    scratch.script("fake", "initdb", "mkdir \"$2\"");
    let mut command = program(&scratch);
    command.env("PATH", format!("{}:/usr/bin:/bin", dir.display()));
    let holder = Holder::start(&mut command);
    let directory = holder.directory();
    let postmaster = postmaster_in(&directory);
    let child = children(postmaster)[0];
    holder.finish();
    assert!(!directory.exists());
    assert_eq!((state(postmaster), state(child)), (None, None));
}

#[test]
#[ignore = "slow tier"]
fn a_standby_follows_and_a_promoted_one_has_every_commit() {
    let settings = vec![("synchronous_standby_names".to_owned(), "*".to_owned())];
    let primary = private(Options { settings, ..Options::default() });
    let standby = primary.standby(&Options { tcp: true, ..Options::default() }).unwrap();
    let by_tcp = standby.tcp_url().unwrap();
    assert_eq!(ask(&by_tcp, "select pg_is_in_recovery()"), "t");
    ask(primary.url(), "create table t as select 1 as a");
    assert!(try_to_ask(&by_tcp, "create table u ()").is_err(), "it is read-only");
    until_blocking("the standby shows it", || try_to_ask(&by_tcp, "select a from t").is_ok());
    for a in 2..=50 {
        ask(primary.url(), &format!("insert into t values ({a})"));
    }
    primary.freeze().unwrap();
    standby.promote().unwrap();
    assert_eq!(ask(&by_tcp, "insert into t values (51); select count(*) from t"), "51");

    // The old primary doesn't know of the promotion.
    primary.thaw().unwrap();
    assert_eq!(ask(primary.url(), "select pg_is_in_recovery()"), "f");
    assert_eq!(ask(primary.url(), "select count(*) from t"), "50");
    let timeline = "select split_part(pg_walfile_name(pg_current_wal_lsn()), '0000000', 2)";
    assert_ne!(ask(&by_tcp, timeline), ask(primary.url(), timeline));
    let again = standby.promote().unwrap_err().to_string();
    assert!(again.contains("recovery is not in progress"), "{again}");

    let directories = [&primary, &standby].map(|server| directory_of(server.url()));
    drop((primary, standby));
    directories.iter().for_each(|directory| assert_gone(directory));
}

#[test]
#[ignore = "slow tier"]
fn a_standby_outlives_a_killed_primary() {
    let primary = private(Options::default());
    ask(primary.url(), "create table t as select 7 as a");
    let standby = primary.standby(&Options::default()).unwrap();
    assert_eq!(ask(standby.url(), "select status from pg_stat_wal_receiver"), "streaming");
    assert_eq!(ask(standby.url(), "select a from t"), "7");
    primary.freeze().unwrap();
    primary.kill().unwrap();
    assert_eq!(ask(standby.url(), "select a from t"), "7");
    standby.promote().unwrap();
    ask(standby.url(), "insert into t values (8)");
    let refused = primary.standby(&Options::default()).unwrap_err().to_string();
    assert!(refused.contains("can't start a standby of the PostgreSQL server"), "{refused}");
}

/// Tests every version that can be downloaded.
#[test]
#[ignore = "downloads 12 MB for each of five versions"]
fn every_version_can_be_frozen_killed_and_followed() {
    for version in awa_devpg::OLDEST_MAJOR..=awa_devpg::NEWEST_MAJOR {
        let options =
            Options { version: Some(version), ignore_installed: true, ..Options::default() };
        let primary = private(options);
        let standby = primary.standby(&Options::default()).unwrap();
        assert_eq!(standby.version(), primary.version());
        primary.freeze().unwrap();
        standby.promote().unwrap();
        primary.kill().unwrap();
        assert_eq!(ask(standby.url(), "create table t as select 1 as a; select a from t"), "1");
    }
}
