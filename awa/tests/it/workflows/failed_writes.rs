//! The statement that stores a step fails.

use super::*;
use crate::common::faults::soon;

/// The job's kind is the SQLSTATE with which its step's first two writes fail.
async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    Ok(attempt.step(attempt.kind(), || seen.effect(attempt.kind())).await?)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_finished_step_is_stored_once_the_error_has_passed() {
    let bench = Bench::new().await;
    let fail_writes = "create sequence S.writes;
        create function S.fail_write() returns trigger language plpgsql security definer as $$
          begin if nextval('S.writes') % 3 > 0 then raise 'no' using errcode = new.name; end if; return new; end $$;
        create trigger fail_write before insert on S.promises for each row when (new.kind = 'step')
          execute function S.fail_write()";
    bench.execute(fail_writes).await;
    let seen = Seen::default();
    // Cancelled, disk full and denied. Invalid data will never be stored.
    for code in ["57014", "53100", "42501", "22000"] {
        bench.client.enqueue(job(code)).await.unwrap();
        let expected = if code == "22000" { JobState::Failed } else { JobState::Completed };
        assert_eq!(states(&drain_seen(&bench.client, &seen, handle).await), [(code, expected)]);
        assert_eq!(seen.count(code), 1);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn retried_writes_are_bounded() {
    let bench = Bench::new().await;
    let fail_writes = "create sequence S.writes;
        create function S.fail_write() returns trigger language plpgsql security definer as $$
          begin perform nextval('S.writes'); raise 'no' using errcode = '57014'; end $$;
        create trigger fail_write before insert on S.promises for each row when (new.name = 'stuck')
          execute function S.fail_write()";
    bench.execute(fail_writes).await;

    // A wait has no effect to lose, so it is retried three times.
    bench.client.enqueue(job("wait")).await.unwrap();
    let sleep = async |attempt: Attempt| Ok(attempt.sleep("stuck", HOUR).await?);
    let ran = soon("the wait fails", drain(&bench.client, sleep)).await;
    assert_eq!(states(&ran), [("wait", JobState::Failed)]);
    assert_eq!(bench.number("select last_value from S.writes").await, 4);

    // A step's write lasts until the deadline.
    bench.client.enqueue(job("stuck").deadline(Duration::from_secs(1))).await.unwrap();
    let ran = soon("the step fails", drain_seen(&bench.client, &Seen::default(), handle)).await;
    assert_eq!(states(&ran), [("stuck", JobState::Failed)]);
    assert!(shown_error(&ran[0]).contains("deadline"), "{ran:?}");
}
