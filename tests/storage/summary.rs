//! Tests which parts of a soak's summary are printed by default, and which need `--verbose` or the page.

use std::fs;

use crate::common::command::{directory, done, stderr};

const SOAK: &str =
    "soak --mode single --bug no-deduplication --nemesis duplicate --duration 1s --seeds 0..4 --shrink 0s";

/// Returns the labels of the summary's lines, in order.
fn labels(output: &str) -> Vec<&str> {
    let summary = output.lines().skip_while(|line| !line.starts_with("invalid: 4 seeds")).skip(1);
    summary.filter_map(|line| line.get(..14)).map(str::trim).filter(|label| !label.is_empty()).collect()
}

#[test]
fn a_summary_leads_with_its_groups_and_leaves_statistics_to_the_page_and_verbose_mode() {
    let directory = directory();
    let short = stderr(&done(directory.path(), SOAK));
    assert_eq!(labels(&short), ["cause", "next", "results"], "{short}");
    assert!(!short.contains("pairs of") && !short.contains("more seeds"), "{short}");

    let page = fs::read_to_string(directory.path().join("results/latest/index.html")).expect("a page");
    for heading in ["Faults by family", "Coverage", "seeds per CPU minute"] {
        assert!(page.contains(heading), "{heading}");
    }

    let long = stderr(&done(directory.path(), &format!("{SOAK} --verbose")));
    let expected = ["cause", "next", "operations", "faults", "recovery", "time", "CPU shares"];
    assert!(labels(&long).starts_with(&expected) && labels(&long).contains(&"coverage"), "{long}");
}
