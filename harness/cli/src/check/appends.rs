//! Formats the append summary: counts by status, followed by the appends that did not take effect exactly once.
//!
//! The checker computes this summary, but it does not affect the verdict.

use std::fmt::Write as _;

use squall_checker::OpId;
use squall_checker::exactly_once::{Ledger, LedgerEntry};
use squall_checker::format::Recording;

/// The maximum number of anomalous appends to list. Also limits the elements that were read but never appended.
const LISTED_MAX: usize = 5;

/// Formats a history's append summary, with a newline before each line. Returns an empty string if there are no
/// appends.
pub(super) fn text(recorded: &Recording<'_>) -> String {
    let Ok(history) = recorded.key_value() else { return String::new() };
    let ledger = Ledger::new(&history);
    if ledger.entries().is_empty() {
        return String::new();
    }
    let mut text = format!("\n  ledger:    {ledger}");
    let line = |id: OpId| recorded.line(id);
    let anomalies: Vec<&LedgerEntry> =
        ledger.entries().iter().filter(|entry| entry.status.is_anomaly()).collect();
    for LedgerEntry { id, key, element, status, shown_by, evidence } in anomalies.iter().take(LISTED_MAX) {
        let _ = write!(text, "\n    {status}: append {key} {element} (line {})", line(*id));
        if let Some(read) = shown_by.filter(|read| Some(*read) != *evidence) {
            let _ = write!(text, ", shown in line {}", line(read));
        }
        if let Some(read) = evidence {
            let _ = write!(text, ", wrong in line {}", line(*read));
        }
    }
    for phantom in ledger.phantoms().iter().take(LISTED_MAX) {
        let (key, element) = (&phantom.key, &phantom.element);
        let _ = write!(text, "\n    never appended: {key} {element}, shown in line {}", line(phantom.read));
    }
    let listed = anomalies.len().min(LISTED_MAX) + ledger.phantoms().len().min(LISTED_MAX);
    let more = anomalies.len() + ledger.phantoms().len() - listed;
    if more > 0 {
        let _ = write!(text, "\n    and {more} more");
    }
    if let [first, others @ ..] = ledger.skipped_keys() {
        let others =
            if others.is_empty() { String::new() } else { format!(" and {} more keys", others.len()) };
        let _ = write!(
            text,
            "\n    appends are not counted for {first}{others}: elements are not unique, or other \
             operations change them"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use squall_checker::format::{Limits, read};

    use super::*;

    fn account(rows: &str) -> String {
        text(&read("h.tsv", rows.as_bytes(), None, Limits::default()).unwrap())
    }

    #[test]
    fn appends_are_accounted_for() {
        let rows = "0\t0\t10\ta\tx\t1;\n1\t0\t-1\ta\tx\t2;\n0\t11\t12\ta\tx\t3;\n2\t20\t30\tg\tx\t2;3;3;\n\
                    2\t31\t32\tg\tx\t2;3;3;9;\n3\t0\t5\ta\ty\t1;\n4\t0\t5\ta\ty\t1;\n";
        insta::assert_snapshot!(account(rows));
        assert_eq!(account("0\t0\t10\tw\tx\t1\n"), "");
        assert_eq!(account("0\t0\t10\tg\tx\t\n"), "");
        assert_eq!(account("0\t0\t10\tg\tx\t1;\n"), "", "nothing is appended");
    }
}
