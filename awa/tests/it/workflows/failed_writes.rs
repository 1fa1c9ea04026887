//! The statement that stores a step fails.

use super::*;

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
