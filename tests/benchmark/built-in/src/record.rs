//! A record of elections and applied entries, by which `tests/benchmark/safety.py` judges a run without Squall's help.

use std::io::{self, Write as _};

use squall_cluster::event::{Event, ViewEvent};

pub struct Record {
    is_enabled: bool,
    lines: Vec<String>,
    /// The number of the operation that this server has performed last, and its state afterwards.
    performed: Option<(u64, u64)>,
}

impl Record {
    pub fn new() -> Self {
        Self {
            is_enabled: std::env::var_os("BENCHMARK_RECORD").is_some(),
            lines: Vec::new(),
            performed: None,
        }
    }

    pub fn add(&mut self, event: &Event) {
        if !self.is_enabled {
            return;
        }
        match *event {
            Event::Leader { ballot, .. } => self.lines.push(format!("elected {ballot}")),
            Event::Applied { slot, entry, state } => {
                self.lines.push(format!("applied {slot} {entry:x}-{state:x}"))
            }
            Event::View(ViewEvent::Performed { opnum, state, .. }) => self.performed = Some((opnum, state)),
            // Until an operation is complete, a later view may give its number to another one.
            Event::View(ViewEvent::Completed { num, opnum }) => {
                self.lines.push(format!("elected {num}"));
                if let Some((_, state)) = self.performed.filter(|(performed, _)| *performed == opnum) {
                    self.lines.push(format!("applied {opnum} {state:x}"));
                }
            }
            _ => {}
        }
    }

    /// Prints the new lines. Call this once their events are durable.
    pub fn flush(&mut self) -> io::Result<()> {
        self.lines.drain(..).try_for_each(|line| writeln!(io::stdout(), "record {line}"))
    }
}
