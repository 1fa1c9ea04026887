//! Serves the operator's page: `awa serve`.

use std::convert::Infallible;
use std::env::VarError;
use std::future::pending;
use std::net::SocketAddr;
use std::process::ExitCode;

use awa::tokio_postgres::Config;
use awa::tokio_postgres::config::Host;
use awa_page::{Login, OpenMetrics, Settings};
use axum::Extension;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use super::actions::warn_of_mistyped_kinds;
use super::{Done, Invocation};
use crate::options::serve::Serve;
use crate::output::Failed;

/// The variable that holds the token. A command line can be seen by other users of the machine.
const TOKEN: &str = "AWA_PAGE_TOKEN";
/// Shorter tokens could be guessed.
const TOKEN_LEN_MIN: usize = 16;

/// Serves the page until the process is told to end.
pub(super) async fn serve(invocation: &Invocation, options: Serve) -> Done {
    let token = match std::env::var(TOKEN) {
        Ok(token) => Some(token),
        Err(VarError::NotPresent) => None,
        Err(VarError::NotUnicode(_)) => {
            return Err(Failed::input(format!("${TOKEN} is not valid UTF-8: set another token")));
        }
    };
    let generated = token.is_none().then(awa_page::generated_token);
    let login = login(&options, token)?;
    let client = if invocation.list.is_empty() { Some(invocation.client().await?) } else { None };
    let listener = TcpListener::bind(options.listen).await;
    let listener =
        listener.map_err(|error| Failed::other(&format!("listen on {}", options.listen), error))?;
    let address = listener.local_addr().map_err(|error| Failed::other("listen", error))?;
    let settings = Settings {
        place: if client.is_some() {
            name(&invocation.url(), &invocation.schema)
        } else {
            String::new()
        },
        login,
        hosts: options.hosts,
        may_write: options.write,
        hidden_kinds: options.hidden_kinds.clone(),
        failed_retention: options.retention.failed(),
        dead_letter_retention: options.retention.dead_letter(),
    };
    let rights = if options.write { "read-write" } else { "read-only" };
    let hidden = match settings.hidden_kinds.as_slice() {
        [] => String::new(),
        kinds => format!("; args and errors of {kinds:?} are hidden"),
    };
    let url = format!("http://{address}/");
    let mut text = format!("Dashboard listening at {url} ({rights}{hidden}).");
    let mut value = json!({ "url": url, "write": options.write });
    if let Some(token) = generated {
        let sign_in_url = format!("{url}sign-in?token={token}");
        text += &format!("\nSign in at {sign_in_url}");
        value["sign_in_url"] = json!(sign_in_url);
        value["token"] = json!(token);
    }
    invocation.say(&text, &value)?;
    let mut router = match client.clone() {
        Some(client) => awa_page::router(client, settings),
        None => awa_page::router_for(&invocation.installations()?, &settings),
    };
    if has_open_metrics(address, generated) {
        router = router.layer(Extension(OpenMetrics));
    }
    let served = axum::serve(listener, router);
    let mut sigterm = signal(SignalKind::terminate())
        .map_err(|error| Failed::other("listen for signals", error))?;
    let check_kinds = async {
        if let Some(client) = &client {
            warn_of_mistyped_kinds(invocation, client, "--hide-args", &options.hidden_kinds).await;
        }
        pending::<Infallible>().await
    };
    // Pages that are open would keep the server from ending by itself.
    tokio::select! {
        ended = async { served.await } => ended.map_err(|error| Failed::other("serve the dashboard", error))?,
        never = check_kinds => match never {},
        _ = sigterm.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    Ok(ExitCode::SUCCESS)
}

/// The login that the options ask for.
///
/// # Errors
/// The token is too short, or a proxy has none to identify itself with.
fn login(options: &Serve, token: Option<String>) -> Result<Login, Failed> {
    match (token, options.user_header.clone()) {
        (Some(token), _) if token.len() < TOKEN_LEN_MIN => Err(Failed::input(format!(
            "${TOKEN} is too short: use at least {TOKEN_LEN_MIN} characters"
        ))),
        (Some(token), Some(name)) => Ok(Login::Header { name, token: Some(token) }),
        (Some(token), None) => Ok(Login::Token(token)),
        (None, Some(name)) => Err(Failed::input(format!(
            "anyone who can reach {} could send the header {name}: also set a token in ${TOKEN}, and have the proxy send it as Authorization: Bearer TOKEN",
            options.listen
        ))),
        (None, None) => Ok(Login::Token(awa_page::generated_token().to_owned())),
    }
}

/// A scraper cannot know a generated token, and the metrics have no job's data.
const fn has_open_metrics(address: SocketAddr, generated: Option<&str>) -> bool {
    generated.is_some() && address.ip().is_loopback()
}

/// Names the installation: its database, server and schema, as far as the connection string has them.
fn name(url: &str, schema: &str) -> String {
    let config: Option<Config> = url.parse().ok();
    let database = config.as_ref().and_then(|config| config.get_dbname()).map(str::to_owned);
    let host =
        config.as_ref().and_then(|config| config.get_hosts().first()).and_then(|host| match host {
            Host::Tcp(name) => Some(name.clone()),
            Host::Unix(_) => None,
        });
    let schema = (schema != "awa").then(|| format!("schema {schema}"));
    let parts = [database, host.map(|host| format!("on {host}")), schema];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_machines_need_the_token_for_the_metrics_too() {
        for (address, is_open) in [("127.0.0.1:1", true), ("[::1]:1", true), ("0.0.0.0:1", false)] {
            assert_eq!(has_open_metrics(address.parse().unwrap(), Some("token")), is_open);
        }
    }

    /// No password gets onto the page.
    #[test]
    fn the_installation_is_named_without_secrets() {
        assert_eq!(name("postgresql://ada:secret@db-1/shop", "awa"), "shop on db-1");
        assert_eq!(name("host=/run/postgresql dbname=shop", "jobs"), "shop schema jobs");
        assert_eq!(name("", "awa"), "");
    }
}
