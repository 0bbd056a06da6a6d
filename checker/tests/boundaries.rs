//! Boundary cases that random histories rarely reach. Each test kills mutants from `tests/mutation` that survive the
//! other tests.

use squall_checker::certificate::{Proof, Reduction};
use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::transactions::{Datatype, IsolationLevel, verify};
use squall_checker::verdict::Progress;
use squall_checker::verify::apply_reductions;
use squall_checker::{
    Bounds, Check, Completion, History, Linearizable, OpId, Operation, ProcessId, Pruning, Spec, Value,
    Verdict,
};

use crate::transactions::script::script;

/// Returns an operation that is concurrent with all others. It is indeterminate if it has no return value.
fn operation(op: KvOp, ret: Option<KvRet>) -> Operation<KvOp, KvRet> {
    let returned = ret.is_some().then_some(9);
    Operation {
        process: ProcessId(0),
        op,
        invoked: 0,
        returned,
        completion: ret.map_or(Completion::Info, Completion::Ok),
    }
}

#[test]
fn an_unobserved_write_is_left_out_only_if_its_value_leaves_a_trace() {
    let is_left_out = |value: Value| {
        let put = operation(KvOp::Put { key: "x".into(), value }, None);
        KvSpec::default().pruning().unobserved(&[&put]) == [true]
    };
    assert!(is_left_out("a".into()) && is_left_out(Value::List(["a".into()].into())));
    assert!(!is_left_out("".into()) && !is_left_out(Value::List(["".into()].into())));
}

#[test]
fn an_unseen_append_is_removed_only_if_it_would_be_visible() {
    let is_removed = |value: Value| {
        let append = operation(KvOp::Append { key: "x".into(), value }, Some(KvRet::Done));
        let unseen = [Reduction::Unseen { kept: Vec::new() }];
        apply_reductions(&KvSpec::default(), &[(OpId(0), &append)], &unseen).unwrap().is_empty()
    };
    assert!(is_removed("a".into()) && is_removed(1.into()));
    assert!(!is_removed("".into()));
}

#[test]
fn a_commit_order_lets_no_read_miss_a_transaction_that_its_own_observed() {
    // The last transaction's reads, and whether they satisfy read committed (per Biswas and Enea) and read atomic.
    let cases = [
        ("r x 2, r y 2", true, true),
        ("r x 2, r y 3", true, true),
        ("r x 2, r z 1", true, true),
        ("r x 2, r v", true, true),
        ("r x 2, r x 2", true, true),
        ("w y 4, r x 2, r y 4", true, true),
        ("r x 2, r y 1", false, false),
        ("r x 2, r y", false, false),
        ("r x 2, r t", false, false),
        ("r y 1, r x 2", true, false),
        ("r y, r x 2", true, false),
        ("r y 2, r y 3", true, false),
    ];
    // The verifier visits the writes of a short transaction, and looks up those of a long one.
    for more_steps in ["", &", r u".repeat(9)] {
        for (reads, is_committed, is_atomic) in cases {
            let lines = format!(
                "0 0 9 w y 1, w z 1\n1 0 9 w x 2, w y 2, w t 2{more_steps}\n2 0 9 w y 3\n3 0 9 {reads}"
            );
            let (history, order) = (script(Datatype::Register, &lines), [0, 1, 2, 3].map(OpId));
            let holds = |level| verify::commit_order(&history, level, &order, &Bounds::default()).is_ok();
            let found = (holds(IsolationLevel::BiswasEneaReadCommitted), holds(IsolationLevel::ReadAtomic));
            assert_eq!(found, (is_committed, is_atomic), "{lines}");
        }
    }
}

/// Returns true if the verifier accepts the log operations as proof of a violation. Each operation has an invocation
/// time, a return time, and the offset and value of the single record that it sends or polls.
fn is_contradiction(operations: &[(u64, u64, &str, u64, u64)]) -> bool {
    is_contradiction_by_first(operations, operations.len())
}

/// Like `is_contradiction`, but the proof cites only the first `count` operations.
fn is_contradiction_by_first(operations: &[(u64, u64, &str, u64, u64)], count: usize) -> bool {
    let row = |((call, end, f, offset, value), process): (&(u64, u64, &str, u64, u64), u32)| {
        let (asked, answered) = match *f {
            "send" => (format!(r#"["send","x",{value}]"#), format!(r#"["send","x",[{offset},{value}]]"#)),
            _ => (r#"["poll"]"#.to_owned(), format!(r#"["poll",[["x",[[{offset},{value}]]]]]"#)),
        };
        let times = format!(r#""process":{process},"call":{call},"return":{end}"#);
        format!(r#"{{{times},"f":"txn","input":[{asked}],"output":[{answered}]}}"#) + "\n"
    };
    let text: String = operations.iter().zip(0..).map(row).collect();
    let options = JudgeOptions { model: Some("log".parse().unwrap()), ..JudgeOptions::default() };
    let bounds = Bounds { certificates: true, ..Bounds::default() };
    let (_, mut judged) =
        judge("log.jsonl", text.as_bytes(), &options, &bounds).unwrap_or_else(|error| panic!("{error}"));
    let (kept, partition) = ((0..).take(count).map(OpId).collect(), &mut judged.outcome.partitions[0]);
    partition.certificate.as_mut().unwrap().proof = Proof::Reductions(vec![Reduction::Blind { kept }]);
    (partition.verdict, judged.outcome.verdict) = (Verdict::Invalid, Verdict::Invalid);
    judged.history.verify(&judged.outcome, &bounds).is_ok()
}

#[test]
fn each_contradiction_of_a_log_is_a_proof_by_itself() {
    let send = |call, offset, value| (call, call + 5, "send", offset, value);
    let poll = |call, offset, value| (call, call + 5, "poll", offset, value);
    assert!(!is_contradiction(&[send(0, 0, 7), send(10, 1, 8), poll(20, 0, 7)]));
    assert!(is_contradiction(&[send(0, 0, 7), send(0, 0, 8)]), "two values at one offset");
    assert!(is_contradiction(&[send(0, 0, 7), send(0, 0, 7)]), "two sends with one offset");
    assert!(is_contradiction(&[poll(0, 0, 7)]), "a record that was never sent");
    assert!(is_contradiction(&[send(0, 0, 7), send(0, 1, 8), poll(10, 1, 8)]), "a lost record");
    assert!(is_contradiction_by_first(&[send(0, 0, 7), poll(10, 1, 7)], 1), "one send at two offsets");
    // Operations that share a timestamp are concurrent.
    assert!(!is_contradiction(&[poll(0, 0, 7), send(5, 0, 7)]));
    assert!(is_contradiction(&[poll(0, 0, 7), send(6, 0, 7)]), "a record that is polled before it is sent");
    assert!(!is_contradiction(&[send(0, 1, 8), send(5, 0, 7)]));
    assert!(is_contradiction(&[send(0, 1, 8), send(6, 0, 7)]), "a later send with a lower offset");
}

/// Returns a history that only a search can refute. Each key gets concurrent compare-and-sets for every pair of values
/// except one.
fn searched_keys(keys: u64, values: i64) -> History<KvOp, KvRet> {
    let pairs = (0..values).flat_map(|from| (0..values).map(move |to| (from, to)));
    let pairs = pairs.filter(|(from, to)| from != to && (*from, *to) != (0, 1));
    let of_key = |key: u64| {
        let key = move || key.to_string().into();
        let swaps = pairs.clone().map(move |(from, to)| KvOp::Cas {
            key: key(),
            expected: from.into(),
            new: to.into(),
        });
        swaps.chain([KvOp::Put { key: key(), value: 0.into() }])
    };
    let numbered =
        |(op, number)| (number, Operation { process: ProcessId(number), ..operation(op, Some(KvRet::Done)) });
    History::from_intervals((0..keys).flat_map(of_key).zip(0..).map(numbered).collect()).unwrap()
}

#[test]
fn progress_counts_the_partitions_that_a_search_has_decided() {
    let decided = |values: i64, bounds: Bounds<'_>| {
        let progress = Progress::default();
        Linearizable.check(
            &KvSpec::default(),
            &searched_keys(2, values),
            &Bounds { progress: Some(&progress), ..bounds },
        );
        assert_eq!(progress.partitions(), 2);
        progress.decided()
    };
    assert_eq!(decided(3, Bounds::default()), 2);
    assert_eq!(decided(6, Bounds { steps_max: 100, ..Bounds::default() }), 0);
}
