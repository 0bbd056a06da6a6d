//! Builds the report heading: the verdict as printed in the terminal, plus a readable name for the violation.

use squall_checker::{Violation, ViolationKind};

use squall_engine::trial::run_summary::complaint;

use super::page_data::PageData;

/// Returns the heading, such as `invalid: register is not linearizable (a stale read on key k0)`.
pub(super) fn heading(data: &PageData) -> String {
    let (verdict, workload) = (data.meta.verdict, &data.meta.workload);
    let Some(violation) = data.violations.first() else { return format!("{verdict}: {workload}") };
    let key = violation.key.iter().filter(|key| !key.is_empty()).map(|key| format!("on key {key}"));
    let details = anomaly(violation).into_iter().chain(key).collect::<Vec<_>>().join(" ");
    let details = if details.is_empty() { details } else { format!(" ({details})") };
    format!("{verdict}: {workload}{}{details}", complaint(workload, violation))
}

/// Returns a readable name for the violation kind, or `None` if it would only repeat the check name.
fn anomaly(violation: &Violation) -> Option<String> {
    let words = match ViolationKind::named(&violation.kind) {
        _ if violation.kind_repeats_check() => return None,
        Some(ViolationKind::Stale) => "a stale read",
        Some(ViolationKind::Lost) => "a lost write",
        Some(ViolationKind::Duplicated) => "a duplicated write",
        Some(ViolationKind::Reordered) => "reordered operations",
        Some(ViolationKind::Phantom) => "a phantom read",
        Some(ViolationKind::Forked) => "reads that contradict each other",
        Some(ViolationKind::FalseMismatch) => "a compare-and-set that should have succeeded",
        Some(ViolationKind::Hang) => "a liveness violation",
        _ => return Some(violation.kind_as_phrase()),
    };
    Some(words.to_owned())
}
