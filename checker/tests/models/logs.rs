//! Compares the models for logs with offsets against brute force, which tries every order consistent with real time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use squall_checker::judge::{JudgeOptions, Model};
use squall_checker::{Bounds, Verdict};

use super::all_cases;
use crate::common::{Random, judged};

/// A client operation. All operations use the same key.
#[derive(Clone, Debug)]
enum Step {
    /// Sends a value. The offset is known only if the acknowledgement included it.
    Send {
        value: u64,
        offset: Option<u64>,
    },
    Poll {
        records: Vec<(u64, u64)>,
    },
    /// A poll in an aborted transaction, which returns records without advancing the consumer.
    AbortedPoll {
        records: Vec<(u64, u64)>,
    },
    Assign,
}

#[derive(Clone, Debug)]
struct Event {
    process: u64,
    step: Step,
    invoked: u64,
    /// The return timestamp, or `None` if the operation is indeterminate.
    returned: Option<u64>,
    failed: bool,
    /// True if the operation is a transaction that processes the records which it polls.
    is_transaction: bool,
}

/// The log for the single key, and each consumer's position in it.
#[derive(Clone, Default)]
struct Store {
    log: Vec<(u64, u64)>,
    positions: BTreeMap<u64, usize>,
    /// The offsets that transactions have processed.
    processed: BTreeSet<u64>,
}

/// Returns true if the remaining operations can be executed on the store in some sequential order.
fn is_possible(events: &[Event], done: u32, store: &Store) -> bool {
    let is_left = |at: usize| done >> at & 1 == 0;
    let is_required = |event: &Event| event.returned.is_some() && !event.failed;
    if events.iter().enumerate().all(|(at, event)| !is_left(at) || !is_required(event)) {
        return nothing_is_lost(events, store);
    }
    events.iter().enumerate().any(|(at, event)| {
        let is_next = is_left(at)
            && !event.failed
            && !events.iter().enumerate().any(|(other, earlier)| {
                is_left(other) && is_required(earlier) && earlier.returned.unwrap() < event.invoked
            });
        is_next && outcomes(events, event, store).iter().any(|next| is_possible(events, done | 1 << at, next))
    })
}

/// Returns an operation's possible successor states. A send may get any observed offset past the end of the log.
fn outcomes(events: &[Event], event: &Event, store: &Store) -> Vec<Store> {
    let mut next = store.clone();
    match &event.step {
        Step::Assign => {
            next.positions.remove(&event.process);
            vec![next]
        }
        Step::Send { value, offset } => {
            let offsets: BTreeSet<u64> = match offset {
                Some(offset) => [*offset].into(),
                None => events.iter().flat_map(|event| offsets_of(&event.step, *value)).collect(),
            };
            let last = store.log.last().map(|(offset, _)| *offset);
            // Without any such offset, no operation can observe the record.
            if offsets.is_empty() {
                return vec![next];
            }
            let free = offsets.into_iter().filter(|offset| Some(*offset) > last);
            let added = free.map(|offset| {
                let mut next = store.clone();
                next.log.push((offset, *value));
                next
            });
            // Without an acknowledged offset, the record may be one that no operation observed.
            added.chain(offset.is_none().then(|| store.clone())).collect()
        }
        Step::AbortedPoll { records } => {
            let poll = Event {
                step: Step::Poll { records: records.clone() },
                is_transaction: false,
                ..event.clone()
            };
            outcomes(events, &poll, store).iter().take(1).map(|_| next.clone()).collect()
        }
        Step::Poll { records } if records.is_empty() => vec![next],
        Step::Poll { records } => {
            if event.is_transaction && !records.iter().all(|(offset, _)| next.processed.insert(*offset)) {
                return Vec::new();
            }
            let position = store.positions.get(&event.process);
            let starts = position.map_or(0..store.log.len(), |start| *start..start + 1);
            let shows = |start: &usize| store.log.get(*start..start + records.len()) == Some(records);
            starts
                .filter(shows)
                .map(|start| {
                    let mut next = next.clone();
                    next.positions.insert(event.process, start + records.len());
                    next
                })
                .collect()
        }
    }
}

/// Replaces failed polls with assignments, because the consumer's position after a failed poll is unknown. Only
/// transactions record what they polled.
fn with_lost_positions(events: &[Event]) -> Vec<Event> {
    let replaced = |event: &Event| match &event.step {
        Step::Poll { records } if event.failed && event.is_transaction && !records.is_empty() => {
            Event { step: Step::AbortedPoll { records: records.clone() }, failed: false, ..event.clone() }
        }
        Step::Poll { .. } if event.failed => Event { step: Step::Assign, failed: false, ..event.clone() },
        _ => event.clone(),
    };
    events.iter().map(replaced).collect()
}

/// Returns the offsets at which a poll returned the value `sent`.
fn offsets_of(step: &Step, sent: u64) -> Vec<u64> {
    match step {
        Step::Poll { records } | Step::AbortedPoll { records } => {
            records.iter().filter(|(_, value)| *value == sent).map(|(offset, _)| *offset).collect()
        }
        _ => Vec::new(),
    }
}

fn nothing_is_lost(events: &[Event], store: &Store) -> bool {
    let polled: BTreeSet<u64> = events
        .iter()
        .filter(|event| event.returned.is_some() && !event.failed)
        .flat_map(|event| match &event.step {
            Step::Poll { records } | Step::AbortedPoll { records } => {
                records.iter().map(|(offset, _)| *offset).collect()
            }
            _ => Vec::new(),
        })
        .collect();
    store.log.iter().all(|(offset, _)| Some(offset) > polled.last() || polled.contains(offset))
}

/// Generates operations on an occasionally faulty log.
fn random_events(random: &mut Random) -> Vec<Event> {
    let (mut store, mut events) = (Store::default(), Vec::new());
    let mut next_offset = random.below(2);
    let stretch = 1 + random.below(6);
    let mut busy: BTreeMap<u64, u64> = BTreeMap::new();
    for number in 0..2 + random.below(5) {
        let mut process = random.below(3);
        let fate = random.below(12);
        let step = match random.below(9) {
            0..=3 => {
                // An output that equals the value would not count as an offset.
                let value = 100 + if random.one_in(12) { 0 } else { number };
                let is_applied = fate > 1 || random.one_in(2);
                let offset = next_offset;
                next_offset += 1 + random.below(8) / 7;
                if is_applied {
                    store.log.push((offset, value));
                }
                let lie = if random.one_in(12) { random.below(4) } else { offset };
                Step::Send { value, offset: (fate > 1 && !random.one_in(4)).then_some(lie) }
            }
            8 => {
                store.positions.remove(&process);
                Step::Assign
            }
            _ => {
                let start = store.positions.get(&process).copied().unwrap_or(0);
                let start = if random.one_in(10) {
                    random.pick(store.log.len() + 1)
                } else {
                    start.min(store.log.len())
                };
                let end = start + random.pick(store.log.len() - start + 1);
                let mut records = store.log[start..end].to_vec();
                if random.one_in(12) && records.len() > 1 {
                    records.remove(random.pick(records.len()));
                }
                if random.one_in(20) {
                    records.push((next_offset + 3, 140 + random.below(2)));
                }
                if fate > 1 && end > start {
                    store.positions.insert(process, end);
                }
                Step::Poll { records }
            }
        };
        let effect_time = (4 * number).max(busy.get(&process).copied().unwrap_or(0));
        let free = busy.get(&process).copied().unwrap_or(0);
        let invoked = effect_time.saturating_sub(random.below(stretch * 2)).max(free);
        let returned = (fate != 0).then_some(effect_time + 1 + random.below(stretch * 2));
        match returned {
            Some(returned) => drop(busy.insert(process, returned + 1)),
            None => process += 10 * (number + 1),
        }
        events.push(Event { process, step, invoked, returned, failed: fate == 1, is_transaction: false });
    }
    events.sort_by_key(|event| event.invoked);
    events
}

/// Writes the operations as a table with times, as `squall check` reads it.
fn table(events: &[Event]) -> String {
    let mut text = "process,start,end,f,key,value,output,type\n".to_owned();
    for Event { process, step, invoked, returned, failed, is_transaction } in events {
        let end = returned.map_or("-1".to_owned(), |returned| returned.to_string());
        let (f, key, value, output) = match step {
            Step::Send { value, offset } => {
                ("send", "x", value.to_string(), offset.map_or("nil".to_owned(), |offset| offset.to_string()))
            }
            Step::Poll { records } | Step::AbortedPoll { records } => {
                let records: Vec<String> =
                    records.iter().map(|(offset, value)| format!("[{offset} {value}]")).collect();
                let records = format!("[{}]", records.join(" "));
                if *is_transaction {
                    ("txn", "", "[[poll]]".to_owned(), format!("[[poll [[x {records}]]]]"))
                } else {
                    ("poll", "x", "nil".to_owned(), records)
                }
            }
            Step::Assign => ("assign", "", "nil".to_owned(), "nil".to_owned()),
        };
        let outcome = if *failed { "fail" } else { "ok" };
        writeln!(text, "{process},{invoked},{end},{f},{key},{value},{output},{outcome}").unwrap();
    }
    text
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_log_agrees_with_brute_force() {
    compare_with_brute_force(Model::LOG, 7);
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_exactly_once_log_agrees_with_brute_force() {
    compare_with_brute_force(Model::EXACTLY_ONCE_LOG, 8);
}

/// Compares a model with brute force, and expects `kinds_expected` distinct violation kinds.
fn compare_with_brute_force(model: Model, kinds_expected: usize) {
    let (mut valid, mut invalid, mut unknown) = (0, 0, 0);
    let mut kinds = BTreeMap::<String, u64>::new();
    for number in all_cases(12_000) {
        let mut random = Random(number ^ 0x0ff5e7);
        let mut events = random_events(&mut random);
        if model == Model::EXACTLY_ONCE_LOG {
            for event in events.iter_mut() {
                event.is_transaction = !random.one_in(4);
            }
        }
        let text = table(&events);
        let options = JudgeOptions { model: Some(model), ..JudgeOptions::default() };
        // Shown if the certificate is rejected.
        println!("case {number}:\n{text}");
        // This also verifies the certificate.
        let (_, judged) = judged::judged("log.csv", &text, &options, &Bounds::default())
            .unwrap_or_else(|error| panic!("case {number}: {error}\n{text}"));
        let expected = is_possible(&with_lost_positions(&events), 0, &Store::default());
        match judged.outcome.verdict {
            Verdict::Unknown => {
                unknown += 1;
                continue;
            }
            Verdict::Invalid => invalid += 1,
            Verdict::Valid | Verdict::Vacuous => valid += 1,
        }
        let is_valid = judged.outcome.verdict != Verdict::Invalid;
        assert_eq!(is_valid, expected, "case {number}:\n{text}{:#?}", judged.outcome);
        for violation in judged.outcome.violations {
            *kinds.entry(violation.kind).or_default() += 1;
        }
    }
    println!("valid {valid}, invalid {invalid}, unknown {unknown}, {kinds:?}");
    assert!(valid > 1_000 && invalid > 1_000 && unknown < valid / 4, "every verdict is common");
    assert_eq!(kinds.len(), kinds_expected, "every kind of fault occurs: {kinds:?}");
}

/// Checks events given as `process type f value`, one per line, and returns the verdict and explanations.
fn verdict(lines: &str) -> String {
    verdict_of(lines, None)
}

fn verdict_of(lines: &str, model: Option<Model>) -> String {
    let map = |line: &str| {
        let words: Vec<&str> = line.trim().splitn(4, ' ').collect();
        format!("{{:process {}, :type :{}, :f :{}, :value {}}}\n", words[0], words[1], words[2], words[3])
    };
    let text: String = lines.lines().map(map).collect();
    let options = JudgeOptions { model, ..JudgeOptions::default() };
    let (_, judged) = judged::judged("log.edn", &text, &options, &Bounds::default()).unwrap();
    let outcome = judged.outcome;
    let mut summary = vec![format!("{}: {}", judged.model, outcome.verdict)];
    summary.extend(outcome.reason);
    summary.extend(
        outcome.violations.into_iter().map(|violation| format!("{}: {}", violation.kind, violation.message)),
    );
    summary.join("\n")
}

#[test]
fn transactions_of_a_test_of_kafka_are_judged() {
    let lines = "0 invoke txn [[:send 5 1] [:send 6 2]]\n0 ok txn [[:send 5 [0 1]] [:send 6 [0 2]]]
        1 invoke assign [5 6]\n1 ok assign [5 6]\n1 invoke poll [[:poll]]\n1 ok poll [[:poll {5 [[0 1]], 6 [[0 2]]}]]
        0 invoke send [[:send 5 3]]\n0 ok send [[:send 5 [2 3]]]";
    insta::assert_snapshot!(verdict(lines));
    insta::assert_snapshot!(verdict(&lines.replace("6 [[0 2]]}", "6 [[0 7]]}")));
    insta::assert_snapshot!(verdict(&lines.replace("[2 3]", "[0 3]")));
}

#[test]
fn single_operations_are_judged() {
    let log =
        "0 invoke send [x 7]\n0 ok send [x 0]\n0 invoke send [x 8]\n0 ok send [x 1]\n1 invoke poll nil\n";
    for polls in [
        "1 ok poll {x [[0 7] [1 8]]}",
        "1 ok poll {x [[1 8]]}",
        "1 ok poll {x [[1 8] [0 7]]}",
        "1 ok poll {x [[0 7] [1 8] [2 7]]}",
    ] {
        insta::assert_snapshot!(verdict(&(log.to_owned() + polls)));
    }
    let twice = "1 ok poll {x [[0 7]]}\n1 invoke poll nil\n1 ok poll {x [[0 7]]}";
    insta::assert_snapshot!(verdict(&(log.to_owned() + twice)));
    insta::assert_snapshot!(verdict(
        &(log.to_owned()
            + &twice.replace("1 invoke poll nil", "1 invoke assign [y]\n1 ok assign [y]\n1 invoke poll nil"))
    ));
}

#[test]
fn a_record_is_processed_by_one_committed_transaction() {
    let records = "0 invoke send [x 7]\n0 ok send [x 0]\n";
    let process = |process: u8, ending: &str| {
        let value = "[[:poll {x [[0 7]]}] [:send y [0 70]]]";
        let offset = if process == 1 { "[0 70]" } else { "[1 71]" };
        let value = value.replace("[0 70]", offset);
        let asked = format!("[[:poll] [:send y {}]]", &offset[3..5]);
        format!(
            "{process} invoke subscribe [x]\n{process} ok subscribe [x]\n{process} invoke txn {asked}\n{process} {ending} txn {value}\n"
        )
    };
    let judge = |first: &str, second: &str, model: Model| {
        verdict_of((records.to_owned() + &process(1, first) + &process(2, second)).trim(), Some(model))
    };
    insta::assert_snapshot!(judge("ok", "ok", Model::EXACTLY_ONCE_LOG));
    for (first, second, model) in [
        ("fail", "ok", Model::EXACTLY_ONCE_LOG),
        ("info", "ok", Model::EXACTLY_ONCE_LOG),
        ("ok", "ok", Model::LOG),
    ] {
        let verdict = judge(first, second, model);
        assert!(verdict.starts_with(&format!("{model}: valid")), "{verdict}");
    }
}
