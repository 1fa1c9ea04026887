//! Every view keeps non-ASCII text and escapes control characters. Errors keep their lines.

use awa::{Attempt, Failure, Job, NewSchedule, Worker};
use awa_page::{Login, Settings};

use crate::common::forms::{encoded, writable};
use crate::common::{Bench, WAIT_MAX};

/// New names can contain bidirectional controls, but no other control characters.
const NAME: &str = "Zoë\u{202e}日本\u{2066}<b>";
const SHOWN: &str = "Zoë\\u{202e}日本\\u{2066}&lt;b&gt;";
const CONTROLS: &str = "\u{1b}[2J\u{7}\r\u{85}\u{2028}\u{200f}";

/// The characters of a page's text that a browser would obey or hide. Attributes hold the values of forms.
fn unsafe_in(html: &str) -> String {
    let text = html.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    let is_unsafe = |c: &char| {
        (c.is_control() && !"\n\t".contains(*c)) || "\u{2028}\u{200f}\u{202e}\u{2066}".contains(*c)
    };
    text.flat_map(str::chars).filter(is_unsafe).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn every_view_treats_odd_characters_alike() {
    let bench = Bench::new().await;
    let (client, text) = (&bench.client, format!("{NAME}{CONTROLS}"));
    client.declare_queue(NAME, 1).await.unwrap();
    let job = || Job::new(NAME, &text).queue(NAME).tag(NAME).metadata(NAME, text.clone().into());
    let failed = client.track(job()).await.unwrap().handle().id();
    client.set_schedule(NAME, NewSchedule::new("@yearly", "UTC", job())).await.unwrap();
    let error = format!("{text}\n  {text}");
    let worker = Worker::new(client.clone()).queue(NAME, 1).maintenance(None);
    let worker = worker.handler_of(NAME, move |attempt: Attempt, args: String| {
        let error = error.clone();
        async move {
            attempt.step(NAME, || async { Ok::<_, Failure>(args) }).await?;
            Err::<(), _>(Failure::permanent(error))
        }
    });
    let working = worker.start().await.unwrap();
    let mut stats = working.watch();
    tokio::time::timeout(WAIT_MAX, stats.wait_for(|stats| stats.failed == 1))
        .await
        .unwrap()
        .unwrap();
    client.pause(Some(NAME), NAME, NAME, None).await.unwrap();
    client.enqueue(job()).await.unwrap();
    bench.execute("update S.ready_entries set run_at = run_at - interval '1 hour'").await;
    bench.settle().await;

    let login = Login::Header { name: "X-User".to_owned(), token: None };
    let site = bench.page(Settings { place: text.clone(), login, ..writable() }).await;
    let headers = [&*format!("origin: http://{}", site.0), &format!("x-user: {NAME}\u{85}")];
    let (name, odd) = (encoded(NAME), encoded(&text));
    let filter = format!("queue={name}&kind={name}&error={odd}&tag={name}");
    let form =
        site.send("GET", &format!("/jobs/change?{filter}"), &headers, "").await.form("Retry 1");
    let views = format!(
        "/ /queues /queue?name={name} /failures?queue={name} /jobs /jobs?{filter} /jobs?state=available /jobs?state={odd} /jobs?queue={odd} /jobs/{failed} \
         /jobs/{failed}/edit /jobs/find?id={odd} /jobs/change?{filter} /failures /schedules /workers /queues/pause?queue={odd}"
    );
    let changes = [
        (format!("/jobs/{failed}/edit"), format!("args={odd}")),
        (format!("/queues/pause?queue={name}"), format!("reason={odd}")),
        (format!("/queues/resume?queue={odd}"), String::new()),
        (format!("/schedules/run?name={odd}"), String::new()),
        ("/jobs/change".to_owned(), form),
    ];
    let views = views.split_whitespace().chain(["/ring"]).map(|path| ("GET", path, ""));
    for (method, path, body) in
        views.chain(changes.iter().map(|(path, body)| ("POST", &**path, &**body)))
    {
        let mut page = site.send(method, path, &headers, body).await;
        if page.status == 303 {
            page = site.send("GET", &page.location(), &headers, "").await;
        }
        let page = page.lacks(&["日本\\u{2066}<b>", "\u{2066}<b>"]);
        assert_eq!(unsafe_in(&page.body), "", "{method} {path}: {}", page.body);
        let (top, main) = page.body.split_once("<main").unwrap();
        assert!(top.contains(&format!("{SHOWN}\\u{{85}}, read-write")), "{path}: {top}");
        let is_kept = [SHOWN, "Zoë\\u202e日本"].iter().any(|kept| main.contains(kept));
        assert!(is_kept || path == "/ring", "{method} {path}: {main}");
    }
    let host = site.send("GET", "/", &[&format!("host: {NAME}")], "").await;
    assert_eq!((host.status, &*unsafe_in(&host.body.replace('<', ""))), (403, ""));
    site.send("POST", &format!("/schedules/pause?name={name}"), &headers, "").await.location();
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_traceback_keeps_its_lines_and_lists_show_its_cause() {
    let bench = Bench::new().await;
    let trace = "Traceback (most recent call last):\r\n  File \"h.py\", line 8, in charge\r\n\t\u{1b}[1m\r\nKeyError: currency";
    let job = bench.fail("k", trace).await;
    let site = bench.page(Settings::default()).await;
    site.get("/jobs").await.has(&[">KeyError: currency<"]).lacks(&["Traceback"]);
    site.get(&format!("/jobs/{job}"))
        .await
        .has(&["in charge\n\t\\u{1b}[1m\nKeyError: currency</pre>"]);
}
