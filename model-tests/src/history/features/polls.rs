//! Plays a worker's poll and the leader's checks.

use awa_core::ask::{
    CheckActivity, CheckDue, CheckRescues, CheckRings, FindLanes, ObserveRing, PollLanes,
    ReadHistory, ReadLastId, ReadRetention,
};
use awa_core::ops::{Findings, SamplingPoll};
use awa_core::{HistoryId, JobId, LaneId, Ring, Span, Step, Window};

use super::{DELAY_S, shown};
use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong, queue_name};
use crate::history::{Acts, Storage, Trouble};

impl<S: Storage> Player<S> {
    pub(super) fn poll(&mut self, acts: &mut Acts) -> Said {
        let mut lanes = Vec::new();
        for queue in ['a', 'b'] {
            let found = heard!(self.ask(FindLanes { queue: queue_name(queue)? }, acts));
            lanes.extend(found.iter().map(|lane| lane.lane));
        }
        lanes.sort();
        let mut found = heard!(self.sample(&lanes, acts));
        if !found.missed.is_empty() {
            found = heard!(self.sample(&lanes, acts));
        }
        let lanes = lanes.into_iter().map(|lane| (lane, Window::default())).collect();
        let all = heard!(self.ask(PollLanes { lanes }, acts));
        if (&found.holding, &found.paused) != (&all.holding, &all.paused) {
            return Err(Wrong(format!(
                "a poll found {found:?}, and a search of everything {all:?}"
            )));
        }

        let (now, due, requests) = heard!(self.ask(CheckDue, acts));
        let silent_after = Span::from_secs(DELAY_S);
        let may_rescue = heard!(self.ask(CheckRescues { silent_after }, acts));
        let (_, digest, _) = heard!(self.ask(CheckRings, acts));
        let is_stable = heard!(self.ask(CheckRings, acts)).1 == digest;
        let mut rings = shown(&heard!(self.ask(ReadRetention, acts)));
        for ring in Ring::ALL {
            let view = heard!(self.ask(ObserveRing { ring }, acts));
            rings += &shown(&view.slots);
        }
        let last = self.memory.rings.replace((digest, rings.clone()));
        if last.is_some_and(|(seen, before)| seen == digest && before != rings) {
            return Err(Wrong(format!("the digest has missed a change of the rings: {rings}")));
        }
        let last = heard!(self.ask(ReadLastId, acts));
        let since = [None, Some(last), Some(JobId(last.0 - 1))].map(|last| CheckActivity { last });
        // On PostgreSQL, a producer also counts if it has stored no ready job.
        let since = self.producers.is_empty().then(|| Vec::from(since));
        let is_active = heard!(self.ask(since, acts));
        let checks = (due.map(|due| due <= now), requests, may_rescue, is_stable, is_active);
        Ok(Ok(shown(&(found.holding, found.paused, checks))))
    }

    /// Polls with the windows that the player's claims use.
    fn sample(&mut self, lanes: &[LaneId], acts: &mut Acts) -> Result<Findings, Trouble> {
        let learned = self.windows.begin_poll(lanes.iter().copied()).into_iter();
        let asked = Vec::from_iter(learned.map(|(lane, window)| (lane, window.in_era(Some(())))));
        let found = self.ask(SamplingPoll::new(asked.clone()).sampling_always(), acts)?;
        let found = found.expect("the poll verifies no history");
        self.windows.handle_sampled(Some(()), &asked, found.windows.clone());
        Ok(found)
    }

    pub(super) fn confirm(&mut self, is_late: bool, is_lost: bool, acts: &mut Acts) -> Said {
        let current = heard!(self.ask(ReadHistory { creates: true }, acts));
        let history = if is_lost { Some(HistoryId::new(-1)) } else { current };
        let expires = Some(self.storage.now().before(Span::from_us(is_late.into())));
        let enqueue = Step::EnqueueReady { jobs: vec![self.new_job('a')?] };
        self.send(vec![enqueue, Step::ConfirmClaim { history, expires }], acts)
    }
}
