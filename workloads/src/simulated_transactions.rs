//! Synthetic transaction histories for benchmarking and testing checkers.
//!
//! Each transaction takes effect at one point within its interval, so the history is strictly serializable. Optionally,
//! one anomaly is planted in the middle, as a few transactions with dedicated keys and clients. Histories can have any
//! length and are deterministic for a given seed.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt::Write as _;
use std::sync::Arc;

use squall_checker::transactions::{Datatype, MicroOperation, Transaction, TransactionHistory};
use squall_checker::{Completion, ProcessId, Value};

use crate::decide::{Decide, Draw};
use crate::planted_transactions::PlantedAnomaly;
use crate::simulated_history::{DURATION_MAX, PAUSE_MAX, SimulationEvent};

/// The parameters for generating a transaction history.
#[derive(Clone, Copy, Debug)]
pub struct SimulatedTransactions {
    /// The data type stored under each key.
    pub datatype: Datatype,
    /// The number of transactions.
    pub transactions: u64,
    /// The number of clients. Each runs one transaction at a time.
    pub clients: u64,
    /// The number of keys in use at a time.
    pub keys: u64,
    /// The number of writes after which a key is replaced by a fresh one. This bounds the length of lists.
    pub writes_per_key: u64,
    /// The maximum number of micro-operations per transaction. Half of them are reads.
    pub steps_max: u64,
    /// The number of indeterminate transactions per thousand. Half of them take effect.
    pub ambiguous_per_mille: u64,
    /// The number of aborted transactions per thousand.
    pub aborted_per_mille: u64,
    /// The anomaly to plant, if any.
    pub planted: Option<PlantedAnomaly>,
    /// The random seed.
    pub seed: u64,
}

impl SimulatedTransactions {
    /// Returns parameters like those of Elle's generators: 10 keys at a time, 32 writes per key, 1 to 4 steps.
    pub fn like_elle(datatype: Datatype, transactions: u64, seed: u64) -> Self {
        Self {
            datatype,
            transactions,
            clients: 10,
            keys: 10,
            writes_per_key: 32,
            steps_max: 4,
            ambiguous_per_mille: 10,
            aborted_per_mille: 10,
            planted: None,
            seed,
        }
    }

    /// Generates the transactions and returns them in invocation order.
    ///
    /// # Panics
    ///
    /// If there are no clients, keys, writes or steps.
    pub fn transactions(&self) -> Vec<Transaction> {
        assert!(self.clients > 0 && self.keys > 0, "a history has clients and keys");
        assert!(self.writes_per_key > 0 && self.steps_max > 0, "transactions do something");
        let mut transactions = TransactionSimulation::new(self).transactions();
        if let Some(planted) = self.planted {
            let at = transactions.get(transactions.len() / 2).map_or(0, |middle| middle.invoked);
            let end = transactions.last().map_or(at, |last| last.invoked);
            transactions.extend(planted.transactions(self.datatype, at, end, ProcessId(self.clients)));
        }
        transactions.sort_by_key(|one| (one.invoked, one.returned.unwrap_or(u64::MAX)));
        transactions
    }

    /// Generates the transaction history.
    ///
    /// # Panics
    ///
    /// If there are no clients, keys, writes or steps.
    pub fn history(&self) -> TransactionHistory {
        let mut builder = TransactionHistory::builder(self.datatype);
        for transaction in self.transactions() {
            builder.push(&transaction).expect("a well-formed transaction");
        }
        builder.build().expect("every client does one thing at a time")
    }
}

/// An active key, with its current list and remaining write budget.
#[derive(Clone)]
struct ListKey {
    key: Arc<str>,
    list: Vec<Value>,
    writes_left: u64,
}

/// The state of the transaction history generator.
struct TransactionSimulation<'s> {
    shape: &'s SimulatedTransactions,
    decide: Decide,
    cells: Vec<ListKey>,
    keys_made: u64,
    values_made: i64,
    agenda: BinaryHeap<Reverse<(u64, SimulationEvent)>>,
    transactions: Vec<Transaction>,
}

impl<'s> TransactionSimulation<'s> {
    fn new(shape: &'s SimulatedTransactions) -> Self {
        let decide = Decide::new(shape.seed);
        let mut draw = decide.at("transactions.start", &[]);
        let agenda = (0..shape.clients)
            .map(|client| Reverse((draw.below(DURATION_MAX), SimulationEvent::Call(client))));
        let mut run = Self {
            shape,
            agenda: agenda.collect(),
            decide,
            cells: Vec::new(),
            keys_made: 0,
            values_made: 0,
            transactions: Vec::new(),
        };
        for _ in 0..shape.keys {
            let cell = run.cell();
            run.cells.push(cell);
        }
        run
    }

    fn cell(&mut self) -> ListKey {
        self.keys_made += 1;
        let key = format!("k{}", self.keys_made).into();
        ListKey { key, list: Vec::new(), writes_left: self.shape.writes_per_key }
    }

    fn transactions(mut self) -> Vec<Transaction> {
        while let Some(Reverse((now, next))) = self.agenda.pop() {
            match next {
                SimulationEvent::Call(client) => self.call(now, client),
                SimulationEvent::Effect(index) => self.effect(index),
            }
        }
        self.transactions
    }

    fn call(&mut self, now: u64, client: u64) {
        let index = self.transactions.len();
        if index as u64 >= self.shape.transactions {
            return;
        }
        let mut draw = self.decide.at("transactions.call", &[index as u64]);
        let fate = draw.below(1000);
        let duration = draw.range(20..=DURATION_MAX);
        let (returned, completion) = match fate {
            _ if fate < self.shape.ambiguous_per_mille => (None, Completion::Info),
            _ if fate < self.shape.ambiguous_per_mille + self.shape.aborted_per_mille => {
                (Some(now + duration), Completion::Fail)
            }
            _ => (Some(now + duration), Completion::Ok(())),
        };
        let micro_operations = Vec::new();
        let process = ProcessId(client);
        self.transactions.push(Transaction { process, micro_operations, invoked: now, returned, completion });
        self.agenda.push(Reverse((now + draw.range(1..=duration - 1), SimulationEvent::Effect(index))));
        self.agenda
            .push(Reverse((now + duration + 1 + draw.below(PAUSE_MAX), SimulationEvent::Call(client))));
    }

    fn effect(&mut self, index: usize) {
        let mut draw = self.decide.at("transactions.effect", &[index as u64]);
        let completion = self.transactions[index].completion;
        let happens = match completion {
            Completion::Ok(()) => true,
            Completion::Info => draw.below(2) == 0,
            Completion::Fail => false,
        };
        let committed = completion == Completion::Ok(());
        let before = (!happens).then(|| self.cells.clone());
        let count = draw.range(1..=self.shape.steps_max);
        let steps = (0..count).map(|_| self.step(&mut draw, committed)).collect();
        self.transactions[index].micro_operations = steps;
        if let Some(before) = before {
            // Roll back the transaction. Keys that it rotated out stay active a little longer, which is harmless.
            self.cells = before;
        }
    }

    fn step(&mut self, draw: &mut Draw, committed: bool) -> MicroOperation {
        let at = draw.index(self.cells.len());
        if draw.below(2) == 0 {
            let cell = &self.cells[at];
            let value = match self.shape.datatype {
                Datatype::ListAppend => Value::List(cell.list.as_slice().into()),
                Datatype::Register => cell.list.last().cloned().unwrap_or_default(),
            };
            return MicroOperation::Read { key: Arc::clone(&cell.key), value: committed.then_some(value) };
        }
        if self.cells[at].writes_left == 0 {
            self.cells[at] = self.cell();
        }
        self.values_made += 1;
        let (value, cell) = (self.values_made, &mut self.cells[at]);
        cell.writes_left -= 1;
        match self.shape.datatype {
            Datatype::ListAppend => {
                cell.list.push(Value::Int(value));
                MicroOperation::append(Arc::clone(&cell.key), value)
            }
            Datatype::Register => {
                cell.list = vec![Value::Int(value)];
                MicroOperation::write(Arc::clone(&cell.key), value)
            }
        }
    }
}

/// Formats transactions as Jepsen-style JSON Lines, one event per line in time order.
pub fn json_lines(transactions: &[Transaction]) -> String {
    let mut events: Vec<(u64, bool, usize)> = Vec::new();
    for (index, transaction) in transactions.iter().enumerate() {
        events.push((transaction.invoked, false, index));
        // An indeterminate transaction is reported at its invocation, because it stays open in any case.
        events.push((transaction.returned.unwrap_or(transaction.invoked), true, index));
    }
    // An invocation at the time of a completion is concurrent with it, so it comes first.
    events.sort_unstable();
    let mut text = String::new();
    for (_, completes, index) in events {
        let transaction = &transactions[index];
        let kind = match (completes, &transaction.completion) {
            (false, _) => "invoke",
            (true, Completion::Fail) => "fail",
            (true, Completion::Info) => "info",
            (true, Completion::Ok(())) => "ok",
        };
        let process = transaction.process;
        write!(text, "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":[")
            .expect("memory");
        for (at, step) in transaction.micro_operations.iter().enumerate() {
            let (function, value) = match step {
                MicroOperation::Append { element, .. } => ("append", element),
                MicroOperation::Write { value, .. } => ("w", value),
                MicroOperation::Read { value: Some(value), .. } if kind == "ok" => ("r", value),
                MicroOperation::Read { .. } => ("r", &Value::Nil),
            };
            let value = serde_json::to_string(value).expect("a value is JSON");
            let comma = if at > 0 { "," } else { "" };
            write!(text, "{comma}[\"{function}\",\"{}\",{value}]", step.key()).expect("memory");
        }
        text += "]}\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use squall_checker::transactions::{IsolationLevel, check};
    use squall_checker::{Bounds, Verdict};

    use super::*;

    #[test]
    fn lists_are_strictly_serializable_unless_something_was_planted() {
        for seed in 0..6 {
            let sound = SimulatedTransactions::like_elle(Datatype::ListAppend, 600, seed);
            let judged = check(&sound.history(), IsolationLevel::default(), &Bounds::default());
            assert_eq!(judged.outcome.verdict, Verdict::Valid, "{sound:?}: {judged:#?}");
            for planted in PlantedAnomaly::ALL {
                let broken = SimulatedTransactions { planted: Some(*planted), ..sound };
                let outcome = check(&broken.history(), IsolationLevel::default(), &Bounds::default()).outcome;
                let kinds: Vec<&str> =
                    outcome.violations.iter().map(|violation| violation.kind.as_str()).collect();
                assert_eq!(kinds, [planted.name()], "{broken:?}: {:#?}", outcome.violations);
            }
        }
    }

    #[test]
    fn nothing_is_found_wrong_with_registers() {
        for seed in 0..6 {
            let sound = SimulatedTransactions::like_elle(Datatype::Register, 600, seed);
            let judged = check(&sound.history(), IsolationLevel::default(), &Bounds::default());
            assert!(judged.outcome.violations.is_empty(), "{sound:?}: {judged:#?}");
        }
    }

    #[test]
    fn the_same_shape_gives_the_same_history() {
        let shape = SimulatedTransactions::like_elle(Datatype::ListAppend, 300, 3);
        assert_eq!(shape.transactions(), shape.transactions());
        assert_ne!(shape.transactions(), SimulatedTransactions { seed: 4, ..shape }.transactions());
        assert_eq!(shape.transactions().len(), 300);
    }

    #[test]
    fn what_is_written_is_read_again() {
        let shape = SimulatedTransactions::like_elle(Datatype::ListAppend, 200, 1);
        let text = json_lines(&shape.transactions());
        let recorded =
            squall_checker::format::read("x.jsonl", text.as_bytes(), None, Default::default()).unwrap();
        let history = squall_checker::transactions::read(&recorded, Datatype::ListAppend).unwrap();
        let steps = |history: &TransactionHistory| -> Vec<_> {
            history.iter().map(|(_, one)| (one.process, one.micro_operations, one.completion)).collect()
        };
        assert_eq!(steps(&history), steps(&shape.history()));
    }
}
