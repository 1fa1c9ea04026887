------------------------- MODULE AwaSegmentedStorage -------------------------
(*
Narrow terminal history across the queue, claim and dead-letter rings (ADR-026).

A finished job's row is narrow: its body stays in the ready row of the same slot. Whether an attempt
is open is recorded elsewhere, in the claim ring, which is pruned independently. This model checks
that bodies and closures last as long as they are needed while operators retry, delete and
dead-letter finished jobs and while all three rings are pruned, and that a deleted job's bodies don't.

Each transaction is one action. AwaShardedPrune models the steps inside a prune, stale producers and
the retention floor; here the floor is off. A position is claimed at most once, so it also serves as
the receipt id.

`Bug' switches on one mistake, whose configuration in broken/ names the property that it violates.
*)
EXTENDS Integers, FiniteSets

CONSTANTS
    JobCount,       \* jobs 1..JobCount
    LastPosition,   \* bounds the retries
    Bug             \* "none", or the mistake of a mutant

VARIABLES
    open,       \* ring -> its open slot
    sealed,     \* the rings whose other slot is sealed; otherwise it is pruned
    nextPos,    \* position_seq
    ready,      \* ready_entries
    spent,      \* ready_claim_attempt_batches: claimed positions, in their ready row's slot
    claims,     \* lease_claim_batches, one receipt each
    closures,   \* lease_claim_closure_batches (compact) and lease_claim_closures
    leases,     \* the receipts that have a materialized lease
    done,       \* done_entries and receipt_completion_batches
    hidden,     \* receipt_completion_tombstones: the compact rows that are deleted
    counted,    \* slot -> its folded counters plus its pending deltas
    rolled,     \* queue_terminal_rollups
    left        \* ghost: the jobs that an operator deleted or a prune dropped

ringVars  == <<open, sealed>>
laneVars  == <<nextPos, ready, spent>>
claimVars == <<claims, closures, leases>>
doneVars  == <<done, hidden, counted, rolled, left>>
vars == <<ringVars, laneVars, claimVars, doneVars>>

Rings == {"queue", "claim"}
\* The dead-letter ring is one more slot of done_entries, which can be pruned at any time.
DeadLetters == 2
Slots == 0..DeadLetters
Other(ring) == 1 - open[ring]

At(rows, pos) == {row \in rows : row.pos = pos}
Claimed(r) == [pos |-> r.pos, slot |-> r.slot]
Waiting    == {r \in ready : Claimed(r) \notin spent}
IsOpen(c)  == \A x \in closures : x.pos # c.pos
Running    == {c \in claims : IsOpen(c)}
Terminal   == done \ hidden                      \* the terminal_jobs view
HasBody(d) == d.wide \/ \E r \in ready : r.slot = d.slot /\ r.pos = d.pos
Enqueued   == {r.job : r \in ready} \cup {d.job : d \in done} \cup {l.job : l \in left}

Row(c, state, compact) ==
    [job |-> c.job, pos |-> c.pos, slot |-> c.slot, state |-> state, compact |-> compact, wide |-> FALSE]
Closure(c, compact) == [pos |-> c.pos, claimSlot |-> c.claimSlot, compact |-> compact]
Left(rows, how) == left \cup {[job |-> d.job, how |-> how] : d \in rows}

Append(job) ==
    /\ nextPos <= LastPosition
    /\ ready' = ready \cup {[job |-> job, pos |-> nextPos, slot |-> open.queue, blank |-> FALSE]}
    /\ nextPos' = nextPos + 1

\* R026-30: removing a terminal row leaves its receipt's closure alone.
KeepClosure(d) ==
    /\ closures' = IF Bug = "removal-reopens-receipt" THEN {x \in closures : x.pos # d.pos} ELSE closures
    /\ UNCHANGED <<claims, leases>>

\* scrub_jobs: a retried job has several ready rows, and a dead letter's are in other slots than its own.
Scrub(d) ==
    LET isOwn(r) == IF Bug = "scrub-misses-earlier-rows" THEN r.pos = d.pos ELSE r.job = d.job IN
    ready' = {[r EXCEPT !.blank = @ \/ isOwn(r)] : r \in ready}

-----------------------------------------------------------------------------
(* Producers and workers. *)

EnqueueReady ==
    /\ Cardinality(Enqueued) < JobCount
    /\ Append(Cardinality(Enqueued) + 1)
    /\ UNCHANGED <<ringVars, spent, claimVars, doneVars>>

ClaimReady(pos) == \E r \in At(ready, pos) :
    /\ r \in Waiting
    /\ spent' = spent \cup {Claimed(r)}
    /\ claims' = claims \cup {[job |-> r.job, pos |-> r.pos, slot |-> r.slot, claimSlot |-> open.claim]}
    /\ UNCHANGED <<ringVars, nextPos, ready, closures, leases, doneVars>>

MaterializeLease(pos) == \E c \in At(claims, pos) :
    /\ IsOpen(c)
    /\ leases' = leases \cup {c.pos}
    /\ UNCHANGED <<ringVars, laneVars, claims, closures, doneVars>>

\* R026-04, R026-05, R026-12, R026-27: no delta, and not for an attempt with a lease.
CompleteCompact(pos) == \E c \in At(claims, pos) :
    /\ IsOpen(c)
    /\ c.pos \notin leases \/ Bug = "compact-ignores-lease"
    /\ closures' = closures \cup {Closure(c, TRUE)}
    /\ done' = done \cup {Row(c, "completed", TRUE)}
    /\ UNCHANGED <<ringVars, laneVars, claims, leases, hidden, counted, rolled, left>>

\* R026-02, R026-22, R026-28.
CloseAttempts(pos, state) == \E c \in At(claims, pos) :
    /\ IsOpen(c) \/ (Bug = "compact-closure-unseen" /\ Closure(c, FALSE) \notin closures)
    /\ closures' = closures \cup {Closure(c, FALSE)}
    /\ leases' = leases \ {c.pos}
    /\ done' = done \cup {Row(c, state, FALSE)}
    /\ counted' = [counted EXCEPT ![c.slot] = @ + 1]
    /\ UNCHANGED <<ringVars, laneVars, claims, hidden, rolled, left>>

-----------------------------------------------------------------------------
(* Operators. Only a deletion touches existing ready rows (R026-19), and it keeps their positions. *)

MoveFailed(pos) == \E d \in At(done, pos) :
    /\ d.state = "failed" /\ d.slot # DeadLetters
    /\ done' = (IF Bug = "moved-failure-stays" THEN done ELSE done \ {d})
                 \cup {[d EXCEPT !.slot = DeadLetters, !.wide = (Bug # "dead-letter-narrow")]}
    /\ counted' = [counted EXCEPT ![d.slot] = IF Bug = "move-keeps-count" THEN @ ELSE @ - 1,
                                  ![DeadLetters] = @ + 1]
    /\ KeepClosure(d)
    /\ UNCHANGED <<ringVars, laneVars, hidden, rolled, left>>

RetryTerminal(pos) == \E d \in At(done, pos) :
    /\ d.state = "failed"
    /\ Append(d.job)
    /\ done' = done \ {d}
    /\ counted' = [counted EXCEPT ![d.slot] = @ - 1]
    /\ KeepClosure(d)
    /\ UNCHANGED <<ringVars, spent, hidden, rolled, left>>

DiscardTerminal(pos) == \E d \in At(done, pos) :
    /\ ~d.compact
    /\ done' = done \ {d}
    /\ counted' = [counted EXCEPT ![d.slot] = @ - 1]
    /\ left' = Left({d}, "deleted")
    /\ KeepClosure(d)
    /\ Scrub(d)
    /\ UNCHANGED <<ringVars, nextPos, spent, hidden, rolled>>

HideCompleted(pos) == \E d \in At(done, pos) :
    /\ d.compact /\ d \notin hidden
    /\ hidden' = hidden \cup {d}
    /\ left' = Left({d}, "deleted")
    /\ KeepClosure(d)
    /\ Scrub(d)
    /\ UNCHANGED <<ringVars, nextPos, spent, done, counted, rolled>>

\* scrub_jobs for a job that its caller did not find, and so has not deleted. The job may have been retried meanwhile.
ScrubRemains(pos) == \E r \in At(ready, pos) :
    /\ \A d \in Terminal : d.job # r.job
    /\ Bug = "scrub-ignores-live-job" \/ \A x \in Waiting \cup Running : x.job # r.job
    /\ Scrub(r)
    /\ UNCHANGED <<ringVars, nextPos, spent, claimVars, doneVars>>

-----------------------------------------------------------------------------
(* Maintenance. *)

Rotate(ring) ==
    /\ ring \notin sealed
    /\ open' = [open EXCEPT ![ring] = Other(ring)]
    /\ sealed' = sealed \cup {ring}
    /\ UNCHANGED <<laneVars, claimVars, doneVars>>

Without(rows, slot) == {row \in rows : row.slot # slot}

\* Folds the slot's terminal rows into the permanent count, and truncates them with their deltas.
DropHistory(slot) ==
    LET dropped == {d \in (IF Bug = "fold-counts-hidden" THEN done ELSE Terminal) : d.slot = slot} IN
    /\ done' = Without(done, slot)
    /\ hidden' = Without(hidden, slot)
    /\ counted' = [counted EXCEPT ![slot] = 0]
    /\ rolled' = rolled + Cardinality(dropped)
    /\ left' = Left(dropped \ hidden, "pruned")

\* R026-13, R026-20.
PruneQueue ==
    /\ "queue" \in sealed
    /\ \A r \in Waiting : r.slot # Other("queue")
    /\ Bug = "gate-ignores-receipts" \/ \A c \in Running : c.slot # Other("queue")
    /\ sealed' = sealed \ {"queue"}
    /\ ready' = Without(ready, Other("queue"))
    /\ spent' = IF Bug = "evidence-not-truncated" THEN spent ELSE Without(spent, Other("queue"))
    /\ DropHistory(Other("queue"))
    /\ UNCHANGED <<open, nextPos, claimVars>>

PruneClaims ==
    /\ "claim" \in sealed
    /\ Bug = "open-claim-pruned" \/ \A c \in Running : c.claimSlot # Other("claim")
    /\ sealed' = sealed \ {"claim"}
    /\ claims' = {c \in claims : c.claimSlot # Other("claim")}
    /\ closures' = {x \in closures : x.claimSlot # Other("claim")}
    /\ UNCHANGED <<open, laneVars, leases, doneVars>>

PruneDeadLetters ==
    /\ \E d \in done : d.slot = DeadLetters
    /\ DropHistory(DeadLetters)
    /\ UNCHANGED <<ringVars, laneVars, claimVars>>

-----------------------------------------------------------------------------

Init ==
    /\ open = [ring \in Rings |-> 0] /\ sealed = {} /\ nextPos = 1
    /\ ready = {} /\ spent = {} /\ claims = {} /\ closures = {} /\ leases = {}
    /\ done = {} /\ hidden = {} /\ counted = [slot \in Slots |-> 0] /\ rolled = 0 /\ left = {}

\* TLC reports coverage by action only where the bounds of a quantifier are constant.
Positions == 1..LastPosition

Next ==
    \/ EnqueueReady
    \/ \E pos \in Positions : \/ ClaimReady(pos) \/ MaterializeLease(pos) \/ CompleteCompact(pos)
                              \/ \E state \in {"completed", "failed"} : CloseAttempts(pos, state)
                              \/ MoveFailed(pos) \/ RetryTerminal(pos)
                              \/ DiscardTerminal(pos) \/ HideCompleted(pos) \/ ScrubRemains(pos)
    \/ \E ring \in Rings : Rotate(ring)
    \/ PruneQueue \/ PruneClaims \/ PruneDeadLetters

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* Properties. *)

Count(rows, job) == Cardinality({row \in rows : row.job = job})

EachJobInOnePlace ==
    \A job \in Enqueued : Count(Waiting, job) + Count(Running, job) + Count(Terminal, job) + Count(left, job) = 1

\* R026-21, R026-23.
ExactCounts ==
    counted[0] + counted[1] + counted[DeadLetters] + Cardinality({d \in done : d.compact})
        - Cardinality(hidden) + rolled
      = Cardinality(Terminal) + Cardinality({l \in left : l.how = "pruned"})

\* R026-02, R026-03.
TerminalHasRetainedReadyBody == \A d \in done : HasBody(d)

\* Law 22: no job that can run or be listed has lost its body.
StoredJobIsNotBlank == \A r \in ready : r.blank => \E l \in left : l.job = r.job

\* Law 22: no ready row has the body of a deleted job.
DeletedJobIsBlank == \A r \in ready : [job |-> r.job, how |-> "deleted"] \in left => r.blank

\* R026-17: a dead letter depends on no slot of the queue ring.
DeadLetterIsWide == \A d \in done : d.slot = DeadLetters => d.wide

\* R026-05, R026-13: either kind of closure excludes the other.
ReceiptClosedOnce == \A x, y \in closures : x.pos = y.pos => x = y

\* R026-27, R026-28.
LeaseHasOpenReceipt == leases \subseteq {c.pos : c \in Running}

\* R026-20.
PruneReclaimsSegment ==
    "queue" \notin sealed => \A rows \in {{r.slot : r \in ready}, {e.slot : e \in spent}, {d.slot : d \in done}} :
                                 Other("queue") \notin rows

\* R026-17, R026-30: a closure lasts as long as its claim.
ClosedReceiptStaysClosed == [][\A c \in claims \ Running : c \notin Running']_vars

\* A witness: a dead letter outlives both its ready row and its claim.
NeverOutlivesBothRings == \A d \in done : At(ready, d.pos) # {} \/ At(claims, d.pos) # {}

=============================================================================
