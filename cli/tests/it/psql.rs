//! Compares Awa with `psql`: each connection string and environment below is tried with both, on servers
//! that require TLS, offer it, refuse it and lack it.
//!
//! Run it with `cargo test -p awa-cli --test it -- --ignored --exact psql::compare`. It needs `psql` 14 or newer,
//! and `openssl` 3.

mod certificates;
mod passwords;

use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use awa_devpg::Server;
use awa_driver::Connector;

use crate::tls_common::{Authority, Scratch, server};

/// Asks the server about the connection. The port is empty on a Unix socket.
const QUESTION: &str = "select concat_ws(' ', current_user, current_database(), \
    'name=' || current_setting('application_name'), 'port=' || coalesce(inet_server_port()::text, ''), \
    'tls=' || ssl, 'work_mem=' || current_setting('work_mem')) \
    from pg_stat_ssl where pid = pg_backend_pid()";
const TEXT: &str = "AWA_TEST_TEXT";
const ANSWER: &str = "answer: ";
const REFUSAL: &str = "refusal: ";
/// The verifier of the password "café" in Latin-1.
const LATIN: &str = "SCRAM-SHA-256$4096:c2FsdA==$\
    kGSOd9cs2y3IKveaULB5WwzioDmNfLs20a49iKqv8rw=:6RXIOCYaTuw/B3lznPdFJlkkPscZEMNrw5AY+ZrV20E=";

/// Avoids Debian's wrapper if possible, which is slow and sets `PGHOST`.
static PSQL: LazyLock<PathBuf> = LazyLock::new(|| {
    let found = Command::new("pg_config").arg("--bindir").output().ok();
    let found = found.map(|found| PathBuf::from(string(&found.stdout)).join("psql"));
    found.filter(|path| path.exists()).unwrap_or_else(|| "psql".into())
});

/// One connection string with its environment; `{R}` and the like stand for ports and directories.
type Case<'a> = (&'a str, &'a [(&'a str, &'a str)]);

/// The result of a case. A text is part of Awa's error or warnings.
#[derive(Clone, Copy, Debug)]
pub enum Expected {
    /// Both fail, or both make the same connection.
    Same,
    /// Both connect with TLS, and Awa has no warning.
    Encrypted,
    /// Both fail.
    Rejected(&'static str),
    /// Both connect, and Awa warns.
    Warns(&'static str),
    /// Only Awa connects, with a warning.
    OnlyAwaWarns(&'static str),
    /// Only `psql` connects.
    OnlyPsql(&'static str),
}

/// The server's answer to [`QUESTION`], or the client's error.
type Outcome = Result<String, String>;

impl Expected {
    fn is_met(self, psql: &Outcome, awa: &Outcome, warnings: &str) -> bool {
        match (self, psql, awa) {
            (Self::Same, Ok(psql), Ok(awa)) => psql == awa,
            (Self::Same, Err(_), Err(_)) => true,
            (Self::Encrypted, Ok(psql), Ok(awa)) => {
                psql == awa && awa.contains("tls=true") && warnings.is_empty()
            }
            (Self::Warns(text), Ok(_), Ok(_)) | (Self::OnlyAwaWarns(text), Err(_), Ok(_)) => {
                warnings.contains(text)
            }
            (Self::Rejected(text), Err(_), Err(error))
            | (Self::OnlyPsql(text), Ok(_), Err(error)) => {
                error.contains(text) || warnings.contains(text)
            }
            _ => false,
        }
    }
}

/// `{R}` requires TLS, `{O}` offers it, `{P}` refuses it, `{N}` lacks it; `{D}` is the directory of the first
/// one's Unix socket, `{F}` one of files, `{X}` a port that nobody listens on.
const CASES: &[Case] = &[
    // Both forms, and each mode of TLS on each server.
    ("postgresql://ada:sesame@localhost:{R}/app", &[]),
    ("postgresql://ada:sesame@localhost:{O}/app", &[]),
    ("postgresql://ada:sesame@localhost:{P}/app", &[]),
    ("postgresql://ada:sesame@localhost:{N}/app", &[]),
    ("postgresql://ada:sesame@localhost:{R}/app?sslmode=disable", &[]),
    ("postgresql://ada:sesame@localhost:{O}/app?sslmode=disable", &[]),
    ("postgresql://ada:sesame@localhost:{R}/app?sslmode=allow", &[]),
    ("postgresql://ada:sesame@localhost:{O}/app?sslmode=allow", &[]),
    ("postgresql://ada:sesame@localhost:{P}/app?sslmode=allow", &[]),
    ("postgresql://ada:sesame@localhost:{R}/app?sslmode=require", &[]),
    ("postgresql://ada:sesame@localhost:{P}/app?sslmode=require", &[]),
    ("postgresql://ada:sesame@localhost:{N}/app?sslmode=require", &[]),
    ("postgresql://ada:sesame@localhost:{R}/app?ssl=true", &[]),
    ("postgresql://ada:sesame@localhost:{R}/app?sslmode=require&channel_binding=require", &[]),
    ("postgresql://ada:sesame@localhost:{O}/app?sslmode=disable&channel_binding=require", &[]),
    // Certificates.
    ("host=localhost port={R} user=ada password=sesame dbname=app sslmode=verify-full", &[]),
    (
        "host=localhost port={R} user=ada password=sesame dbname=app sslmode=verify-ca",
        &[("HOME", "{F}/trusting")],
    ),
    (
        "host=localhost port={R} user=ada password=sesame dbname=app sslmode=verify-full",
        &[("HOME", "{F}/trusting")],
    ),
    (
        "host=127.0.0.1 port={R} user=ada password=sesame dbname=app sslmode=verify-full",
        &[("HOME", "{F}/trusting")],
    ),
    (
        "host=127.0.0.1 port={R} user=ada password=sesame dbname=app sslmode=verify-ca",
        &[("HOME", "{F}/trusting")],
    ),
    (
        "host=localhost hostaddr=127.0.0.1 port={R} user=ada password=sesame dbname=app sslmode=verify-full sslrootcert={F}/root.crt",
        &[],
    ),
    (
        "host=localhost port={R} user=ada password=sesame dbname=app sslmode=require sslrootcert={F}/other.crt",
        &[],
    ),
    (
        "host=localhost port={R} user=ada password=sesame dbname=app sslmode=require sslrootcert={F}/none.crt",
        &[],
    ),
    ("host=localhost port={O} user=ada password=sesame dbname=app sslrootcert={F}/other.crt", &[]),
    (
        "host=localhost port={R} user=ada password=sesame dbname=app",
        &[("PGSSLMODE", "verify-full"), ("PGSSLROOTCERT", "{F}/root.crt")],
    ),
    ("host=localhost port={R} user=certified dbname=app", &[("HOME", "{F}/certified")]),
    (
        "host=localhost port={R} user=certified dbname=app",
        &[("PGSSLCERT", "{F}/client.crt"), ("PGSSLKEY", "{F}/client.key")],
    ),
    (
        "host=localhost port={R} user=certified dbname=app sslcert={F}/client.crt sslkey={F}/open.key",
        &[],
    ),
    ("host=localhost port={R} user=certified dbname=app sslcert={F}/client.crt", &[]),
    // Without TLS, since the client certificate has no key.
    ("host=localhost port={O} user=ada password=sesame dbname=app sslcert={F}/client.crt", &[]),
    ("host=localhost port={R} user=certified dbname=app", &[]),
    // The environment.
    (
        "",
        &[
            ("PGHOST", "localhost"),
            ("PGPORT", "{R}"),
            ("PGUSER", "ada"),
            ("PGPASSWORD", "sesame"),
            ("PGDATABASE", "app"),
        ],
    ),
    (
        "",
        &[
            ("PGHOSTADDR", "127.0.0.1"),
            ("PGPORT", "{R}"),
            ("PGUSER", "ada"),
            ("PGPASSWORD", "sesame"),
        ],
    ),
    ("", &[("PGHOST", "{D}"), ("PGPORT", "{R}"), ("PGUSER", "postgres")]),
    ("", &[("PGHOST", "{D}"), ("PGPORT", "{R}")]),
    ("app", &[("PGHOST", "{D}"), ("PGPORT", "{R}"), ("PGUSER", "ada"), ("PGAPPNAME", "mine")]),
    (
        "user=ada application_name=ours",
        &[("PGHOST", "{D}"), ("PGPORT", "{R}"), ("PGAPPNAME", "mine"), ("PGDATABASE", "app")],
    ),
    (
        "postgresql:///app?host={D}&port={R}&user=ada",
        &[("PGOPTIONS", "-c work_mem=5MB"), ("PGSSLMODE", "require")],
    ),
    (
        "postgresql:///app?host={D}&port={R}&user=ada&options=-c%20work_mem%3D6MB",
        &[("PGOPTIONS", "-c work_mem=5MB")],
    ),
    ("host={D} port={R} user=ada dbname=app sslmode=verify-full sslrootcert={F}/root.crt", &[]),
    ("host=localhost port={O} user=ada password=sesame dbname=app", &[("PGREQUIRESSL", "1")]),
    ("host=localhost port={N} user=ada password=sesame dbname=app", &[("PGREQUIRESSL", "1")]),
    ("host=localhost port={O} user=ada password=sesame requiressl=1", &[("PGSSLMODE", "disable")]),
    ("host=localhost port={O} user=ada password=sesame requiressl=1 sslmode=disable", &[]),
    ("host=localhost port={X} user=ada", &[("PGCONNECT_TIMEOUT", "3")]),
    ("", &[("PGPORT", "{X}"), ("PGUSER", "ada")]),
    // Passwords: from files, wrong ones, none.
    ("host=localhost port={R} user=ada dbname=app", &[("HOME", "{F}/passwords")]),
    ("host=127.0.0.1 port={R} user=ada dbname=app", &[("HOME", "{F}/passwords")]),
    ("host=localhost port={R} user=ada dbname=app", &[("PGPASSFILE", "{F}/open.pass")]),
    ("host=localhost port={R} user=ada dbname=app passfile={F}/passwords/.pgpass", &[]),
    ("host=localhost port={R} user=ada dbname=app password=wrong", &[("HOME", "{F}/passwords")]),
    ("host=localhost port={R} user=ada dbname=app", &[]),
    ("host=localhost port={O} user=ada dbname=none password=sesame", &[]),
    // Services.
    ("service=live", &[("HOME", "{F}/services")]),
    (
        "service=live user=postgres",
        &[("PGSERVICEFILE", "{F}/services/.pg_service.conf"), ("PGDATABASE", "no")],
    ),
    ("", &[("HOME", "{F}/services"), ("PGSERVICE", "live"), ("PGUSER", "no")]),
    ("service=dead", &[("HOME", "{F}/services")]),
    ("service=live", &[("PGSERVICEFILE", "{F}/none")]),
    // Several servers.
    ("postgresql://ada:sesame@localhost:{X},localhost:{R}/app", &[]),
    (
        "postgresql://ada:sesame@localhost:{R},localhost:{O}/app?target_session_attrs=read-write",
        &[],
    ),
    ("postgresql://ada:sesame@localhost:{R},localhost:{O}/app?target_session_attrs=standby", &[]),
    (
        "postgresql://ada:sesame@localhost:{R},localhost:{O}/app?target_session_attrs=prefer-standby",
        &[],
    ),
    (
        "host=localhost,localhost port={X},{O} user=ada password=sesame dbname=app",
        &[("PGTARGETSESSIONATTRS", "primary")],
    ),
    ("host=localhost,localhost port={R},{O} user=ada password=wrong dbname=app", &[]),
    ("host=localhost,localhost port=1,2,3 user=ada", &[]),
    (
        "host=localhost port={O} user=ada password=sesame dbname=app target_session_attrs=read-only",
        &[],
    ),
    // Malformed.
    ("host=localhost port=many user=ada", &[]),
    ("host=localhost sslmode=yes user=ada", &[]),
    ("host=localhost prot={R} user=ada", &[]),
    ("postgresql://ada:sesame@localhost:{R}/app?password", &[]),
    ("postgresql://ada:ses%zzame@localhost:{R}/app", &[]),
    ("postgresql://ada:s%65same@localhost:{R}/%61pp", &[]),
    (r"host=localhost port={R} user = 'ada' password='s\esame' dbname=app", &[]),
];

/// The servers, and the values of the placeholders of [`CASES`].
struct Ground {
    servers: [Server; 4],
    files: Scratch,
    places: Vec<(&'static str, String)>,
}

impl Ground {
    fn new() -> Self {
        let authority = Authority::new("authority");
        let pair = authority.server("localhost");
        let files = Scratch::new();
        let script = files.file("openssl/script", include_str!("psql/certificates.sh"));
        let made = files.path().join("openssl");
        let done = Command::new("bash").arg(script).current_dir(&made).output().unwrap();
        assert!(done.status.success(), "{}", string(&done.stderr));
        let roots =
            authority.certificate() + &std::fs::read_to_string(made.join("root.crt")).unwrap();
        let root = files.file("root.crt", &roots);
        chmod(&root, 0o644);
        let rules = |kind: &str| {
            format!(
                "hostssl all certified 127.0.0.1/32 cert\n{kind} all trusted 127.0.0.1/32 trust\n\
                 {kind} all all 127.0.0.1/32 scram-sha-256"
            )
        };
        let trust = [("ssl_ca_file", root.as_str())];
        let servers = [
            server(Some(&pair), &rules("hostssl"), &trust),
            server(Some(&pair), &rules("host"), &trust),
            server(Some(&pair), &rules("hostnossl"), &trust),
            server(None, "host all all 127.0.0.1/32 scram-sha-256", &[]),
        ];
        let account = Command::new("id").arg("-un").output().unwrap().stdout;
        let account = string(&account);
        for server in &servers {
            execute(
                server,
                &[
                    "create role ada login password 'sesame'",
                    "create role certified login",
                    "create role trusted login",
                    r"create role odd login password 'a:b\'",
                    &format!("create role latin login password '{LATIN}'"),
                    &format!("create role \"{account}\" login"),
                    "create database app",
                    "create database ada",
                    &format!("create database \"{account}\""),
                ],
            );
        }
        let port = |at: usize| servers[at].port().unwrap().to_string();
        write_files(&files, &authority, &port(0));
        let directory = servers[0].data_dir().unwrap().parent().unwrap();
        let places = vec![
            ("{R}", port(0)),
            ("{O}", port(1)),
            ("{P}", port(2)),
            ("{N}", port(3)),
            ("{X}", "1".to_owned()),
            ("{D}", directory.to_str().unwrap().to_owned()),
            ("{F}", files.path().to_str().unwrap().to_owned()),
        ];
        Self { servers, files, places }
    }

    fn filled(&self, text: &str) -> String {
        self.places.iter().fold(text.to_owned(), |text, (name, place)| text.replace(name, place))
    }

    /// A program with only the case's environment.
    fn command(&self, program: &OsStr, case: &Case) -> Command {
        let mut command = Command::new(program);
        let path = std::env::var_os("PATH").unwrap();
        command.env_clear().env("PATH", path).env("HOME", self.filled("{F}/home"));
        command.envs(case.1.iter().map(|(name, value)| (*name, self.filled(value))));
        command.stdin(Stdio::null()).current_dir(self.filled("{F}/openssl"));
        command
    }

    fn psql(&self, case: &Case) -> Outcome {
        let mut command = self.command(PSQL.as_os_str(), case);
        command.args(["-X", "-w", "-A", "-t", "-c", QUESTION]);
        let text = self.filled(case.0);
        if !text.is_empty() {
            command.args(["-d", &text]);
        }
        let ended = command.output().unwrap_or_else(|e| panic!("psql is needed: {e}"));
        // Each gives its own name where nothing else is said.
        let answer = string(&ended.stdout).replace("name=psql", "name=awa");
        if ended.status.success() { Ok(answer) } else { Err(string(&ended.stderr)) }
    }

    /// Awa in a process of its own: the test `probe` of this program. Also returns its warnings.
    fn awa(&self, case: &Case) -> (Outcome, String) {
        let mut command = self.command(std::env::current_exe().unwrap().as_os_str(), case);
        command.args(["--exact", "psql::probe", "--ignored", "--nocapture"]);
        let ended = command.env(TEXT, self.filled(case.0)).output().unwrap();
        let said = string(&ended.stdout);
        let find = |mark| said.lines().find_map(|line| line.split_once(mark).map(|(_, a)| a));
        let outcome = match (find(ANSWER), find(REFUSAL)) {
            (Some(answer), _) => Ok(answer.to_owned()),
            (None, Some(refusal)) => Err(refusal.to_owned()),
            (None, None) => panic!("{ended:?}"),
        };
        (outcome, string(&ended.stderr))
    }

    /// Has the server `{O}` present a certificate of `certificates.sh`.
    fn serve(&self, name: &str) {
        let server = &self.servers[1];
        for kind in ["crt", "key"] {
            let content = std::fs::read(self.files.path().join(format!("openssl/{name}.{kind}")));
            let path = server.data_dir().unwrap().join(format!("server.{kind}"));
            std::fs::write(path, content.unwrap()).unwrap();
        }
        // A new session inherits this time from the postmaster, which then has the certificate too.
        let loaded = "select pg_conf_load_time()";
        let before = execute(server, &[&format!("{loaded} where pg_reload_conf()")]);
        let deadline = Instant::now() + Duration::from_secs(60);
        while execute(server, &[loaded]) == before {
            assert!(Instant::now() < deadline, "the server did not reload");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

fn execute(server: &Server, statements: &[&str]) -> String {
    let mut command = Command::new(&*PSQL);
    command.args(["-XqAt", "-v", "ON_ERROR_STOP=1", server.url()]);
    command.args(statements.iter().flat_map(|sql| ["-c", sql]));
    let done = command.output().unwrap_or_else(|e| panic!("psql is needed: {e}"));
    assert!(done.status.success(), "{done:?}");
    string(&done.stdout)
}

fn string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}

fn chmod(path: &str, mode: u32) {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
}

/// Certificates, passwords and services, for the server on `port`.
fn write_files(files: &Scratch, authority: &Authority, port: &str) {
    files.file("home/.empty", "");
    files.file("trusting/.postgresql/root.crt", &authority.certificate());
    files.file("other.crt", &Authority::new("other").certificate());
    let client = authority.client("certified");
    files.file("certified/.postgresql/postgresql.crt", &client.certificate);
    files.file("certified/.postgresql/postgresql.key", &client.key);
    files.file("client.crt", &client.certificate);
    files.file("client.key", &client.key);
    chmod(&files.file("open.key", &client.key), 0o644);
    let password = format!("# one\nlocalhost:{port}:*:ada:sesame\n");
    files.file("passwords/.pgpass", &password);
    chmod(&files.file("open.pass", &password), 0o644);
    let service = format!(
        "[other]\nhost=nowhere\n[live]\nhost=localhost\nport={port}\nuser=ada\npassword=sesame\n\
         dbname=app\nsslmode=require\nsslmode=disable\n"
    );
    files.file("services/.pg_service.conf", &service);
}

/// Not a test: `compare` runs it to see how Awa connects.
#[tokio::test]
#[ignore = "other tests run it"]
async fn probe() {
    let Ok(text) = std::env::var(TEXT) else { return };
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::WARN)
        .with_writer(std::io::stderr)
        .init();
    let connected = match Connector::from_text(&text) {
        Ok(connector) => connector.connect().await,
        Err(error) => Err(error),
    };
    match connected {
        Ok(link) => {
            let answer: String = link.query_one(QUESTION, &[]).await.unwrap().get(0);
            println!("\n{ANSWER}{answer}");
        }
        Err(error) => println!("\n{REFUSAL}{error:#}"),
    }
}

#[test]
#[ignore = "needs psql"]
fn compare() {
    let ground = Ground::new();
    let mut differences = Vec::new();
    // Returns whether `psql` connected.
    let mut check = |label: &str, case: &Case, expected: Expected| {
        let psql = ground.psql(case);
        let (awa, warnings) = ground.awa(case);
        let report =
            format!("{label} {case:?}: {expected:?}\n  psql: {psql:?}\n  awa:  {awa:?} {warnings}");
        println!("{report}");
        if !expected.is_met(&psql, &awa, &warnings) {
            differences.push(report);
        }
        psql.is_ok()
    };
    let connected = CASES.iter().filter(|case| check("", case, Expected::Same)).count();
    for (content, more, expected) in passwords::CASES {
        std::fs::write(ground.files.file("openssl/case.pass", ""), content).unwrap();
        let text = format!("{} {more}", passwords::BASE);
        check(&content.escape_ascii().to_string(), &(&text, &[]), *expected);
    }
    for cases in certificates::CASES.chunk_by(|a, b| a.0 == b.0) {
        ground.serve(cases[0].0);
        for (name, more, expected) in cases {
            let (variables, parameters): (Vec<_>, Vec<_>) =
                more.split(' ').partition(|word| word.starts_with(char::is_uppercase));
            let variables: Vec<_> = variables.iter().map(|v| v.split_once('=').unwrap()).collect();
            let text = format!("{} {}", certificates::BASE, parameters.join(" "));
            check(name, &(&text, &variables), *expected);
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    // A server that refuses everybody would make all cases equal.
    assert!(connected > CASES.len() / 3, "only {connected} of {} connected", CASES.len());
    println!("{} cases, {connected} of them connected", CASES.len());
}
