//! The actions' examples, their answers to near misses, and the headings of lists.

use serde_json::{Value, json};

use crate::common::{Bench, run};

/// Each action, and the job of [`shop`] that it takes by the kind `receipt`.
const ACTIONS: [(&str, i64); 7] = [
    ("retry", 2),
    ("rerun", 1),
    ("cancel", 4),
    ("discard", 2),
    ("reschedule", 4),
    ("move --to slow", 4),
    ("dead-letter", 2),
];

/// Jobs 1 to 4 are the completed, failed, cancelled and scheduled receipts of order 17. Jobs 5 to 8 have the same states, but
/// nothing else in common with them.
fn shop() -> Bench {
    let bench = Bench::new();
    bench.typed("declare-queue mail").done();
    bench.typed("declare-queue slow").done();
    for (queue, kind, order) in [("mail", "receipt", 17), ("q", "shop.tasks.pack", 18)] {
        for in_s in [0, 0, 9_999, 9_999] {
            let args = json!({ "order": order });
            let tags = [format!("it's $HOME {order}")];
            let job =
                json!({ "queue": queue, "kind": kind, "args": args, "tags": tags, "in_s": in_s });
            bench.enqueue(&job.to_string());
        }
    }
    let script = "case $AWA_JOB_ID in 2) echo timeout >&2; exit 198;; 6) exit 198;; esac";
    bench.run(&["work", "mail", "q", "--drain", "--exec", script]).done();
    bench.typed("cancel 3 7").done();
    bench
}

/// The jobs of a list or of a plan.
fn jobs(json: &Value) -> Vec<i64> {
    let rows = json.get("sample").unwrap_or(json).as_array().unwrap();
    rows.iter().map(|row| row["job"].as_i64().unwrap()).collect()
}

#[test]
fn a_usage_error_names_its_fix() {
    let check = |line: &str, fix: &str| {
        let ended = run(&Vec::from_iter(line.split(' ')));
        ended.fails(2, &[fix]);
        assert!(!ended.err.contains("--try-error") && !ended.err.contains("--exec"), "{ended:?}");
    };
    for (action, _) in ACTIONS {
        check(&format!("{action} --since 1h"), "add --all");
    }
    for (line, fix) in [
        ("retry all", "use --all"),
        ("retry 3,4", "argument: 3 4"),
        ("retry --id 3", "without a flag"),
        ("retry mail", "--queue mail, --kind mail"),
        ("retry --key a", "add --kind"),
        ("retry --all -n", "--dry-run"),
        ("retry --older-than 1h", "--until"),
        ("retry --state failed", "add --all"),
        ("--schema x retry-failed --state failed", "add --all"),
        ("retry failed", "--state failed"),
        ("retry --all --state dead", "--state failed"),
        ("retry --all --state Failed,canceled", "state:failed,cancelled"),
        ("retry --all --state failed,retryable", "--state failed, and then --state retryable"),
        ("retry --all --state completed", "`awa rerun`"),
        ("rerun --all --state failed", "`awa retry`"),
        ("cancel --all --state failed", "`awa discard`"),
        ("reschedule 5 10m", "--at 10m"),
        ("reschedule 5 --after 2h", "--at takes"),
        ("move 5 slow", "--to slow"),
        ("move 5 --queue slow", "--to names"),
        ("delete 3", "`awa discard`"),
        ("work --exec x --reuse --concurency 3", "--concurrency"),
    ] {
        check(line, fix);
    }
}

#[test]
#[ignore = "large"]
fn examples_select_what_they_describe() {
    let bench = shop();
    let expected: [&[&[i64]]; ACTIONS.len()] = [
        &[&[2], &[2], &[2], &[3], &[2, 6]],
        &[&[1], &[1], &[1], &[1]],
        &[&[4], &[4], &[4], &[4, 8]],
        &[&[2], &[2], &[2], &[3, 7]],
        &[&[4], &[4], &[4]],
        &[&[4], &[4], &[4]],
        &[&[2], &[2], &[2]],
    ];
    for ((action, job), expected) in ACTIONS.into_iter().zip(expected) {
        let help = bench.typed(&format!("{action} -h")).done().out;
        let examples = help.split("\n\n").nth(1).unwrap().strip_prefix("Examples:\n").unwrap();
        let planned = examples.lines().map(|line| {
            let (command, _) = line.strip_prefix("  awa ").unwrap().split_once('#').unwrap();
            let command = command.replace("42", &job.to_string()) + "--json";
            // Without an answer, a confirmation prints its plan.
            let is_plan = command.contains("--dry-run") || command.contains("--confirm");
            jobs(&bench.typed(&(command + if is_plan { "" } else { " --dry-run" })).json())
        });
        assert_eq!(Vec::from_iter(planned), expected, "{help}");
    }
}

#[test]
#[ignore = "large"]
fn an_action_without_a_match_leads_to_the_jobs() {
    let bench = shop();
    let before = bench.typed("list").out;
    let followed = |line: &str| {
        let command = format!("{} --json", bench.typed(line).suggested());
        jobs(&bench.pasted(&command).done().json())
    };
    for (action, _) in ACTIONS {
        let hinted = bench.typed(&format!("{action} --kind reciept")).done();
        assert!(hinted.err.contains(r#"Did you mean "receipt"?"#), "{hinted:?}");
        assert!(!hinted.out.contains("receipt"), "{hinted:?}");
    }
    for (line, job) in [
        ("move --to slow kind=receipt --dry-run", 4),
        ("retry kind:receipt --until 1h", 2),
        ("retry queue:mail error:Timeout", 2),
        (r#"retry state:completed --tag "it's \$HOME 18""#, 5),
        ("rerun error:timeout", 2),
        ("cancel error:timeout", 2),
        ("discard state:scheduled order=18", 8),
        ("cancel odrer=18", 8),
    ] {
        assert_eq!(followed(line), [job], "{line}");
    }
    assert_eq!(followed("reschedule --state failed --all"), [2, 6]);
    let mixed = bench.typed("retry state:failed,retryable kind:receipt");
    mixed.fails(65, &["retry state:retryable kind:receipt --dry-run`"]);
    let finished = format!("{} --json", mixed.err.split('`').nth(1).unwrap());
    assert_eq!(jobs(&bench.pasted(&finished).done().json()), [2]);
    for (line, hint) in [
        ("retry --kind pack", r#"Did you mean "shop.tasks.pack"?"#),
        ("retry --kind mail", "--queue mail"),
        ("cancel 2 --dry-run", "discard 2 --dry-run`"),
        ("retry state:completed kind:receipt --limit 1", "--limit=1 --dry-run`"),
        ("cancel --kind Receipt --key k", r#"Did you mean "receipt"?"#),
        ("retry knd:receipt", "kind:receipt"),
        ("retry order:18", "order=18"),
        ("retry state:dead", "Did you mean state:failed?"),
    ] {
        let ended = bench.typed(line);
        assert!(ended.err.contains(hint), "{ended:?}");
    }
    assert_eq!(bench.typed("list --kind mail").done().err, "");
    assert!(bench.on_terminal("list --kind mail", "").done().out.contains("--queue mail"));
    assert_eq!(bench.typed("retry --kind pack --quiet").done().err, "");
    assert_eq!(bench.typed("list").out, before);

    bench.pasted(bench.typed("cancel 2").suggested()).done();
    let others = bench.typed("retry kind:receipt").done();
    assert!(others.err.contains("--state cancelled") && !others.err.contains("reschedule"));
    assert!(others.err.contains("rerun state:completed kind:receipt --dry-run"), "{others:?}");
    let rerun = bench.pasted(bench.typed("retry 1").suggested()).done();
    let new = jobs(&bench.typed("list state:available --json").json())[0];
    assert_eq!(rerun.out, format!("Enqueued job {new}, a rerun of job 1.\n"));
}

#[test]
#[ignore = "slow tier"]
fn a_terminal_is_told_that_a_list_may_continue() {
    let bench = Bench::new();
    bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(52));
    for list in ["list", "list | cat"] {
        let shown = bench.on_terminal(list, "").done().out;
        assert!(shown.contains("--after 3"), "{shown}");
    }
    for list in ["list --after 3", "list --quiet"] {
        assert!(!bench.on_terminal(list, "").done().out.contains("--after"));
    }
    assert_eq!(bench.typed("list").done().err, "");
}

#[test]
#[ignore = "slow tier"]
fn lists_have_headings_only_on_a_terminal() {
    let bench = Bench::new();
    let job = r#"{"kind":"a_kind_that_is_wider_than_its_column"}"#;
    bench.feed(&["track", "--queue", "q"], job).done();
    bench.feed(&["track", "--queue", "q", "--after", "1"], job).done();
    bench.run(&["schedule", "set", "s", "--cron", "@daily", "--queue", "q", "--job", job]).done();
    for (list, heading, cell) in [
        ("list", "attempt", "0/25"),
        ("find queue:q", "attempt", "0/25"),
        ("schedules", "zone", "UTC"),
        ("workflows", "workflow", "job"),
    ] {
        let shown = bench.on_terminal(&format!("{list} --quiet"), "").done().out;
        let lines = Vec::from_iter(shown.lines());
        assert_eq!(lines[0].find(heading), Some(lines[1].find(cell).unwrap()), "{shown}");
        assert_eq!(bench.typed(list).done().out.lines().count(), lines.len() - 1);
    }
    let piped = bench.typed("list --oldest").out;
    let start = "           1  available  q                p2 a_kind_that_is_wider_than_its_column attempt 0/25  2";
    assert!(piped.starts_with(start), "{piped}");
}

#[test]
#[ignore = "slow tier"]
fn a_prune_explains_itself_only_on_a_terminal() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind":"k"}"#);
    bench.typed("cancel 1").done();
    assert_eq!(bench.typed("prune --slot 0").out, "slot 0 is open, not sealed\n");
    let open = bench.on_terminal("prune --slot 0", "");
    assert_eq!(open.code, Some(3));
    bench.pasted(open.out.split('`').nth(1).unwrap()).done();
    let kept = bench.on_terminal("prune", "");
    assert!(kept.code == Some(3) && kept.out.contains("86400 s (1 day)"), "{kept:?}");
    let pruned = bench.on_terminal("prune --completed-retention-s=0", "").done();
    assert!(pruned.out.contains("deleted 1 completed or cancelled job"), "{pruned:?}");
}
