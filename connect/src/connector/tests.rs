use std::net::{IpAddr, TcpListener};
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio_postgres::NoTls;

use super::*;

/// Time limit of a test: one that waits longer has failed.
const PATIENCE: Duration = Duration::from_secs(60);

async fn refused(connector: &Connector) -> Error {
    let connected = timeout(PATIENCE, connector.connect()).await;
    connected.expect("nothing came of connecting within a minute").unwrap_err()
}

fn connector(text: &str) -> Connector {
    Connector::from_text(text).unwrap()
}

/// A listener whose connections are accepted by the system and never answered.
fn silent() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

#[tokio::test]
async fn an_error_names_the_server_and_never_the_password() {
    // Bound without listening, so that no other process can take the port meanwhile.
    let bound = tokio::net::TcpSocket::new_v4().unwrap();
    bound.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = bound.local_addr().unwrap().port();
    let url = format!("postgresql://ada:secret@127.0.0.1:{port}/app");
    let error = refused(&connector(&url)).await;
    assert!(error.is_connection(), "{error:?}");
    assert_eq!(error.to_string(), format!("connect to 127.0.0.1:{port} failed"));
    let said = format!("{error:#}");
    assert!(said.starts_with(&format!("{error}: error connecting to server: ")), "{said}");
    assert!(!format!("{error:?} {error}").contains("secret"), "{error:?}");
}

#[test]
fn a_text_that_is_malformed_is_no_error_of_the_connection() {
    let error = Connector::from_text("host=localhost prot=5432").err().unwrap();
    assert!(!error.is_connection(), "{error:?}");
    let expected = "the connection settings can't be used: there is no parameter `prot`";
    assert_eq!(format!("{error:#}"), expected);
}

/// H63: each server has its own time limit, and the error lists each.
#[tokio::test]
async fn a_server_that_never_answers_is_left_for_the_next() {
    let (_first, first) = silent();
    let (_second, second) = silent();
    let text = format!("host=127.0.0.1,127.0.0.1 port={first},{second} user=a connect_timeout=1");
    for mode in ["disable", "prefer"] {
        let error = refused(&connector(&format!("{text} sslmode={mode}"))).await;
        assert!(error.is_connection(), "{error:?}");
        let silence = "it did not answer within 1s";
        let expected = format!(
            "connect to 127.0.0.1:{first}, 127.0.0.1:{second} failed: \
             127.0.0.1:{first}: {silence}; 127.0.0.1:{second}: {silence}"
        );
        assert_eq!(format!("{error:#}"), expected);
    }
}

#[tokio::test]
async fn a_password_callback_has_a_limit_and_its_error_is_told() {
    let never = connector("host=/nowhere user=a connect_timeout=1")
        .with_password(std::future::pending::<Result<String, Error>>);
    let expected = "connect to /nowhere/.s.PGSQL.5432 failed: the password callback failed: ";
    assert_eq!(format!("{:#}", refused(&never).await), format!("{expected}it took more than 1s"));
    let failing = connector("host=/nowhere user=a")
        .with_password(|| async { Err::<String, _>("the metadata service is down") });
    let error = refused(&failing).await;
    assert_eq!(format!("{error:#}"), format!("{expected}the metadata service is down"));
    assert!(error.is_connection());
}

/// Limits at tokio-postgres's defaults, which would wait for hours, are replaced.
#[test]
fn a_callers_configuration_gets_the_limits_that_it_lacks() {
    let plan = |text: &str| Plan::of_config(&text.parse().unwrap(), dial(NoTls)).unwrap();
    let limits = |plan: &Plan| {
        let config = &plan.common;
        let interval = config.get_keepalives_interval().unwrap();
        let user_timeout = *config.get_tcp_user_timeout().unwrap();
        let seconds = [plan.limit, config.get_keepalives_idle(), interval, user_timeout];
        (seconds.map(|limit| limit.as_secs()), config.get_keepalives_retries())
    };
    assert_eq!(limits(&plan("host=a")), ([5, 5, 2, 10], Some(3)));
    let own = "host=a connect_timeout=1 keepalives_idle=2 keepalives_interval=3 \
               keepalives_retries=4 tcp_user_timeout=5000";
    assert_eq!(limits(&plan(own)), ([1, 2, 3, 5], Some(4)));
}

#[tokio::test]
async fn a_callers_configuration_is_kept_whole() {
    let text = "host=a,/run/pg port=1,2 user=u password=p dbname=d options=o application_name=n \
                sslmode=require channel_binding=disable keepalives=0 target_session_attrs=read-only";
    let config: Config = text.parse().unwrap();
    let plan = Plan::of_config(&config, dial(NoTls)).unwrap();
    assert_eq!(plan.wanted, Wanted::ReadOnly);
    let places: Vec<_> = plan.servers.iter().map(ToString::to_string).collect();
    assert_eq!(places, ["a:1", "/run/pg/.s.PGSQL.2"]);
    let targets = plan.targets(&plan.servers[1]).await.ok().unwrap();
    let [Target { config: attempt, modes, .. }] = targets.as_slice() else { panic!() };
    assert_eq!(modes, &[SslMode::Disable], "a Unix socket has no TLS");
    let of = |c: &Config| {
        let login = (c.get_user().map(str::to_owned), c.get_password().map(<[u8]>::to_vec));
        let names = [c.get_dbname(), c.get_options(), c.get_application_name()];
        (login, names.map(|n| n.map(str::to_owned)), c.get_channel_binding(), c.get_keepalives())
    };
    assert_eq!(of(attempt), of(&config));
}

/// With `hostaddr` the name isn't looked up, but a certificate is still checked for it.
#[tokio::test]
async fn a_given_address_keeps_its_name() {
    let plan = connector("host=db.invalid hostaddr=127.0.0.9").plan().unwrap();
    let targets = plan.targets(&plan.servers[0]).await.ok().unwrap();
    assert_eq!(targets[0].name, "db.invalid:5432 (127.0.0.9)");
    let config = &targets[0].config;
    assert_eq!(config.get_hosts(), [tokio_postgres::config::Host::Tcp("db.invalid".to_owned())]);
    assert_eq!(config.get_hostaddrs(), ["127.0.0.9".parse::<IpAddr>().unwrap()]);
}

/// An abandoned connection closes its socket at once, though an answer is due.
#[tokio::test]
async fn an_attempt_that_is_given_up_closes_its_socket() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let text = format!(
        "host=127.0.0.1 port={port} user=a sslmode=disable connect_timeout=1 \
         target_session_attrs=primary"
    );
    let server = tokio::spawn(async move {
        use tokio::io::AsyncWriteExt as _;
        let (mut socket, _) = listener.accept().await.unwrap();
        // AuthenticationOk and ReadyForQuery, and no answer ever after.
        socket.write_all(b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I").await.unwrap();
        let mut received = Vec::new();
        timeout(PATIENCE, socket.read_to_end(&mut received)).await.is_ok()
    });
    let error = refused(&connector(&text)).await;
    assert!(format!("{error:#}").ends_with("it did not answer within 1s"), "{error:#}");
    assert!(server.await.unwrap(), "the socket was left open");
}

#[cfg(not(feature = "tls"))]
#[tokio::test]
async fn without_tls_a_mode_that_needs_it_names_the_feature() {
    let error = Connector::from_text("host=a sslmode=require").unwrap_err();
    assert!(format!("{error:#}").contains("Cargo feature `tls`"), "{error:#}");
    Connector::from_text("host=a sslcrl=/x").unwrap_err();
    for (text, mode) in [
        ("host=192.0.2.1", SslMode::Prefer),
        ("host=192.0.2.1 sslmode=disable", SslMode::Disable),
        ("host=127.0.0.1", SslMode::Disable),
    ] {
        // Planning opens no connection.
        let plan = connector(text).plan().unwrap();
        assert_eq!(plan.targets(&plan.servers[0]).await.unwrap()[0].modes, [mode], "{text}");
    }
    for text in ["host=a sslmode=prefer", "host=/run/pg sslmode=require"] {
        Connector::from_text(text).unwrap();
    }
}
