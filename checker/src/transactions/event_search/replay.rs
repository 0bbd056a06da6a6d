//! Replays events in their current order and stops at the first violation.
//!
//! After a reordering, only the suffix starting at the first moved event is replayed.

use super::problem::{KeyRead, NONE, ORIGIN, Problem, Rows};

/// Why an event order is not a solution.
#[derive(Clone, Copy, Debug)]
pub(super) enum OrderViolation {
    /// In this order, `read` would observe the write `found`, whose value differs from the recorded one.
    WrongRead { read: u32, found: u32 },
    /// A write begins while another write to the same key is still uncommitted.
    Overlap { open: u32, begun: u32 },
}

/// The state of all keys after replaying a prefix of an event order.
pub(super) struct Replay<'p> {
    problem: &'p Problem,
    /// Each event's reads. `begins` and `commits` likewise hold the writes that the event begins and commits.
    reads: Rows,
    begins: Rows,
    commits: Rows,
    /// The events replayed so far.
    done: Vec<u32>,
    /// For each key, the write that committed last.
    latest: Vec<u32>,
    /// For each key, the write that has begun and not committed, or [`NONE`].
    open: Vec<u32>,
    /// For each committed write, the write that it overwrote.
    replaced: Vec<u32>,
    /// The number of reads and writes visited since the caller last reset this counter.
    pub(super) work: usize,
}

impl<'p> Replay<'p> {
    pub(super) fn new(problem: &'p Problem) -> Self {
        let (events, writes) = (problem.events(), problem.writes.iter());
        Self {
            problem,
            reads: Rows::new(events, problem.reads.iter().map(|read| read.event).zip(0..)),
            begins: Rows::new(events, writes.clone().map(|write| write.begin).zip(0..)),
            commits: Rows::new(events, writes.map(|write| write.commit).zip(0..)),
            done: vec![ORIGIN],
            latest: problem.initial.clone(),
            open: vec![NONE; problem.initial.len()],
            replaced: vec![NONE; problem.writes.len()],
            work: 0,
        }
    }

    /// Returns the first violation in `order`. Its first `unmoved` events must be unchanged since the previous call.
    pub(super) fn first_violation(&mut self, order: &[u32], unmoved: usize) -> Option<OrderViolation> {
        while self.done.len() > unmoved.max(1) {
            self.undo();
        }
        for event in &order[self.done.len()..] {
            if let Some(violation) = self.violations(*event).next() {
                return Some(violation);
            }
            self.run(*event);
        }
        None
    }

    /// Returns the number of wrong reads and overlapping writes in `order`.
    pub(super) fn count_violations(mut self, order: &[u32]) -> usize {
        let count = |event: &u32| {
            let violations = self.violations(*event).count();
            self.run(*event);
            violations
        };
        order[1..].iter().map(count).sum()
    }

    /// Returns the violations that running `event` next would cause.
    fn violations(&self, event: u32) -> impl Iterator<Item = OrderViolation> + '_ {
        let wrong = self.reads.row(event).iter().filter_map(|read| {
            let KeyRead { key, value, .. } = self.problem.reads[*read as usize];
            let found = self.latest[key as usize];
            (self.problem.write(found).value != value)
                .then_some(OrderViolation::WrongRead { read: *read, found })
        });
        let overlaps = self.begins.row(event).iter().filter_map(|begun| {
            let open = self.open[self.problem.write(*begun).key as usize];
            (open != NONE).then_some(OrderViolation::Overlap { open, begun: *begun })
        });
        wrong.chain(overlaps)
    }

    fn run(&mut self, event: u32) {
        for write in self.begins.row(event) {
            self.open[self.problem.write(*write).key as usize] = *write;
        }
        for write in self.commits.row(event) {
            let key = self.problem.write(*write).key as usize;
            self.replaced[*write as usize] = std::mem::replace(&mut self.latest[key], *write);
            self.open[key] = NONE;
        }
        self.work += 1 + self.reads.row(event).len() + self.commits.row(event).len();
        self.done.push(event);
    }

    fn undo(&mut self) {
        let event = self.done.pop().expect("the origin stays");
        for write in self.commits.row(event) {
            let key = self.problem.write(*write).key as usize;
            (self.latest[key], self.open[key]) = (self.replaced[*write as usize], *write);
        }
        for write in self.begins.row(event) {
            self.open[self.problem.write(*write).key as usize] = NONE;
        }
    }
}
