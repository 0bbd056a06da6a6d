//! Stores what only the Rust interface writes: a system's failure and a recorder's. `record.sh` runs this program.

#[path = "../../examples/turmoil/recorded.rs"]
mod recorded;
#[path = "../../examples/turmoil/store.rs"]
mod store;
#[expect(unused_imports, reason = "its test is not compiled")]
#[path = "../../examples/turmoil/trial.rs"]
mod trial;

use std::panic::catch_unwind;
use std::time::Duration;

use squall::prelude::*;

fn main() {
    let tried = catch_unwind(|| {
        squall::trial(|| trial::Store(None), workloads::append(1))
            .nemesis("crash")
            .clients(3)
            .duration(Duration::from_secs(2))
            .repeated_seeds(0)
            .results("results/rust")
            .assert_valid();
    });
    let recorded = catch_unwind(|| {
        for seed in 0..20 {
            let history = recorded::simulate(seed, Some(store::Bug::NoDeduplication)).expect("it runs");
            history.results("results/recorder").assert_valid();
        }
    });
    assert!(tried.is_err() && recorded.is_err(), "both tests must fail, or they store nothing");
}
