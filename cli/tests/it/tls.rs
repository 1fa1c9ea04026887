//! TLS against real servers.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use awa_devpg::Server;
use awa_driver::{Connector, Error};

use crate::tls_common::{Authority, Pair, Scratch, self_signed, server};

const TRUST_TLS: &str = "hostssl all all 127.0.0.1/32 trust";
const TRUST_ALL: &str = "host all all 127.0.0.1/32 trust";

/// Names files that are not there, so that those in this account's `~/.postgresql` don't count.
fn text(server: &Server, more: &str) -> String {
    let port = server.port().unwrap();
    format!(
        "host=localhost hostaddr=127.0.0.1 port={port} user=postgres dbname=postgres password=x \
         sslrootcert=/nowhere sslcert=/nowhere {more}"
    )
}

/// Whether the connection that `text` makes is encrypted.
async fn encrypted(text: &str) -> Result<bool, Error> {
    let connecting = Connector::from_text(text)?;
    let connected = tokio::time::timeout(Duration::from_secs(60), connecting.connect()).await;
    let link = connected.expect("nothing came of connecting within a minute")?;
    let own = "select ssl from pg_stat_ssl where pid = pg_backend_pid()";
    Ok(link.query_one(own, &[]).await.unwrap().get(0))
}

async fn refusal(text: &str) -> String {
    match encrypted(text).await {
        Ok(encrypted) => panic!("connected (encrypted: {encrypted}): {text}"),
        Err(error) => format!("{error:#}"),
    }
}

#[tokio::test]
async fn a_server_that_requires_tls_gets_it() {
    let authority = Authority::new("authority");
    let server = server(Some(&authority.server("localhost")), TRUST_TLS, &[]);
    for mode in ["", "sslmode=allow", "sslmode=prefer", "sslmode=require"] {
        assert!(encrypted(&text(&server, mode)).await.unwrap(), "{mode}");
    }
    let refused = refusal(&text(&server, "sslmode=disable")).await;
    assert!(refused.contains("no pg_hba.conf entry"), "{refused}");
    let refused = refusal(&text(&server, "sslmode=verify-ca")).await;
    assert!(refused.contains("/nowhere does not exist"), "{refused}");
    let done = Command::new(env!("CARGO_BIN_EXE_awa"))
        .args(["migrate", "--database-url", &text(&server, "")])
        .output()
        .unwrap();
    assert!(done.status.success(), "{done:?}");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn certificates_are_checked_as_far_as_was_asked_for() {
    let (authority, other) = (Authority::new("authority"), Authority::new("other"));
    let scratch = Scratch::new();
    let known = scratch.file("known.crt", &authority.certificate());
    let other = scratch.file("other.crt", &other.certificate());
    let right = server(Some(&authority.server("localhost")), TRUST_ALL, &[]);
    let misnamed = server(Some(&authority.server("elsewhere")), TRUST_ALL, &[]);
    let tls12 = [("ssl_max_protocol_version", "TLSv1.2")];
    let old = server(Some(&authority.server("localhost")), TRUST_ALL, &tls12);
    for (server, mode, root, expected) in [
        (&right, "verify-full", &known, "encrypted"),
        (&old, "verify-full", &known, "encrypted"),
        (&right, "verify-ca", &other, "UnknownIssuer"),
        (&right, "require", &other, "UnknownIssuer"),
        (&right, "require", &other, "set `sslrootcert`"),
        // As with libpq: the handshake fails, and a connection without TLS will do.
        (&right, "prefer", &other, "plain"),
        (&misnamed, "verify-ca", &known, "encrypted"),
        (&misnamed, "verify-full", &known, "not valid for name"),
    ] {
        let found =
            match encrypted(&text(server, &format!("sslmode={mode} sslrootcert={root}"))).await {
                Ok(true) => "encrypted".to_owned(),
                Ok(false) => "plain".to_owned(),
                Err(error) => format!("{error:#}"),
            };
        assert!(found.contains(expected), "{mode}: {found}");
    }
}

/// PostgreSQL's manual shows how to make these, and OpenSSL accepts them.
#[tokio::test]
#[ignore = "large"]
async fn certificates_made_by_the_manual_will_do() {
    let scratch = Scratch::new();
    let own = self_signed("localhost");
    let manual = Pair {
        certificate: include_str!("../certificates/server.crt").to_owned(),
        key: include_str!("../certificates/server.key").to_owned(),
    };
    let other = scratch.file("other.crt", &Authority::new("root.example").certificate());
    let manual_root = include_str!("../certificates/root.crt");
    for (pair, root, version) in [
        (&own, own.certificate.as_str(), "TLSv1.3"),
        (&manual, manual_root, "TLSv1.3"),
        (&manual, manual_root, "TLSv1.2"),
    ] {
        let root = scratch.file("root.crt", root);
        let server = server(Some(pair), TRUST_ALL, &[("ssl_max_protocol_version", version)]);
        let text = |more: &str| text(&server, more);
        assert!(encrypted(&text("sslmode=require")).await.unwrap());
        let full = text(&format!("sslmode=verify-full sslrootcert={root}"));
        assert!(encrypted(&full).await.unwrap());
        let misnamed = refusal(&full.replace("host=localhost", "host=elsewhere")).await;
        assert!(misnamed.contains("not valid for name"), "{misnamed}");
        let unknown = refusal(&text(&format!("sslmode=verify-ca sslrootcert={other}"))).await;
        assert!(unknown.contains("invalid peer certificate"), "{unknown}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_server_without_tls_is_reached_where_that_is_allowed() {
    let without = server(None, TRUST_ALL, &[]);
    let pair = self_signed("localhost");
    let refusing = server(Some(&pair), "hostnossl all all 127.0.0.1/32 trust", &[]);
    for server in [&without, &refusing] {
        for mode in ["disable", "allow", "prefer"] {
            assert!(!encrypted(&text(server, &format!("sslmode={mode}"))).await.unwrap(), "{mode}");
        }
        refusal(&text(server, "sslmode=require")).await;
    }
}

fn set_mode(path: &str, mode: u32) {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_client_certificate_logs_in() {
    let authority = Authority::new("authority");
    let scratch = Scratch::new();
    let rules = "hostssl all all 127.0.0.1/32 cert";
    let root = scratch.file("root.crt", &authority.certificate());
    // The server's account must read it, too.
    set_mode(&root, 0o644);
    let settings = [("ssl_ca_file", root.as_str())];
    let server = server(Some(&authority.server("localhost")), rules, &settings);
    let Pair { certificate, key } = authority.client("postgres");
    let certificate = scratch.file("client.crt", &certificate);
    let key = scratch.file("client.key", &key);
    let with =
        |key: &str| text(&server, &format!("sslmode=require sslcert={certificate} sslkey={key}"));
    assert!(encrypted(&with(&key)).await.unwrap());
    assert!(refusal(&text(&server, "")).await.contains("certificate"));
    assert!(refusal(&with("/nowhere")).await.contains("/nowhere does not exist"));
    set_mode(&key, 0o644);
    assert!(refusal(&with(&key)).await.contains("other users have access to the key"));
}

/// H63: a silent first server keeps nobody from the second.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_silent_server_is_passed_over() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let server = server(Some(&self_signed("localhost")), TRUST_TLS, &[]);
    let ports = (silent.local_addr().unwrap().port(), server.port().unwrap());
    let text = format!(
        "host=127.0.0.1,127.0.0.1 port={},{} user=postgres sslrootcert=/nowhere sslcert=/nowhere \
         connect_timeout=1",
        ports.0, ports.1
    );
    assert!(encrypted(&text).await.unwrap());
}

/// A connector stands wherever a connection string does, and its callback is asked each time.
#[tokio::test]
#[ignore = "slow tier"]
async fn passwords_come_from_a_callback() {
    let rules = "hostssl all all 127.0.0.1/32 scram-sha-256";
    let server = server(Some(&self_signed("localhost")), rules, &[]);
    let mut own = awa::connect(server.url()).await.unwrap();
    own.batch_execute("alter role postgres password 'token 1'").await.unwrap();
    let asked = Arc::new(AtomicU32::new(0));
    let tokens = Arc::clone(&asked);
    let text = text(&server, "");
    let connector = Connector::from_text(&text).unwrap().with_password(move || {
        let token = format!("token {}", tokens.fetch_add(1, Ordering::Relaxed) + 1);
        async { Ok::<_, Error>(token) }
    });
    assert_eq!(awa::migrate(&connector, "awa").await.unwrap().from, None);
    own.batch_execute("alter role postgres password 'token 2'").await.unwrap();
    awa::Client::connect(connector.clone(), "awa").await.unwrap();
    let error = awa::connect(&connector).await.unwrap_err();
    assert!(format!("{error:#}").contains("password authentication failed"), "{error:#}");
    assert!(!format!("{error:?}").contains("token"), "{error:?}");
    assert_eq!(asked.load(Ordering::Relaxed), 3);
    assert_eq!(awa::migrate_on(&mut own, "awa").await.unwrap().applied, [0; 0]);
}
