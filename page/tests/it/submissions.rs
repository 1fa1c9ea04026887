//! Finds every form by following the dashboard's links, and submits each twice, and from a stale page.

mod inventory;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use awa::{Attempt, Failure, Job, JobId, JobState, Limit, Limits, NewSchedule, Selection, Worker};
use serde_json::json;

use crate::common::forms::{HOUR, encoded, unescaped, writable};
use crate::common::{Answer, Bench, Site, wait};

/// What an operator would type into the fields that need a value.
const TYPED: [(&str, &str); 6] = [
    ("running", "5"),
    ("group_by", "region"),
    ("reason", "test"),
    ("at", "2099-01-01"),
    ("target", "images"),
    ("args", "{\"n\":2}"),
];

/// A link, or a form with its fields.
#[derive(Clone, Debug)]
struct Control {
    path: String,
    posted: Option<String>,
}

impl Control {
    /// Whether it only leads to another page.
    fn is_harmless(&self) -> bool {
        let Some(fields) = &self.posted else { return true };
        // This queue has a paused group, so the end of its grouping needs a plan.
        let regroups = self.path.starts_with("/queues/limits") && self.path.contains("queue=mail");
        fields.contains("review=") || regroups && !fields.contains("ends=")
    }

    /// Its path without ids.
    fn route(&self) -> String {
        self.path.split('?').next().unwrap().replace(|c: char| c.is_ascii_digit(), "")
    }

    /// The same for all controls that differ only in their jobs or filters.
    fn shape(&self) -> String {
        let query = self.path.split_once('?').map_or("", |(_, query)| query);
        let fields =
            query.split('&').chain(self.posted.iter().flat_map(|fields| fields.split('&')));
        let telling = |field: &&str| {
            ["do=", "target=", "at=", "review=", "ends=", "all="]
                .iter()
                .any(|it| field.starts_with(it))
        };
        let telling = fields
            .filter(telling)
            .map(|it| if it.starts_with("do=") { it } else { it.split('=').next().unwrap() });
        format!("{} {} {:?}", self.posted.is_some(), self.route(), BTreeSet::from_iter(telling))
    }

    async fn send(&self, site: Site) -> Answer {
        match &self.posted {
            Some(fields) => site.post(&self.path, fields).await,
            None => site.follow(&self.path).await,
        }
    }
}

fn attribute(tag: &str, name: &str) -> Option<String> {
    Some(unescaped(tag.split_once(&format!(" {name}=\""))?.1.split('"').next()?))
}

fn path_of(address: &str) -> String {
    format!("/{}", address.split('#').next().unwrap().trim_start_matches(['.', '/']))
}

fn first_choice(form: &str) -> String {
    let options = form.split("<option").skip(1);
    let mut values = options.filter_map(|rest| attribute(rest.split('>').next()?, "value"));
    values.find(|value| !value.is_empty()).unwrap()
}

fn fields_of(form: &str) -> String {
    let mut fields = Vec::new();
    for tag in form.split('<').filter_map(|rest| rest.split('>').next()) {
        let Some(name) = attribute(tag, "name").filter(|_| !tag.starts_with("button")) else {
            continue;
        };
        let is_checkbox = tag.contains("type=\"checkbox\"");
        let typed =
            TYPED.iter().find(|(field, _)| *field == name && !tag.contains("type=\"hidden\""));
        let value = match typed {
            _ if is_checkbox && !tag.contains(" checked") => continue,
            _ if is_checkbox => "on".to_owned(),
            Some((_, value)) => (*value).to_owned(),
            None if tag.starts_with("select") && tag.ends_with(" required") => first_choice(form),
            None => attribute(tag, "value").unwrap_or_default(),
        };
        fields.push(format!("{name}={}", encoded(&value)));
    }
    fields.join("&")
}

fn controls_of(page: &Answer) -> Vec<Control> {
    let main = page.body.split_once("<main").map_or("", |(_, main)| main);
    let links = main.split("<a").filter_map(|rest| attribute(rest.split('>').next()?, "href"));
    let mut all = Vec::from_iter(links.map(|href| Control { path: path_of(&href), posted: None }));
    for form in main.split("<form").skip(1).filter_map(|rest| rest.split("</form").next()) {
        let path = path_of(&attribute(form, "action").unwrap());
        let fields = fields_of(form);
        all.push(match attribute(form, "method").as_deref() {
            Some("post") => Control { path, posted: Some(fields) },
            _ => Control { path: format!("{path}?{fields}"), posted: None },
        });
    }
    all
}

/// Stands for the result of an interrupted change, which offers to plan the remaining jobs.
const INTERRUPTED: &str = "an interrupted change";

/// The way to a control: one of the shop's start pages, and the shapes of the controls that lead on from there.
#[derive(Clone, Debug)]
struct Trail {
    start: usize,
    shapes: Vec<String>,
}

/// An installation for which the dashboard offers each of its forms.
struct Shop {
    bench: Bench,
    site: Site,
    /// The pages that the search for forms starts from.
    starts: Vec<String>,
    /// A workflow with a step, a stored failure, an unfinished child and a dependant.
    failed: JobId,
    /// A workflow that waits for a signal.
    suspended: JobId,
}

fn nightly(args: i64) -> NewSchedule {
    NewSchedule::new("0 3 29 2 *", "UTC", Job::new("report", &json!({ "n": args })).queue("mail"))
}

fn job(kind: &str) -> Job {
    Job::new(kind, &1).queue("mail")
}

fn waiting(tenant: &str) -> Job {
    Job::new("k", &json!({ "tenant": tenant })).queue("mail").run_in(HOUR)
}

async fn handle(attempt: Attempt) -> Result<(), Failure> {
    match attempt.kind() {
        "order" => {
            attempt.step("pack", async || Ok::<_, Failure>(())).await?;
            let sent = attempt.step("send", async || Err::<(), _>(Failure::permanent("no"))).await;
            attempt.spawn_job::<()>("label", waiting("acme")).await?;
            Ok(sent?)
        }
        "approval" => {
            let value: Option<u8> = attempt.signal("go").await?.wait(HOUR).await?;
            Err(Failure::permanent(format!("got {value:?}")))
        }
        "flaky" => Err(Failure::retry_after("later", HOUR)),
        _ => Ok(()),
    }
}

async fn work(bench: &Bench) {
    let worker = Worker::new(bench.client.clone()).queue("mail", 1).fallback(handle);
    awa::testing::drain(worker).await.unwrap();
}

impl Shop {
    async fn new() -> Self {
        let bench = Bench::new().await;
        let client = &bench.client;
        let order = client.track(job("order")).await.unwrap();
        client.track(job("invoice").after([&order])).await.unwrap();
        let failed = order.id();
        let suspended = client.enqueue(job("approval")).await.unwrap();
        // The search plans each action for the first job that offers it, and a paused group's jobs cannot move.
        let scheduled = client.enqueue(waiting("globex")).await.unwrap();
        let mut jobs = vec![failed, scheduled, suspended];
        jobs.extend(client.enqueue_many(["done", "flaky"].map(job)).await.unwrap());
        work(&bench).await;
        bench.settle().await;
        jobs.push(client.batch([waiting("acme")]).await.unwrap().handle().id());
        client.set_limits("mail", Limits::new().group_by_arg("tenant")).await.unwrap();
        client.set_limits("images", Limits::new().running(1)).await.unwrap();
        client.pause_group("mail", "acme", None).await.unwrap();
        client.declare_queue("webhooks", 1).await.unwrap();
        client.set_limits("webhooks", Limits::new().order_by_arg("url")).await.unwrap();
        client.pause_key("webhooks", None, "a").await.unwrap();
        for queue in [Some("images"), None] {
            client.pause(queue, "ada", "first", None).await.unwrap();
        }
        for name in ["active", "paused"] {
            client.set_schedule(name, nightly(1)).await.unwrap();
        }
        client.pause_schedule("paused", "ada").await.unwrap();
        let views = [
            "/jobs/change?state=failed&do=retry-downstream",
            "/queues",
            "/queue?name=mail",
            "/queue?name=webhooks",
            "/queues/limits?queue=mail",
            "/queues/limits?queue=images",
            "/groups?queue=mail&group=other",
            "/failures",
            "/schedules",
            INTERRUPTED,
        ];
        let starts =
            jobs.iter().map(|job| format!("/jobs/{job}")).chain(views.map(String::from)).collect();
        Self { site: bench.page(writable()).await, bench, starts, failed, suspended }
    }

    async fn start_page(&self, start: usize) -> Answer {
        if self.starts[start] != INTERRUPTED {
            return self.site.follow(&self.starts[start]).await;
        }
        let plan = self.site.follow("/jobs/change?state=scheduled&do=cancel").await;
        let fault = "create function S.fail() returns trigger language plpgsql as 'begin raise data_exception; end';
                     create trigger fail before delete on S.deferred_jobs for each row execute function S.fail()";
        self.bench.execute(fault).await;
        let result = self.site.confirm(&plan).await;
        self.bench.execute("drop function S.fail cascade").await;
        result
    }

    /// One form of each shape that changes something, with the way to it.
    async fn forms(&self) -> Vec<(Control, Trail)> {
        let mut pending = VecDeque::new();
        for start in 0..self.starts.len() {
            pending.push_back((self.start_page(start).await, Trail { start, shapes: Vec::new() }));
        }
        let mut forms = BTreeMap::new();
        let mut seen = BTreeSet::new();
        while let Some((page, trail)) = pending.pop_front() {
            for next in controls_of(&page) {
                let mut trail = trail.clone();
                trail.shapes.push(next.shape());
                if !next.is_harmless() {
                    forms.entry(next.shape()).or_insert((next, trail));
                } else if seen.insert(next.shape()) {
                    pending.push_back((next.send(self.site).await, trail));
                }
            }
        }
        forms.into_values().collect()
    }

    async fn open(&self, trail: &Trail) -> Control {
        let find = |page: Answer, shape: &String| {
            let found = controls_of(&page).into_iter().find(|it| it.shape() == *shape);
            found.unwrap_or_else(|| panic!("{trail:?}: {page:?}"))
        };
        let mut control = find(self.start_page(trail.start).await, &trail.shapes[0]);
        for shape in &trail.shapes[1..] {
            control = find(control.send(self.site).await, shape);
        }
        control
    }

    /// The number of jobs that were ever enqueued.
    async fn jobs(&self) -> u64 {
        self.bench.client.jobs(Selection::all()).count().await.unwrap()
    }

    /// Replaces everything that a form can show. Returns a new job.
    async fn change_everything(&self) -> JobId {
        let client = &self.bench.client;
        for queue in [Some("images"), None] {
            client.resume(queue).await.unwrap();
            client.pause(queue, "ada", "first", None).await.unwrap();
        }
        client.set_limits("mail", Limits::new().group_by_arg("tenant").running(7)).await.unwrap();
        client.set_limits("images", Limits::new().running(2)).await.unwrap();
        for group in ["acme", "other"] {
            client.resume_group("mail", group).await.unwrap();
            client.pause_group("mail", group, None).await.unwrap();
            client.set_group_limit("mail", group, Limit::running(3)).await.unwrap();
        }
        client.resume_key("webhooks", None, "a").await.unwrap();
        client.pause_key("webhooks", None, "a").await.unwrap();
        client.resume_schedule("paused").await.unwrap();
        client.pause_schedule("paused", "ada").await.unwrap();
        client.set_schedule("active", nightly(2)).await.unwrap();
        client.retry(self.failed).await.unwrap();
        client.cancel(&[self.failed], HOUR).await.unwrap();
        let signal = client.workflow(self.suspended).await.unwrap().awaited.unwrap();
        let sent = client.signal(&signal.handle.unwrap().to_string(), &7).await.unwrap();
        assert_eq!(sent, awa::SignalOutcome::Accepted);
        client.enqueue(waiting("acme")).await.unwrap()
    }

    /// What [`Shop::change_everything`] has set, and what its workflows have stored.
    async fn colleagues_work(&self, late: JobId) -> String {
        let client = &self.bench.client;
        let mut pauses = client.pauses().await.unwrap();
        pauses.retain(|pause| pause.by == "ada");
        let groups = client.list_groups("mail", 10).await.unwrap();
        let groups = Vec::from_iter(groups.iter().map(|it| (&it.name, it.paused_until, it.limit)));
        let schedules = client.schedule_statuses().await.unwrap();
        let schedules = Vec::from_iter(
            schedules.iter().map(|it| (&it.schedule.paused_by, it.schedule.last_job)),
        );
        let late = client.load(late).await.unwrap().map(|row| (row.state, row.queue, row.run_at));
        let limits = client.limited_queues().await.unwrap();
        let failed = client.load(self.failed).await.unwrap().map(|row| (row.state, row.args));
        let mut steps = client.workflow(self.failed).await.unwrap().steps;
        steps.extend(client.workflow(self.suspended).await.unwrap().steps);
        let keys = client.halted_keys("webhooks", 10).await.unwrap();
        format!("{:?}", (pauses, groups, keys, schedules, late, limits, failed, steps))
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn every_form_acts_once_and_undoes_nothing_from_a_stale_page() {
    let shop = Shop::new().await;
    let forms = shop.forms().await;
    let controls = Vec::from_iter(forms.iter().map(|(form, _)| form));
    inventory::assert_complete(shop.site, &controls).await;

    let late = shop.change_everything().await;
    let before = shop.colleagues_work(late).await;
    assert_eq!(shop.bench.state(late).await, Some(JobState::Scheduled));
    for (form, trail) in &forms {
        let answer = form.send(shop.site).await;
        if answer.status == 303 {
            shop.site.finished(&answer.location()).await;
        }
        assert_eq!(shop.colleagues_work(late).await, before, "{trail:?}");
    }

    // Each of these forms acts, so it needs a shop of its own.
    for (_, trail) in &forms {
        let shop = Shop::new().await;
        let form = shop.open(trail).await;
        let jobs = shop.jobs().await;
        let (first, second) = tokio::join!(form.send(shop.site), form.send(shop.site));
        assert!(matches!(first.status, 200 | 303), "{trail:?}: {first:?}");
        for repeated in [second, form.send(shop.site).await] {
            assert_eq!((repeated.status, &repeated.body), (first.status, &first.body), "{trail:?}");
            assert!(first.status != 303 || repeated.location() == first.location(), "{trail:?}");
        }
        // A job that changes its state during the count can be counted twice.
        if first.status == 303 {
            shop.site.finished(&first.location()).await;
        }
        assert!(shop.jobs().await <= jobs + 1, "{trail:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_stale_page_does_not_signal_a_workflow_that_has_started_afresh() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let site = bench.page(writable()).await;
    let id = client.enqueue(job("approval")).await.unwrap();
    work(&bench).await;
    let page = site.get(&format!("/jobs/{id}/signal?name=go")).await;
    client.cancel(&[id], HOUR).await.unwrap();
    client.jobs(Selection::ids([id])).retry().fresh().await.unwrap();
    work(&bench).await;
    let rejected = site.confirm(&page).await.has(&["Not sent", "was retried since"]);
    site.confirm(&rejected).await.lacks(&["Not sent", "Send “go”"]);
}

/// A lock holds up the writes of two dashboards until both have found their form current.
#[tokio::test(flavor = "multi_thread")]
async fn of_two_simultaneous_submissions_only_one_acts() {
    let Shop { bench, site, .. } = Shop::new().await;
    let other = bench.page(writable()).await;
    let waits = "select from pg_locks l join pg_database d on d.oid = l.database
                  where not l.granted and d.datname = current_database()";
    for (page, route) in [
        ("/queues/pause?queue=mail", "/queues/pause?"),
        ("/queues/limits?queue=images", "/queues/limits?"),
        ("/groups?queue=mail&group=other", "/groups/limit?"),
        ("/schedules", "/schedules/pause?"),
    ] {
        let controls = controls_of(&site.get(page).await);
        let is_form = |it: &Control| it.posted.is_some() && it.path.starts_with(route);
        let form = controls.into_iter().find(is_form).unwrap();
        bench.execute("begin; lock S.pauses, S.queue_limits, S.schedules in exclusive mode").await;
        let release = async {
            let are_waiting = async || bench.sql.query(waits, &[]).await.unwrap().len() == 2;
            wait::until("both writes wait", are_waiting).await;
            bench.execute("commit").await;
        };
        let (first, second, ()) = tokio::join!(form.send(site), form.send(other), release);
        let (saved, rejected) = if first.status == 303 { (first, second) } else { (second, first) };
        assert_eq!(saved.status, 303, "{route}: {saved:?}");
        assert_eq!(rejected.has(&["at the same moment"]).status, 409, "{route}");
    }
}

/// The hold on a copy is listed as a pause that has just begun.
#[tokio::test(flavor = "multi_thread")]
async fn a_queue_of_a_copy_can_be_paused() {
    let bench = Bench::new().await;
    bench.execute("delete from S.schema_home").await;
    let site = bench.page(writable()).await;
    site.get("/queues").await.has(&["is a copy"]).lacks(&["Resume all queues"]);
    let controls = controls_of(&site.get("/queues/pause?queue=mail").await);
    let form = controls.into_iter().find(|it| it.posted.is_some()).unwrap();
    assert_eq!(form.send(site).await.status, 303);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_grouping_shows_the_pauses_that_it_ends() {
    let Shop { bench, site, .. } = Shop::new().await;
    let form = site.get("/queues/limits?queue=mail").await.form("Save limits") + "&group_by=region";
    let plan = site.post("/queues/limits?queue=mail", &form).await.has(&[
        "of 1 group?",
        "acme",
        "its pause",
    ]);
    bench.client.pause_group("mail", "other", None).await.unwrap();
    let plan = site.confirm(&plan).await.has(&["of 2 groups?"]);
    site.confirm(&plan).await.has(&["<code>region</code>"]).lacks(&["acme"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn pausing_a_group_without_jobs_says_so() {
    let Shop { site, .. } = &Shop::new().await;
    let paused = site.post("/groups/pause?queue=mail&group=acme.example", "").await;
    site.get(&paused.location())
        .await
        .has(&["No unfinished job is in this group", "<code>tenant</code>"]);
    assert_eq!(
        site.post("/groups/pause?queue=mail&group=acme", "").await.location(),
        "/queue?name=mail"
    );
}
