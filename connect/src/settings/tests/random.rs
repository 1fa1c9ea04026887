//! Random connection strings, intact and damaged.

use awa_model_tests::random_tests::try_run;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;
use crate::plan::Plan;

/// Part of every password. No error about an intact string may contain it.
const SECRET: &str = "hunter2";

#[derive(Debug)]
struct Wanted {
    user: String,
    password: String,
    database: String,
    servers: Vec<(String, u16)>,
    /// A parameter whose value may be invalid.
    extra: (String, String),
}

fn wanted() -> impl Strategy<Value = Wanted> {
    let text = r#"[a-c0-9 '"\\=@:/?&%#,\]\[+é😀\t\xa0]{1,6}"#;
    let server = (r"db|10\.0\.0\.1|::1|/run/p g", 1..=u16::MAX);
    let name = "connect_timeout|keepalives(_idle|_interval|_count)?|tcp_user_timeout|sslmode|options\
                |target_session_attrs|load_balance_hosts|application_name|hostaddr|pgbouncer";
    let value = "-?[0-9]{1,21}|0|1|any|random|disable|::1";
    (text, text, text, vec(server, 1..4), (name, value)).prop_map(
        |(user, password, database, servers, extra)| Wanted {
            user,
            password: password + SECRET,
            database,
            servers,
            extra,
        },
    )
}

fn url(Wanted { user, password, database, servers, extra: (name, value) }: &Wanted) -> String {
    let encoded = |text: &str| -> String {
        let byte = |b: u8| {
            if b.is_ascii_alphanumeric() { char::from(b).into() } else { format!("%{b:02X}") }
        };
        text.bytes().map(byte).collect()
    };
    let server = |(host, port): &(String, u16)| match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{}:{port}", encoded(host)),
    };
    let servers = Vec::from_iter(servers.iter().map(server)).join(",");
    let [user, password, database] = [user, password, database].map(|text| encoded(text));
    format!("postgresql://{user}:{password}@{servers}/{database}?{name}={value}")
}

/// Unlike libpq, Awa also ends an unquoted value at whitespace beyond ASCII.
fn keywords(Wanted { user, password, database, servers, extra: (name, value) }: &Wanted) -> String {
    let escaped = |text: &str, special: &str| -> String {
        text.chars()
            .flat_map(|c| special.contains(c).then_some('\\').into_iter().chain([c]))
            .collect()
    };
    let hosts = Vec::from_iter(servers.iter().map(|(host, _)| host.clone())).join(",");
    let ports = Vec::from_iter(servers.iter().map(|(_, port)| port.to_string())).join(",");
    format!(
        "user = '{}' password={}\nhost='{hosts}' port={ports} {name}={value} dbname={}",
        escaped(user, "'\\"),
        escaped(password, "'\\ \t\u{a0}"),
        escaped(database, "'\\ \t\u{a0}"),
    )
}

fn check_intact(text: &str, wanted: &Wanted) -> Result<(), String> {
    let settings = match Settings::read(text, &Made::default()) {
        Ok(settings) => settings,
        Err(Unusable(why)) if why.contains(&wanted.extra.0) && !why.contains(SECRET) => {
            return Ok(());
        }
        Err(error) => return Err(format!("{text}: {error}")),
    };
    let server = |server: &Server| match &server.place {
        Place::Tcp { name, .. } => (name.clone(), server.port),
        Place::Socket(path) => (path.display().to_string(), server.port),
        Place::Default => (String::new(), server.port),
    };
    let is_same = settings.common.get_user() == Some(&wanted.user)
        && settings.common.get_password() == Some(wanted.password.as_bytes())
        && settings.common.get_dbname() == Some(&wanted.database)
        && settings.servers.iter().map(server).eq(wanted.servers.iter().cloned());
    if is_same {
        Ok(())
    } else {
        Err(format!("{text} is read as {}", summary(text, &Made::default())))
    }
}

#[test]
fn random_connection_strings_are_read_back_and_never_panic() {
    let edit = (any::<Index>(), 0..3_usize, r"[ '\\=@:/?&%,\]\[é0]?");
    let outcome = try_run(1_000, None, &(wanted(), vec(edit, 0..4)), |(wanted, edits)| {
        for text in [url(&wanted), keywords(&wanted)] {
            check_intact(&text, &wanted)?;
            let mut damaged: Vec<_> = text.chars().collect();
            for (at, removed, inserted) in &edits {
                let at = at.index(damaged.len() + 1);
                damaged.splice(at..damaged.len().min(at + removed), inserted.chars());
            }
            // This plans connections, and opens none.
            let settings = Settings::read(&String::from_iter(damaged), &Made::default());
            drop(settings.and_then(|settings| Plan::of_settings(settings, &Made::default())));
        }
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
}
