//! Histories in the shapes of Jepsen's tests: guesses that must not cause a false alarm, weaker models, and the bank.

use proptest::prelude::*;
use squall_checker::Bounds;
use squall_checker::judge::{JudgeOptions, judge};

use super::recorded::events;

/// Writes a history from sequential operations such as `add 1`, `read -> [1]` and `add 2 => info`, separated by `;`.
pub(super) fn sequence(operations: &str) -> String {
    let mut lines = String::new();
    for (process, operation) in operations.split(';').enumerate() {
        let (operation, ending) = operation.split_once(" => ").unwrap_or((operation, "ok"));
        let (call, result) = operation.trim().split_once(" -> ").unzip();
        let call = call.unwrap_or(operation.trim());
        let (function, argument) = call.split_once(' ').unwrap_or((call, "nil"));
        lines += &format!(
            "{process} invoke {call}\n{process} {ending} {function} {}\n",
            result.unwrap_or(argument)
        );
    }
    events(&lines)
}

/// Returns the verdict and its reason, or the error. `flags` are written as on the command line.
pub(super) fn answer(history: &str, flags: &str) -> String {
    let (mut options, flags) =
        (JudgeOptions::default(), flags.replace("--initial=", "--initial ").replace('\'', ""));
    for flag in flags.split("--").skip(1) {
        match flag.trim().split_once(' ').unwrap() {
            ("model", name) => options.model = Some(name.parse().unwrap()),
            ("map", pairs) => options.columns = pairs.parse().unwrap(),
            (_, value) => options.initial = Some(value.parse::<i64>().map(Into::into).unwrap_or_default()),
        }
    }
    match judge("history", history.as_bytes(), &options, &Bounds::default()) {
        Ok((_, judged)) => {
            format!("{}: {}", judged.outcome.verdict, judged.outcome.reason.unwrap_or_default())
        }
        Err(error) => format!("error: {}", error.to_string().lines().next().unwrap()),
    }
}

#[track_caller]
pub(super) fn assert_verdict(operations: &str, flags: &str, verdict: &str) {
    let answer = answer(&sequence(operations), flags);
    assert!(answer.starts_with(verdict), "{operations} {flags}: {answer}");
}

/// Asserts that a history is refused with two flags, of which `flag` makes it valid and the other invalid.
#[track_caller]
pub(super) fn assert_ambiguous(operations: &str, flag: &str) {
    let error = answer(&sequence(operations), "");
    let offer = format!("; with {flag} the history is valid; with ");
    let (_, other) = error.split_once(&offer).unwrap_or_else(|| panic!("{operations}: {error}"));
    assert_verdict(operations, flag, "valid");
    assert_verdict(operations, other.strip_suffix(" the history is invalid").unwrap(), "invalid");
}

const SEVEN: &str = "transfer {:from 0, :to 1, :amount 7}";

#[test]
fn a_value_that_nothing_writes_may_be_a_marker() {
    assert_ambiguous("read -> :nil; write 5; read -> 5", "--map 'absent=:nil'");
    assert_ambiguous("read -> :missing; cas [:missing 5]; read -> 5", "--map 'absent=:missing'");
    assert_ambiguous(
        "read -> :nil; write 5; read -> :timeout; read -> 5",
        "--map 'absent=:nil,indeterminate=:timeout'",
    );
    assert_ambiguous("write \"a\"; delete; read -> :not-found", "--map 'absent=:not-found'");
    assert_ambiguous("enqueue 1; dequeue -> 1; dequeue -> :empty", "--map 'absent=:empty'");
    assert_ambiguous("write 5; read -> :timeout; read -> 5", "--map 'indeterminate=:timeout'");
    assert_ambiguous("write 5; read -> \"5\"", "--map strings=cells");
    assert_ambiguous("add 5; read -> [\"5\"]", "--map strings=cells");
    assert_ambiguous("read -> -1; write 5; read -> 5", "--initial=-1");
}

#[test]
fn any_other_value_that_nothing_writes_is_a_phantom() {
    for value in ["\"xq7#\"", "\"customer-17\"", ":vacant", "\":\"", "\"\u{feff}\"", "7"] {
        for operations in [format!("read -> {value}; write 1"), format!("write 1; read -> {value}")] {
            let history = sequence(&operations);
            let (_, judged) =
                judge("h", history.as_bytes(), &JudgeOptions::default(), &Bounds::default()).unwrap();
            assert_eq!(judged.outcome.violations[0].kind, "phantom", "{operations}");
            assert_eq!(judged.outcome.reason, None, "{operations}");
        }
    }
}

#[test]
fn a_violation_under_every_interpretation_stays_invalid() {
    for operations in [
        "read -> :nil; write 5; read -> :nil",
        "read -> :nil; write :nil; read -> :nil",
        "read -> \"pear\"; write \"plum\"",
        "write \"follower\"; read -> \"follower\"; read -> \"leader 2\"",
        "read -> 3; write 5; read -> 5",
        "read -> -1; write -5; read -> -5",
        "write 5; read -> 5; read -> [5]",
        "write 1; write 2; read -> [2]",
        "enqueue 1; enqueue 2; drain -> [2]",
        "enqueue 1; enqueue 2; dequeue -> 2; dequeue -> 1",
    ] {
        assert_verdict(operations, "", "invalid");
    }
}

#[test]
fn writes_that_are_read_as_lists_are_no_register() {
    assert_verdict("write 1; write 2; read -> [2 1]", "", "valid");
    assert_ambiguous("write 1; write 2; read -> [1]", "--model causal-reverse");
    assert_verdict("write 1; write 2; read -> [2 2 2]", "", "error");
    assert_verdict("write 1; write 2; read -> [2 2 2]", "--model set", "invalid");
    assert_verdict("write [1]; write [2]; read -> [1]", "", "invalid");
    let concurrent =
        "0 invoke write 1\n1 invoke write 2\n0 ok write 1\n1 ok write 2\n2 invoke read\n2 ok read [2]";
    assert!(answer(&events(concurrent), "--model causal-reverse").starts_with("valid"));
    assert_verdict("write 1 => info; write 2; read -> [2]", "--model causal-reverse", "valid");
    assert_verdict("write 1; read -> [1 9]", "--model causal-reverse", "invalid");
}

#[test]
fn independent_keys_have_their_own_registers() {
    let operations = "write [0 [[:w 0 1] [:w 1 2]]]; write [0 [[:w 0 3]]]; write [1 [[:w 0 4]]]; \
                      read [0 [[:r 0 nil] [:r 1 nil]]] -> [0 [[:r 0 ?] [:r 1 2]]]";
    for (value, verdict) in [("3", "valid"), ("1", "invalid"), ("4", "invalid")] {
        assert_verdict(&operations.replace('?', value), "", verdict);
    }
}

#[test]
fn the_result_of_an_acquisition_need_not_be_a_fencing_token() {
    let turn = |process, tag| {
        format!(
            "{process} invoke acquire\n{process} ok acquire {tag}\n{process} invoke release\n{process} ok release\n"
        )
    };
    for tags in [turn(0, 1) + &turn(1, 1), turn(0, 1) + &turn(0, 2) + &turn(1, 1)] {
        assert!(answer(&events(&tags), "").contains("--map ignore=result-of-acquire"), "{tags}");
        assert!(answer(&events(&tags), "--map ignore=result-of-acquire").starts_with("valid"));
    }
    let operations = "acquire 81 -> {:client :a, :fence 4}; release 82 -> {:client :a, :fence 0}; acquire 83 -> {:client :b, :fence 5}";
    assert!(answer(&sequence(operations), "").ends_with("choose --model fenced-mutex"));
    assert_verdict(operations, "--model fenced-mutex", "valid");
    assert_verdict(&operations.replace(":fence 5", ":fence 3"), "--model fenced-mutex", "invalid");
    assert_verdict(&operations.replace(":a, :fence 0", ":b, :fence 0"), "--model fenced-mutex", "invalid");
}

#[test]
fn a_drained_queue_of_jepsen_may_redeliver() {
    assert_ambiguous("enqueue 1; enqueue 2; dequeue -> 2; drain -> [2 1]", "--model total-queue");
}

#[test]
fn the_strongest_weaker_model_is_named() {
    let stale_bank = format!("read -> [9 9]; {SEVEN}; read -> [9 9]");
    let overdraft = format!("read -> [5 5]; {SEVEN}; read -> [-2 12]");
    for (operations, flags, weaker) in [
        ("enqueue 1; enqueue 2; dequeue -> 2; dequeue -> 1", "", "--model unordered-queue"),
        ("enqueue 1; dequeue -> 1; dequeue -> 1", "", "--model total-queue"),
        ("add 1; read -> []; read -> [1]", "", "--model set-full"),
        ("add 1; read -> [7]; read -> [1]", "", "--model final-set"),
        ("add 5 => info; read -> 5; read -> 0", "", "--model counter-bounds"),
        (&stale_bank, "--model strict-bank", "--model bank"),
        (&overdraft, "--model bank", "--map balances=negative"),
    ] {
        let answer = answer(&sequence(operations), flags);
        assert!(
            answer.starts_with("invalid") && answer.contains(&format!("holds ({weaker}, like Jepsen's")),
            "{answer}"
        );
        assert_verdict(operations, &format!("{flags} {weaker}"), "valid");
    }
    let stale = events("0 invoke add 1\n0 ok add 1\n1 invoke read\n1 ok read 0\n1 invoke read\n1 ok read 1");
    assert!(answer(&stale, "").contains("eventual-counter holds"));
    for lost in ["add 1; add 2; read -> [2]", "add 1; read -> 2", "enqueue 1; enqueue 2; drain -> [2]"] {
        assert_eq!(answer(&sequence(lost), ""), "invalid: ");
    }
}

#[test]
fn a_bank_may_allow_negative_balances() {
    let overdraft = format!("read -> {{0 5, 1 5}}; {SEVEN}; read -> {{0 -2, 1 12}}");
    assert_ambiguous(&overdraft, "--map balances=negative");
    assert_verdict(&overdraft, "--model strict-bank --map balances=negative", "valid");
    assert_verdict(&format!("{overdraft}; {SEVEN} -> [:negative 0 -9] => fail"), "", "invalid");
    assert_verdict(&overdraft.replace("12", "13"), "", "invalid");
    assert_verdict(&format!("{SEVEN}; read -> {{0 nil, 1 5}}"), "--map balances=negative", "invalid");
}

#[test]
fn a_bank_has_a_given_total_and_reads_in_several_forms() {
    for read in ["{0 2, 1 8}", "[2 8]", "[[0 2] [1 8]]", "[{:id 0, :balance 2} {:id 1, :balance 8}]"] {
        let operations = format!("{SEVEN}; read -> {read}");
        for model in ["bank", "strict-bank"] {
            assert_verdict(&operations, &format!("--model {model} --map total=10"), "valid");
            assert_verdict(&operations, &format!("--model {model} --map total=11"), "invalid");
        }
        assert_verdict(&format!("{operations}; read -> [2 9]"), "", "invalid");
    }
    assert!("total=many".parse::<squall_checker::format::Columns>().is_err());
    assert_ambiguous(&format!("read -> {{0 7}}; {SEVEN}; read -> {{1 7}}"), "--map accounts=nonzero");
    assert_verdict(&format!("read -> {{0 7, 1 0}}; {SEVEN}; read -> {{1 7}}"), "", "invalid");
    assert_verdict(&format!("read -> {{0 4, 1 3}}; {SEVEN}; read -> {{1 3}}"), "", "invalid");
}

#[test]
fn an_operation_can_be_left_out() {
    let operations = "add [7 1]; refresh; read [7 nil] -> [7 [1]]";
    assert_verdict(operations, "--map skip=refresh", "valid");
    assert_verdict(&operations.replace("[1]]", "[]]"), "--map skip=refresh", "invalid");
    let log = "0\t:invoke\t:add\t1\n0\t:ok\t:add\t1\n0\t:invoke\t:refresh\tnil\n0\t:ok\t:refresh\tnil\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t[1]\n";
    let table = "client,op,value,start,end\n0,write,1,0,1\n0,refresh,,2,3\n0,read,1,4,5\n";
    for history in [sequence(operations).as_str(), &sequence("add 1; refresh; read -> [1]"), log, table] {
        assert!(answer(history, "").ends_with("add --map skip=refresh"), "{}", answer(history, ""));
        assert!(answer(history, "--map skip=refresh").starts_with("valid"), "{history}");
    }
    assert!(answer(log, "--model set-full").ends_with("add --map skip=refresh"));
}

#[test]
fn an_operation_that_returns_data_is_never_left_out() {
    let queue = "enqueue 1; enqueue 2; dequeue -> 1";
    for (operations, proposal) in [
        (format!("{queue}; final-drain -> [1]"), Some("drain=final-drain")),
        (format!("{queue}; refresh -> :ok; leftovers -> []"), Some("drain=leftovers,skip=refresh")),
        ("add 1; read -> [1]; snapshot -> []".to_owned(), Some("read=snapshot")),
        ("write 1; read -> 1; strong-read -> nil".to_owned(), Some("read=strong-read")),
        (format!("{queue}; size -> 0"), None),
        (format!("{queue}; is-empty -> true"), None),
        (format!("{queue}; inspect 2"), None),
        ("write 1; read 1 -> 1; refresh; strong-read -> [2]".to_owned(), None),
        ("add [7 1]; read [7 nil] -> [7 [1]]; snapshot -> [2]".to_owned(), None),
    ] {
        let error = answer(&sequence(&operations), "");
        assert!(error.starts_with("error"), "{error}");
        assert_eq!(error.split_once(", add --map ").map(|(_, pairs)| pairs), proposal, "{error}");
        if let Some(pairs) = proposal {
            assert_verdict(&operations, &format!("--map {pairs}"), "invalid");
        }
    }
    let drained = sequence(&format!("{queue}; final-drain -> [1]"));
    assert!(answer(&drained, "--model total-queue").ends_with("add --map drain=final-drain"));
    let table = "client,op,value,start,end\n0,enqueue,1,0,1\n0,dequeue,1,2,3\n0,rest,[1],4,5\n";
    assert!(!answer(table, "").contains("skip="), "{}", answer(table, ""));
}

#[test]
fn a_result_may_follow_its_argument() {
    for (operations, right, wrong) in [
        ("add :oak; remove :oak; contains [:oak nil] -> [:oak ?]", "false", "true"),
        ("add :oak; contains :oak -> [:oak ?]", "true", "false"),
        ("add 5 -> [5 5]; add 5 -> [5 ?]", "10", "5"),
        ("add 2; add-and-get 5 -> [5 ?]; get -> 7", "7", "5"),
        ("add 2; add-and-get 5 -> ?; decr-and-get 1 -> 6", "7", "5"),
        ("write 1; cas [1 2] -> [[1 2] ?]; read -> 2", "true", "false"),
    ] {
        assert_verdict(&operations.replace('?', right), "", "valid");
        assert_verdict(&operations.replace('?', wrong), "", "invalid");
    }
}

#[test]
fn only_the_last_read_counts_in_a_final_set() {
    assert_verdict(
        "add 1; add 2 => fail; add 3 => info; read -> [3]; read -> [1 1 2]",
        "--model final-set",
        "valid",
    );
    assert_verdict("add 1; read -> [1]; add 2", "--model final-set", "valid");
    assert_verdict("add 1; read -> [1]; read -> []", "--model final-set", "invalid");
    assert_verdict("add 1; read -> [1 2]", "--model final-set", "invalid");
    assert_verdict("add 1; read => info", "--model final-set", "vacuous");
}

proptest! {
    /// The bounds are the lowest and the highest sum that a linearizable counter can return from its only read.
    #[test]
    fn the_bounds_of_a_counter_are_tight(additions in prop::collection::vec((-3..4_i64, 0..5_usize), 1..5)) {
        let (mut before, mut during, mut after) = ("9 invoke add 0\n9 ok add 0\n".to_owned(), String::new(), String::new());
        for (process, (amount, timing)) in (1..).zip(&additions) {
            let event = |kind: &str| format!("{process} {kind} add {amount}\n");
            match timing {
                0..3 => before += &(event("invoke") + &event(["ok", "fail", "info"][*timing])),
                3 => during += &(event("invoke") + &event("ok")),
                _ => after += &(event("invoke") + &event("ok")),
            }
        }
        let valid_sums = |flags: &str| -> Vec<i64> {
            let history = |sum: &i64| events(&format!("{before}0 invoke read\n{during}0 ok read {sum}\n{after}"));
            (-13..14).filter(|sum| answer(&history(sum), flags).starts_with("valid")).collect()
        };
        let (exact, bounded) = (valid_sums("--model counter --initial 0"), valid_sums("--model counter-bounds"));
        prop_assert!(exact.iter().all(|sum| bounded.contains(sum)));
        prop_assert_eq!(bounded.len() as i64, bounded[bounded.len() - 1] - bounded[0] + 1);
        // Additions during the read are ordered among themselves, which the bounds ignore.
        if during.is_empty() {
            prop_assert_eq!((exact.first(), exact.last()), (bounded.first(), bounded.last()));
        }
    }
}
