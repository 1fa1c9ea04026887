//! Times in the job list's filter.

use awa_page::Settings;

use crate::common::Bench;

/// A browser submits a text field as it is, whereas it would empty or round a date field.
#[tokio::test(flavor = "multi_thread")]
async fn times_survive_the_form_and_relative_times_are_pinned() {
    let bench = Bench::new().await;
    bench.fail("send", "no address").await;
    let site = bench.page(Settings::default()).await;
    for time in ["2999-12-24", "2999-12-24T10:00:00.000001Z", "2999-12-24 10:00+01", "9999-12-31"] {
        let path = format!("/jobs?to={}", time.replace('+', "%2B").replace(' ', "+"));
        let quote = if time.contains(' ') { "&quot;" } else { "" };
        let field =
            format!(r#"type="text" name="q" value="state:failed until:{quote}{time}{quote} ""#);
        site.get(&path).await.has(&["1 failed job up to", &field]);
    }
    for (query, found) in [("from=1h", "1 failed job"), ("to=1+h+ago", "0 failed jobs")] {
        let moved = site.get(&format!("/jobs?kind=send&{query}")).await;
        let pinned = moved.head.lines().find_map(|line| line.strip_prefix("location: ")).unwrap();
        site.get(&format!("/jobs{pinned}")).await.has(&[&format!("{found} of kind send")]);
    }
    for (query, cause) in
        [("from=01/02/2026", "day and month"), ("from=2026-01-02+08:15+CST", "abbreviations")]
    {
        assert_eq!(site.get(&format!("/jobs?{query}")).await.has(&[cause]).status, 400);
    }
    let backwards = site.get("/jobs?from=2999-01-01&to=2020-01-01").await;
    assert_eq!(backwards.has(&["0 failed jobs", "ends before it begins"]).status, 200);
}
