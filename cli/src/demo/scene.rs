//! The environment of the demo: a server, an installation of its own, a clock for the timeline, and
//! the checks of expected against found values.

use std::time::{Duration, Instant};

use awa::engine::Ring;
use awa::{Client, QueueCounts};
use awa_devpg::{Options, Server};
use indicatif::{ProgressBar, ProgressFinish};

use super::run::{DemoRun, drop_leftovers};
use crate::draw::{self, Style};
use crate::output::{self, Failed};
use crate::progress::{Progress, Unit};

/// The queues that the shipped jobs name.
pub(super) const QUEUES: [&str; 3] = ["mail", "reports", "ingest"];

pub(super) struct Scene {
    server: Option<Server>,
    url: String,
    pub(super) client: Client,
    run: DemoRun,
    quiet: bool,
    style: Style,
    started: Instant,
    failed_expectations: Vec<String>,
    pub(super) held: usize,
}

impl Scene {
    /// Gets a server and migrates a schema that nobody else uses. With `keep` the schema outlives
    /// this run.
    pub(super) async fn set(quiet: bool, url: Option<String>, keep: bool) -> Result<Self, Failed> {
        let started = Instant::now();
        let (server, url) = match url {
            Some(url) => (None, url),
            None => {
                let acquire = || Server::acquire(&Options::default());
                let got = tokio::task::spawn_blocking(acquire).await;
                let server = got.map_err(|e| Failed::other("start a server", e))??;
                let url = server.url().to_owned();
                (Some(server), url)
            }
        };
        let run = DemoRun::begin(&url, keep).await?;
        awa::migrate(&url, run.schema.as_str()).await?;
        let client = Client::connect(&url, run.schema.as_str()).await?;
        let style = Style::of_stdout();
        let scene = Self {
            server,
            url,
            client,
            run,
            quiet,
            style,
            started,
            failed_expectations: Vec::new(),
            held: 0,
        };
        let version = scene.server.as_ref().and_then(Server::version);
        let version = version.map_or_else(String::new, |v| format!(" {v}"));
        scene.tell(&if scene.is_private() {
            format!("Started a temporary PostgreSQL{version} server.")
        } else {
            "Connected to your PostgreSQL server.".to_owned()
        });
        scene.tell(&format!("Installed Awa in schema {}.", scene.run.schema));
        if !scene.is_private() {
            scene.clear().await?;
        }
        Ok(scene)
    }

    /// Drops the schemas of demos that were killed.
    async fn clear(&self) -> Result<(), Failed> {
        for leftover in drop_leftovers(&self.url).await? {
            let schema = leftover.schema;
            match leftover.dropped {
                Ok(()) => self.tell(&format!(
                    "Dropped schema {schema}, left by a demo that was killed."
                )),
                Err(error) => self
                    .tell(&format!("Schema {schema}, left by a demo that was killed, could not be dropped: {error:#}")),
            }
        }
        Ok(())
    }

    fn is_private(&self) -> bool {
        self.server.as_ref().is_some_and(Server::is_private)
    }

    /// Prints one line of the timeline.
    pub(super) fn tell(&self, sentence: &str) {
        if !self.quiet {
            self.write(&draw::moment(self.started.elapsed(), sentence, self.style));
        }
    }

    /// Prints text. If that fails, the demo still goes on to its end: its exit code tells the
    /// result.
    fn write(&self, text: &str) {
        if let Err(error) = output::write_line(text) {
            eprintln!("awa: {error}");
        }
    }

    /// Prints a block of text after an empty line.
    fn show(&self, block: &str) {
        if !self.quiet {
            self.write(&format!("\n{block}"));
        }
    }

    /// Starts a part of the story.
    pub(super) fn heading(&self, title: &str, introduction: &str) {
        self.show(&draw::heading(title, introduction, self.style));
    }

    /// Prints the verdict.
    pub(super) fn conclude(&self, verdict: &str) {
        self.show(&draw::paragraph(verdict));
    }

    /// A progress bar for terminals. It is erased when dropped.
    pub(super) fn bar(&self, what: &'static str, jobs: u64) -> ProgressBar {
        let bar = Progress::new(self.quiet, false).bar(what, Some(jobs), Unit::Jobs);
        bar.with_finish(ProgressFinish::AndClear)
    }

    /// Prints the queue ring as it is now.
    pub(super) async fn show_ring(&self, floor: Duration) -> Result<(), Failed> {
        let (view, loads) = self.client.measure_ring(Ring::Queue, floor).await?;
        self.show(&draw::ring(&view, &loads, self.style));
        Ok(())
    }

    /// Prints the counts of all queues.
    pub(super) fn show_counts(&self, counts: &[QueueCounts]) {
        let rows: Vec<_> = QUEUES.into_iter().zip(counts.iter().copied()).collect();
        self.show(&draw::counts(&rows, self.style));
    }

    pub(super) async fn counts(&self) -> Result<Vec<QueueCounts>, Failed> {
        let mut all = Vec::with_capacity(QUEUES.len());
        for queue in QUEUES {
            all.push(self.client.counts(queue).await?);
        }
        Ok(all)
    }

    /// Compares `found` with the expected value. After a difference the demo goes on, and fails in
    /// the end.
    pub(super) fn expect<T: PartialEq + std::fmt::Debug>(&mut self, what: &str, due: T, found: T) {
        if due == found {
            self.held += 1;
        } else {
            let failed = format!("{what}: expected {due:?}, found {found:?}");
            self.tell(&format!("CHECK FAILED: {failed}"));
            self.failed_expectations.push(failed);
        }
    }

    pub(super) fn failed_expectations(&self) -> &[String] {
        &self.failed_expectations
    }

    /// Cleans up: drops the schema and stops a private server, or leaves both.
    pub(super) async fn strike(mut self, keep: bool) -> Result<(), Failed> {
        let (url, private) = (self.url.clone(), self.is_private());
        if keep {
            // The commands are to be copied, so they are not broken into lines.
            self.show(&format!(
                "The server is still running. Connect with:\n\
                 psql '{url}'\nawa --database-url '{url}' --schema {} counts mail",
                self.run.schema
            ));
            if !private {
                let schema = &self.run.schema;
                self.show(&format!("When you are done, drop schema {schema}."));
            }
            let Some(server) = self.server.take() else { return Ok(()) };
            if let (Some(pid), Some(data)) = (server.pid(), server.data_dir())
                && let Some(directory) = data.parent()
            {
                self.show(&format!(
                    "Stop it with:\nkill -INT {pid} && sleep 1 && rm -r {}",
                    directory.display()
                ));
            }
            return Ok(server.leave_running()?);
        }
        if !private {
            awa::drop_installation(&url, &self.run.schema).await?;
        }
        drop(self.client);
        if let Some(server) = self.server {
            let stopped = tokio::task::spawn_blocking(move || server.stop()).await;
            stopped.map_err(|e| Failed::other("stop the server", e))??;
        }
        Ok(())
    }
}
