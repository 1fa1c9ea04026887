//! A server with an installation of its own for each test, the page on it, and HTTP as a browser sends it.

pub mod audit;
pub mod forms;
#[path = "../../../../awa/tests/it/common/standby.rs"]
pub mod standby;
#[path = "../../../../devpg/tests/it/common/wait.rs"]
pub mod wait;

use std::net::SocketAddr;
use std::sync::LazyLock;

use awa::tokio_postgres::{self, NoTls};
use awa::{Access, Client, Failure, Job, JobId, RoleName, SchemaName, Worker};
use awa_devpg::{Options, Server};
use awa_page::{Login, Settings};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

pub use wait::WAIT_MAX;

/// One server is enough, since no test here depends on the others' transactions.
static SERVER: LazyLock<Server> = LazyLock::new(|| {
    let options = Options { ignore_database_url: true, ..Options::default() };
    Server::acquire(&options).unwrap_or_else(|e| panic!("{e}"))
});

/// A kind and an error that would run a script if they were not escaped.
pub const HOSTILE: &str = "<script>alert(1)</script>\"'&amp;";

/// An installation with the queues `mail` and `images`, and a client that may read and nothing else.
pub struct Bench {
    pub client: Client,
    pub reader: Client,
    pub sql: tokio_postgres::Client,
    pub schema: String,
    pub url: String,
}

impl Bench {
    pub async fn new() -> Self {
        Self::on(&SERVER).await
    }

    pub async fn on(server: &Server) -> Self {
        let schema = "tested_schema".to_owned();
        let (role, at) =
            (RoleName::new("awa_page_reader").unwrap(), SchemaName::new(&schema).unwrap());
        let grants = awa::grants_script(&at, &role, Access::Reader);
        let script =
            format!("{} create role awa_page_reader; {grants}", awa::migration_script(&at));
        let database = server.create_database(&script).unwrap_or_else(|e| panic!("{e}"));
        let url = &format!("{} dbname={database}", server.url());
        let client = Client::connect(url, &schema).await.unwrap();
        for queue in ["mail", "images"] {
            client.declare_queue(queue, 1).await.unwrap();
        }
        let (sql, connection) = tokio_postgres::connect(url, NoTls).await.unwrap();
        tokio::spawn(connection);
        let mut config: tokio_postgres::Config = url.parse().unwrap();
        config.options("-c role=awa_page_reader");
        let reader = Client::connect(awa::Connector::new(config, NoTls), &schema).await.unwrap();
        Self { client, reader, sql, schema, url: url.clone() }
    }

    /// Enqueues a job of `mail` and has it fail for good with this error.
    pub async fn fail(&self, kind: &str, error: &str) -> JobId {
        let job = Job::new(kind, &serde_json::json!({ "to": "ada@example.org" })).queue("mail");
        let id = self.client.enqueue(job).await.unwrap();
        let error = error.to_owned();
        let worker = Worker::new(self.client.clone()).queue("mail", 1).maintenance(None);
        let worker = worker.handler_of(kind, move |_: awa::Attempt, _: serde_json::Value| {
            let error = error.clone();
            async move { Err::<(), _>(Failure::permanent(error)) }
        });
        let working = worker.start().await.unwrap();
        let over = |stats: &awa::WorkerStats| stats.failed >= 1;
        tokio::time::timeout(WAIT_MAX, working.watch().wait_for(over)).await.unwrap().unwrap();
        working.shutdown(WAIT_MAX).await.unwrap();
        id
    }

    /// Lets 3,000 ids pass, which are more than one range of a search, and holds up the first range that `search` asks for until its
    /// turn is over.
    pub async fn while_slow<T>(&self, search: impl Future<Output = T>) -> T {
        let schema = &self.schema;
        let lock = format!(
            "select setval('{schema}.position_seq', 3000); begin; lock table {schema}.done_entries"
        );
        self.sql.batch_execute(&lock).await.unwrap();
        let waited = "select from pg_stat_activity where query like 'select j.job_id, j.state%'
                         and pg_backend_pid() = any (pg_blocking_pids(pid)) and clock_timestamp() - query_start > '200 ms'";
        let release = async {
            while self.sql.query(waited, &[]).await.unwrap().is_empty() {
                self.sql.batch_execute("select pg_stat_clear_snapshot()").await.unwrap();
                wait::pause().await;
            }
            self.sql.batch_execute("rollback").await.unwrap();
        };
        tokio::time::timeout(WAIT_MAX, async { tokio::join!(search, release).0 }).await.unwrap()
    }

    /// The page as a reader sees it.
    pub async fn page(&self, settings: Settings) -> Site {
        let client = if settings.may_write { &self.client } else { &self.reader };
        Site::of(awa_page::router(client.clone(), without_login(settings))).await
    }
}

/// Drops the default login, and keeps one that the test has chosen.
pub fn without_login(settings: Settings) -> Settings {
    if settings.login == Settings::default().login {
        Settings { login: Login::Anyone, ..settings }
    } else {
        settings
    }
}

/// A router that answers on a port of its own.
#[derive(Clone, Copy)]
pub struct Site(pub SocketAddr);

/// An answer to a request.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Answer {
    pub fn has(self, parts: &[&str]) -> Self {
        for part in parts {
            assert!(self.body.contains(part), "{part:?} is not in {}: {}", self.status, self.body);
        }
        self
    }
}

impl Site {
    pub async fn of(router: axum::Router) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self(address)
    }

    /// Sends a request with these header lines, which come before its own ones.
    pub async fn send(self, method: &str, path: &str, headers: &[&str], body: &str) -> Answer {
        let mut stream = self.open(method, path, headers, body).await;
        let read = async {
            let (mut head, mut body) = (String::new(), Vec::new());
            while !head.ends_with("\r\n\r\n") {
                assert!(stream.read_line(&mut head).await.unwrap() > 0, "no answer but {head:?}");
            }
            head.make_ascii_lowercase();
            let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
            // Not every server closes the connection after its answer.
            let length = length.map_or(u64::MAX, |length| length.trim().parse().unwrap());
            stream.take(length).read_to_end(&mut body).await.unwrap();
            (head, String::from_utf8(body).unwrap())
        };
        let (head, body) = tokio::time::timeout(WAIT_MAX, read).await.unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Answer { status, head, body }
    }

    pub async fn finished(self, path: &str) -> Answer {
        let mut last = None;
        wait::until("the search's end", async || last.insert(self.get(path).await).status != 202)
            .await;
        last.unwrap()
    }

    pub async fn get(self, path: &str) -> Answer {
        self.send("GET", path, &[], "").await
    }

    /// Sends a form as the page's own does.
    pub async fn post(self, path: &str, body: &str) -> Answer {
        self.send("POST", path, &[&format!("origin: http://{}", self.0)], body).await
    }

    /// Sends a request and leaves the answer to be read.
    pub async fn open(
        self,
        method: &str,
        path: &str,
        headers: &[&str],
        body: &str,
    ) -> BufReader<TcpStream> {
        let mut stream = TcpStream::connect(self.0).await.unwrap();
        let mut head = format!("{method} {path} HTTP/1.1\r\nconnection: close\r\n");
        for line in headers {
            head += &format!("{line}\r\n");
        }
        if !headers.iter().any(|line| line.starts_with("host:")) {
            head += &format!("host: {}\r\n", self.0);
        }
        if method == "POST" {
            head += &format!(
                "content-type: application/x-www-form-urlencoded\r\ncontent-length: {}\r\n",
                body.len()
            );
        }
        stream.write_all(format!("{head}\r\n{body}").as_bytes()).await.unwrap();
        BufReader::new(stream)
    }
}
