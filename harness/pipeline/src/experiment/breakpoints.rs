//! Keeps the breakpoints of function stalls from deciding a verdict.
//!
//! A server can notice them: it may check its own code, or block or handle `SIGTRAP`. The stalls need them, so the failing
//! run cannot be repeated without. Instead, two runs without any stall differ only in the breakpoints.

use squall_checker::Verdict;
use squall_engine::facts::{Finding, Findings};
use squall_engine::trial::{Counterfactual, RunResult, RunSpec};

/// Makes a failure unknown if the breakpoints alone make its plan fail.
pub(super) fn rule_out(plan: &RunSpec, outcome: &mut RunResult, run: impl Fn(&RunSpec) -> RunResult) {
    let is_counterfactual = plan.config.counterfactual.is_some() || plan.config.retiming.is_some();
    if !plan.config.rules.machines.stalls_at_functions
        || is_counterfactual
        || outcome.verdict() != Verdict::Invalid
    {
        return;
    }
    let verdict_without_stalls = |has_breakpoints| {
        let mut control = plan.clone();
        control.config.counterfactual = Some(Counterfactual::Stall { server: 0, at_ms: 0, last_ms: 0 });
        control.config.rules.machines.stalls_at_functions = has_breakpoints;
        run(&control).verdict()
    };
    if verdict_without_stalls(true) == Verdict::Invalid && verdict_without_stalls(false) < Verdict::Unknown {
        let words = "a server fails only with the breakpoints that stall its functions, so it may check its own code or use \
                     SIGTRAP. To stall it only at system calls, select `process` or `all` instead of `slow`";
        outcome.findings = Findings(vec![Finding::Undecided { words: words.into() }]);
    }
}
