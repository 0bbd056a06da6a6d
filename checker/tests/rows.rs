//! Checking table rows directly must match checking the parsed operations, for any key type and thread count.

use squall_checker::format::{Format, Limits, read};
use squall_checker::judge::{JudgeOptions, judge, judge_history, spec_of};
use squall_checker::{Bounds, OpId, Spec, Verdict, Violation};

use crate::common::Random;
use crate::common::cases;

/// Generates a table from a store that sometimes returns a wrong value. It has a few keys of different types, and
/// values may repeat.
fn table(random: &mut Random) -> String {
    let (keys, clients) = (1 + random.pick(4), 1 + random.pick(5));
    let mut states = vec![String::new(); keys];
    let mut free = vec![0; clients];
    let mut lines = Vec::new();
    let lies = 5 + random.below(60);
    for number in 0..random.below(60) {
        let (key, client) = (random.pick(keys), random.pick(clients));
        let list = key % 2 == 0;
        let written = if random.one_in(12) { random.below(4) } else { number + 10 };
        let (began, before) = (free[client] + random.below(8), states[key].clone());
        let returned = began + random.below(12);
        let lie = random.one_in(lies);
        let (kind, value) = match (list, random.below(4)) {
            (true, 0 | 1) => ("g", if lie { before.replacen(';', "", 1) } else { before.clone() }),
            (true, 2) if random.one_in(3) => ("p", format!("{written};")),
            (true, _) => ("a", format!("{written};")),
            (false, 0 | 1) => ("r", if lie { written.to_string() } else { before.clone() }),
            (false, 2) => ("w", if random.one_in(20) { String::new() } else { written.to_string() }),
            (false, _) => ("c", format!("{before}:{written}")),
        };
        match kind {
            "a" => states[key] += &value,
            "p" | "w" => states[key].clone_from(&value),
            "c" => states[key] = written.to_string(),
            _ => {}
        }
        let open = random.one_in(10);
        // The intervals of one client may touch, but not after an operation that never returned.
        free[client] = returned + u64::from(open || random.one_in(2));
        let end = if open { "-1".to_owned() } else { returned.to_string() };
        lines.push(format!("{client}\t{began}\t{end}\t{kind}\tk{key}\t{value}\n"));
        if random.one_in(15) {
            lines.push("# a comment\n".to_owned());
        }
    }
    // The order of the lines does not matter.
    for _ in 0..random.pick(2) * lines.len() {
        let (one, other) = (random.pick(lines.len()), random.pick(lines.len()));
        lines.swap(one, other);
    }
    lines.concat()
}

/// Compares each read of a table with each write.
fn reason_for_vacuity(table: &str) -> Option<&'static str> {
    let rows = table.lines().map(|line| line.split('\t').collect::<Vec<_>>()).filter(|row| row.len() > 1);
    let (reads, writes): (Vec<_>, Vec<_>) = rows.partition(|row| matches!(row[3], "r" | "g"));
    let reads: Vec<_> = reads.iter().filter(|read| read[2] != "-1").collect();
    let time = |text: &str| text.parse::<u64>().unwrap();
    let is_observed = writes.iter().any(|write| {
        write[3] == "c" && write[2] != "-1"
            || reads.iter().any(|read| read[4] == write[4] && time(read[2]) >= time(write[1]))
    });
    match (reads.is_empty(), writes.is_empty()) {
        _ if is_observed => None,
        (true, _) => Some("no read has completed, so nothing was observed"),
        (false, true) => None,
        (false, false) => {
            Some("no key is read after a write to it, so a lost write could not show; end with reads")
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn rows_are_judged_like_their_operations() {
    let numbers = cases(4_000);
    let cases = numbers.end - numbers.start;
    let mut counts = std::collections::BTreeMap::<Verdict, u64>::new();
    for number in numbers {
        let text = table(&mut Random(number));
        let history = read("t.tsv", text.as_bytes(), Some(Format::COMPACT_TSV), Limits::default())
            .and_then(|recording| recording.key_value())
            .unwrap_or_else(|error| panic!("{error} in {text}"));
        let bounds = Bounds { steps_max: 50_000, certificates: true, ..Bounds::default() };
        let mut expected = judge_history(&history, &bounds);
        if let (Verdict::Valid, Some(reason)) = (expected.verdict, reason_for_vacuity(&text)) {
            (expected.verdict, expected.reason) = (Verdict::Vacuous, Some(reason.to_owned()));
        }
        for threads in [1, 3] {
            let bounds = Bounds { threads, ..bounds.clone() };
            let options = JudgeOptions { format: Some(Format::COMPACT_TSV), ..JudgeOptions::default() };
            let (recorded, judged) = judge("t.tsv", text.as_bytes(), &options, &bounds).unwrap();
            let parts = |outcome: &squall_checker::CheckOutcome| {
                (
                    outcome.verdict,
                    outcome.violations.clone(),
                    outcome.partitions.clone(),
                    outcome.reason.clone(),
                )
            };
            assert_eq!(
                parts(&judged.outcome),
                parts(&expected),
                "case {number} on {threads} threads: {text}"
            );
            judged.history.verify(&judged.outcome, &Bounds::default()).unwrap_or_else(|error| {
                assert_eq!(judged.outcome.verdict, Verdict::Unknown, "case {number}: {error}: {text}");
            });
            // Without certificates, only some operations are built. The explanation must end equally early, but may
            // report a different anomaly.
            let bare = Bounds { certificates: false, ..bounds.clone() };
            let (_, bare) = judge("t.tsv", text.as_bytes(), &options, &bare).unwrap();
            // The return time of the operation that the last step refers to.
            let since = |violation: &Violation| {
                let last = violation.without_wrong_operation().steps.pop().expect("an argument has steps");
                let named = |id: &&OpId| last.contains(&judged.history.describe(**id));
                let returned = |id: &OpId| history.get(*id).returned;
                violation.operations.iter().filter(named).map(returned).max()
            };
            assert_eq!(bare.outcome.violations.len(), expected.violations.len(), "case {number}: {text}");
            for (violation, expected) in bare.outcome.violations.iter().zip(&expected.violations) {
                assert_eq!(violation.key, expected.key, "case {number}: {text}");
                assert_eq!(since(violation), since(expected), "case {number}: {text}");
                assert!(
                    violation == expected || !violation.edges.is_empty(),
                    "case {number}: {violation:#?} of {text}"
                );
            }
            for (id, operation) in history.iter() {
                let spec = spec_of(&history);
                assert_eq!(judged.history.describe(id), spec.describe(&operation.op, operation.ret()));
                assert!(recorded.line(id) > 0);
            }
        }
        *counts.entry(expected.verdict).or_default() += 1;
    }
    println!("{counts:?}");
    assert!(counts[&Verdict::Valid] > cases / 10 && counts[&Verdict::Invalid] > cases / 10, "{counts:?}");
}
