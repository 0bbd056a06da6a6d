//! Model-checks a small protocol, a register with two replicas, under every event ordering.
//!
//! The primary (`n1`) sends each write to the backup (`n2`), and responds to the client once the backup has it, so both
//! can serve reads. Messages may be reordered, delayed, duplicated or lost, and clients retry their requests.
//!
//! `cargo test --example two_copies` runs the tests below. Break the protocol to see which test fails and with what
//! counterexample. Two planted bugs are included.

use std::collections::BTreeMap;

use squall::explore::node::{Effects, Input, Micros, Never, Node, NodeId, Stored};
use squall::explore::{Explored, Object, OwnExploration, Protocol};

/// The correct protocol, with no planted bug.
const CORRECT: u8 = 0;
/// Planted bug: the primary responds before the backup has the write.
const ANSWERS_EARLY: u8 = 1;
/// Planted bug: the primary executes a write again when it receives a duplicate request.
const WRITES_TWICE: u8 = 2;

const PRIMARY: NodeId = NodeId(1);
const BACKUP: NodeId = NodeId(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Operation {
    Read,
    Write(u8),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    Request {
        number: u64,
        operation: Operation,
    },
    /// The value of the register after the operation.
    Answer {
        number: u64,
        value: u8,
    },
    /// The primary sends the newest value to the backup.
    Copy {
        version: u64,
        value: u8,
    },
    Copied {
        version: u64,
    },
}

/// The sequential specification: a single register, as clients should observe it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Register(u8);

impl Object for Register {
    type Operation = Operation;
    type Reply = u8;

    fn apply(&mut self, operation: &Operation) -> u8 {
        if let Operation::Write(value) = operation {
            self.0 = *value;
        }
        self.0
    }
}

/// One of the two servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Server {
    value: u8,
    /// The number of writes so far.
    version: u64,
    /// The latest version that the backup has acknowledged.
    copied: u64,
    /// Each client's latest write, as its request number, value and version.
    writes: BTreeMap<NodeId, (u64, u8, u64)>,
    /// Responses that are waiting for replication, as the version that the backup must reach, the client and the
    /// response.
    waiting: Vec<(u64, NodeId, Message)>,
}

impl Node for Server {
    type Config = (NodeId, u8);
    type Message = Message;
    type Timer = Never;
    type Record = Never;
    type Invocation = Never;
    type Answer = Never;
    type Event = Never;

    fn boot(_: &Self::Config, _: u64, _: &[Stored<Never>], _: &mut Effects<Self>) -> Self {
        Self::default()
    }

    fn on(&mut self, (own, flaw): &Self::Config, _: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let Input::Message { from, message } = input;
        match message {
            Message::Request { number, operation: Operation::Read } if *own == PRIMARY => {
                // Reads also wait, so that the returned value survives the loss of the primary.
                self.answer_when_copied(
                    self.version,
                    from,
                    Message::Answer { number, value: self.value },
                    effects,
                );
            }
            Message::Request { number, operation: Operation::Read } => {
                effects.send(from, Message::Answer { number, value: self.value });
            }
            Message::Request { number, operation: Operation::Write(value) } if *own == PRIMARY => {
                let done = self.writes.get(&from).filter(|(latest, ..)| *latest >= number);
                let version = match done {
                    Some((latest, ..)) if *latest > number => return,
                    Some((_, _, version)) if *flaw != WRITES_TWICE => *version,
                    _ => {
                        (self.value, self.version) = (value, self.version + 1);
                        self.writes.insert(from, (number, value, self.version));
                        self.version
                    }
                };
                let answer = Message::Answer { number, value };
                if *flaw == ANSWERS_EARLY {
                    effects.send(from, answer.clone());
                }
                self.answer_when_copied(version, from, answer, effects);
            }
            Message::Copy { version, value } => {
                if version > self.version {
                    (self.version, self.value) = (version, value);
                }
                effects.send(from, Message::Copied { version: self.version });
            }
            Message::Copied { version } => {
                self.copied = self.copied.max(version);
                let copied = self.copied;
                for (_, client, answer) in self.waiting.extract_if(.., |(version, ..)| *version <= copied) {
                    effects.send(client, answer);
                }
            }
            Message::Request { .. } | Message::Answer { .. } => {}
        }
    }
}

impl Server {
    fn answer_when_copied(&mut self, version: u64, to: NodeId, answer: Message, effects: &mut Effects<Self>) {
        if version <= self.copied {
            effects.send(to, answer);
            return;
        }
        if !self.waiting.contains(&(version, to, answer.clone())) {
            self.waiting.push((version, to, answer));
        }
        effects.send(BACKUP, Message::Copy { version: self.version, value: self.value });
    }
}

impl Explored for Server {}

/// The protocol. `FLAW` is `CORRECT` or one of the planted bugs.
#[derive(Debug)]
struct TwoCopies<const FLAW: u8>;

impl<const FLAW: u8> Protocol for TwoCopies<FLAW> {
    type Server = Server;
    type Object = Register;

    fn configure(id: NodeId, _servers: &[NodeId]) -> (NodeId, u8) {
        (id, FLAW)
    }

    fn request(number: u64, operation: &Operation) -> Message {
        Message::Request { number, operation: *operation }
    }

    fn answer(message: &Message) -> Option<(u64, u8)> {
        match message {
            Message::Answer { number, value } => Some((*number, *value)),
            _ => None,
        }
    }
}

/// Sets up model checking with two clients and two servers. The servers have no disks, so they must not crash.
fn exploration<const FLAW: u8>() -> OwnExploration<TwoCopies<FLAW>> {
    squall::explore::<TwoCopies<FLAW>>(2)
        .client([Operation::Write(1), Operation::Read])
        .client([Operation::Read, Operation::Write(2)])
        .faults(2)
        .without_crashes()
        .always("the backup is never ahead of the primary", |servers| match servers {
            [Some(primary), Some(backup)] => backup.version <= primary.version,
            _ => false,
        })
        .sometimes("both writes are copied", |servers| {
            servers.iter().all(|server| server.is_some_and(|server| server.version == 2))
        })
}

fn main() {
    let result = exploration::<CORRECT>().check();
    println!(
        "two copies: {}",
        result.map_or_else(|problem| problem, |search| format!("{} worlds", search.worlds()))
    );
    for (name, result) in [
        ("answers early", exploration::<ANSWERS_EARLY>().check()),
        ("writes twice", exploration::<WRITES_TWICE>().check()),
    ] {
        println!("{name}: {}", result.map_or_else(|problem| problem, |_| "correct".to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_order_of_events_breaks_it() {
        exploration::<CORRECT>().assert_correct();
    }

    #[test]
    fn an_answer_before_the_copy_is_noticed() {
        let problem = exploration::<ANSWERS_EARLY>().check().expect_err("a stale read");
        assert!(problem.starts_with("not linearizable"), "{problem}");
    }

    #[test]
    fn a_write_that_is_executed_twice_is_noticed() {
        let problem = exploration::<WRITES_TWICE>().check().expect_err("a lost write");
        assert!(problem.starts_with("not linearizable"), "{problem}");
    }
}
