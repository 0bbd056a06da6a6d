//! Tests how recorded values and results are interpreted, and that models match Jepsen's and Maelstrom's semantics.

use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::transactions::IsolationLevel;
use squall_checker::{Bounds, NotProven};

use super::recorded::events;

/// Checks sequential operations, written as `process function input -> output` and separated by semicolons. Without an
/// arrow, the completion repeats the input. `fail` or `info` may precede the output.
fn summary(model: &str, operations: &str) -> String {
    let lines = operations.split(';').map(|operation| {
        let (call, result) = operation.trim().split_once(" -> ").unwrap_or((operation.trim(), ""));
        let mut words = call.splitn(3, ' ');
        let (process, function, input) =
            (words.next().unwrap(), words.next().unwrap(), words.next().unwrap_or("nil"));
        let ending = ["fail", "info"].into_iter().find(|ending| result.starts_with(ending));
        let output =
            Some(result[ending.map_or(0, str::len)..].trim()).filter(|it| !it.is_empty()).unwrap_or(input);
        format!(
            "{process} invoke {function} {input}\n{process} {} {function} {output}\n",
            ending.unwrap_or("ok")
        )
    });
    summary_of(
        &JudgeOptions { model: model.parse().ok(), ..JudgeOptions::default() },
        &events(&lines.collect::<String>()),
    )
}

/// Returns the model, the verdict and the kind of the first violation, or the error. Verifies the certificates, if there are any.
fn summary_of(options: &JudgeOptions, text: &str) -> String {
    let bounds = Bounds { certificates: true, ..Bounds::default() };
    let judged = match judge("history.edn", text.as_bytes(), options, &bounds) {
        Ok((_, judged)) => judged,
        Err(error) => return format!("refused: {error}"),
    };
    let is_direct = ["set-full", "total-queue", "eventual-counter"].contains(&judged.model.name());
    match judged.history.verify(&judged.outcome, &bounds) {
        Err(NotProven::NoCertificates(_)) if is_direct => {}
        verified => verified.unwrap_or_else(|error| panic!("{error}: {:#?}\n{text}", judged.outcome)),
    }
    let kind = judged.outcome.violations.first().map_or("", |violation| &violation.kind);
    format!(
        "{} {} {kind} {}",
        judged.model,
        judged.outcome.verdict,
        judged.outcome.reason.unwrap_or_default()
    )
}

/// Asserts that the summary for each model and history contains the expected substring.
fn assert_summaries(cases: &[(&str, &str, &str)]) {
    let wrong = cases.iter().filter_map(|(model, operations, expected)| {
        let summary = summary(model, operations);
        (!summary.contains(expected)).then(|| format!("{operations}\n  expected {expected}, not {summary}"))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn values_of_locks_are_names_holders_or_tokens() {
    assert_summaries(&[
        ("", "0 acquire a; 1 acquire b", "choose --model named-mutex or --model fenced-mutex"),
        ("named-mutex", "0 acquire a; 1 acquire b", "named-mutex valid"),
        ("fenced-mutex", "0 acquire a; 1 acquire b", "fenced-mutex invalid"),
        ("", "0 acquire a; 1 acquire a", "mutex invalid"),
        (
            "",
            "0 acquire a; 1 acquire b; 0 release a; 2 acquire a",
            "mutex valid  assumed: values are lock names",
        ),
        ("", "0 acquire a; 0 release b", "mutex invalid"),
        ("", "0 acquire 0; 1 acquire 1", "mutex invalid"),
        ("", "0 acquire a; 0 release a; 1 acquire b", "mutex valid"),
        ("", "0 acquire -> 7; 0 release; 1 acquire -> 8; 1 release 8", "mutex valid"),
        ("", "0 acquire -> 7; 0 release; 1 acquire -> 7", "mutex invalid"),
        ("", "0 acquire -> 7; 0 release 6", "mutex invalid"),
        ("", "0 acquire -> {:fence 7}; 0 release; 1 acquire -> {:fence 3}", "mutex invalid"),
        ("", "0 acquire -> 7; 0 release; 1 acquire -> info; 1 release; 2 acquire -> 5", "mutex invalid"),
        ("named-mutex", "0 acquire a -> 7; 1 acquire b -> 3; 0 release a; 2 acquire a -> 8", "mutex valid"),
        ("", "0 acquire -> true; 1 acquire -> false; 0 release -> :ok", "mutex valid"),
        ("", "0 acquire -> 1; 0 release; 1 acquire -> 1", "flags or fencing tokens"),
        ("", "0 acquire -> [1 2 3]", "cannot check the result [1, 2, 3]"),
    ]);
}

#[test]
fn results_of_additions_are_judged() {
    assert_summaries(&[
        ("", "0 increment -> 1; 1 increment -> 2; 2 increment -> 2; 1 read -> 3", "counter invalid"),
        (
            "",
            "0 increment -> 1; 1 increment -> 2",
            "counter valid  assumed: an addition returns the sum after",
        ),
        (
            "",
            "0 add 5 -> 0; 1 add 2 -> 5; 1 read -> 7",
            "counter valid  assumed: an addition returns the sum before",
        ),
        (
            "",
            "0 add 5 -> 5; 1 add -5 -> 0; 1 read -> 0",
            "counter valid  assumed: an addition returns the sum after",
        ),
        ("", "0 add 5 -> 0; 1 add 2 -> 7; 1 read -> 7", "counter invalid"),
        ("", "0 add 5; 1 add 5; 1 read -> 10", "counter valid"),
        ("", "0 increment -> 1; 1 increment -> 1; 1 read -> 2", "the sum or a flag"),
        ("", "0 increment -> 1; 1 increment -> 1; 1 read -> 1", "counter invalid"),
        ("counter", "0 add 5 -> false; 1 read -> 0", "counter valid"),
        ("counter", "0 add 5 -> [4 5]; 1 read -> 5", "cannot check the result"),
    ]);
    let stale = events("0 invoke increment\n0 ok increment 2\n1 invoke increment\n1 ok increment 1");
    let sequential =
        JudgeOptions { level: IsolationLevel::StrongSessionSerializable, ..JudgeOptions::default() };
    assert!(summary_of(&JudgeOptions::default(), &stale).contains("counter invalid"));
    assert!(summary_of(&sequential, &stale).contains("counter valid"));
    assert!(summary_of(&sequential, &stale.replace(":value 1", ":value 2")).contains("counter invalid"));
}

#[test]
fn results_of_banks_are_judged() {
    let transfer = "0 transfer {:from 0, :to 1, :amount 2}";
    assert_summaries(&[
        ("", &format!("{transfer}; 1 read -> {{0 nil, 1 7}}"), "bank invalid nil-balance"),
        (
            "strict-bank",
            &format!("1 read -> {{0 5, 1 5}}; {transfer}; 1 read -> {{0 nil, 1 7}}"),
            "invalid nil-balance",
        ),
        (
            "strict-bank",
            &format!("1 read -> {{0 5, 1 5}}; {transfer} -> false; 1 read -> {{0 5, 1 5}}"),
            "bank valid",
        ),
        ("", &format!("{transfer} -> [3 7]; 1 read -> {{0 3, 1 7}}"), "cannot check the result"),
    ]);
}

#[test]
fn eventual_models_have_the_meaning_of_jepsen_and_maelstrom() {
    assert_summaries(&[
        ("set-full", "0 add 4; 1 read -> #{}; 1 read -> #{4}", "set-full valid"),
        ("set", "0 add 4; 1 read -> #{}; 1 read -> #{4}", "set invalid"),
        ("", "0 broadcast 7; 1 read -> []; 1 read -> [7]", "set-full valid"),
        ("", "0 broadcast 7; 1 read -> [7]; 1 read -> []", "set-full invalid lost"),
        ("set-full", "0 add 4 -> info; 1 read -> #{4}; 1 read -> #{}", "invalid lost"),
        ("set-full", "0 add 3; 0 add 4 -> info; 1 read -> #{3}", "set-full valid"),
        ("set-full", "0 add 4; 1 read -> [4 4]", "invalid duplicated"),
        ("set-full", "0 add 4; 1 read -> [4 5]", "invalid phantom"),
        ("set-full", "0 add 4 -> fail; 1 read -> [4]", "invalid phantom"),
        ("set-full", "1 read -> [4]; 0 add 4", "invalid phantom"),
        ("set-full", "1 read -> []; 0 add 4", "set-full vacuous"),
        ("total-queue", "0 enqueue 1; 1 dequeue -> nil; 1 dequeue -> 1; 1 drain -> [1]", "total-queue valid"),
        ("total-queue", "0 enqueue 1; 0 enqueue 2; 1 dequeue -> 2", "invalid lost"),
        ("total-queue", "0 enqueue 1; 0 enqueue 1; 1 drain -> [1]", "invalid lost"),
        ("total-queue", "0 enqueue 1 -> info; 0 enqueue 2 -> info; 1 drain -> [2]", "total-queue valid"),
        ("total-queue", "0 enqueue 1; 1 drain -> [1 2]", "invalid phantom"),
        ("total-queue", "0 enqueue 1; 1 drain -> info", "total-queue unknown"),
        ("total-queue", "0 enqueue 1", "total-queue vacuous"),
        (
            "g-counter",
            "0 add 2; 1 add 5 -> info; 2 read -> 0; 2 read -> 7; 3 read -> 2",
            "eventual-counter valid",
        ),
        ("pn-counter", "0 add 2; 1 add -5 -> info; 2 read -> 0", "invalid lost"),
        ("g-counter", "0 add 2; 1 add 5 -> fail; 2 read -> 7", "invalid phantom"),
        ("g-counter", "2 read -> 0; 0 add 2", "eventual-counter vacuous"),
    ]);
}

#[test]
fn long_forks_are_read_as_jepsen_records_them() {
    let reads = |first: &str| {
        let asked = "read [[:r 0 nil] [:r 1 nil]]";
        format!(
            "0 write [[:w 0 1]]; 1 write [[:w 1 1]]; 2 {asked} -> [[:r 0 1] [:r 1 {first}]]; 3 {asked} -> [[:r 0 nil] [:r 1 1]]"
        )
    };
    assert_summaries(&[
        ("long-fork", &reads("nil"), "long-fork invalid long-fork"),
        ("", &reads("nil"), "long-fork invalid long-fork"),
        ("", &reads("1"), "long-fork valid"),
    ]);
}

#[test]
fn anomalies_of_jepsens_kafka_test_are_found() {
    let sent = "0 send [[:send t 10] [:send t 20] [:send t 30]] -> [[:send t [0 10]] [:send t [1 20]] [:send t [2 30]]]";
    let poll =
        |ending: &str, records: &str| format!("1 poll [[:poll]] -> {ending}[[:poll {{t [{records}]}}]]");
    let (first, second, third) = (poll("", "[0 10]"), poll("", "[1 20]"), poll("", "[2 30]"));
    let rewind = "1 assign [t], :seek-to-beginning? true";
    let half = "0 txn [[:send p 1] [:send q 2]] -> info [[:send p [0 1]] [:send q [0 2]]]; 1 send [[:send q 3]] -> [[:send q [0 3]]]";
    assert_summaries(&[
        ("", &format!("{sent}; {first}; 1 assign [t u]; {first}"), "invalid went-back"),
        ("", &format!("{sent}; {first}; 1 assign [t u]; {second}"), "log valid"),
        ("", &format!("{sent}; {first}; 1 assign [u]; 1 assign [t]; {first}"), "log valid"),
        ("", &format!("{sent}; {first}; {rewind}; {first}"), "log valid"),
        ("", &format!("{sent}; {rewind}; {first}; {}", poll("", "")), "invalid unseen"),
        ("", &format!("{sent}; {first}; {}; {second}", poll("fail ", "[1 20]")), "log valid"),
        ("", &format!("{sent}; {first}; {}; {third}", poll("fail ", "[1 20]")), "invalid skipped"),
        ("", &format!("{sent}; {first}; {}", poll("info ", "[2 30]")), "invalid skipped"),
        ("", &format!("{sent}; {}", poll("fail ", "[7 10]")), "invalid duplicated"),
        (
            "",
            "0 send [[:send t 10] [:send t 20]] -> [[:send t [1 10]] [:send t [0 20]]]",
            "invalid reordered",
        ),
        (
            "",
            &format!("0 send [[:send t 10] [:send t 20]] -> info; {}", poll("", "[0 20] [1 10]")),
            "invalid reordered",
        ),
        ("", &format!("0 send [[:send t 10] [:send t 20]] -> info; {}", poll("", "[1 20]")), "log valid"),
        ("", &format!("{half}; 2 poll [[:poll]] -> [[:poll {{q [[0 3]]}}]]"), "log valid"),
        ("", &format!("{half}; 2 poll [[:poll]] -> [[:poll {{p [[0 1]], q [[0 3]]}}]]"), "invalid forked"),
        (
            "",
            "0 txn [[:send t 1] [:poll]] -> [[:send t [0 1]] [:poll {t [[0 1]]}]]",
            "invalid precommitted-read",
        ),
        (
            "",
            &format!("{sent}; 1 txn [[:poll] [:send t 40]] -> [[:poll {{t [[0 10]]}}] [:send t [3 40]]]"),
            "log valid",
        ),
        ("", "0 send [[:send t 1]] -> [[:send t [0 2]]]", "the send of 1 returns [0, 2]"),
    ]);
    let crossed = "0 invoke txn [[:poll] [:send p 1]]\n1 invoke txn [[:poll] [:send q 2]]
        0 ok txn [[:poll {q [[0 2]]}] [:send p [0 1]]]\n1 ok txn [[:poll {p [[0 1]]}] [:send q [0 2]]]";
    let judged = |lines: &str| summary_of(&JudgeOptions::default(), &events(lines));
    assert!(judged(crossed).contains("log invalid G1c"));
    assert!(judged(&crossed.replace("{p [[0 1]]}", "{}")).contains("log valid"));
}
