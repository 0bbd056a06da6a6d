//! Renaming one field to an unknown name must either preserve the verdict or cause the file to be rejected.
//!
//! Each round is seeded by its number. `SQUALL_RENAMING_ROUNDS` sets the round count.

use std::ops::Range;

use serde_json::Value as Json;
use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::transactions::IsolationLevel;
use squall_checker::{Bounds, Verdict};

use crate::common::Random;
use crate::format_corpus::{LAYOUTS, disturb, run};

const ROUNDS: u64 = 40;

/// Returns each field of a record as the JSON pointer to its parent object and the field name.
fn fields(record: &Json, pointer: &str) -> Vec<(String, String)> {
    let with_inner = |(name, value): (&String, &Json)| {
        fields(value, &format!("{pointer}/{name}")).into_iter().chain([(pointer.to_owned(), name.clone())])
    };
    record.as_object().into_iter().flatten().flat_map(with_inner).collect()
}

fn renamed(records: &[Json], (pointer, name): &(String, String)) -> Vec<Json> {
    let mut records = records.to_vec();
    for object in records.iter_mut().filter_map(|record| record.pointer_mut(pointer)?.as_object_mut()) {
        let value = object.remove(name).unwrap();
        object.insert("zq".to_owned(), value);
    }
    records
}

fn is_key(field: &str) -> bool {
    field.eq_ignore_ascii_case("key")
}

/// Returns three counts: modified files that kept their verdict, modified files that were rejected, and invalid
/// originals.
fn check_rounds(rounds: Range<u64>) -> [usize; 3] {
    let [mut same, mut refused, mut invalid] = [0; 3];
    for round in rounds {
        let random = &mut Random(round);
        let mut calls = run(random, 2 + round % 9);
        (0..random.pick(3)).for_each(|_| disturb(random, &mut calls));
        let level = if random.one_in(4) {
            IsolationLevel::StrongSessionSerializable
        } else {
            IsolationLevel::StrictSerializable
        };
        let options = JudgeOptions { level, ..JudgeOptions::default() };
        for (layout, records, syntaxes) in LAYOUTS {
            let (records, (extension, write)) = (records(&calls), syntaxes[random.pick(syntaxes.len())]);
            let name = format!("{layout}.{extension}");
            let verdict = |text: &str| {
                judge(&name, text.as_bytes(), &options, &Bounds::default()).map(|it| it.1.outcome.verdict)
            };
            let expected = verdict(&write(&records)).unwrap_or_else(|error| panic!("round {round}: {error}"));
            invalid += usize::from(expected == Verdict::Invalid);
            for field in fields(&records[0], "") {
                let text = write(&renamed(&records, &field));
                match verdict(&text) {
                    Ok(found) if found == expected => same += 1,
                    // Any unique field, read as the key, makes a history vacuous, so that raises no question.
                    Ok(Verdict::Valid) if expected == Verdict::Vacuous && is_key(&field.1) => {}
                    Ok(found) => panic!(
                        "round {round}, {name} at {level}: {found}, not {expected}, without {field:?}:\n{text}"
                    ),
                    Err(_) => refused += 1,
                }
            }
        }
    }
    [same, refused, invalid]
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_renamed_field_never_changes_the_verdict_in_the_first_rounds() {
    let rounds = std::env::var("SQUALL_RENAMING_ROUNDS").map_or(ROUNDS, |rounds| rounds.parse().unwrap());
    let [same, refused, invalid] = check_rounds(0..rounds);
    println!("{same} files with the same verdict, {refused} refused; {invalid} invalid originals");
    assert!(same > 100 && refused > 100 && invalid > 20, "{same}, {refused}, {invalid}");
}

#[test]
#[ignore = "slow: .ci/long histories"]
fn a_renamed_field_never_changes_the_verdict_in_many_rounds() {
    check_rounds(ROUNDS..470);
}

/// Runs the remaining rounds as a separate test, so that they can use a second core.
#[test]
#[ignore = "slow: .ci/long histories"]
fn a_renamed_field_never_changes_the_verdict_in_later_rounds() {
    check_rounds(470..1_000);
}

#[test]
fn a_history_whose_only_observation_is_a_guess_is_not_valid() {
    let guessed = "client,op,expected,value,start,end,success\n0,write,,1,0,5,true\n1,cas,2,3,10,15,false\n0,write,,4,20,25,false\n";
    let verdict = |text: &str| {
        judge("a.csv", text.as_bytes(), &JudgeOptions::default(), &Bounds::default())
            .map(|it| it.1.outcome.verdict)
    };
    let refusal = verdict(guessed).unwrap_err().to_string();
    assert!(refusal.contains("is vacuous") && refusal.contains("is valid"), "{refusal}");
    assert_eq!(verdict(&format!("{guessed}1,read,,1,30,35,true\n")).unwrap(), Verdict::Valid);
    // In this round, only the renamed field says that the one observation has timed out.
    check_rounds(479..480);
}
