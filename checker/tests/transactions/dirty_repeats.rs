//! Compares read uncommitted with its definition on lists whose elements repeat. A read may show any append of an element,
//! even an aborted one, so the level holds if it holds for some choice of those appends.

use squall_checker::transactions::{
    self, Datatype, IsolationLevel, LevelStatus, MicroOperation, Transaction, verify,
};
use squall_checker::{Bounds, Completion, Value};

use super::brute_force::PrintedCase;
use super::commit_orders::has_commit_order;
use super::random_history::{history, random_transactions};
use super::script::script;
use super::verified::check_verified;
use crate::common::{Random, cases};

const LEVEL: IsolationLevel = IsolationLevel::ReadUncommitted;

/// The number of ways to attribute the elements that are tried for one history.
const CHOICES_MAX: usize = 256;

/// Decides the level after giving each append an element of its own, and each read element one of its appends. Returns
/// `Unknown` if there are too many ways to do so.
fn by_definition(all: &[Transaction]) -> LevelStatus {
    let steps = || all.iter().flat_map(|transaction| transaction.micro_operations.iter());
    let appends_of = |key: &str, element: &Value| -> Vec<i64> {
        let append = MicroOperation::Append { key: key.into(), element: element.clone() };
        (0..).zip(steps()).filter(|(_, step)| **step == append).map(|(at, _)| at).collect()
    };
    // The digits of `choice` pick an append for each element that was read. The search ends when it has too many digits.
    for mut choice in 0..CHOICES_MAX {
        let (mut renamed, mut at) = (all.to_vec(), 0);
        for step in renamed.iter_mut().flat_map(|transaction| transaction.micro_operations.iter_mut()) {
            match step {
                MicroOperation::Append { element, .. } => *element = Value::Int(at),
                MicroOperation::Read { key, value: Some(Value::List(elements)) } => {
                    let chosen = elements.iter().map(|element| {
                        let appends = appends_of(key, element);
                        let count = appends.len().max(1);
                        let append = appends.get(choice % count).copied();
                        choice /= count;
                        Value::Int(append.unwrap_or(-1))
                    });
                    *elements = chosen.collect::<Vec<_>>().into();
                }
                _ => {}
            }
            at += 1;
        }
        if choice > 0 {
            return LevelStatus::Violated;
        }
        if has_commit_order(Datatype::ListAppend, &renamed, LEVEL) {
            return LevelStatus::Holds;
        }
    }
    LevelStatus::Unknown
}

#[test]
fn read_uncommitted_agrees_with_its_definition_when_aborted_appends_repeat() {
    let (mut held, mut violated) = (0, 0);
    for number in cases(40_000) {
        let mut random = Random(number ^ 0xd127);
        let mut all = random_transactions(&mut random, Datatype::ListAppend, 4, true);
        // Its appends have taken effect, so others show them.
        let aborted = random.pick(all.len());
        if all[aborted].completion == Completion::Ok(()) {
            all[aborted].completion = Completion::Fail;
        }
        let history = history(Datatype::ListAppend, &all);
        let _case = PrintedCase(number, &history);
        let all: Vec<Transaction> = history.iter().map(|(_, transaction)| transaction).collect();
        let expected = by_definition(&all);
        for level in [LEVEL, IsolationLevel::ReadCommitted, IsolationLevel::Serializable] {
            // A valid verdict on repeated elements can lack a certificate, so only the definition judges it.
            let checked = transactions::check(&history, level, &Bounds::default());
            if level == LEVEL && !checked.outcome.violations.is_empty() {
                check_verified(&history, level);
            }
            let status = checked.levels.status(LEVEL);
            assert!(
                status == expected || [status, expected].contains(&LevelStatus::Unknown),
                "{level}: {checked:#?}"
            );
            held += u32::from(level == LEVEL && status == expected && status == LevelStatus::Holds);
            violated += u32::from(level == LEVEL && status == expected && status == LevelStatus::Violated);
        }
    }
    assert!(held > 500 && violated > 100, "both results are common: {held} and {violated}");
}

#[test]
fn reading_an_aborted_append_of_a_repeated_element_violates_read_committed_but_not_read_uncommitted() {
    for lines in [
        "0 0 1 ! a x 2\n1 2 3 r x 2\n2 4 5 a x 1, a x 2",
        "0 0 1 ! a x 1\n1 2 3 a x 1\n2 4 5 r x 1 1",
        "0 0 1 ! a x 1\n1 2 3 ! a x 1\n2 4 5 r x 1 1",
        "0 0 1 ! a x 1\n1 0 3 a x 1, a y 1\n2 0 3 a x 2, a y 2\n3 4 5 r x 1 2, r y 2 1",
    ] {
        let history = script(Datatype::ListAppend, lines);
        assert_ne!(check_verified(&history, LEVEL).levels.status(LEVEL), LevelStatus::Violated, "{lines}");
        let checked = check_verified(&history, IsolationLevel::ReadCommitted);
        assert_ne!(checked.levels.status(LEVEL), LevelStatus::Violated, "{lines}");
        let violation = &checked.outcome.violations[0];
        let proven = verify::violation_of_level(&history, LEVEL.into(), violation, &Bounds::default());
        assert!(proven.is_err(), "{lines}");
    }
}
