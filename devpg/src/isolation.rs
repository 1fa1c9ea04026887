//! Isolates tests from one another: a server per running test, and a database per call.

use std::cell::OnceCell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::session::Session;
use crate::{DevPgError, Options, Server, random_name};

/// Timeout for each statement.
const TIMEOUT: Duration = Duration::from_secs(180);

/// The servers that no thread is using.
fn idle() -> MutexGuard<'static, Vec<&'static Server>> {
    static IDLE: Mutex<Vec<&'static Server>> = Mutex::new(Vec::new());
    IDLE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns its server to the idle list when its thread ends.
struct Lease(&'static Server);

impl Drop for Lease {
    fn drop(&mut self) {
        idle().push(self.0);
    }
}

impl Server {
    /// Returns a private server that the calling thread has to itself until it ends. Rust runs each
    /// test on its own thread, so no other test's transactions, locks or WAL are on this server.
    /// Call it from the test itself: a task on another thread would get another server.
    ///
    /// Servers are reused by later threads and stop when the process ends. The previous thread's
    /// databases are dropped first, except templates and `postgres`; its roles remain.
    /// `$DATABASE_URL` is ignored.
    ///
    /// # Errors
    ///
    /// Those of [`Server::acquire`], and [`DevPgError::Control`] if a database can't be dropped.
    pub fn exclusive() -> Result<&'static Self, DevPgError> {
        thread_local! {
            static LEASE: OnceCell<Lease> = const { OnceCell::new() };
        }
        LEASE.with(|lease| match lease.get() {
            Some(lease) => Ok(lease.0),
            None => Self::unused().map(|server| lease.get_or_init(|| Lease(server)).0),
        })
    }

    fn unused() -> Result<&'static Self, DevPgError> {
        let Some(server) = idle().pop() else {
            let options = Options { ignore_database_url: true, ..Options::default() };
            return Ok(Box::leak(Box::new(Self::acquire(&options)?)));
        };
        server.on_socket("clean", drop_databases)?;
        Ok(server)
    }

    /// Creates a database on a private server with the contents that `script` gives an empty one, and
    /// returns its name. The script runs once per server, in a template that later calls copy.
    ///
    /// ```no_run
    /// let server = awa_devpg::Server::exclusive()?;
    /// let name = server.create_database("create table orders (id bigint)")?;
    /// println!("connect to {} dbname={name}", server.url());
    /// # Ok::<(), awa_devpg::DevPgError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`DevPgError::Control`] if the server isn't private or the script fails.
    pub fn create_database(&self, script: &str) -> Result<String, DevPgError> {
        self.on_socket("create a database on", |socket| {
            let mut admin = Session::connect(socket, TIMEOUT)?;
            let template = template(&mut admin, socket, script)?;
            let name = format!("test_{}", random_name());
            // Copying files takes half the time of the default, which PostgreSQL 15 changed to writing WAL.
            let has_strategies = self.version().is_some_and(|version| version.major >= 15);
            let strategy = if has_strategies { "strategy file_copy" } else { "" };
            admin.ask(&format!("create database {name} template {template} {strategy}"))?;
            Ok(name)
        })
    }

    fn on_socket<T>(
        &self,
        action: &'static str,
        run: impl FnOnce(&Path) -> io::Result<T>,
    ) -> Result<T, DevPgError> {
        run(&self.as_private(action)?.socket)
            .map_err(|error| DevPgError::Control { action, detail: error.to_string() })
    }
}

/// Returns the name of the template for `script`, which is created if it is missing.
fn template(admin: &mut Session, socket: &Path, script: &str) -> io::Result<String> {
    let mut hasher = DefaultHasher::new();
    script.hash(&mut hasher);
    let name = format!("template_{:016x}", hasher.finish());
    // Held until the session ends, so that concurrent callers wait for one template.
    admin.ask(&format!("select pg_advisory_lock(hashtext('{name}'))"))?;
    let is_complete = format!("select datistemplate from pg_database where datname = '{name}'");
    if admin.ask(&is_complete)? != "t" {
        admin.ask(&format!("drop database if exists {name} with (force)"))?;
        admin.ask(&format!("create database {name}"))?;
        Session::connect_to(socket, &name, TIMEOUT)?.ask(script)?;
        admin.ask(&format!("alter database {name} is_template true"))?;
    }
    Ok(name)
}

fn drop_databases(socket: &Path) -> io::Result<()> {
    let any = "select quote_ident(datname) from pg_database
                where not datistemplate and datname <> 'postgres' limit 1";
    let mut admin = Session::connect(socket, TIMEOUT)?;
    loop {
        let name = admin.ask(any)?;
        if name.is_empty() {
            return Ok(());
        }
        admin.ask(&format!("drop database {name} with (force)"))?;
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    fn ask(server: &Server, database: &str, sql: &str) -> io::Result<String> {
        let socket = &server.private.as_ref().unwrap().socket;
        Session::connect_to(socket, database, TIMEOUT)?.ask(sql)
    }

    #[test]
    fn a_server_passes_to_the_next_thread_without_its_databases() {
        let own = Server::exclusive().unwrap();
        assert_eq!(own.url(), Server::exclusive().unwrap().url());
        let first = thread::spawn(|| {
            let server = Server::exclusive().unwrap();
            (server, server.create_database("create table t ()").unwrap())
        });
        let (first, database) = first.join().unwrap();
        assert_ne!(first.url(), own.url());
        assert_eq!(ask(first, &database, "select count(*) from t").unwrap(), "0");

        let second = thread::spawn(|| Server::exclusive().unwrap()).join().unwrap();
        assert_eq!(second.url(), first.url());
        let gone = ask(second, &database, "select 1").unwrap_err();
        assert!(gone.to_string().contains("does not exist"), "{gone}");
    }

    #[test]
    fn databases_are_separate_copies_of_one_template() {
        let options = Options { ignore_database_url: true, ..Options::default() };
        let server = Server::acquire(&options).unwrap();
        // Creating the role would fail if the script ran twice.
        let script = "create role once; create table t as select 1";
        let [a, b] = [(); 2].map(|()| server.create_database(script).unwrap());
        ask(&server, &a, "delete from t").unwrap();
        assert_eq!(ask(&server, &b, "select count(*) from t").unwrap(), "1");

        for _ in 0..2 {
            let failed = server.create_database("select 1 / 0").unwrap_err();
            assert!(failed.to_string().contains("division by zero"), "{failed}");
        }
    }
}
