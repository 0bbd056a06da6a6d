//! Prints a valid history of a queue, stack, unordered queue, set or counter as JSON Lines, to measure how checking
//! time scales: `objects MODEL OPERATIONS CLIENTS [UNKNOWN]`. One in UNKNOWN operations is indeterminate.
//!
//! A new set is started every 1,000 operations, because each read returns all elements.

use std::collections::{BTreeSet, VecDeque};
use std::io::{BufWriter, Write};

use random::Random;

#[path = "../tests/common/random.rs"]
#[expect(dead_code, reason = "the tests use the other methods")]
mod random;

/// An operation that a client has invoked.
#[derive(Clone)]
struct Pending {
    function: &'static str,
    key: Option<u64>,
    value: Option<u64>,
    output: Option<String>,
}

/// The state of the object.
#[derive(Default)]
struct Object {
    elements: VecDeque<u64>,
    set: BTreeSet<u64>,
    sum: u64,
}

impl Object {
    /// Generates a random operation. `number` must be unique per operation.
    fn invoke(&self, model: &str, number: u64, random: &mut Random) -> Pending {
        let first = random.below(2) == 0;
        let (function, value) = match model {
            "stack" => {
                if first {
                    ("push", Some(number))
                } else {
                    ("pop", None)
                }
            }
            "set" if random.below(20) > 0 => ("add", Some(number)),
            "counter" if first => ("add", Some(1)),
            "set" | "counter" => ("read", None),
            _ => {
                if first {
                    ("enqueue", Some(number))
                } else {
                    ("dequeue", None)
                }
            }
        };
        let key = (model == "set").then_some(number / 1000);
        Pending { function, key, value, output: None }
    }

    /// Applies an operation to the object and sets its output.
    fn apply(&mut self, pending: &mut Pending) {
        let number = |value: Option<u64>| value.map_or("null".to_owned(), |value| value.to_string());
        let output = match pending.function {
            "enqueue" | "push" => {
                self.elements.extend(pending.value);
                number(pending.value)
            }
            "dequeue" => number(self.elements.pop_front()),
            "pop" => number(self.elements.pop_back()),
            "add" if pending.key.is_some() => {
                self.set.extend(pending.value);
                number(pending.value)
            }
            "add" => {
                self.sum += pending.value.unwrap_or(0);
                number(pending.value)
            }
            "read" if pending.key.is_some() => {
                let of_key = self
                    .set
                    .range(pending.key.unwrap_or(0) * 1000..)
                    .take_while(|element| Some(**element / 1000) == pending.key);
                format!("[{}]", of_key.map(u64::to_string).collect::<Vec<_>>().join(","))
            }
            _ => self.sum.to_string(),
        };
        pending.output = Some(output);
    }
}

fn main() -> std::io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |at: usize| arguments.get(at).map(|text| text.parse::<u64>().expect("a number"));
    let model = arguments.first().expect("a model").as_str();
    let (operations, clients) = (number(1).expect("operations"), number(2).unwrap_or(10));
    let unknown = number(3).unwrap_or(0);
    let (mut random, mut object) = (Random(1), Object::default());
    let mut out = BufWriter::new(std::io::stdout().lock());
    let mut print = |process: u64, kind: &str, pending: &Pending, value: &str| {
        let key = pending.key.map_or(String::new(), |key| format!("\"key\":\"s{key}\","));
        let function = pending.function;
        writeln!(out, r#"{{"process":{process},"type":"{kind}","f":"{function}",{key}"value":{value}}}"#)
    };
    let mut processes: Vec<u64> = (0..clients).collect();
    let mut pending: Vec<Option<Pending>> = (0..clients).map(|_| None).collect();
    let (mut invoked, mut completed) = (0, 0);
    while completed < operations {
        let client = usize::try_from(random.below(clients)).expect("few clients");
        let process = processes[client];
        match pending[client].take() {
            None if invoked < operations => {
                let operation = object.invoke(model, invoked, &mut random);
                let value = operation.value.map_or("null".to_owned(), |value| value.to_string());
                print(process, "invoke", &operation, &value)?;
                invoked += 1;
                pending[client] = Some(operation);
            }
            None => {}
            Some(operation) if operation.output.is_some() => {
                completed += 1;
                if unknown > 0 && random.below(unknown) == 0 {
                    print(process, "info", &operation, "null")?;
                    processes[client] += clients;
                } else {
                    print(process, "ok", &operation, operation.output.as_deref().unwrap_or("null"))?;
                }
            }
            Some(mut operation) => {
                object.apply(&mut operation);
                pending[client] = Some(operation);
            }
        }
    }
    Ok(())
}
