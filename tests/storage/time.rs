//! Tests the time limit of a soak, and its account of the time that it has used. No test depends on speed.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use squall_engine::nemesis::FaultSelection;
use squall_engine::trial::{RunContext, RunResult, RunSpec, SeedSettings};
use squall_pipeline::experiment::{Experiment, ExperimentConfig, ExperimentError, Runner, TestedSystem};
use squall_soak::soak::{Campaign, Panicked, Seeds, SoakSettings, soak_seeds_until};

use crate::common::command::{directory, done, stderr};
use crate::common::replicas::{Replicas, assert_in_order};

const SMALL: &str = "--mode single --clients 3 --duration 300ms --vacuous-max 100 --jobs 1";
const FAILING: &str = "--bug no-deduplication --nemesis duplicate";
/// A server that never syncs its log, and makes few system calls.
const NO_SYNC: &str = r#"
import _socket
log, listener = open("log", "ab+", 0), _socket.socket()
log.seek(0)
writes = [line.split(b"/") for line in log.read().split()]
listener.bind(("0.0.0.0", 80))
listener.listen()
while True:
    client = _socket.socket(fileno=listener._accept()[0])
    for path in client.recv(4096).split()[1:2]:
        key, _, value = path[1:].partition(b"/")
        if value:
            log.write(path[1:] + b"\n")
            writes.append([key, value])
        client.sendall(b"HTTP/1.0 200 OK\r\n\r\n[%s]" % b",".join(one[-1] for one in writes if one[0] == key))
    client.close()
"#;

fn stored(soak: &Path, name: &str) -> Value {
    serde_json::from_slice(&fs::read(soak.join(name)).expect("a file")).expect("JSON")
}

/// Runs a soak of more seeds than any machine can finish, with ever longer limits, until its summary `has_enough`.
fn timed_out(directory: &Path, flags: &str, has_enough: fn(&Value) -> bool) -> (i32, String, Value) {
    let soak = |timeout_ms: u64| {
        let output =
            done(directory, &format!("soak {SMALL} {flags} --seeds 0..1000000000 --timeout {timeout_ms}ms"));
        let summary = fs::read(directory.join("results/latest/summary.json")).ok()?;
        let summary = serde_json::from_slice(&summary).ok().filter(has_enough)?;
        Some((output.status.code()?, stderr(&output), summary))
    };
    (0..8).find_map(|doublings| soak(300 << doublings)).expect("a few seeds within a minute")
}

#[test]
fn a_soak_that_times_out_is_unknown_and_can_be_resumed() {
    for flags in ["", "--guided"] {
        let directory = directory();
        let has_run = |summary: &Value| summary["seeds"].as_u64() > Some(0);
        let (code, text, summary) = timed_out(directory.path(), flags, has_run);
        assert_eq!((code, &summary["verdict"]), (3, &json!("unknown")), "{text}");
        assert_eq!(summary["incomplete"]["timed_out"], true);
        assert_in_order(&text, &["--timeout ended the soak early", "the same command resumes"]);
        assert_eq!(
            done(directory.path(), "merge results/latest --require-complete --results m").status.code(),
            Some(3)
        );
        let again = format!("soak {SMALL} {flags} --seeds 0..1000000000 --budget 1ms");
        assert_in_order(&stderr(&done(directory.path(), &again)), &["resuming the soak"]);
        assert_eq!(stored(&directory.path().join("results/latest"), "summary.json").get("can_resume"), None);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_before_the_limit_is_stored_and_decides_the_exit_code() {
    for flags in ["", "--guided"] {
        let directory = directory();
        let flags = format!("{FAILING} {flags}");
        let (code, text, summary) =
            timed_out(directory.path(), &flags, |summary| summary["verdict"] == "invalid");
        assert_eq!(code, 1, "{text}");
        assert!(
            fs::read_dir(directory.path().join("results/latest/failures")).expect("failures").count() > 0
        );
        assert!(summary["incomplete"]["unshrunk_seeds"][0].is_u64(), "{summary}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_limit_stops_a_calibration_or_a_setup_that_never_ends() {
    for (command, keys) in [
        ("sh -c \"while sleep 0.001; do :; done\"", "ready_timeout_s = 1000000"),
        ("true", "setup = 'sh -c \"while :; do /bin/true; done\"'"),
    ] {
        let Some(servers) = Replicas::of_command(2, command, keys) else { return };
        let (code, text) = servers.squall("soak --jobs 1 --timeout 500ms");
        assert!(code == 3 && text.contains("timed out: "), "{code}: {text}");
        assert_eq!(servers.file("seeds.jsonl"), "");
    }
}

/// The built-in cluster, except that the run that records a failure never ends.
#[derive(Debug)]
struct HangsInConfirmation(Experiment, Arc<AtomicBool>);

impl Runner for HangsInConfirmation {
    fn plan(&self, _: &SeedSettings, seed: u64) -> RunSpec {
        self.0.spec(seed)
    }

    fn check(&self, _: &RunSpec) -> Result<(), ExperimentError> {
        Ok(())
    }

    fn bugs(&self) -> &[String] {
        &[]
    }

    fn run(&self, plan: &RunSpec, context: &RunContext) -> RunResult {
        if context.options.trace {
            self.1.store(true, Ordering::Relaxed);
            loop {
                std::thread::park();
            }
        }
        self.0.execute(plan)
    }
}

#[test]
fn a_failure_is_kept_if_its_confirmation_is_cut_short() {
    let bugs = vec!["no-deduplication".into()];
    let requested = ExperimentConfig {
        bugs,
        nemesis: Some("duplicate".into()),
        duration_ms: Some(300),
        ..Default::default()
    };
    let (inner, hangs) = (TestedSystem::built_in().experiment(&requested).expect("possible"), Arc::default());
    let (config, options) = (inner.settings().clone(), inner.options());
    let usual = SeedSettings {
        config,
        nemesis: FaultSelection::NONE,
        steps_per_client: None,
        swarm: false,
        open: Default::default(),
    };
    let experiment =
        Experiment::of_runner(Arc::new(HangsInConfirmation(inner, Arc::clone(&hangs))), usual, options);
    let settings = SoakSettings {
        campaign: Campaign::on(experiment.system(), &ExperimentConfig::default()).expect("possible"),
        seeds: Seeds::all(0..100),
        finished: Default::default(),
        jobs: 1,
        check_determinism: false,
        confirms_all: true,
    };
    let abandoned =
        soak_seeds_until(settings, |_| false, |_, _| (), &|| hangs.load(Ordering::Relaxed), &mut |_| {
            Ok::<_, Panicked>(())
        });
    let abandoned = abandoned.expect("no panic");
    let [failure] = &abandoned.failures[..] else { panic!("{:?}", abandoned.shortfall) };
    assert_eq!(abandoned.shortfall.unconfirmed_seeds, [failure.record.run.seed]);
    assert!(failure.failure.is_some() && failure.record.notes[0].contains("confirmation was cut short"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn all_phases_are_counted() {
    let Some(server) = Replicas::of_command(1, "python3 -SI main.py", "") else { return };
    fs::write(server.0.path().join("main.py"), NO_SYNC).expect("written");
    fs::write(server.0.path().join("faults"), "at 150ms: crash n1 losing unsynced for 20ms")
        .expect("written");
    let (code, text) = server.squall(
        "soak --plan faults --clients 2 --duration 200ms --seeds 0..8 --fail-fast --jobs 1 --shrink 35runs --verbose",
    );
    assert_eq!(code, 1, "{text}");
    assert_in_order(
        &text,
        &["The same plan passes", "CPU shares", "seeds", "confirmation", "counterfactual runs", "shrinking"],
    );
    let summary: Value = serde_json::from_str(&server.file("summary.json")).expect("JSON");
    let phases = summary["cpu_time"]["phases_ms"].as_object().expect("phases");
    assert!(
        summary["cpu_time"]["total_ms"].as_u64() >= phases.values().map(Value::as_u64).sum(),
        "{summary}"
    );
    let failure = server.0.path().join(summary["failures"][0]["results"].as_str().expect("a directory"));
    assert!(failure.join("shrunk/proof.json").exists() && !failure.join("proof.json").exists());
}

#[test]
fn resuming_and_merging_keep_the_time_of_a_soak() {
    const HOUR_MS: u64 = 3_600_000;
    let directory = directory();
    let (soak, latest) = (format!("soak {SMALL} --seeds 0..2"), directory.path().join("results/latest"));
    done(directory.path(), &soak);
    let mut usage = stored(&latest, "usage.json");
    let own = usage["soaks"].as_object_mut().expect("soaks").values_mut().next().expect("one");
    own["elapsed_ms"] = HOUR_MS.into();
    own["cpu_time"] = json!({"total_ms": HOUR_MS, "phases_ms": {"shrinking": HOUR_MS}});
    fs::write(latest.join("usage.json"), usage.to_string()).expect("written");
    fs::remove_file(latest.join("summary.json")).expect("removed");
    let resumed = stderr(&done(directory.path(), &format!("{soak} --verbose")));
    assert_in_order(&resumed, &["in 1 h ", "with 1 h ", "shrinking 100 %"]);
    let summary = stored(&latest, "summary.json");
    assert!(summary["cpu_ms"].as_u64() < Some(HOUR_MS), "this field counts only first runs");
    done(directory.path(), "merge results/latest --into merged");
    done(directory.path(), "merge results/latest merged --into again");
    let merged = stored(&directory.path().join("again"), "summary.json");
    assert_eq!(merged["cpu_time"]["phases_ms"]["shrinking"], HOUR_MS);
}
