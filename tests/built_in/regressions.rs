//! Regression tests from saved plans. Each plan must fail with its planted bug enabled, and pass without it.
//!
//! If a plan stops exposing its bug, replace the plan instead of deleting it.

use std::fs;
use std::path::Path;

use squall::checker::Verdict;
use squall_engine::trial::RunSpec;

use crate::common::experiments::experiment_of;

fn verdict(plan: &RunSpec) -> Verdict {
    experiment_of(plan).expect("a plan that can be run").execute(plan).verdict()
}

#[test]
fn saved_plans_fail_only_with_their_bug() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/regressions");
    let mut plans = 0;
    for entry in fs::read_dir(&directory).expect("the directory of saved plans") {
        let path = entry.expect("an entry").path();
        let text = fs::read_to_string(&path).expect("valid UTF-8");
        let mut plan: RunSpec =
            serde_json::from_str(&text).unwrap_or_else(|error| panic!("{path:?}: {error}"));
        if !plan.config.bugs.is_empty() {
            assert_eq!(verdict(&plan), Verdict::Invalid, "{} no longer fails with its bug", path.display());
        }
        plan.config.bugs.clear();
        plan.minima = None;
        assert_eq!(verdict(&plan), Verdict::Valid, "{} fails without any bug", path.display());
        plans += 1;
    }
    assert!(plans > 0, "there are saved plans");
}
