//! Submits forms and follows redirects as a browser without JavaScript does.

use std::time::Duration;

use awa::{Attempt, Failure, Job, JobId, Worker};
use awa_page::Settings;

use super::wait::{pause, soon};
use super::{Answer, Bench, Site, WAIT_MAX};

pub const HOUR: Duration = Duration::from_secs(3_600);
pub const PRIMARY: &str = "<button class=\"go";

pub fn writable() -> Settings {
    Settings { may_write: true, ..Settings::default() }
}

pub fn encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

pub fn unescaped(html: &str) -> String {
    html.replace("&quot;", "\"").replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")
}

/// The path in the last such attribute.
fn last_path(html: &str, attribute: &str) -> String {
    let (_, rest) = html.rsplit_once(&format!("{attribute}=\"")).unwrap();
    format!("/{}", unescaped(rest.split('"').next().unwrap()).trim_start_matches(['.', '/']))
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

    /// The path of the first link with this label.
    pub fn link(&self, label: &str) -> String {
        let found = self.body.split_once(&format!("\">{label}</a>"));
        last_path(found.unwrap_or_else(|| panic!("{label}: {self:?}")).0, "href")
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
        self.finished(&self.post("/jobs/change", &form).await.location()).await
    }

    /// Waits for a page, or for the page that it redirects to.
    pub async fn follow(self, path: &str) -> Answer {
        self.redirected(self.finished(path).await).await
    }

    async fn redirected(self, answer: Answer) -> Answer {
        if answer.status == 303 { self.finished(&answer.location()).await } else { answer }
    }

    /// Opens a page and follows one of its links.
    pub async fn choose(self, path: &str, label: &str) -> Answer {
        self.follow(&self.follow(path).await.link(label)).await
    }

    /// Presses the only primary button of a plan, and waits for the result.
    pub async fn confirm(self, plan: &Answer) -> Answer {
        let [before, _] = Vec::from_iter(plan.body.split(PRIMARY))[..] else { panic!("{plan:?}") };
        self.redirected(self.post(&last_path(before, "action"), &plan.form(PRIMARY)).await).await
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

    /// Runs the due jobs of `mail` successfully, and returns them.
    pub async fn complete_all(&self) -> Vec<awa::JobRow> {
        let worker = Worker::new(self.client.clone()).queue("mail", 100);
        awa::testing::drain(worker.fallback(|_| std::future::ready(Ok(())))).await.unwrap()
    }

    /// Runs a script in which `S.` stands for the schema.
    pub async fn execute(&self, script: &str) {
        self.sql.batch_execute(&script.replace("S.", &format!("{}.", self.schema))).await.unwrap();
    }

    /// Backdates finished jobs, because a bulk change leaves out the newest.
    pub async fn settle(&self) {
        self.backdate("1 min").await;
    }

    pub async fn backdate(&self, by: &str) {
        for table in ["done_entries", "receipt_completion_batches"] {
            self.execute(&format!(
                "update S.{table} set finalized_at = finalized_at - interval '{by}'"
            ))
            .await;
        }
    }

    pub async fn state(&self, job: JobId) -> Option<awa::JobState> {
        self.client.load(job).await.unwrap().map(|row| row.state)
    }
}
