//! Builds the report heading: the verdict as printed in the terminal, plus a readable name for the violation.

use squall_checker::Violation;

use squall_engine::trial::run_summary::complaint;

use super::data::ReportData;

/// Returns the heading, such as `invalid: register is not linearizable (a stale read on key k0)`.
pub(super) fn heading(data: &ReportData) -> String {
    let (verdict, workload) = (data.meta.verdict, &data.meta.workload);
    let Some(violation) = data.violations.first() else { return format!("{verdict}: {workload}") };
    let key = violation.key.iter().filter(|key| !key.is_empty()).map(|key| format!("on key {key}"));
    let details = anomaly(violation).into_iter().chain(key).collect::<Vec<_>>().join(" ");
    let details = if details.is_empty() { details } else { format!(" ({details})") };
    format!("{verdict}: {workload}{}{details}", complaint(workload, violation))
}

/// Returns a readable name for the violation kind, or `None` if it would only repeat the check name.
fn anomaly(Violation { check, kind, .. }: &Violation) -> Option<String> {
    let words = match kind.as_str() {
        _ if kind.strip_prefix("not-").unwrap_or(kind) == check => return None,
        "stale" => "a stale read",
        "lost" => "a lost write",
        "duplicated" => "a duplicated write",
        "reordered" => "reordered operations",
        "phantom" => "a phantom read",
        "forked" => "reads that contradict each other",
        "false-mismatch" => "a compare-and-set that should have succeeded",
        "hang" => "a liveness violation",
        // Adya's anomalies, such as G-single, are known by these names.
        _ if kind.starts_with('G') => kind,
        _ => return Some(kind.replace('-', " ")),
    };
    Some(words.to_owned())
}
