//! Runs the events in their current order, and stops at the first one that is wrong there.
//!
//! When events move, only the part of the order behind the first moved one is run again.

use super::problem::{KeyRead, NONE, ORIGIN, Problem, Rows};

/// The reason why an order is no solution.
#[derive(Clone, Copy, Debug)]
pub(super) enum Mistake {
    /// The read with this index finds the value of this write, which is another one than it returned.
    WrongRead { read: u32, found: u32 },
    /// A write begins while another one of its key has not committed.
    Overlap { open: u32, begun: u32 },
}

/// The state of all keys after the first events of an order.
pub(super) struct Replay<'p> {
    problem: &'p Problem,
    /// For each event, its reads, the writes that begin with it, and those that it commits.
    reads: Rows,
    begins: Rows,
    commits: Rows,
    /// The events that have run.
    done: Vec<u32>,
    /// For each key, the write that committed last.
    latest: Vec<u32>,
    /// For each key, the write that has begun and not committed, or [`NONE`].
    open: Vec<u32>,
    /// For each committed write, the one that it replaced.
    replaced: Vec<u32>,
    /// The number of visited reads and writes since the caller set this.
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

    /// Returns the first mistake of an order whose first `unmoved` events are those of the last call.
    pub(super) fn first_mistake(&mut self, order: &[u32], unmoved: usize) -> Option<Mistake> {
        while self.done.len() > unmoved.max(1) {
            self.undo();
        }
        for event in &order[self.done.len()..] {
            if let Some(mistake) = self.mistakes(*event).next() {
                return Some(mistake);
            }
            self.run(*event);
        }
        None
    }

    /// Returns the number of mistakes in an order.
    pub(super) fn count_mistakes(mut self, order: &[u32]) -> usize {
        let count = |event: &u32| {
            let mistakes = self.mistakes(*event).count();
            self.run(*event);
            mistakes
        };
        order[1..].iter().map(count).sum()
    }

    /// Returns the mistakes of an event that runs next.
    fn mistakes(&self, event: u32) -> impl Iterator<Item = Mistake> + '_ {
        let wrong = self.reads.row(event).iter().filter_map(|read| {
            let KeyRead { key, value, .. } = self.problem.reads[*read as usize];
            let found = self.latest[key as usize];
            (self.problem.write(found).value != value).then_some(Mistake::WrongRead { read: *read, found })
        });
        let overlaps = self.begins.row(event).iter().filter_map(|begun| {
            let open = self.open[self.problem.write(*begun).key as usize];
            (open != NONE).then_some(Mistake::Overlap { open, begun: *begun })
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
