//! Follows `docs/quickstart.md`, and checks that the README's four uses are those of the quickstart.

use std::time::Duration;

use squall::checker::Verdict;
use squall::prelude::*;
use squall::scenario::Fault;

use super::manual::{blocks, page, run_commands_of};
use crate::common::command::directory;

const QUICKSTART: &str = "docs/quickstart.md";
const EXAMPLE: &str = "examples/tutorial/snapshot.rs";
const SNAPSHOT: &str = "examples/tutorial/snapshots/snapshot__retried_append.snap";

#[test]
#[ignore = "slow: .ci/run"]
fn the_quickstart_breaks_appends_and_soaks_the_cluster() {
    // The page shows the fully shrunk run, which a busy machine may not reach within the default time.
    let text = page(QUICKSTART).replace("--bug no-deduplication\n", "--bug no-deduplication --shrink 1h\n");
    run_commands_of(QUICKSTART, &text, directory().path());
}

#[test]
fn the_commands_of_the_four_uses_are_in_the_quickstart() {
    let (readme, quickstart) = (page("README.md"), page(QUICKSTART));
    let uses = blocks(&readme, "sh").nth(1).expect("a second block");
    let commands: Vec<&str> = uses.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(commands.len(), 4, "{uses}");
    for command in commands {
        let forms = [format!("$ {command}\n"), format!("`{command}`")];
        assert!(forms.iter().any(|form| quickstart.contains(form)), "{command}");
    }
}

/// Other tests compare these excerpts with the real output, in which `…` may stand for anything.
#[test]
fn the_explanations_in_the_readme_and_the_quickstart_omit_no_step() {
    for name in ["README.md", QUICKSTART] {
        let text = page(name);
        let (before, rest) = text.split_once(" ms  ").expect("a first step");
        let (steps, _) = rest.split_once("\n  report:").expect("the line after the last step");
        let last_sentence = before.lines().nth_back(1).expect("a sentence");
        assert!(!steps.contains('…') && !last_sentence.contains('…'), "{name}:\n{last_sentence}\n{steps}");
    }
}

/// Returns the lines of a diff that are on the side without the sign `other`.
fn side(diff: &str, other: char) -> String {
    diff.split_inclusive('\n').filter(|line| !line.starts_with(other)).map(|line| &line[1..]).collect()
}

/// The example is a test target of its own. This test repeats it with the reader's edit, which saves a build.
#[test]
fn the_edit_of_the_snapshot_test_changes_its_history_as_shown() {
    let outcome = squall::trial(squall::paxos(3), workloads::append(1))
        .bug("no-deduplication")
        .scenario(async |sim| {
            let client = sim.client("n1");
            client.call(KvOp::append("x", 1)).await?;
            // Requests still arrive, but the replies are lost, so the client retries.
            sim.inject(Fault::partition(sim.nodes(), &client).one_way()).await;
            let append = client.call(KvOp::append("x", 2));
            sim.sleep(Duration::from_millis(400)).await;
            sim.heal().await;
            append.await?;
            client.call(KvOp::get("x")).await?;
            Ok(())
        })
        .run();
    assert_eq!(outcome.verdict, Verdict::Invalid);

    let text = page(QUICKSTART);
    let code = blocks(&text, "rust").next().expect("the example");
    assert!(page(EXAMPLE).ends_with(code), "{QUICKSTART} differs from {EXAMPLE}");
    let target = format!("[[test]]\nname = \"snapshot\"\npath = \"{EXAMPLE}\"\n");
    assert!(page("Cargo.toml").contains(&target), "Cargo.toml needs:\n{target}");
    let history = blocks(&text, "text").next().expect("the snapshot");
    assert!(page(SNAPSHOT).ends_with(&format!("---\n{history}")), "{QUICKSTART} differs from {SNAPSHOT}");

    let [edit, change] = blocks(&text, "diff").collect::<Vec<_>>()[..] else { panic!("two diffs") };
    let apply = |diff: &str, old: &str| old.replace(&side(diff, '+'), &side(diff, '-'));
    let edited = apply(edit, code);
    let trial =
        edited.split_once("{\n").and_then(|(_, body)| body.split_once("    insta::")).expect("a body").0;
    assert!(include_str!("quickstart.rs").contains(trial), "this test must repeat:\n{trial}");
    assert_eq!(outcome.history_outline(), apply(change, history));
}
