//! Tests the steps after a failure: no signal loses it, a window of its faults reproduces it, and it is printed once.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::common::command::{done, squall, stderr};
use crate::common::replicas::{CAUSES_ONLY, Replicas, assert_in_order};

const RUN: &str =
    "cluster.toml --plan faults --clients 2 --duration 400ms --seed 0 --shrink 300runs --ops 12";

fn unsynced() -> Option<Replicas> {
    let server = Replicas::compacting("no-sync", "")?;
    fs::write(server.0.path().join("faults"), "at 300ms: crash n1 losing unsynced for 20ms").unwrap();
    Some(server)
}

/// Signals a command as soon as it names a step. Returns the directory that it has announced, and its later output.
fn signal_during(server: &Replicas, command: &str, step: &str, signal: &str) -> (String, String) {
    let mut child =
        squall(server.0.path(), &format!("{command} {RUN}")).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    let directory =
        lines.find_map(|line| Some(line.split_once(", stored in ")?.1.to_owned())).expect("an announcement");
    assert!(lines.any(|line| line.starts_with(&format!("diagnosing seed 0x0: {step}"))), "no step {step}");
    assert!(Command::new("kill").args(["-s", signal, &child.id().to_string()]).status().unwrap().success());
    let rest = lines.collect::<Vec<_>>().join("\n");
    child.wait().unwrap();
    (directory, rest)
}

#[test]
#[ignore = "slow: .ci/run"]
fn no_signal_during_any_step_loses_the_failure() {
    for (index, step) in ["rerunning", "shrinking", "testing", "varying"].into_iter().enumerate() {
        for (command, signal) in [("run", "TERM"), ("soak", "TERM"), (["run", "soak"][index % 2], "KILL")] {
            let Some(server) = unsynced() else { return };
            let (directory, text) = signal_during(&server, command, step, signal);
            let place = format!("{command}, SIG{signal} while {step}: {text}");
            assert!(signal == "KILL" || text.contains("invalid: append"), "{place}");
            let stored = server.0.path().join(&directory);
            let results = ["plan.json", "trace.jsonl.zst", "shrunk/plan.json", "shrunk/proof.json"];
            assert!(results[..=index].iter().all(|file| stored.join(file).exists()), "{place}");
            assert_in_order(
                &server.squall(&format!("replay {directory}")).1,
                &["invalid: ", "same run as stored"],
            );
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_that_is_killed_during_a_diagnosis_merges_as_invalid_and_resumes() {
    let Some(server) = unsynced() else { return };
    let (directory, _) = signal_during(&server, "soak", "testing", "KILL");
    let merged = done(server.0.path(), &format!("merge {directory}/../.. --results merged"));
    assert_eq!(merged.status.code(), Some(1), "{}", stderr(&merged));
    let text = stderr(&done(server.0.path(), &format!("soak {RUN}")));
    assert_in_order(
        &text,
        &["resuming the soak", "passes if log survives", "acknowledged-without-sync: 1 seed"],
    );
    assert_eq!(text.matches("had not synced").count(), 1, "{text}");
    assert!(server.file("failures/servers-0x0/shrunk/proof.json").contains("spared"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_late_fault_is_moved_to_the_start_and_its_cause_is_tested_on_the_small_plan() {
    let Some(server) = unsynced() else { return };
    let compactions: String =
        (1..15).map(|nth| format!("at {nth}00ms: maintain n1 with compact for 1ms\n")).collect();
    let (_, text) =
        server.run(&(compactions + "at 1800ms: crash n1 losing unsynced for 20ms"), "--shrink 28runs");
    assert_in_order(&text, &["15 faults; shrunk to", ", 1 fault)", "passes if log survives"]);
    let plan: serde_json::Value = serde_json::from_str(&server.file("shrunk/plan.json")).unwrap();
    assert!(plan["faults"][0]["at_ms"].as_u64().unwrap() < 900, "{plan}");
    assert!(
        server.file("proof.json").is_empty() && server.file("run.json").contains("acknowledged-without-sync")
    );
    assert_in_order(
        &server.squall("replay results/latest/shrunk").1,
        &["passes if log survives", "same run as"],
    );
    assert_in_order(&server.squall("explain --verify results/latest").1, &["the trace supports "]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_stays_known_under_the_name_that_it_had_before_its_cause_was_confirmed() {
    let Some(server) = unsynced() else { return };
    let lines = [("lost-write", 0), ("acknowledged-without-sync", 0), ("stale-read", 1)];
    for ((name, code), budget) in lines.into_iter().flat_map(|line| [(line, "2runs"), (line, "0s")]) {
        fs::write(server.0.path().join("known"), format!("servers {name}")).unwrap();
        let output = done(server.0.path(), &format!("soak {} --known known", RUN.replace("300runs", budget)));
        let text = stderr(&output);
        assert_eq!(output.status.code(), Some(code), "{name}, {budget}: {text}");
        // Only a counterfactual run can give this name, because the log is encoded.
        let is_confirmed = text.contains("acknowledged-without-sync");
        assert_eq!(is_confirmed, name == "acknowledged-without-sync", "{name}: {text}");
    }
}

#[test]
fn counterfactual_runs_stay_within_the_budget() {
    let Some(server) = unsynced() else { return };
    for (budget, has_note) in [("0s", false), ("3runs", true)] {
        let text = stderr(&done(server.0.path(), &format!("run {}", RUN.replace("300runs", budget))));
        assert!(text.contains("The cause is unconfirmed") && !text.contains("testing suspected"), "{text}");
        assert_eq!(text.contains("no room for counterfactual runs"), has_note, "{text}");
    }
}

/// Lists in a journal, whose recovery stops at a torn record but leaves it in place.
const KEEPS_TEAR: &str = "import os, socket
lists, journal = {}, open('journal', 'ab+', 0)
os.fsync(os.open('.', os.O_RDONLY))
for line in open('journal', 'rb'):
    if len(line) != 300: break
    key, value = line.split()
    lists.setdefault(key, []).append(value)
listener = socket.create_server(('', 80))
while True:
    with listener.accept()[0] as client:
        for path in client.recv(999).split()[1:2]:
            key, *value = path[1:].split(b'/')
            if value:
                journal.write((key + b' ' + value[0]).ljust(299) + b'\\n')
                os.fsync(journal.fileno())
            lists.setdefault(key, []).extend(value)
            client.sendall(b'HTTP/1.0 200 -\\r\\n\\r\\n[%s]' % b','.join(lists[key]))";

#[test]
#[ignore = "slow: .ci/run"]
fn a_tear_that_precedes_the_lost_write_is_confirmed() {
    let Some(server) = Replicas::of_command(1, "python3 -S main.py", "") else { return };
    fs::write(server.0.path().join("main.py"), KEEPS_TEAR).unwrap();
    // The second power loss has something to discard, which is harmless.
    let plan = "on page-crossed of n1: crash it tearing unsynced for 20ms\n\
                on sync-begun from 900ms: crash it losing unsynced for 20ms";
    let mut runs = (0..8).map(|seed| server.run(plan, &format!("--seed {seed} {CAUSES_ONLY}")));
    let (_, text) = runs.find(|(code, _)| *code == 1).expect("a failing seed");
    assert_in_order(
        &text,
        &["passes if journal survives the power loss at ", "later ones", "loses bytes 4096 "],
    );
    assert!(!text.contains("also fails"), "{text}");
}
