//! Tells reads from other steps. The outcome of a read is never unknown, and a read ends no other session.

use awa_core::Step;

/// Whether the steps are known to change nothing. A step that is not listed counts as a write.
pub(crate) fn only_reads(steps: &[Step]) -> bool {
    steps.iter().all(|step| {
        matches!(
            step,
            Step::CheckLease { .. }
                | Step::PrepareLease
                | Step::ReadHome
                | Step::CountClaims { .. }
                | Step::FindAttempt { .. }
                | Step::FindCancels { .. }
                | Step::FindDeltas
                | Step::FindDueCancels { .. }
                | Step::FindHolders { .. }
                | Step::FindLanes { .. }
                | Step::FindLostClaims { .. }
                | Step::FindOpenAttempts { .. }
                | Step::FindRequests { .. }
                | Step::FindSilent { .. }
                | Step::FindWorkerCancels { .. }
                | Step::LimitTime { .. }
                | Step::ListJobs { .. }
                | Step::ListQueues { .. }
                | Step::ListWorkers
                | Step::LoadJob { .. }
                | Step::LocateJob { .. }
                | Step::LocateReady { .. }
                | Step::MatchTerminal { .. }
                | Step::MeasureWaiting { .. }
                | Step::ObserveLoads { .. }
                | Step::ObserveRing { .. }
                | Step::PollLanes { .. }
                | Step::Probe { .. }
                | Step::ReadCounts { .. }
                | Step::ReadCursor
                | Step::ReadHistory { creates: false }
                | Step::ReadLastId
                | Step::ReadManyCounts { .. }
                | Step::ReadNextDue
                | Step::ReadPauses
                | Step::ReadPrunedFailed { .. }
                | Step::ReadRetention
                | Step::ReadSchedules
                | Step::ReadTimes { .. }
                | Step::SurveyTerminal { .. }
                | Step::WaitBriefly
        )
    })
}
