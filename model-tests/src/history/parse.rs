//! Parses operations from text.

use std::str::{FromStr, SplitWhitespace};

use awa_core::{Asked, LeaseState, Ring, Slot, Span};

use super::op::{Action, Batch, How, LaneName, Op, Scope, Which, Whose};

/// The reason why a line can't be parsed.
type Unread = String;

struct Words<'a>(std::iter::Peekable<SplitWhitespace<'a>>);

impl<'a> Words<'a> {
    fn word(&mut self) -> Result<&'a str, Unread> {
        self.0.next().ok_or_else(|| "a word is missing".to_owned())
    }

    /// Consumes the next word if it is `word`.
    fn takes(&mut self, word: &str) -> bool {
        self.0.next_if(|next| *next == word).is_some()
    }

    fn expect(&mut self, word: &str) -> Result<(), Unread> {
        if self.takes(word) { Ok(()) } else { Err(format!("{word:?} is missing")) }
    }

    fn number<T: FromStr>(&mut self) -> Result<T, Unread> {
        number(self.word()?)
    }

    fn seconds(&mut self) -> Result<u64, Unread> {
        let word = self.word()?;
        number(word.strip_suffix('s').ok_or_else(|| format!("{word:?} is no time"))?)
    }

    fn span(&mut self) -> Result<Span, Unread> {
        let word = self.word()?;
        if let Some(us) = word.strip_suffix("us") {
            return number(us).map(Span::from_us);
        }
        let s = word.strip_suffix('s').ok_or_else(|| format!("{word:?} is no time"))?;
        number(s).map(Span::from_secs)
    }

    fn letter(&mut self, of: &str) -> Result<char, Unread> {
        let word = self.word()?;
        let letter = word.chars().next().filter(|c| word.len() == 1 && of.contains(*c));
        letter.ok_or_else(|| format!("{word:?} is none of {of:?}"))
    }

    fn producer(&mut self) -> Result<u8, Unread> {
        let word = self.word()?;
        number(word.strip_prefix('p').ok_or_else(|| format!("{word:?} is no producer"))?)
    }

    fn lane(&mut self) -> Result<LaneName, Unread> {
        let word = self.word()?;
        let wrong = || format!("{word:?} is no lane");
        let mut parts = word.split('/');
        let queue = match parts.next() {
            Some("a") => 'a',
            Some("b") => 'b',
            Some(_) | None => return Err(wrong()),
        };
        let priority = number(parts.next().ok_or_else(wrong)?)?;
        let shard = parts.next().map_or(Ok(0), number)?;
        Ok(LaneName { queue, priority, shard })
    }

    fn batch(&mut self) -> Result<Batch, Unread> {
        let (count, lane) = (self.number()?, self.lane()?);
        let mut batch = Batch { count, lane, kind: 'k', attempts: 3, tagged: false };
        loop {
            if self.takes("kind") {
                batch.kind = self.letter("kl")?;
            } else if self.takes("attempts") {
                batch.attempts = self.number()?;
            } else if self.takes("tagged") {
                batch.tagged = true;
            } else {
                return Ok(batch);
            }
        }
    }

    fn ring(&mut self) -> Result<Ring, Unread> {
        let word = self.word()?;
        let ring = Ring::from_word(word);
        ring.ok_or_else(|| format!("{word:?} is no ring"))
    }

    fn whose(&mut self) -> Result<Whose, Unread> {
        match self.word()? {
            "all" => Ok(Whose::All),
            "any" => self.number().map(Whose::Any),
            "old" => self.number().map(Whose::Old),
            "job" => {
                let mut jobs = vec![self.number()?];
                while let Some(job) = self.0.peek().and_then(|word| word.parse().ok()) {
                    self.0.next();
                    jobs.push(job);
                }
                Ok(Whose::Jobs(jobs))
            }
            word => Err(format!("{word:?} is nobody")),
        }
    }

    fn which(&mut self) -> Result<Which, Unread> {
        match self.word()? {
            "job" => self.number().map(Which::Job),
            "any" => self.number().map(Which::Any),
            word => Err(format!("{word:?} is no job")),
        }
    }

    fn scope(&mut self) -> Result<Scope, Unread> {
        if self.takes("kind") {
            self.letter("kl").map(Scope::Kind)
        } else if self.takes("queue") {
            self.letter("ab").map(Scope::Queue)
        } else {
            self.which().map(Scope::One)
        }
    }

    fn moved(&mut self) -> Result<Op, Unread> {
        let is_job = self.0.peek().is_some_and(|word| ["job", "any"].contains(word));
        if is_job {
            let which = self.which()?;
            self.expect("to")?;
            return Ok(Op::Move(which, self.lane()?));
        }
        let (from, limit) = (self.lane()?, self.number()?);
        self.expect("to")?;
        Ok(Op::MoveLane(from, limit, self.lane()?))
    }

    /// A queue, or `all`.
    fn paused(&mut self) -> Result<Option<char>, Unread> {
        if self.takes("all") { Ok(None) } else { self.letter("ab").map(Some) }
    }

    fn prune(&mut self) -> Result<Op, Unread> {
        let ring = self.ring()?;
        let slot = if self.takes("slot") { Some(Slot(self.number()?)) } else { None };
        self.expect("keep")?;
        let keep_s = if self.takes("all") { None } else { Some(self.seconds()?) };
        Ok(Op::Prune { ring, slot, keep_s })
    }

    fn plant(&mut self) -> Result<Op, Unread> {
        let lane = self.lane()?;
        self.expect("at")?;
        let seq = self.number()?;
        self.expect("job")?;
        let job = self.number()?;
        self.expect("slot")?;
        Ok(Op::Plant { lane, seq, job, slot: self.number()?, generation: self.number()? })
    }

    fn miscount(&mut self) -> Result<Op, Unread> {
        let lane = self.lane()?;
        self.expect("by")?;
        let by = self.number()?;
        self.expect("slot")?;
        Ok(Op::Miscount { lane, by, slot: self.number()?, generation: self.number()? })
    }

    fn claim(&mut self) -> Result<Op, Unread> {
        let (lane, limit) = (self.lane()?, self.number()?);
        let for_s = if self.takes("for") { Some(self.seconds()?) } else { None };
        Ok(Op::Claim { lane, limit, for_s })
    }

    fn rescue(&mut self) -> Op {
        if self.takes("silent") { Op::RescueSilent } else { Op::Rescue }
    }

    fn job(&mut self) -> Result<i64, Unread> {
        self.expect("job")?;
        self.number()
    }

    fn progress(&mut self) -> Result<Op, Unread> {
        let n = self.number()?;
        self.expect("of")?;
        Ok(Op::Progress(n, self.whose()?))
    }

    fn extend(&mut self) -> Result<Op, Unread> {
        let job = self.job()?;
        self.expect("by")?;
        let seconds = self.seconds()?;
        if !self.takes("as") {
            return Ok(Op::Extend(job, seconds, None));
        }
        let word = self.word()?;
        let state = LeaseState::from_word(word).ok_or_else(|| format!("{word:?} is no state"))?;
        Ok(Op::Extend(job, seconds, Some(state)))
    }

    fn keep(&mut self) -> Result<Op, Unread> {
        if self.takes("slot") {
            return Ok(Op::KeepSlot(Slot(self.number()?)));
        }
        let (on, completed) = (!self.takes("no"), self.takes("completed"));
        if !completed {
            self.expect("dead")?;
            self.expect("letters")?;
        }
        Ok(Op::Keep { queue: self.letter("ab")?, on, completed })
    }

    /// An operation of an operator, if one comes next.
    fn operator(&mut self) -> Result<Option<Op>, Unread> {
        Ok(Some(if self.takes("pause") {
            let queue = self.paused()?;
            let for_s = if self.takes("for") { Some(self.seconds()?) } else { None };
            Op::Pause(queue, for_s)
        } else if self.takes("resume") {
            Op::Resume(self.paused()?)
        } else if self.takes("keep") {
            self.keep()?
        } else if self.takes("cron") {
            let lane = self.lane()?;
            self.expect("every")?;
            Op::Cron(lane, self.seconds()?)
        } else if self.takes("fire") {
            Op::Fire
        } else if self.takes("ask") {
            let retry = self.takes("retry");
            if !retry {
                self.expect("cancel")?;
            }
            let asked = if retry { Asked::Retry } else { Asked::Cancel { grace: Span::ZERO } };
            Op::Ask(asked, self.which()?)
        } else if self.takes("run") {
            if self.takes("requests") {
                return Ok(Some(Op::RunRequests));
            }
            let which = self.which()?;
            let in_s = if self.takes("in") { Some(self.seconds()?) } else { None };
            Op::Reschedule(which, in_s)
        } else if self.takes("move") {
            self.moved()?
        } else if self.takes("cancel") {
            Op::Cancel(self.which()?)
        } else if self.takes("delete") {
            Op::Delete(self.which()?)
        } else if self.takes("retry") {
            Op::Retry(self.scope()?)
        } else if self.takes("dead-letter") {
            Op::DeadLetter(self.scope()?)
        } else if self.takes("discard") {
            Op::Discard(self.scope()?)
        } else {
            return Ok(None);
        }))
    }

    /// The end of attempts, if one comes next.
    fn end(&mut self) -> Result<Option<Op>, Unread> {
        let (how, before_time): (fn(u64) -> How, _) = if self.takes("complete") {
            (|_| How::Complete, None)
        } else if self.takes("fail") {
            (|_| How::Fail, None)
        } else if self.takes("stop") {
            (|_| How::Stop, None)
        } else if self.takes("hand") {
            self.expect("back")?;
            (|_| How::HandBack, None)
        } else if self.takes("postpone") {
            (How::Postpone, Some("by"))
        } else if self.takes("snooze") {
            (How::Snooze, Some("by"))
        } else if self.takes("unsupported") {
            (How::Unsupported, Some("for"))
        } else {
            return Ok(None);
        };
        let whose = self.whose()?;
        let Some(word) = before_time else { return Ok(Some(Op::Finish(whose, how(0)))) };
        self.expect(word)?;
        Ok(Some(Op::Finish(whose, how(self.seconds()?))))
    }

    fn action(&mut self, verb: &str) -> Result<Op, Unread> {
        let action = Action::parse(verb, self.0.by_ref().collect(), &mut |_| 0);
        action.ok_or_else(|| format!("{verb:?} is no operation"))?.map(Op::Action)
    }

    fn op(&mut self) -> Result<Op, Unread> {
        if let Some(op) = self.operator()? {
            return Ok(op);
        }
        if let Some(op) = self.end()? {
            return Ok(op);
        }
        Ok(match self.word()? {
            "enqueue" => Op::Enqueue(self.batch()?),
            "extend" => self.extend()?,
            "copy" => Op::Copy(self.batch()?),
            "schedule" => {
                let batch = self.batch()?;
                self.expect("in")?;
                Op::Schedule(batch, self.seconds()?)
            }
            "begin" => {
                let producer = self.producer()?;
                let repeatable_read = self.takes("repeatable");
                if repeatable_read {
                    self.expect("read")?;
                }
                Op::Begin { producer, repeatable_read }
            }
            "produce" => Op::Produce(self.producer()?, self.batch()?),
            "commit" => Op::Commit(self.producer()?),
            "abort" => Op::Abort(self.producer()?),
            "promote" => Op::Promote(self.number()?),
            "claim" => self.claim()?,
            "request" => {
                self.expect("cancel")?;
                Op::RequestCancel(self.which()?)
            }
            "force" => {
                self.expect("cancels")?;
                Op::ForceCancels
            }
            "progress" => self.progress()?,
            "rescue" => self.rescue(),
            "start" => Op::Start(self.job()?),
            "clear" => Op::Clear(self.job()?),
            "beat" => Op::Beat(self.number()?),
            "report" => Op::Report(self.number()?),
            "rotate" => Op::Rotate(self.ring()?),
            "prune" => self.prune()?,
            "rollup" => Op::Rollup,
            "rebuild" => Op::Rebuild,
            "distrust" => Op::Distrust,
            "counts" => Op::Counts(self.letter("ab")?),
            "oldest" => Op::Oldest(self.letter("ab")?),
            "show" => Op::Show(self.which()?),
            "advance" => Op::Advance(self.span()?),
            "restart" => Op::Restart,
            "crash" => {
                self.expect("after")?;
                let word = self.word()?;
                let acts = number(word.strip_suffix(':').ok_or("a colon is missing")?)?;
                Op::Crash(acts, Box::new(self.op()?))
            }
            "plant" => self.plant()?,
            "miscount" => self.miscount()?,
            verb => self.action(verb)?,
        })
    }
}

fn number<T: FromStr>(word: &str) -> Result<T, Unread> {
    word.parse().map_err(|_| format!("{word:?} is no number here"))
}

impl FromStr for Op {
    type Err = Unread;

    fn from_str(line: &str) -> Result<Self, Unread> {
        let mut words = Words(line.split_whitespace().peekable());
        let op = words.op().map_err(|what| format!("{line}: {what}"))?;
        match words.0.next() {
            None => Ok(op),
            Some(word) => Err(format!("{line}: {word:?} is too much")),
        }
    }
}
