//! Tests the ways in which files record the elements and results of sets and queues.

use squall_checker::Bounds;
use squall_checker::judge::JudgeOptions;

use super::recorded::events;
use crate::common::judged::judged;

/// Returns the verdict or the error. `flags` has a model name, `--map` entries or both, separated by a space.
fn answer(flags: &str, text: &str) -> String {
    let (model, map) = flags.split_once(' ').unwrap_or((flags, ""));
    let options =
        JudgeOptions { model: model.parse().ok(), columns: map.parse().unwrap(), ..JudgeOptions::default() };
    match judged("history", text, &options, &Bounds::default()) {
        Ok((_, judged)) => judged.outcome.verdict.to_string(),
        Err(error) => error.to_string(),
    }
}

/// Returns a table of sequential operations. Semicolons separate the rows, which have `op,value` and then `columns`.
fn table(columns: &str, rows: &str) -> String {
    let rows: Vec<_> = rows.split(';').zip(1..).map(|(row, time)| format!("{time}0,{time}5,{row}")).collect();
    format!("start,end,op,value,{columns}\n{}", rows.join("\n"))
}

/// Asserts that a table has the verdict `expected`, or an error that contains it.
#[track_caller]
fn check(flags: &str, columns: &str, rows: &str, expected: &str) {
    let answer = answer(flags, &table(columns, rows));
    assert!(answer == expected || (expected.contains(' ') && answer.contains(expected)), "{rows}: {answer}");
}

const AMBIGUOUS: &str = "the verdict depends on it";

#[test]
fn the_flag_of_a_removal_is_read_from_its_own_field() {
    for name in ["removed", "existed", "found", "deleted", "changed"] {
        check("", name, "add,5;remove,5,true;remove,5,true", "invalid");
        check("", name, "add,5;remove,5,false", "invalid");
        check("", name, "add,5;remove,5,true;remove,5,false;contains,5,false", "valid");
    }
}

#[test]
fn the_flag_of_an_addition_is_checked_whichever_other_operations_occur() {
    for name in ["result", "added", "inserted", "is_new", "new"] {
        for more in ["", ";read,[5]", ";remove,5"] {
            check("", name, &format!("add,5,true;add,5,false{more}"), "valid");
            check("", name, &format!("add,5,true;add,5,true{more}"), "invalid");
            check("", name, &format!("add,5,false{more}"), "invalid");
        }
    }
    check("", "existed", "add,5,false;add,5,true;read,[5]", "valid");
    check("", "existed", "add,5,false;add,5,false;read,[5]", "invalid");
    check("", "result", "add,1,1;add,1,0;add,5,1;read,,[1 5]", "valid");
    check("", "result", "add,5,1;add,5,1;read,,[5]", "invalid");
    check("", "result", "add,5,true;add,6,true;read,,[5]", "invalid");
    check(" changed=fresh", "fresh", "add,5,true;add,5,true;read,[5]", "invalid");
}

#[test]
fn a_removal_may_return_its_element() {
    check("", "result", "add,7;remove,7,7;remove,7", "valid");
    for rows in ["add,7;remove,7,7;remove,7,7", "add,7,7;remove,7;remove,7,7"] {
        let rows = &format!("{rows};read,,[]");
        check("", "result", rows, "with --map changed=result-of-remove the history is invalid");
        check(" changed=result-of-remove", "result", rows, "invalid");
        check(" success=result-of-remove", "result", rows, "valid");
    }
}

#[test]
fn the_removed_element_may_be_in_a_field_beside_an_echo() {
    check("", "removed", "add,0;add,7;remove,0,0;remove,7,7;remove,7;read,[]", "valid");
    for name in ["result", "removed"] {
        let remove = |result: &str| format!("0 invoke remove 7\n0 ok remove 7, :{name} {result}\n");
        let history = |results: [&str; 3]| {
            events(&format!("0 invoke add 7\n0 ok add 7\n{}", results.map(remove).concat()))
        };
        assert_eq!(answer("set", &history(["7", "nil", "nil"])), "valid");
        assert!(answer("set", &history(["7", "7", "nil"])).contains(AMBIGUOUS));
    }
}

#[test]
fn an_unsuccessful_set_operation_may_be_an_answer() {
    check("", "ok", "add,5,true;remove,5,false;read,[5],true", AMBIGUOUS);
    check("", "ok", "add,5,true;add,5,true;add,5,false;read,[5],true", AMBIGUOUS);
    check("", "error", "add,5;remove,5,not found;read,[5]", AMBIGUOUS);
    check("", "error", "add,5;remove,5;remove,5;remove,5,KeyError;read,[]", AMBIGUOUS);
    check("", "error", "add,5,already exists;read,[]", AMBIGUOUS);
    check("", "ok", "add,5,true;remove,5,true;remove,5,false;read,[],true", "valid");
}

#[test]
fn an_error_may_say_that_the_queue_is_empty() {
    let certain = [
        "queue is empty",
        "QueueEmpty",
        "EmptyStackException",
        "queue.Empty",
        "IndexError: pop from empty list",
    ];
    let likely =
        ["stack underflow", "no items", "receiving on an empty channel", "nothing to dequeue", "EAGAIN"];
    for (errors, expected) in [(certain, "invalid"), (likely, AMBIGUOUS)] {
        for error in errors {
            check("", "error", &format!("enqueue,5;enqueue,6;dequeue,5;dequeue,,{error}"), expected);
            check("", "error", &format!("push,5;peek,,{error};pop,5"), expected);
            check("", "error,status", &format!("push,5,,ok;pop,,{error},fail;pop,5,,ok"), AMBIGUOUS);
            check("", "error", &format!("enqueue,5;dequeue,5;dequeue,,{error}"), "valid");
        }
    }
    let jepsen = events("0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke dequeue\n0 fail dequeue :empty");
    assert!(answer("", &jepsen).contains(AMBIGUOUS));
}

#[test]
fn a_false_flag_may_say_that_the_queue_is_empty() {
    let rows = "enqueue,5,true;dequeue,0,false;dequeue,5,true";
    check("", "ok", rows, AMBIGUOUS);
    check(" absent=dequeue ok=false", "ok", rows, "invalid");
    check(" failed=dequeue ok=false", "ok", rows, "valid");
    check("", "ok", "enqueue,5,true;dequeue,5,true;dequeue,0,false", "valid");
}

#[test]
fn a_bit_among_echoed_additions_is_a_wrong_reply() {
    check("", "result", "add,5,5;add,6,1;read,,[5 6]", "invalid");
    check("", "result", "add,5,5;add,1,1;read,,[1 5]", "valid");
    check("", "result", "add,1,1;add,6,1;read,,[1 6]", "valid");
}

#[test]
fn echoes_and_ordinary_failures_are_no_results() {
    check("", "result", "add,7,7;remove,7,7;remove,7,7;read,,[]", "valid");
    check("", "result", "add,7;remove,7;remove,7;read,,[]", "valid");
    check("", "ok", "add,5,true;add,5,true;remove,6,true;read,[5],true", "valid");
    check("", "ok", "add,5,true;add,6,false;remove,5,false;read,[5],true", "valid");
    check("", "ok", "add,5,false;add,5,true;read,[5],true", "valid");
    check("", "result", "add,5,true;add,5,true;read,,10", "valid");
    check("", "ok", "enqueue,5,true;dequeue,,false;dequeue,5,true;dequeue,,true", "valid");
    for error in ["timeout", "disk failure", "Empty reply from server"] {
        check("", "error", &format!("enqueue,5;dequeue,,{error};dequeue,5"), "valid");
    }
    check("", "attempt", "add,5,3;remove,5,4;read,[]", "valid");
    let remove = "0 invoke remove 7\n0 ok remove 7\n";
    assert_eq!(answer("", &events(&format!("0 invoke add 7\n0 ok add true\n{remove}{remove}"))), "valid");
    check("", "error", "write,5;read,,the pool is empty;read,5", "valid");
    check("", "inserted", "write,5,true;write,6,false;read,6", AMBIGUOUS);
}

#[test]
fn any_number_is_a_priority() {
    let ascending = "-inf -1e400 -100000000000000000001 -100000000000000000000 -2.50 -0.0 1e-05 0.1 0.10000000000000000001 \
                     1/3 .5 2.50 \"2,75\" +3 007 9223372036854775807 1E20 100000000000000000001 1e400 Infinity";
    for pair in Vec::from_iter(ascending.split(' ')).windows(2) {
        let rows = format!("push,{1};push,{0};pop,{0};pop,{1}", pair[0], pair[1]);
        check("priority-queue", "result", &rows, "valid");
        check("max-priority-queue", "result", &rows, "invalid");
    }
    check("priority-queue", "result", "push,2.50;push,1e2;pop,2.5;pop,100", "valid");
    check("priority-queue", "result", "push,\"1,234\";pop", "must be a number");
    let json = |small: &str, large: &str| {
        let rows = [("push", large), ("push", small), ("pop", small)].into_iter().zip(1..);
        let row =
            |((op, value), time)| format!(r#"{{"op":"{op}","value":{value},"start":{time}0,"end":{time}5}}"#);
        answer("priority-queue", &rows.map(row).collect::<Vec<_>>().join("\n"))
    };
    assert_eq!(json("1e20", "100000000000000000001"), "valid");
    assert_eq!(json("100000000000000000001", "1e20"), "invalid");
    assert!(json(r#""10""#, r#""9""#).contains("--map strings=cells"));
}

#[test]
fn a_refusal_names_the_flag_that_helps() {
    check("priority-queue", "result", "put,5;put,3;get,3", "add --map enqueue=put,dequeue=get");
    check("priority-queue", "result", "add,5;remove,,5", "add --map enqueue=add,dequeue=remove");
    check("set", "result", "add,5;discard,5;has,5,false", "add --map remove=discard,contains=has");
    check("queue", "result", "enqueue,5;shift,,5", "--map OPERATION=NAME");
    check("queue", "result", "push,5;pop,,5", "--model stack");
    let mixed = events(
        "0 invoke txn [[:w 1 2]]\n0 ok txn [[:w 1 2]]\n0 invoke txn [[:read 1 nil]]\n0 ok txn [[:read 1 2]]",
    );
    assert!(answer("", &mixed).contains("--model multi-register"));
}

#[test]
fn the_steps_of_knossos_are_read() {
    let write = "0 invoke txn [[:write 1 2]]\n0 ok txn [[:write 1 2]]";
    assert_eq!(answer("multi-register", &events(write)), "vacuous");
    for (seen, verdict) in [(2, "valid"), (3, "invalid")] {
        let read = format!("1 invoke txn [[:read 1 nil]]\n1 ok txn [[:read 1 {seen}]]");
        assert_eq!(answer("", &events(&format!("{write}\n{read}"))), verdict);
    }
}
