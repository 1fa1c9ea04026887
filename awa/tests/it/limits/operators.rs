//! Random sequences of operators' actions on two ordered queues, against a model of what the guide promises: each key keeps
//! its order, no limit is exceeded, priorities apply, and an eligible job starts within a few claims.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};

use awa::Selection;
use awa_driver::core::ops::Promote;

use super::*;

const QUEUES: [&str; 2] = ["q", "r"];

/// A queue, a group and an ordering key.
type Key = (usize, u64, u64);

#[derive(Default)]
struct Model {
    draws: DefaultHasher,
    /// Each key's unfinished jobs, in the order in which they must run.
    keys: BTreeMap<Key, Vec<JobId>>,
    running: Vec<(Key, ClaimedJob)>,
    in_backoff: BTreeSet<JobId>,
    ended: Vec<(Key, JobId)>,
    /// Each queue's concurrency limit, and that of its groups.
    limits: [(usize, usize); 2],
    paused_queues: BTreeSet<usize>,
    paused_groups: BTreeSet<(usize, u64)>,
    /// For each group, how many claims have served it, and how many of them passed over a higher priority.
    servings: BTreeMap<(usize, u64), (u32, u32)>,
    moved: u64,
}

impl Model {
    fn draw(&mut self, below: u64) -> u64 {
        self.draws.write_u8(0);
        self.draws.finish() % below
    }

    fn take<T>(&mut self, of: impl Fn(&mut Self) -> &mut Vec<T>) -> Option<T> {
        let items = of(self).len() as u64;
        let at = (items > 0).then(|| self.draw(items))?;
        Some(of(self).remove(at as usize))
    }

    fn is_running(&self, job: JobId) -> bool {
        self.running.iter().any(|(_, running)| running.receipt.job == job)
    }

    fn eligible(&self, queue: usize) -> BTreeMap<JobId, Key> {
        let running = || self.running.iter().filter(|(key, _)| key.0 == queue);
        let (total, each) = self.limits[queue];
        let has_room = |group| {
            running().count() < total
                && running().filter(|(key, _)| key.1 == group).count() < each
                && !self.paused_queues.contains(&queue)
                && !self.paused_groups.contains(&(queue, group))
        };
        let heads = self.keys.iter().filter(|(key, _)| key.0 == queue && has_room(key.1));
        let heads = heads.filter_map(|(key, jobs)| Some((*jobs.first()?, *key)));
        heads.filter(|(job, _)| !self.is_running(*job) && !self.in_backoff.contains(job)).collect()
    }

    async fn set_limits(&mut self, client: &Client, queue: usize) {
        let (total, each) = (1 + self.draw(4) as u32, 1 + self.draw(2) as u32);
        let fairness = [awa::Fairness::Turn, awa::Fairness::Running][self.draw(2) as usize];
        let limits = grouped().order_by_arg("key").running(total).each_group(Limit::running(each));
        client.set_limits(QUEUES[queue], limits.fair_by(fairness)).await.unwrap();
        self.limits[queue] = (total as usize, each as usize);
    }

    async fn claim(&mut self, client: &Client, queue: usize) {
        client.run(Promote::new(100).unwrap()).await.unwrap().unwrap();
        let (rows, before) = (1 + self.draw(3) as usize, self.eligible(queue));
        let (jobs, claims) = claim_from(client, QUEUES[queue], rows as i64).await;
        assert!(claims <= 4, "{claims} claims");
        for job in &jobs {
            let key = self.eligible(queue).remove(&job.receipt.job);
            self.running
                .push((key.unwrap_or_else(|| panic!("{job:?} may not start")), job.clone()));
        }
        assert!(
            jobs.len() == rows || self.eligible(queue).is_empty(),
            "{:?} wait",
            self.eligible(queue)
        );
        let mut priorities: BTreeMap<_, [Vec<i16>; 2]> = BTreeMap::new();
        for (job, key) in before {
            let priority = client.load(job).await.unwrap().unwrap().priority.0;
            priorities.entry((queue, key.1)).or_default()[usize::from(self.is_running(job))]
                .push(priority);
        }
        for (group, [waiting, started]) in priorities {
            let Some(lowest) = started.iter().max() else { continue };
            let (servings, aged) = self.servings.entry(group).or_default();
            *servings += claims;
            *aged += u32::from(waiting.iter().any(|priority| priority < lowest));
            assert!(*aged * 8 <= *servings, "priorities {started:?} went before {waiting:?}");
        }
    }

    fn remove(&mut self, key: Key, job: JobId) {
        self.keys.get_mut(&key).unwrap().retain(|other| *other != job);
        self.in_backoff.remove(&job);
    }

    async fn end(&mut self, client: &Client) {
        let Some((key, job)) = self.take(|model| &mut model.running) else { return };
        let (id, error) = (job.receipt.job, "no".to_owned());
        let ending = match self.draw(5) {
            0 => Ending::Retry { error, delay: Span::ZERO },
            1 => {
                self.in_backoff.insert(id);
                Ending::Retry { error, delay: HOUR.into() }
            }
            2 => {
                self.remove(key, id);
                self.ended.push((key, id));
                Ending::Failed { error }
            }
            _ => {
                self.remove(key, id);
                Ending::Completed
            }
        };
        end(client, &job, ending).await;
    }

    async fn cancel(&mut self, client: &Client) {
        let jobs = self.keys.iter().flat_map(|(key, jobs)| jobs.iter().map(|job| (*key, *job)));
        let waiting = Vec::from_iter(jobs.filter(|(_, job)| !self.is_running(*job)));
        let at = self.draw(waiting.len().max(1) as u64);
        let Some(&(key, job)) = waiting.get(at as usize) else { return };
        client.cancel(&[job], Duration::ZERO).await.unwrap();
        self.remove(key, job);
        self.ended.push((key, job));
    }

    async fn move_queue(&mut self, client: &Client, from: usize) {
        let to = 1 - from;
        client.run(Promote::new(100).unwrap()).await.unwrap().unwrap();
        let is_paused = |queue, key: &Key| self.paused_groups.contains(&(queue, key.1));
        let would_lift_pause = self.keys.iter().any(|(key, jobs)| {
            let has_waiting = jobs.iter().any(|job| !self.is_running(*job));
            key.0 == from && has_waiting && is_paused(from, key) && !is_paused(to, key)
        });
        let jobs = client.jobs(Selection::all().queue(QUEUES[from]));
        let moved = jobs.move_to(Some(QUEUES[to]), None).await;
        if would_lift_pause {
            return assert!(moved.unwrap_err().to_string().contains("in a paused group"));
        }
        let mut moved = moved.unwrap().changed();
        self.moved += moved;
        for (key, jobs) in self.keys.clone().into_iter().filter(|(key, _)| key.0 == from) {
            let Some(head) = jobs.first() else { continue };
            let is_running = self.is_running(*head);
            let there = self.keys.entry((to, key.1, key.2)).or_default();
            let stays = is_running || (self.in_backoff.contains(head) && !there.is_empty());
            for job in &jobs {
                let queue = client.load(*job).await.unwrap().unwrap().queue;
                assert_eq!(
                    queue,
                    QUEUES[if stays { from } else { to }],
                    "job {job} of {jobs:?}, before {there:?}"
                );
            }
            if !stays {
                moved -= jobs.len() as u64;
                there.extend(jobs);
                self.keys.remove(&key);
            }
        }
        assert_eq!(moved, 0);
    }

    async fn toggle_pause(&mut self, client: &Client, queue: usize) {
        let (name, group) = (QUEUES[queue], self.draw(3));
        if self.paused_queues.remove(&queue) {
            client.resume(Some(name)).await.unwrap();
        } else if self.paused_groups.remove(&(queue, group)) {
            client.resume_group(name, &group.to_string()).await.unwrap();
        } else if group == 2 {
            client.pause(Some(name), "test", "test", None).await.unwrap();
            self.paused_queues.insert(queue);
        } else {
            client.pause_group(name, &group.to_string(), None).await.unwrap();
            self.paused_groups.insert((queue, group));
        }
    }

    async fn act(&mut self, client: &Client) {
        let queue = self.draw(2) as usize;
        match self.draw(24) {
            0..5 => {
                let key = (queue, self.draw(2), self.draw(3));
                let job =
                    Job::new("k", &json!({"tenant": key.1, "key": key.2})).queue(QUEUES[queue]);
                let job = client.enqueue(job.priority(1 + self.draw(3) as i64)).await.unwrap();
                self.keys.entry(key).or_default().push(job);
            }
            5..11 => self.claim(client, queue).await,
            11..16 => self.end(client).await,
            16 => self.cancel(client).await,
            17 => {
                let Some((key, job)) = self.take(|model| &mut model.ended) else { return };
                client.retry(job).await.unwrap();
                self.keys.entry(key).or_default().push(job);
            }
            18 | 19 => self.move_queue(client, queue).await,
            20 => {
                let jobs = client.jobs(Selection::all().queue(QUEUES[queue]));
                jobs.move_to(None, Some(2)).await.unwrap();
            }
            21 => self.toggle_pause(client, queue).await,
            22 => self.set_limits(client, queue).await,
            _ => {
                testing::advance(client, HOUR).await.unwrap();
                client.run(Promote::new(100).unwrap()).await.unwrap().unwrap();
                self.in_backoff.clear();
            }
        }
    }
}

async fn play(client: &Client, seed: u64) {
    let mut model = Model::default();
    model.draws.write_u64(seed);
    client.declare_queue("r", 2).await.unwrap();
    for queue in 0..2 {
        model.set_limits(client, queue).await;
    }
    for _ in 0..250 {
        model.act(client).await;
    }
    assert!(model.moved > 0 && !model.servings.is_empty(), "seed {seed} tested nothing");
}

#[tokio::test]
#[ignore = "large"]
async fn the_guarantee_holds_after_any_actions_in_memory() {
    for seed in 0..20 {
        play(&testing::client(&["q"]).await.unwrap(), seed).await;
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_guarantee_holds_after_any_actions_on_postgresql() {
    play(&Bench::new().await.client, 100).await;
}
