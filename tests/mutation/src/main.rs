//! Mutation testing for the checker. Mutates each comparison, boundary and negation in the code that decides verdicts,
//! and checks that a test fails.
//!
//! A single build of the checker contains all mutants, each behind a run-time switch (Untch, Offutt and Harrold,
//! "Mutation analysis using mutant schemata", 1993). `survivors.txt` lists the mutants that change no verdict, with
//! reasons, and any other survivor is an error. Run `cargo run` in `tests/mutation`. `SQUALL_MUTANTS=N` samples one in N mutants, and
//! `SQUALL_MUTANTS_FROM=M` selects a different sample. Sampling hashes the mutant's name, so unrelated changes do not
//! affect it. `SQUALL_MUTANTS_IN=search` selects only mutants whose names have that prefix.

mod copy;
mod run;
mod schemata;

use std::collections::{BTreeMap, BTreeSet};

use copy::Copy;
use run::{MutantOutcome, Suite};

/// The source paths under `checker/src` whose code determines verdicts.
const DECIDING: [&str; 8] = [
    "isolation.rs",
    "linearizable.rs",
    "models/",
    "numbered.rs",
    "rounds.rs",
    "search/",
    "transactions/",
    "verify.rs",
];
/// File name substrings that exclude a source from mutation: explanation code and tests.
const NOT_DECIDING: [&str; 2] = ["explain", "tests"];

/// Returns the mutants that are known not to affect any verdict, each with an explanation.
fn known_survivors() -> BTreeMap<&'static str, &'static str> {
    let lines =
        include_str!("../survivors.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    // Split at the last separator, because mutant names contain Rust paths.
    lines.map(|line| line.rsplit_once(" :: ").expect("`mutant :: reason`")).collect()
}

/// Assigns a mutant to one of `samples` samples by hashing its name.
fn sample_of(name: &str, samples: usize) -> usize {
    crc32fast::hash(name.as_bytes()) as usize % samples
}

fn main() {
    let number = |name: &str| std::env::var(name).ok().map(|number| number.parse().expect("a number"));
    let stride: usize = number("SQUALL_MUTANTS").unwrap_or(1).max(1);
    let first: usize = number("SQUALL_MUTANTS_FROM").unwrap_or(0);
    let copy = Copy::new(|file| {
        DECIDING.iter().any(|deciding| file.starts_with(deciding))
            && !NOT_DECIDING.iter().any(|other| file.contains(other))
    });
    let suite = Suite::build(&copy);
    let within = std::env::var("SQUALL_MUTANTS_IN").unwrap_or_default();
    let within = copy.mutants.iter().filter(|mutant| mutant.name.starts_with(&within));
    let chosen: Vec<_> = within.filter(|mutant| sample_of(&mutant.name, stride) == first % stride).collect();
    assert!(!chosen.is_empty(), "none of {} mutants is in these files", copy.mutants.len());
    let fates = suite.try_all(&chosen);
    let (mut counts, mut survivors) = (BTreeMap::<&str, (usize, usize)>::new(), BTreeSet::new());
    for (mutant, fate) in chosen.iter().zip(&fates) {
        let (made, noticed) = counts.entry(&mutant.file).or_default();
        *made += 1;
        *noticed += usize::from(*fate != MutantOutcome::Survived);
        if *fate == MutantOutcome::Survived {
            survivors.insert(mutant.name.as_str());
        }
    }
    for (file, (made, noticed)) in &counts {
        println!("{noticed:>4} of {made:>4} failed a test in {file}");
    }
    let known = known_survivors();
    let unknown: Vec<_> = survivors.iter().filter(|name| !known.contains_key(**name)).collect();
    let tried: BTreeSet<_> = chosen.iter().map(|mutant| mutant.name.as_str()).collect();
    let stale: Vec<_> =
        known.keys().filter(|name| tried.contains(**name) && !survivors.contains(**name)).collect();
    let (noticed, harmless) = (chosen.len() - survivors.len(), survivors.len() - unknown.len());
    println!(
        "{noticed} of {} tried mutants (of {}) failed a test, {harmless} are known survivors",
        chosen.len(),
        copy.mutants.len()
    );
    assert!(
        unknown.is_empty(),
        "add a test for each of these mutants, or list it in survivors.txt: {unknown:#?}"
    );
    assert!(stale.is_empty(), "these mutants do fail a test; remove them from survivors.txt: {stale:#?}");
}
