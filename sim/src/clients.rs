//! Simulated clients. Each sends one request at a time to the replica that it takes for the leader,
//! and repeats the request under the same number until it is answered.

use borgmaster_replica::replica::Answer;
use cell::live::{Done, ExtendedOp, Op, Rejected, ReleaseStep, Request};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::tasks;
use crate::{machines, members};

#[derive(Debug)]
pub(crate) struct Client {
    pub number: u32,
    pub user: &'static str,
    session: Option<u64>,
    sequence: u64,
    think_ms_max: u64,
    pub current: Option<Current>,
    /// The replica that the client sends to.
    pub master: u64,
    pub attempt: u64,
    random: ChaCha8Rng,
    /// Operations that the client sends first, in reverse order.
    script: Vec<Op>,
    /// Operations of an administrator that may be repeated at any time.
    again: Vec<Op>,
}

/// A request that is not answered yet.
#[derive(Clone, Debug)]
pub(crate) struct Current {
    pub ask: Ask,
    /// The highest index that was acknowledged to any client before this request was first sent.
    pub floor: u64,
}

/// The kind of a request: a change or a read.
#[derive(Clone, Debug)]
pub(crate) enum Ask {
    Mutate(Request, Op),
    Read,
}

/// The client's reaction to an answer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// The request is answered.
    Done,
    /// The client repeats the request at once.
    Again,
    /// The client repeats the request after a while.
    Later,
}

impl Client {
    pub(crate) fn new(
        number: u32,
        user: &'static str,
        think_ms_max: u64,
        random: ChaCha8Rng,
        script: Vec<Op>,
        again: Vec<Op>,
    ) -> Self {
        Self {
            number,
            user,
            think_ms_max,
            session: None,
            sequence: 0,
            current: None,
            master: 1,
            attempt: 0,
            random,
            script: script.into_iter().rev().collect(),
            again,
        }
    }

    /// Draws the time until the client's next request, in milliseconds.
    pub(crate) fn think_time_ms(&mut self) -> u64 {
        if self.script.is_empty() { self.random.random_range(100..self.think_ms_max) } else { 50 }
    }

    /// Draws the replica to ask next, after a request was not answered.
    pub(crate) fn pick_master(&mut self, masters: &[u64]) {
        self.master = masters[self.random.random_range(0..masters.len())];
    }

    /// Chooses the client's next request.
    pub(crate) fn next(&mut self, floor: u64, machine_count: u32) {
        let request = |client: &mut Self, session| {
            client.sequence += 1;
            Request {
                user: client.user.to_owned(),
                session,
                sequence: client.sequence,
                answered_below: client.sequence,
            }
        };
        let ask = match self.session {
            None => {
                // As with real clients, all requests for a session have the same numbers, so
                // nothing tells them apart.
                self.sequence = 0;
                Ask::Mutate(request(self, 0), Op::OpenSession)
            }
            Some(session) => match self.draw(machine_count) {
                Some(op) => Ask::Mutate(request(self, session), op),
                None => Ask::Read,
            },
        };
        self.current = Some(Current { ask, floor });
    }

    fn draw(&mut self, machine_count: u32) -> Option<Op> {
        if let Some(op) = self.script.pop() {
            return Some(op);
        }
        let names = tasks::names(self.number);
        let name = names[self.random.random_range(0..names.len())].clone();
        let is_admin = self.number == 0;
        // Often, because a restore may turn it off again.
        if is_admin && self.random.random_ratio(1, 20) {
            return Some(tasks::migration(&mut self.random));
        }
        let machine = machines::name(self.random.random_range(0..machine_count));
        match self.random.random_range(0..100) {
            0..=34 => {
                let mut spec = tasks::spec(&mut self.random, &name, self.user);
                if name.starts_with("in") && self.random.random_range(0..2) == 0 {
                    spec.alloc_set = Some(names[1].clone());
                }
                let is_alloc_set = name.starts_with("service") && is_admin;
                if is_alloc_set {
                    spec.count = spec.count.min(2);
                    (spec.scale, spec.auto, spec.auto_rules) = (None, None, None);
                }
                if self.random.random_range(0..8) == 0 {
                    spec.run.start_after = vec![names[0].clone()];
                }
                Some(Op::Submit { spec: Box::new(spec), is_alloc_set })
            }
            35 => {
                let seconds = self.random.random_range(5..60);
                Some(ExtendedOp::SetTimeLimit { job: name, seconds }.into())
            }
            36..=49 => {
                let spec = tasks::spec(&mut self.random, &name, self.user);
                Some(Op::Update { spec: Box::new(spec) })
            }
            50..=54 => Some(match self.random.random_range(0..6) {
                0 => Op::Release { job: name, step: ReleaseStep::Promote },
                1 => Op::Release {
                    job: name,
                    step: ReleaseStep::BackTo(self.random.random_range(1..4)),
                },
                2 | 3 => Op::Scale {
                    job: name,
                    count: self.random.random_range(0..6),
                    why: String::new(),
                },
                _ => Op::Undo { job: name },
            }),
            55..=71 => {
                let indexes = (self.random.random_range(0..4) == 0)
                    .then(|| std::iter::once(self.random.random_range(0..3)).collect());
                if self.random.random_range(0..4) == 0 {
                    let leaves_data = self.random.random_range(0..2) == 0;
                    return Some(Op::Restart { job: name, indexes, leaves_data });
                }
                Some(Op::Kill { job: name, indexes })
            }
            72..=76 if is_admin => Some(tasks::quota(&mut self.random)),
            77..=79 if is_admin => Some(match self.random.random_range(0..3) {
                0 => Op::Drain { machine },
                1 => ExtendedOp::Cordon { machine, deadline_in_ms: None }.into(),
                _ => ExtendedOp::Cordon { machine, deadline_in_ms: Some(20_000) }.into(),
            }),
            80..=85 if is_admin => Some(Op::Repair { machine }),
            86..=88 if is_admin => Some(Op::SetCapabilities {
                user: "bob".to_owned(),
                capabilities: std::iter::once(cell::live::Capability::AnyJob).collect(),
            }),
            89..=91 if is_admin => Some(Op::RemoveMachine { machine }),
            // Adding existing machines and repeating the settings must be harmless.
            92..=94 if is_admin => {
                let count = self.again.len();
                Some(self.again[self.random.random_range(0..count)].clone())
            }
            95..=97 => Some(Op::Members(members::change(&mut self.random, self.user, is_admin))),
            98..=99 if is_admin => Some(tasks::queue(&mut self.random)),
            _ => None,
        }
    }

    /// Restarts the client. Its last request may or may not be carried out, and it opens a new
    /// session.
    pub(crate) fn restart(&mut self) {
        self.current = None;
        self.session = None;
        self.attempt += 1;
    }

    /// Returns whether operations are left that the client was told to send.
    pub(crate) fn has_script(&self) -> bool {
        !self.script.is_empty()
    }

    /// Tells the client to send these operations next, one after the other.
    pub(crate) fn set_script(&mut self, ops: Vec<Op>) {
        self.script = ops.into_iter().rev().collect();
    }

    /// Returns whether the client has sent all operations that it was told to, and has their
    /// answers.
    pub(crate) fn has_finished(&self) -> bool {
        self.script.is_empty() && self.current.is_none()
    }

    /// Takes in an answer, and returns how the client reacts.
    pub(crate) fn answered(&mut self, answer: &Answer) -> Next {
        match answer {
            Answer::Outcome(Err(Rejected::NoSession(_))) => {
                self.session = None;
                // The administrator's operations have to be carried out, and may be repeated.
                if let Some(Current { ask: Ask::Mutate(_, op), .. }) = self.current.take()
                    && self.number == 0
                {
                    self.script.push(op);
                }
                Next::Done
            }
            Answer::Outcome(outcome) => {
                if self.session.is_none()
                    && let Ok(Done::Session(session)) = outcome
                {
                    self.session = Some(*session);
                    self.sequence = 0;
                }
                self.current = None;
                Next::Done
            }
            Answer::Readable | Answer::Membership => {
                self.current = None;
                Next::Done
            }
            Answer::NotLeader { leader: Some(leader) } => {
                self.master = *leader;
                Next::Again
            }
            Answer::NotLeader { leader: None }
            | Answer::Busy
            | Answer::NoSpace
            | Answer::Unknown
            | Answer::Refused(_) => Next::Later,
        }
    }
}
