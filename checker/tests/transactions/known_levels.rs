//! Small histories whose isolation level depends on a single detail, with the strongest levels that each satisfies.
//! Several come from other checkers' test suites.

use squall_checker::Verdict;
use squall_checker::transactions::{Datatype, IsolationLevel};

use super::script::script;
use super::verified::check_verified;

/// Returns the strongest commit-order levels that a history satisfies, omitting implied levels.
fn strongest(datatype: Datatype, lines: &str) -> String {
    let history = script(datatype, lines);
    let is_held = |level: &IsolationLevel| {
        let verdict = check_verified(&history, *level).outcome.verdict;
        assert_ne!(verdict, Verdict::Unknown, "{level}: {lines}");
        verdict == Verdict::Valid
    };
    let levels = IsolationLevel::ALL.into_iter().filter(|level| level.has_commit_order());
    let held: Vec<IsolationLevel> = levels.filter(is_held).collect();
    let is_implied =
        |level: &IsolationLevel| held.iter().any(|other| other != level && other.implies(*level));
    let names: Vec<&str> = held.iter().filter(|level| !is_implied(level)).map(|level| level.name()).collect();
    names.join(" ")
}

#[test]
fn registers() {
    let cases = [
        // A transaction reads what it writes later.
        "0 0 9 r x 1, w x 1",
        // A read may miss its transaction's own write only below the session guarantees.
        "0 0 9 w x 1, r x",
        // Two processes read what the other one wrote later.
        "0 0 1 r y 1\n0 2 3 w x 1\n1 0 1 r x 1\n1 2 3 w y 1",
        // A non-repeatable read.
        "0 0 9 w x 1\n1 0 9 w x 2\n2 0 9 r x 1, r x 2",
        // A transaction misses one of two writes, either after or before observing the other.
        "0 0 9 w x 1, w y 2\n1 0 9 r x 1, r y",
        "0 0 9 w x 1, w y 2\n1 0 9 r y, r x 1",
        // A process misses its own write.
        "0 0 1 w x 1\n0 2 3 r x",
        // A read misses a write that it depends on transitively.
        "0 0 1 w x 1\n0 2 3 w x 2\n1 0 9 r x 2, w y 3\n2 0 9 r x 1, r y 3",
        "0 0 9 w x 1\n1 0 9 r x 1, w y 2\n2 0 9 r y 2\n2 10 19 r x",
        // Two processes see two writes in different orders.
        "0 0 9 w x 1\n1 0 9 w x 2\n2 0 1 r x 1\n2 2 3 r x 2\n3 0 1 r x 2\n3 2 3 r x 1",
        "0 0 9 r x, w x 1\n1 0 9 r x, w x 2",
        // One transaction sees the same write twice, and then the older one.
        "0 0 9 w x 1, w y 1\n1 0 9 w x 2\n2 0 9 r x 2, r x 1\n3 0 9 r y 1, r x 1, r x 2",
    ];
    let found = cases.map(|lines| format!("{}\n=> {}", lines, strongest(Datatype::Register, lines)));
    insta::assert_snapshot!(found.join("\n\n"));
}

#[test]
fn lists() {
    let cases = [
        // The indeterminate transaction may have aborted, and its element was removed.
        "0 0 1 a x 1, r x 2 1\n0 2 - a x 2, a x 3",
        // Appends from one process are reordered.
        "0 0 1 a x 1\n0 2 3 a x 2\n1 0 9 r x 2 1",
        // A process appends after it has read, but its append comes before what it read.
        "0 0 9 a x 1, a y 3\n1 0 1 r x 1\n1 2 3 a y 2\n2 0 9 r y 2 3",
        // A list shrinks between two reads, by the same process or by different ones.
        "0 0 9 a x 1\n1 0 1 r x 1\n1 2 3 r x",
        "0 0 9 a x 1\n1 0 1 r x 1\n2 2 3 r x",
        "0 0 1 a x 1\n0 2 3 r x",
        "0 0 9 a x 1, a y 2\n1 0 9 r x 1, r y",
        "0 0 9 a x 1, a y 2\n1 0 9 r y, r x 1",
        "0 0 9 a x 1\n1 0 9 r x 1, a y 2\n2 0 9 r y 2\n2 10 19 r x",
        "0 0 9 r x, a y 1\n1 0 9 r y, a x 2\n2 0 9 r x 2, r y 1",
    ];
    let found = cases.map(|lines| format!("{}\n=> {}", lines, strongest(Datatype::ListAppend, lines)));
    insta::assert_snapshot!(found.join("\n\n"));
}
