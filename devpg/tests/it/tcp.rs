//! Tests private servers that listen on a port, and files that are written before a server starts.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::thread;

use awa_devpg::{DevPgError, Options, Server};

use crate::common::{ask, assert_gone, directory_of, try_to_ask};

fn pair(name: &str, value: &str) -> (String, String) {
    (name.to_owned(), value.to_owned())
}

#[test]
#[ignore = "slow tier"]
fn servers_that_start_at_once_listen_on_ports_of_their_own() {
    let threads: Vec<_> = (0..3)
        .map(|_| {
            thread::spawn(|| Server::acquire(&Options { tcp: true, ..Options::default() }).unwrap())
        })
        .collect();
    let servers: Vec<_> = threads.into_iter().map(|thread| thread.join().unwrap()).collect();
    for server in &servers {
        let by_tcp = server.tcp_url().unwrap();
        assert!(by_tcp.starts_with("host=127.0.0.1 "), "{by_tcp}");
        assert_eq!(ask(&by_tcp, "show port"), server.port().unwrap().to_string());
        let data_dir = server.data_dir().unwrap().to_str().unwrap();
        assert_eq!(ask(&by_tcp, "show data_directory"), data_dir, "another test's server");
        assert_eq!(ask(server.url(), "show data_directory"), data_dir);
    }
    let ports: BTreeSet<_> = servers.iter().map(|server| server.port().unwrap()).collect();
    assert_eq!(ports.len(), servers.len());
    for server in servers {
        let directory = directory_of(server.url());
        drop(server);
        assert_gone(&directory);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_server_listens_on_no_port_unless_asked_to() {
    let options = Options { ignore_database_url: true, ..Options::default() };
    let server = Server::acquire(&options).unwrap();
    assert_eq!((server.port(), server.tcp_url()), (None, None));
    assert_eq!(ask(server.url(), "show listen_addresses"), "");
}

#[test]
#[ignore = "slow tier"]
fn files_are_there_before_the_server_starts() {
    let text = "it's \"odd\" \\n $HOME `id` %s\n\n";
    let rules = "local all all trust\nhost all all 127.0.0.1/32 reject\n";
    let files = vec![pair("pg_hba.conf", rules), pair("some.txt", text)];
    let server = Server::acquire(&Options { tcp: true, files, ..Options::default() }).unwrap();
    let refusal = try_to_ask(&server.tcp_url().unwrap(), "select 1").unwrap_err();
    assert!(format!("{refusal:?}").contains("pg_hba.conf rejects connection"), "{refusal:?}");
    assert_eq!(ask(server.url(), "select 1"), "1");

    let data_dir = server.data_dir().unwrap();
    assert_eq!(fs::read_to_string(data_dir.join("some.txt")).unwrap(), text);
    for name in ["pg_hba.conf", "some.txt"] {
        let metadata = fs::metadata(data_dir.join(name)).unwrap();
        assert_eq!(metadata.mode() & 0o777, 0o600, "{name}");
        assert_eq!(metadata.uid(), fs::metadata(data_dir).unwrap().uid(), "{name}");
    }
}

#[test]
#[ignore = "slow tier"]
fn files_that_cannot_be_written_are_refused() {
    let refusal = |name: &str, content: &str| {
        let files = vec![pair(name, content)];
        match Server::acquire(&Options { files, ..Options::default() }).unwrap_err() {
            DevPgError::File { reason, .. } => reason,
            other => panic!("{other}"),
        }
    };
    for name in ["", "..", "../log", "/etc/passwd", "base/1", "a\0"] {
        assert!(refusal(name, "x").contains("no slash"), "{name:?}");
    }
    assert!(refusal("a", "\0").contains("NUL"));
    assert!(refusal("a", &"x".repeat(200_000)).contains("100 KiB"));
    // A directory has that name: this shows only when the file is written.
    let options = Options { files: vec![pair("base", "x")], ..Options::default() };
    assert!(matches!(Server::acquire(&options), Err(DevPgError::Init { .. })));
}
