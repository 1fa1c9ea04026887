//! Submits forms and follows redirects as a browser without JavaScript does.

use std::time::Duration;

use awa::{Attempt, Failure, Job, JobId, Worker};
use awa_page::Settings;

use super::wait::{pause, soon};
use super::{Answer, Bench, Site, WAIT_MAX};

pub const HOUR: Duration = Duration::from_secs(3_600);

pub fn writable() -> Settings {
    Settings { may_write: true, ..Settings::default() }
}

pub fn encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

pub fn unescaped(html: &str) -> String {
    html.replace("&quot;", "\"").replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")
}

impl Answer {
    pub fn lacks(self, parts: &[&str]) -> Self {
        for part in parts {
            assert!(!self.body.contains(part), "{part:?} is in {}", self.body);
        }
        self
    }

    /// The path that a redirect leads to, in lower case.
    pub fn location(&self) -> String {
        let found = self.head.lines().find_map(|line| line.strip_prefix("location: "));
        format!("/{}", found.unwrap_or_else(|| panic!("{self:?}")).trim_start_matches(['.', '/']))
    }

    /// The hidden fields of the form that has `button`.
    pub fn form(&self, button: &str) -> String {
        let forms = self.body.split("<form").skip(1).filter_map(|rest| rest.split("</form").next());
        let form = forms.filter(|form| form.contains(button)).last();
        let inputs = form.unwrap_or_else(|| panic!("{button}: {self:?}")).split("type=\"hidden\"");
        let field = |input: &str| {
            let parts: Vec<_> = input.split('"').collect();
            format!("{}={}", parts[1], encoded(&unescaped(parts[3])))
        };
        inputs.skip(1).map(field).collect::<Vec<_>>().join("&")
    }
}

impl Site {
    /// Requests a page until it contains `part`.
    pub async fn until(self, path: &str, part: &str) -> Answer {
        let polling = async {
            loop {
                let page = self.get(path).await;
                if page.body.contains(part) {
                    return page;
                }
                assert_eq!(page.status, 202, "{part}: {page:?}");
                pause().await;
            }
        };
        soon(&format!("{path} contains {part:?}"), polling).await
    }

    /// Counts the jobs of a filter, presses `button` and waits for the result.
    pub async fn change(self, filter: &str, button: &str) -> Answer {
        let form = self.get(&format!("/jobs/change?{filter}")).await.form(button);
        self.until(&self.post("/jobs/change", &form).await.location(), "matched").await
    }
}

impl Bench {
    /// Enqueues jobs in `mail` and fails each once. Jobs with attempts left are due in an hour.
    pub async fn fail_once(&self, jobs: Vec<Job>, error: &str) -> Vec<JobId> {
        let mut ids = Vec::new();
        for job in jobs {
            ids.push(self.client.enqueue(job.queue("mail")).await.unwrap());
        }
        let error = error.to_owned();
        let worker = Worker::new(self.client.clone()).queue("mail", 16).maintenance(None);
        let worker = worker.fallback(move |_: Attempt| {
            std::future::ready(Err(Failure::retry_after(error.clone(), HOUR)))
        });
        let working = worker.start().await.unwrap();
        let over = |stats: &awa::WorkerStats| stats.failed as usize >= ids.len();
        tokio::time::timeout(WAIT_MAX, working.watch().wait_for(over)).await.unwrap().unwrap();
        working.shutdown(WAIT_MAX).await.unwrap();
        ids
    }

    /// Runs a script in which `S.` stands for the schema.
    pub async fn execute(&self, script: &str) {
        self.sql.batch_execute(&script.replace("S.", &format!("{}.", self.schema))).await.unwrap();
    }

    /// Backdates finished jobs, because a bulk change leaves out the newest.
    pub async fn settle(&self) {
        self.execute("update S.done_entries set finalized_at = finalized_at - interval '1 min'")
            .await;
    }

    pub async fn state(&self, job: JobId) -> Option<awa::JobState> {
        self.client.load(job).await.unwrap().map(|row| row.state)
    }
}
