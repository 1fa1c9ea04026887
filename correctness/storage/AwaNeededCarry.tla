--------------------------- MODULE AwaNeededCarry ---------------------------
(*
AwaShardedPrune with jobs that need each other. A prune also carries the expired failures that a
repair still needs. The others are gone permanently, because a failure has no kept body.

The ring, the rows, the counts, the commit and their invariants come from AwaShardedPrune. That model
checks the locks and gates, so here they are one step with the survey. An unfinished job is suspended
and pins no slot, and it ends in the open slot in one step.

No lock covers needs or other slots. They change between any two steps of a prune, so the carry and
the fold both follow the survey's decision.
*)
EXTENDS Integers, FiniteSets

CONSTANTS
    JobCount, LastGeneration, Floor, Bug,   \* as in AwaShardedPrune
    OlderLeader,    \* whether a leader that ignores needs prunes as well
    MaxRestores,    \* bounds the restores
    FixedGraph      \* whether the needs are one of `Graphs', and jobs only end between prunes

VARIABLES
    now, ring, slots, ready, done, delta, live, rolled, tx, facts, gone,    \* as in AwaShardedPrune
    unfinished, \* jobs that have not ended
    retried,    \* the unfinished jobs that were retried
    needs,      \* pairs <<owner, target>>
    kept,       \* job -> the outcome with which its registration keeps a body, or "none"
    restored,   \* the number of history rows that were written from a kept body
    plan,       \* what the prune's survey decided
    deleted     \* ghost: jobs that were discarded from the history

ringVars == <<ring, slots>>
rowVars  == <<ready, done, delta, facts>>
foldVars == <<live, rolled, gone>>
jobVars  == <<unfinished, retried>>
flowVars == <<jobVars, needs, kept, restored, deleted>>
vars == <<now, ringVars, rowVars, foldVars, flowVars, tx, plan>>

Prune == INSTANCE AwaShardedPrune WITH
    SlotCount <- 2, LastPosition <- 0, LastInstant <- 0,
    nextPos <- <<>>, producer <- <<>>, spent <- {}, attempts <- {}

Jobs  == 1..JobCount
Slots == 0..1
JobsOf(rows) == {d.job : d \in rows}
Failures == {d \in done : d.state = "failed"}

\* A chain that closes into a cycle, and a job with two parents.
Graphs == {{<<1, 2>>, <<2, 3>>, <<3, 1>>}, {<<1, 2>>, <<1, 3>>}}

NoPlan == [by |-> "nobody"]

-----------------------------------------------------------------------------
(* The rule. *)

Owners(jobs)  == {n[1] : n \in {x \in needs : x[2] \in jobs}}
Targets(jobs) == {n[2] : n \in {x \in needs : x[1] \in jobs}}

RECURSIVE WithOwners(_, _), WithTargets(_, _)
WithOwners(jobs, among) ==
    LET more == (Owners(jobs) \intersect among) \ jobs
    IN  IF more = {} THEN jobs ELSE WithOwners(jobs \union more, among)
WithTargets(jobs, among) ==
    LET more == (Targets(jobs) \intersect among) \ jobs
    IN  IF more = {} THEN jobs ELSE WithTargets(jobs \union more, among)

Repairable      == JobsOf(done) \union {j \in Jobs : kept[j] # "none"}
FailedOrStopped == JobsOf(Failures) \union {j \in Jobs : kept[j] \in {"failed", "stopped"}}

Recent == JobsOf({d \in done : Prune!InsideFloor(d, now)})
CancelledOutside(slot) == JobsOf({d \in done : d.state = "cancelled" /\ d.slot # slot})
Anchors(slot) == unfinished \union Recent \union CancelledOutside(slot)

\* The failures of `slot' that the anchors need, or that a repair of `revivers' needs.
NeededWith(revivers, slot) ==
    LET revivable == WithOwners(revivers, FailedOrStopped)
    IN  WithTargets(revivable \union Anchors(slot), Repairable)
            \intersect JobsOf({d \in Failures : d.slot = slot})

\* A repair can take several transactions, so a retried job counts until it ends again.
Needed(slot) == NeededWith(Recent \union retried, slot)

\* The same, as a prune applies it.
Chosen(slot) ==
    LET needed == Needed(slot)
        failed == JobsOf(Failures)
    IN  CASE Bug = "ignores-needs"       -> {}
          [] Bug = "direct-needs-only"   -> needed \intersect (Targets(Anchors(slot)) \union Owners(Anchors(slot)))
          [] Bug = "retry-ends-need"     -> NeededWith(Recent, slot)
          [] Bug = "any-failure-anchors" -> needed \union (Targets(failed) \intersect failed)
          [] Bug = "needed-cancellation" -> needed \union Targets(unfinished)
          [] OTHER                       -> needed

-----------------------------------------------------------------------------
Init ==
    /\ now = 0
    /\ ring = [slot |-> 0, gen |-> 1]
    /\ slots = [s \in Slots |-> IF s = 0 THEN [state |-> "open", gen |-> 1]
                                         ELSE [state |-> "pruned", gen |-> 0]]
    /\ ready = {} /\ done = {} /\ facts = 0 /\ gone = {}
    /\ delta = [s \in Slots |-> 0] /\ live = [s \in Slots |-> 0]
    /\ rolled = [other |-> 0, failed |-> 0]
    /\ tx = Prune!Idle /\ plan = NoPlan
    /\ unfinished = Jobs /\ deleted = {}
    /\ retried = IF FixedGraph THEN {JobCount} ELSE {}
    /\ needs \in IF FixedGraph THEN Graphs ELSE {{}}
    /\ kept = [j \in Jobs |-> "none"] /\ restored = 0

\* Every failure so far expires. A prune reads the clock once, so ticks during a prune add nothing.
Tick ==
    /\ Floor > 0 /\ now = 0 /\ plan = NoPlan
    /\ now' = Floor + 1
    /\ UNCHANGED <<ringVars, rowVars, foldVars, flowVars, tx, plan>>

Rotate(s) == Prune!Rotate(s) /\ UNCHANGED <<flowVars, plan>>

-----------------------------------------------------------------------------
(* Jobs and their needs. *)

NeedArises(owner, target) ==
    /\ ~FixedGraph /\ owner \in unfinished /\ owner # target /\ <<owner, target>> \notin needs
    /\ needs' = needs \union {<<owner, target>>}
    /\ UNCHANGED <<now, ringVars, rowVars, foldVars, jobVars, kept, restored, deleted, tx, plan>>

NeedEnds(owner, target) ==
    /\ ~FixedGraph /\ <<owner, target>> \in needs
    /\ needs' = needs \ {<<owner, target>>}
    /\ UNCHANGED <<now, ringVars, rowVars, foldVars, jobVars, kept, restored, deleted, tx, plan>>

\* Writes a wide row. `ready' only records where a cancellation was written, for OnlyFailedIsCarried.
Write(job, outcome) ==
    LET r     == [job |-> job, lane |-> 0, pos |-> job, slot |-> ring.slot, gen |-> ring.gen]
        state == IF outcome = "failed" THEN "failed" ELSE "cancelled"
    IN  /\ done' = done \union {Prune!TerminalRow(r, state, job)}
        /\ ready' = IF state = "failed" THEN ready ELSE ready \union {r}
        /\ delta' = [delta EXCEPT ![ring.slot] = @ + 1]
        /\ facts' = facts + 1

\* The trigger settle_ended_job keeps the body of a cancelled job that was stopped or has an owner.
End(job, outcome) ==
    /\ job \in unfinished /\ (FixedGraph => plan = NoPlan)
    /\ unfinished' = unfinished \ {job} /\ retried' = retried \ {job}
    /\ Write(job, outcome)
    /\ LET mayKeep == outcome = "cancelled" \/ Bug = "failure-keeps-body"
       IN  kept' = IF outcome = "stopped" \/ (mayKeep /\ Owners({job}) # {})
                   THEN [kept EXCEPT ![job] = outcome] ELSE kept
    /\ UNCHANGED <<now, ringVars, foldVars, needs, restored, deleted, tx>>

CloseAttempts(job)  == End(job, "failed") /\ UNCHANGED plan
CancelDeferred(job) == End(job, "cancelled") /\ UNCHANGED plan
CancelDependants(job) ==
    /\ Targets({job}) # {} /\ Targets({job}) \intersect unfinished = {}
    /\ End(job, "stopped") /\ UNCHANGED plan

\* Deletes the job's row, and the trigger forget_body its kept body.
Remove(job) ==
    /\ ~FixedGraph
    /\ \E d \in done : /\ d.job = job /\ ~Prune!HistoryClosed(d.slot)
                       /\ done' = done \ {d}
                       /\ delta' = [delta EXCEPT ![d.slot] = @ - 1]
    /\ ready' = {r \in ready : r.job # job}
    /\ facts' = facts - 1
    /\ kept' = [kept EXCEPT ![job] = "none"]
    /\ UNCHANGED <<now, ringVars, foldVars, needs, restored, tx, plan>>

RetryTerminal(job) ==
    /\ Remove(job)
    /\ unfinished' = unfinished \union {job} /\ retried' = retried \union {job}
    /\ UNCHANGED deleted

DiscardTerminal(job) == Remove(job) /\ deleted' = deleted \union {job} /\ UNCHANGED jobVars

HasOnlyBody(job) == kept[job] # "none" /\ job \notin JobsOf(done)

\* The pruned row stays in the rollups. A retry or a discard follows, unless a unique key is held.
RestoreDependants(job) ==
    /\ HasOnlyBody(job) /\ restored < MaxRestores
    /\ Write(job, kept[job])
    /\ gone' = {g \in gone : g.job # job}
    /\ restored' = IF Bug = "restore-uncounted" THEN restored ELSE restored + 1
    /\ kept' = IF kept[job] = "failed" THEN [kept EXCEPT ![job] = "none"] ELSE kept
    /\ UNCHANGED <<now, ringVars, live, rolled, jobVars, needs, deleted, tx, plan>>

\* The sweep, which may come at any time here.
ExpirePromises(job) ==
    /\ ~FixedGraph /\ HasOnlyBody(job)
    /\ kept' = [kept EXCEPT ![job] = "none"]
    /\ UNCHANGED <<now, ringVars, rowVars, foldVars, jobVars, needs, restored, deleted, tx, plan>>

-----------------------------------------------------------------------------
(* The prune. *)

OnlyPrune == UNCHANGED <<now, ringVars, rowVars, foldVars, flowVars>>

\* The transaction once it has locked the ring, excluded the slot's writers and passed the gates.
Proved(victim) ==
    [step |-> "proved", now |-> now, victim |-> victim, to |-> ring, evidence |-> Prune!NoMove,
     moved |-> {}, rows |-> {}, delta |-> 0, other |-> 0, failed |-> 0]

\* The victim's rows that are inside the floor or belong to `jobs'.
Surviving(jobs) ==
    {d \in done : d.slot = tx.victim /\ (Prune!InsideFloor(d, tx.now) \/ d.job \in jobs)}
Dropping(jobs) == {d \in done : d.slot = tx.victim} \ Surviving(jobs)

\* One snapshot. `needed' and `anchored' are ghosts.
SurveyNeeds(victim) ==
    /\ plan = NoPlan /\ slots[victim].state = "sealed"
    /\ tx' = Proved(victim)
    /\ plan' = [by |-> "current", carry |-> Chosen(victim), dropped |-> {},
                needed   |-> Needed(victim),
                anchored |-> Anchors(victim) # {}]
    /\ OnlyPrune

\* An older leader honours the floor, but reads no needs. The needed failures that it drops have kept bodies.
SurveyTerminal(victim) ==
    /\ OlderLeader /\ plan = NoPlan /\ slots[victim].state = "sealed"
    /\ tx' = Proved(victim)
    /\ plan' = [by |-> "older", carry |-> {}, dropped |-> {}]
    /\ OnlyPrune

\* With CarryFailures. A copy keeps its time, so a carry never makes a failure recent.
CarryNeeded ==
    /\ tx.step = "proved"
    /\ LET rows == {Prune!Carried(d) : d \in Surviving(plan.carry)}
       IN  tx' = [tx EXCEPT !.step = "carried", !.rows = rows, !.delta = Cardinality(rows)]
    /\ UNCHANGED plan /\ OnlyPrune

\* With Exclude and Truncate.
FoldDropped ==
    /\ tx.step = "carried"
    /\ LET current == plan.by = "current"
           carried == IF current /\ Bug = "fold-surveys-again" THEN Chosen(tx.victim) ELSE plan.carry
           dropped == Dropping(carried)
           failed  == dropped \intersect Failures
       IN  /\ tx' = [tx EXCEPT !.step = "truncated", !.failed = Cardinality(failed),
                               !.other = Cardinality(dropped \ failed)]
           /\ plan' = [plan EXCEPT !.dropped = JobsOf(failed)]
    /\ OnlyPrune

MarkPruned ==
    /\ Prune!MarkPruned
    /\ kept' = [j \in Jobs |-> IF plan.by = "older" /\ j \in plan.dropped /\ Owners({j}) # {} THEN "failed" ELSE kept[j]]
    /\ plan' = NoPlan
    /\ UNCHANGED <<jobVars, needs, restored, deleted>>

Crash == Prune!Crash /\ plan' = NoPlan /\ UNCHANGED flowVars

-----------------------------------------------------------------------------
Next ==
    \/ Tick
    \/ \E owner, target \in Jobs : NeedArises(owner, target) \/ NeedEnds(owner, target)
    \/ \E j \in Jobs : \/ CloseAttempts(j) \/ CancelDeferred(j) \/ CancelDependants(j)
                       \/ RetryTerminal(j) \/ DiscardTerminal(j)
                       \/ RestoreDependants(j) \/ ExpirePromises(j)
    \/ \E s \in Slots : Rotate(s) \/ SurveyNeeds(s) \/ SurveyTerminal(s)
    \/ CarryNeeded \/ FoldDropped \/ MarkPruned \/ Crash

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* What holds in every state. *)

CountersMatchRows         == Prune!CountersMatchRows
FailedInsideFloorSurvives == Prune!FailedInsideFloorSurvives
OnlyFailedIsCarried       == Prune!OnlyFailedIsCarried

\* Only without an older leader: a restored failure stays in the rollups.
SplitIsExact == Prune!SplitIsExact

Unpruned == Cardinality(unfinished) + Cardinality(done) + Cardinality(deleted)

EachJobInOnePlace == /\ unfinished \union JobsOf(done) \union JobsOf(gone) \union deleted = Jobs
                     /\ Unpruned + Cardinality(gone) = JobCount

ExactCounts == /\ Prune!ExactCounts
               /\ Unpruned + rolled.other + rolled.failed - restored = JobCount

(* What holds of every step. *)

PrunedFailedNeverFalls == [][rolled'.failed >= rolled.failed]_vars

Commits == plan.by = "current" /\ slots'[tx.victim].state = "pruned"
VictimsFailures == JobsOf({d \in Failures : d.slot = tx.victim})

NeededFailureSurvives == [][Commits => plan.needed \subseteq JobsOf(done')]_vars

PrunedFailureIsGone == [][Commits => \A j \in VictimsFailures \ JobsOf(done') : kept'[j] = "none"]_vars

\* Expired failures don't keep each other, whatever their needs. A carry renews no retention and moves
\* no cancellation, so once every job has ended the anchors run out, and each prune drops all its failures.
ExpiredFailuresAreDropped ==
    [][Commits => /\ ~plan.anchored => VictimsFailures \intersect JobsOf(done') = {}
                  /\ \A d \in done, copy \in done' : copy.job = d.job => copy.at = d.at]_vars

-----------------------------------------------------------------------------
(* Witnesses: the good model must violate each. *)

\* A failure becomes needed after the survey, and the prune drops it.
NeverNeededTooLate == tx.step = "truncated" => Needed(tx.victim) \intersect plan.dropped = {}

\* A failure that an older leader pruned is restored.
NeverRestoresFailure == Prune!SplitIsExact
=============================================================================
