//! Shares one queue's concurrency among the workers of several installations in one process.
//!
//! Each member reports its [`Demand`] whenever it changes. A place returns to the pool when its job ends, or when the
//! member no longer needs it, and free places go to the members that hold the fewest. No backlog can therefore starve
//! another installation, and the running jobs never exceed the concurrency.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;

/// What a member holds and needs, from [`Scheduler::demand`](super::scheduler::Scheduler::demand).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Demand {
    /// Jobs that are running.
    pub running: u32,
    /// Places that the member holds and does not use.
    pub spare: u32,
    /// Claimed jobs that wait for a place.
    pub waiting: u32,
    /// Whether the member is claiming jobs, or would if it had a place.
    pub claims: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Member {
    concurrency: u32,
    demand: Demand,
    /// Places that it was given and has not heard of yet.
    dealt: u32,
    /// The turn in which it last got a place.
    turn: u64,
}

impl Member {
    const fn held(&self) -> u32 {
        self.demand.running.saturating_add(self.demand.spare).saturating_add(self.dealt)
    }

    /// How many unused places it should hold. A claim gets only one `share`, so that a slow server leaves the others theirs.
    fn wanted(&self, share: u32) -> u32 {
        let wanted = self.demand.waiting.max(if self.demand.claims { share } else { 0 });
        wanted.min(self.concurrency.saturating_sub(self.demand.running))
    }

    fn missing(&self, share: u32) -> u32 {
        self.wanted(share).saturating_sub(self.demand.spare.saturating_add(self.dealt))
    }
}

/// The places of one queue. There are as many as the largest concurrency of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Places {
    members: BTreeMap<usize, Member>,
    turn: u64,
}

impl Places {
    /// Adds a member that runs at most `concurrency` jobs.
    pub fn join(&mut self, member: usize, concurrency: u32) {
        self.members.insert(member, Member { concurrency, ..Member::default() });
    }

    /// Removes a member, and frees its places.
    pub fn leave(&mut self, member: usize) {
        self.members.remove(&member);
        self.deal();
    }

    /// Records a member's demand, and returns how many jobs it may run, including those that it is running.
    pub fn update(&mut self, member: usize, demand: Demand) -> u32 {
        let share = self.share();
        if let Some(own) = self.members.get_mut(&member) {
            own.demand = demand;
            let unused = demand.spare.saturating_add(mem::take(&mut own.dealt));
            own.demand.spare = unused.min(own.wanted(share));
        }
        self.deal();
        self.members.get_mut(&member).map_or(0, |own| {
            own.demand.spare += mem::take(&mut own.dealt);
            own.held()
        })
    }

    /// The members that were given places, which they collect with [`Places::update`].
    pub fn dealt_to(&self) -> impl Iterator<Item = usize> {
        self.members.iter().filter(|(_, member)| member.dealt > 0).map(|(number, _)| *number)
    }

    fn total(&self) -> u32 {
        self.members.values().map(|member| member.concurrency).max().unwrap_or(0)
    }

    fn share(&self) -> u32 {
        self.total().div_ceil(self.members.len().max(1) as u32)
    }

    fn deal(&mut self) {
        let share = self.share();
        let mut free =
            self.members.values().map(Member::held).fold(self.total(), u32::saturating_sub);
        let mut short: Vec<_> =
            self.members.values_mut().filter(|member| member.missing(share) > 0).collect();
        while free > 0 && !short.is_empty() {
            // One each in the last rounds, and larger steps before them.
            let step = (free / (2 * short.len() as u32)).max(1);
            short.sort_unstable_by_key(|member| (member.held(), member.turn));
            let places = step.min(short[0].missing(share));
            self.turn += 1;
            (short[0].dealt, short[0].turn) = (short[0].dealt + places, self.turn);
            free -= places;
            short.retain(|member| member.missing(share) > 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(members: usize, concurrency: u32) -> Places {
        let mut places = Places::default();
        (0..members).for_each(|member| places.join(member, concurrency));
        places
    }

    fn claiming(running: u32) -> Demand {
        Demand { running, claims: true, ..Demand::default() }
    }

    #[test]
    fn a_lone_backlog_gets_every_place_one_share_at_a_time() {
        let mut places = places(3, 10);
        assert_eq!(
            [0, 4, 8, 10].map(|running| places.update(0, claiming(running))),
            [4, 8, 10, 10]
        );
    }

    #[test]
    fn a_single_place_goes_round() {
        let (mut places, mut order) = (places(3, 1), Vec::new());
        assert_eq!([0, 1, 2].map(|member| places.update(member, claiming(0))), [1, 0, 0]);
        let mut holder = 0;
        for _ in 0..6 {
            // Its job has ended, and it would like another.
            assert_eq!(places.update(holder, claiming(0)), 0);
            holder = places.dealt_to().next().expect("the place was dealt");
            assert_eq!(places.update(holder, claiming(0)), 1);
            order.push(holder);
        }
        assert_eq!(order, [1, 2, 0, 1, 2, 0]);
    }

    #[test]
    fn places_of_ended_jobs_go_to_the_member_with_the_fewest() {
        let mut places = places(2, 4);
        assert_eq!([0, 2, 4].map(|running| places.update(0, claiming(running))), [2, 4, 4]);
        assert_eq!(places.update(1, claiming(0)), 0);
        assert_eq!(places.update(0, claiming(1)), 2);
        assert_eq!(places.update(1, claiming(0)), 2);
    }

    #[test]
    fn unused_places_return_when_a_member_stops_claiming_or_leaves() {
        let mut places = places(3, 1);
        assert_eq!([0, 1, 2].map(|member| places.update(member, claiming(0))), [1, 0, 0]);
        assert_eq!(places.update(0, Demand { spare: 1, ..Demand::default() }), 0);
        places.leave(1);
        assert_eq!(Vec::from_iter(places.dealt_to()), [2]);
    }
}
