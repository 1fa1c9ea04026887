mod random;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::*;
use crate::environment::File;

/// A test's environment variables and files; the account is `ada`, with the home `/home/ada`.
#[derive(Default)]
pub(crate) struct Made {
    variables: BTreeMap<&'static str, &'static str>,
    files: BTreeMap<&'static str, (u32, &'static str)>,
    is_windows: bool,
}

impl Environment for Made {
    fn variable(&self, name: &str) -> Option<String> {
        self.variables.get(name).map(|value| (*value).to_owned())
    }

    fn user(&self) -> Option<String> {
        Some("ada".to_owned())
    }

    fn home(&self) -> Option<PathBuf> {
        Some("/home/ada".into())
    }

    fn file(&self, path: &Path) -> io::Result<File> {
        match self.files.get(path.to_str().unwrap()) {
            Some((mode, text)) => {
                Ok(File { content: text.as_bytes().to_vec(), mode: *mode, is_owned_by_root: false })
            }
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn exists(&self, path: &Path) -> bool {
        self.file(path).is_ok()
    }

    #[cfg(feature = "tls")]
    fn directory(&self, _: &Path) -> io::Result<Vec<PathBuf>> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn is_windows(&self) -> bool {
        self.is_windows
    }
}

pub(crate) fn variables<const N: usize>(variables: [(&'static str, &'static str); N]) -> Made {
    Made { variables: variables.into(), ..Made::default() }
}

pub(crate) fn files<const N: usize>(files: [(&'static str, (u32, &'static str)); N]) -> Made {
    Made { files: files.into(), ..Made::default() }
}

/// User, database, password and servers in one line.
fn summary(text: &str, environment: &Made) -> String {
    let settings = match Settings::read(text, environment) {
        Ok(settings) => settings,
        Err(error) => return format!("error: {error}"),
    };
    let common = &settings.common;
    let password = |bytes: Option<&[u8]>| {
        bytes.map_or(String::new(), |p| format!(":{}", std::str::from_utf8(p).unwrap()))
    };
    let servers: Vec<_> = settings
        .servers
        .iter()
        .map(|server| {
            let endpoint = match &server.endpoint {
                Endpoint::Default => "default".to_owned(),
                Endpoint::Socket(directory) => directory.display().to_string(),
                Endpoint::Tcp { name, address: None } => name.clone(),
                Endpoint::Tcp { name, address: Some(address) } => format!("{name}={address}"),
            };
            format!(
                "{endpoint}:{}{}",
                server.port,
                password(server.passwords.first().map(Vec::as_slice))
            )
        })
        .collect();
    let user = common.get_user().unwrap();
    let login = format!("{user}{}", password(common.get_password()));
    format!("{login}@{}/{}", servers.join(","), common.get_dbname().unwrap())
}

#[test]
fn a_text_goes_before_the_environment_and_that_before_defaults() {
    let none = Made::default();
    assert_eq!(summary("", &none), "ada@default:5432/ada");
    assert_eq!(summary("app", &none), "ada@default:5432/app");
    assert_eq!(summary("user=eve", &none), "eve@default:5432/eve");
    let made = variables([
        ("PGHOST", "db"),
        ("PGPORT", "5433"),
        ("PGUSER", "eve"),
        ("PGPASSWORD", "sesame"),
        ("PGDATABASE", "app"),
    ]);
    assert_eq!(summary("", &made), "eve:sesame@db:5433/app");
    assert_eq!(summary("postgresql://bob@other/x", &made), "bob:sesame@other:5433/x");
    assert_eq!(summary("host='' port=1", &made), "eve:sesame@default:1/app");
}

#[test]
fn several_servers_have_ports_and_addresses() {
    let none = Made::default();
    let of = |text| summary(text, &none);
    assert_eq!(of("host=a,/run/pg,::1 port=1"), "ada@a:1,/run/pg:1,::1=::1:1/ada");
    assert_eq!(of("postgresql://a:1,b/x"), "ada@a:1,b:5432/x");
    assert_eq!(
        of("host=a,b hostaddr=10.0.0.1,10.0.0.2"),
        "ada@a=10.0.0.1:5432,b=10.0.0.2:5432/ada"
    );
    assert_eq!(of("hostaddr=::1"), "ada@::1=::1:5432/ada");
    assert_eq!(
        of("host=a,b port=1,2,3"),
        "error: 3 `port` for 2 `host` values: set one port, or one per host"
    );
    assert_eq!(
        of("host=a,b hostaddr=::1"),
        "error: 2 `host` and 1 `hostaddr` values: set one address per host"
    );
    assert_eq!(of("host=a port=0"), "error: each `port` must be a number from 1 to 65535");
    assert_eq!(of("hostaddr=db"), "error: each `hostaddr` must be an IP address");
}

#[test]
fn a_password_file_is_heeded_unless_others_may_read_it() {
    let lines = "db:5432:app:ada:one\nlocalhost:*:*:ada:two\n";
    let path = "/home/ada/.pgpass";
    let made = files([(path, (0o600, lines))]);
    assert_eq!(summary("host=db,other dbname=app", &made), "ada@db:5432:one,other:5432/app");
    assert_eq!(summary("host=/tmp", &made), "ada@/tmp:5432:two/ada");
    assert_eq!(summary("", &made), "ada@default:5432:two/ada");
    assert_eq!(summary("host=/srv", &made), "ada@/srv:5432/ada");
    assert_eq!(summary("host=db dbname=app password=x", &made), "ada:x@db:5432/app");
    let by_path = files([(path, (0o600, "/tmp:*:*:ada:three"))]);
    assert_eq!(summary("host=/tmp", &by_path), "ada@/tmp:5432:three/ada");
    let open = files([(path, (0o640, lines))]);
    assert_eq!(summary("host=db dbname=app", &open), "ada@db:5432/app");
    let mut elsewhere = files([("/etc/pass", (0o600, lines))]);
    elsewhere.variables.insert("PGPASSFILE", "/etc/pass");
    assert_eq!(summary("host=db dbname=app", &elsewhere), "ada@db:5432:one/app");
}

#[test]
fn a_service_goes_before_the_environment() {
    let text = "[live]\nhost=db\nport=9\nuser=eve\n";
    let mut made = files([("/home/ada/.pg_service.conf", (0o644, text))]);
    made.variables.insert("PGHOST", "no");
    made.variables.insert("PGDATABASE", "app");
    assert_eq!(summary("service=live user=bob", &made), "bob@db:9/app");
    assert_eq!(
        summary("service=dead", &made),
        "error: no service file defines the service \"dead\""
    );
    made.variables.insert("PGSERVICE", "live");
    assert_eq!(summary("", &made), "eve@db:9/app");
    made.variables.insert("PGSERVICEFILE", "/nowhere");
    assert_eq!(summary("", &made), "error: the service file /nowhere does not exist");
}

/// URLs copied from vendors' pages, with other names.
#[test]
fn urls_of_vendors_are_read() {
    let none = Made::default();
    for (text, ignored) in [
        (
            "postgresql://a:p@ep-x-pooler.eu.aws.neon.tech/db?sslmode=require&channel_binding=require",
            "",
        ),
        (
            "postgres://postgres.x:p@aws-0.pooler.supabase.com:6543/postgres?pgbouncer=true&connection_limit=1",
            "connection_limit",
        ),
        ("postgres://u:p@ec2-1.compute-1.amazonaws.com:5432/d?sslmode=no-verify", ""),
        ("postgresql://u%40srv:p@srv.postgres.database.azure.com:5432/d?sslmode=require", ""),
        (
            "postgresql://u:p@h:5432/d?schema=public&connection_limit=5&pool_timeout=10&sslaccept=accept_invalid_certs",
            "schema, connection_limit, pool_timeout, sslaccept",
        ),
        (
            "postgresql://u:p@h/d?ssl=true&currentSchema=x&gssencmode=disable&client_encoding=utf8",
            "currentSchema",
        ),
        ("host=h pool_max_conns=10 krbsrvname=x", "pool_max_conns, krbsrvname"),
    ] {
        let settings = Settings::read(text, &none).unwrap_or_else(|e| panic!("{text}: {e}"));
        assert_eq!(settings.ignored.join(", "), ignored, "{text}");
        assert_eq!(settings.behind_pooler, text.contains("pgbouncer=true"), "{text}");
    }
}

#[test]
fn a_setting_that_would_be_less_safe_if_ignored_is_refused() {
    let none = Made::default();
    for text in [
        "sslcertmode=require",
        "requirepeer=postgres",
        "require_auth=scram-sha-256",
        "gssencmode=require",
        "postgresql://h/d?sslmod=verify-full",
        "postgresql://h/d?sslaccept=strict",
    ] {
        let error = Settings::read(text, &none).err().unwrap().to_string();
        assert!(error.contains("is not supported, and a connection without it"), "{error}");
    }
    let error = |text| Settings::read(text, &none).err().unwrap().to_string();
    assert_eq!(error("prot=1"), "there is no parameter `prot`");
    assert!(error("sslmode=on").starts_with("`sslmode` must be one of disable, allow, prefer,"));
    assert!(error("sslrootcert=system sslmode=require").contains("verify-full"));
    assert!(error("sslnegotiation=direct").contains("sslmode=require"));
    assert_eq!(
        error("connect_timeout=soon"),
        "`connect_timeout` must be a whole number, at most 4294967295"
    );
}

#[test]
fn the_mode_of_tls_is_that_of_libpq() {
    let mode = |text, made| Settings::read(text, &made).unwrap().encryption.mode;
    assert_eq!(mode("", Made::default()), SslMode::Prefer);
    assert_eq!(mode("", variables([("PGSSLMODE", "verify-ca")])), SslMode::VerifyCa);
    assert_eq!(mode("", variables([("PGREQUIRESSL", "1")])), SslMode::Require);
    assert_eq!(mode("sslrootcert=system", Made::default()), SslMode::VerifyFull);
    assert_eq!(mode("postgresql://h/d?ssl=true", Made::default()), SslMode::Require);
    assert_eq!(
        mode("postgresql+asyncpg://h/d?ssl=verify-full", Made::default()),
        SslMode::VerifyFull
    );
}

#[test]
fn with_several_servers_one_that_takes_writes_is_wanted() {
    let wanted = |text| Settings::read(text, &Made::default()).unwrap().wanted;
    assert_eq!(wanted("host=a"), Wanted::Any);
    assert_eq!(wanted("host=a,b"), Wanted::ReadWrite);
    assert_eq!(wanted("host=a,b target_session_attrs=any"), Wanted::Any);
    assert_eq!(wanted("host=a target_session_attrs=prefer-standby"), Wanted::PreferStandby);
}

#[test]
fn the_session_is_named_and_its_limits_are_kept() {
    let common = |text, made: &Made| Settings::read(text, made).unwrap().common;
    let made = variables([("PGAPPNAME", "mine"), ("PGOPTIONS", "-c a=b")]);
    let name = |config: &Config| config.get_application_name().unwrap().to_owned();
    assert_eq!(name(&common("", &Made::default())), "awa");
    assert_eq!(name(&common("", &made)), "mine");
    assert_eq!(name(&common("fallback_application_name=x", &Made::default())), "x");
    assert_eq!(common("", &made).get_options(), Some("-c a=b"));
    let config = common("connect_timeout=3 keepalives_idle=9 tcp_user_timeout=0", &made);
    assert_eq!(config.get_connect_timeout(), Some(&Duration::from_secs(3)));
    assert_eq!(config.get_keepalives_idle(), Duration::from_secs(9));
    assert_eq!(config.get_tcp_user_timeout(), Some(&Duration::ZERO));
}

#[test]
fn windows_reads_the_password_and_service_files_from_app_data() {
    let mut made = files([
        ("/home/ada/.pgpass", (0o600, "*:*:*:*:unix")),
        ("/home/ada/.pg_service.conf", (0o600, "[app]\nhost=unix")),
        ("/etc/postgresql-common/pg_service.conf", (0o600, "[debian]\nhost=unix")),
        ("/roaming/postgresql/pgpass.conf", (0o600, "*:*:*:*:windows\r\n")),
        ("/roaming/postgresql/.pg_service.conf", (0o600, "[app]\r\nhost=db\r\n")),
    ]);
    made.variables.insert("APPDATA", "/roaming");
    assert_eq!(summary("service=app", &made), "ada@unix:5432:unix/ada");
    assert_eq!(summary("service=debian", &made), "ada@unix:5432:unix/ada");
    made.is_windows = true;
    assert_eq!(summary("service=app", &made), "ada@db:5432:windows/ada");
    assert!(summary("service=debian", &made).starts_with("error: no service file"));
    made.variables.clear();
    assert_eq!(summary("host=db", &made), "ada@db:5432/ada");
}

#[test]
fn windows_rejects_unix_sockets() {
    let windows = Made { is_windows: true, ..Made::default() };
    for text in ["host=/run/postgresql", "host=db,/tmp"] {
        let error = summary(text, &windows);
        assert!(error.starts_with("error: ") && error.contains("Unix socket"), "{error}");
    }
}

#[test]
fn an_empty_setting_does_not_weaken_tls() {
    for (text, made) in [
        ("postgresql://h/d?sslmode=", Made::default()),
        ("channel_binding=''", Made::default()),
        ("host=h", variables([("PGSSLMODE", "")])),
    ] {
        assert!(summary(text, &made).contains("is empty"), "{text}");
    }
}
