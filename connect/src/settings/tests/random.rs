//! Random connection strings, intact and damaged.

use awa_model_tests::random_tests::try_run;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;
use crate::plan::Plan;

/// Part of every password. No message may contain it.
const SECRET: &str = "hunter2";
const MESSAGE_CHARS_MAX: usize = 1_000;
/// A parser that takes quadratic time would not finish an input with this many repetitions.
const HUGE: usize = 300_000;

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
                |target_session_attrs|load_balance_hosts|application_name|hostaddr|pgbouncer\
                |ssl|requiressl|sslnegotiation|ssl_min_protocol_version|sslrootcert|sslcert|sslcrl\
                |channel_binding|gssencmode|client_encoding|service|passfile|schema";
    let value = "-?[0-9]{1,21}|0|1|any|random|disable|::1|require|direct|no-verify|utf8";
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
    check_messages(text)?;
    let settings = match Settings::read(text, &Made::default()) {
        Ok(settings) => settings,
        Err(Unusable(why)) if why.contains(&wanted.extra.0) => return Ok(()),
        Err(error) => return Err(format!("{text}: {error}")),
    };
    let server = |server: &Server| match &server.endpoint {
        Endpoint::Tcp { name, .. } => (name.clone(), server.port),
        Endpoint::Socket(path) => (path.display().to_string(), server.port),
        Endpoint::Default => (String::new(), server.port),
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

/// The error or warning about `text`, which must be short. This plans connections, and opens none.
fn message(text: &str) -> Result<String, String> {
    let environment = Made::default();
    let planned = Settings::read(text, &environment).and_then(|settings| {
        let ignored = settings.ignored_names();
        Plan::of_settings(settings, &environment).map(|_| ignored)
    });
    let message = planned.unwrap_or_else(|Unusable(why)| why);
    if message.chars().count() > MESSAGE_CHARS_MAX {
        return Err(format!("{text:.200} has a long message: {message:.200}"));
    }
    Ok(message)
}

fn check_messages(text: &str) -> Result<(), String> {
    let message = message(text)?;
    if message.contains(SECRET) {
        return Err(format!("{text:.200} is reported as: {message}"));
    }
    Ok(())
}

#[test]
fn random_connection_strings_are_read_back_and_never_panic() {
    let repetitions = prop_oneof![9 => Just(1), 1 => Just(2_000_usize)];
    let edit = (any::<Index>(), 0..3_usize, r#"[ '"\\=@:/?&%,\]\[é0]?"#, repetitions);
    let outcome = try_run(1_000, None, &(wanted(), vec(edit, 0..4)), |(wanted, edits)| {
        for text in [url(&wanted), keywords(&wanted)] {
            check_intact(&text, &wanted)?;
            let mut damaged: Vec<_> = text.chars().collect();
            for (at, removed, inserted, repetitions) in &edits {
                let at = at.index(damaged.len() + 1);
                let inserted = inserted.repeat(*repetitions);
                damaged.splice(at..damaged.len().min(at + removed), inserted.chars());
            }
            let damaged = String::from_iter(damaged);
            // Several edits can turn a password into any well-formed parameter.
            if edits.len() <= 1 {
                check_messages(&damaged)?;
            } else {
                message(&damaged)?;
            }
        }
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn a_password_that_is_taken_for_a_name_is_not_reported() {
    for text in [
        "\"postgresql://ada:hunter2@db/app?sslmode=require\"",
        "DATABASE_URL postgresql://ada:hunter2@db/app?sslmode=require",
        "postgresql:/ada:hunter2@db/app?sslmode=require",
        "ada:hunter2@db/app?sslmode='require",
        "password=my hunter2=x",
        "password=my hunter2=x y",
        "password=my hunter2='x",
        "sslpassword=my sslhunter2=x",
        "postgresql://db/app?password=a&b=c&hunter2=d",
        "postgresql://db/app?password=a&hunter2=%",
        "postgresql://ada:1/a?hunter2=b@db/app",
    ] {
        assert_eq!(check_messages(text), Ok(()));
    }
}

#[test]
#[ignore = "slow tier"]
fn huge_connection_strings_have_short_messages() {
    for (before, repeated, after) in [
        ("", "x", "=1"),
        ("ssl", "x", "=1"),
        ("", "x", "=1 y"),
        ("", "x", "='"),
        ("service=", "x", ""),
        ("service=a servicefile=", "x", ""),
        ("host=db sslmode=verify-full sslrootcert=", "x", ""),
        ("host=db sslcert=", "x", ""),
        ("host=db sslcrl=", "x", ""),
        ("host=db sslcrldir=", "x", ""),
        ("", "schema=a ", ""),
        ("postgresql://db?", "x", "=%"),
        ("postgresql://db?", "x=1&", ""),
        ("postgresql://", "db:1,", "db:x"),
    ] {
        assert_eq!(check_messages(&[before, &repeated.repeat(HUGE), after].concat()), Ok(()));
    }
    let one_port_for_all = format!("host={} port={}1", "db,".repeat(HUGE), "0".repeat(HUGE));
    assert_eq!(check_messages(&one_port_for_all), Ok(()));
}
