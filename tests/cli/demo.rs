//! Tests the demo, which `squall` runs without a subcommand.

use crate::common::command::{directory, done, stderr, stdout};
use crate::project::tidy::root;

#[test]
#[ignore = "slow: .ci/run"]
fn the_demo_announces_each_step_and_ends_with_its_failure() {
    let directory = directory();
    let output = done(directory.path(), "");
    let text = stderr(&output);
    assert!(output.status.success() && text.starts_with("1. Soak "), "{text}");

    // The failure is the latest result, so that `squall open` shows it.
    let explanation = stdout(&done(directory.path(), "explain"));
    let headline = explanation.lines().next().expect("a headline");
    let tutorials = ["docs/quickstart.md", "docs/tutorial.md"];
    let mut rest = text.as_str();
    for part in ["\n4 of 40 seeds", "\nvalid: 40 seeds", "\n2. Plant ", headline].into_iter().chain(tutorials)
    {
        (_, rest) = rest.split_once(part).unwrap_or_else(|| panic!("{part:?} is missing or early: {text}"));
    }
    assert!(tutorials.iter().all(|page| root().join(page).is_file()));
}
