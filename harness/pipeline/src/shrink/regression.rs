//! Writes a shrunk plan as a Rust test that replays it, to be copied into a test suite.

use crate::store::spec_text;

use super::Cause;
use squall_engine::trial::RunSpec;

/// Returns the source of a Rust test that replays the plan. The test passes once the plan no longer fails.
pub fn replay_test(plan: &RunSpec, cause: &Cause) -> String {
    let config = &plan.config;
    let name =
        format!("{}_{}_{}_{:#x}", config.workload, cause.check, config.mode, plan.seed).replace('-', "_");
    let text = spec_text(plan);
    let marks = "#".repeat(3);
    assert!(!text.contains(&format!("\"{marks}")), "a plan cannot close the raw string that holds it");
    format!(
        "//! A plan that failed the check {} ({}), shrunk to its minimum.\n\n#[test]\nfn {name}() \
         {{\n    squall::replay::assert_valid(PLAN);\n}}\n\nconst PLAN: &str = r{marks}\"{text}\"{marks};\n",
        cause.check, cause.kind
    )
}
