//! Tests unmodified Maelstrom programs in several languages: correct programs pass, bugs are found, and every run is
//! reproducible.
//!
//! The quick tests cover each mechanism once. Set `SQUALL_MORE_SEEDS=100` to run more seeds for each correct program.

use std::path::{Path, PathBuf};
use std::process::{Command as Process, Output};
use std::time::Duration;

use squall::checker::Verdict;
use squall::programs::MaelstromSystem;
use squall::workloads::MaelstromWorkload;
use squall::{Outcome, Trial};
use squall_tracer::Command;

use crate::common::command::{self, stderr};
use crate::common::needs::{can_simulate_programs, has_program};

/// The number of seeds within which a bug must be found.
const SEEDS_MAX: u64 = 20;

/// The example node's planted bugs, each with the workload and faults that expose it.
const MISTAKES: [(&str, MaelstromWorkload, &str); 17] = [
    ("cut-text", MaelstromWorkload::Echo, "none"),
    ("ids-without-node", MaelstromWorkload::UniqueIds, "none"),
    ("ids-from-time", MaelstromWorkload::UniqueIds, "none"),
    ("no-retransmission", MaelstromWorkload::Broadcast, "partition"),
    ("replaces-instead-of-merging", MaelstromWorkload::Broadcast, "none"),
    ("no-retransmission", MaelstromWorkload::GSet, "loss"),
    ("replaces-instead-of-merging", MaelstromWorkload::GSet, "none"),
    ("counts-twice", MaelstromWorkload::GCounter, "none"),
    ("lost-update", MaelstromWorkload::GCounter, "none"),
    ("counts-twice", MaelstromWorkload::PnCounter, "none"),
    ("lost-update", MaelstromWorkload::PnCounter, "none"),
    ("own-offsets", MaelstromWorkload::Kafka, "none"),
    ("early-answer", MaelstromWorkload::Kafka, "none"),
    ("part-by-part", MaelstromWorkload::TxnRwRegister, "none"),
    ("part-by-part", MaelstromWorkload::TxnListAppend, "none"),
    ("stale-reads", MaelstromWorkload::LinKv, "none"),
    ("cas-in-two-steps", MaelstromWorkload::LinKv, "none"),
];

/// Returns the path of the example node, which cargo builds with the tests.
fn example() -> PathBuf {
    command::examples().join("maelstrom_node")
}

/// Returns a trial with three nodes that each run `program`.
fn trial(program: Command, workload: MaelstromWorkload) -> Trial<MaelstromSystem, MaelstromWorkload> {
    squall::trial(MaelstromSystem::new(program, 3), workload)
        .duration(Duration::from_secs(3))
        .recovery_timeout(Duration::from_secs(10))
}

fn node(workload: MaelstromWorkload, mistake: Option<&str>) -> Command {
    let node = Command::new(example()).arg(workload.name());
    mistake.into_iter().fold(node, Command::arg)
}

fn assert_survives(workload: MaelstromWorkload, seeds: u64) {
    trial(node(workload, None), workload).seeds(0..seeds).shrink_limit(Duration::ZERO).assert_valid();
}

fn assert_found((mistake, workload, nemesis): (&str, MaelstromWorkload, &str)) {
    let trial = trial(node(workload, Some(mistake)), workload).nemesis(nemesis);
    let fails = |seed: &u64| trial.clone().seed(*seed).run().verdict == Verdict::Invalid;
    let found = (0..SEEDS_MAX).find(fails);
    println!("{}: {mistake}: found by seed {found:?}", workload.name());
    assert!(found.is_some(), "{mistake} was not found in {SEEDS_MAX} seeds of {}", workload.name());
}

#[test]
fn a_program_that_uses_a_service_passes_and_its_mistake_is_found() {
    if can_simulate_programs() {
        assert_survives(MaelstromWorkload::LinKv, 1);
        assert_found(("stale-reads", MaelstromWorkload::LinKv, "none"));
    }
}

#[test]
#[ignore = "slow: .ci/long programs"]
fn correct_programs_survive_all_faults() {
    if can_simulate_programs() {
        MaelstromWorkload::ALL.into_iter().for_each(|workload| assert_survives(workload, seeds(2)));
    }
}

#[test]
#[ignore = "slow: .ci/long programs"]
fn common_mistakes_are_found() {
    if can_simulate_programs() {
        MISTAKES.into_iter().for_each(assert_found);
    }
}

/// The directory of example programs written in languages other than Rust.
const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/programs");

/// Returns the command for a script in `PROGRAMS`, or `None` if its runtime is not installed.
fn script(runtime: &str, arguments: &[&str]) -> Option<Command> {
    if !has_program(runtime) {
        return None;
    }
    let path = std::env::var_os("PATH").expect("a search path");
    let program = Command::new(runtime).directory(PROGRAMS).env("PATH", path).env("HOME", "/tmp");
    Some(arguments.iter().copied().fold(program, Command::arg))
}

/// Naive solutions to every Maelstrom workload, as pairs of interpreter and script.
const FIRST_ATTEMPTS: [(&str, &str); 2] = [("python3", "first_attempt.py"), ("node", "first_attempt.js")];

#[test]
#[ignore = "slow: .ci/long programs"]
fn first_attempts_at_the_exercises_fail() {
    if !can_simulate_programs() {
        return;
    }
    for (runtime, file) in FIRST_ATTEMPTS {
        for workload in MaelstromWorkload::ALL {
            let Some(program) = script(runtime, &[file, workload.name()]) else { break };
            let trial = trial(program, workload);
            let outcomes = (0..SEEDS_MAX).map(|seed| (seed, trial.clone().seed(seed).run()));
            let mut failing = outcomes.filter(|(_, outcome)| outcome.verdict == Verdict::Invalid);
            let (seed, outcome) =
                failing.next().unwrap_or_else(|| panic!("{file} {} is valid", workload.name()));
            println!("{file} {}: seed {seed}: {}", workload.name(), outcome.violations[0].message);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn programs_can_run_in_real_time() {
    let run = |workload, mistake| {
        let system = MaelstromSystem::new(node(workload, mistake), 3).in_real_time();
        squall::trial(system, workload)
            .duration(Duration::from_secs(1))
            .recovery_timeout(Duration::from_secs(10))
            .nemesis("pause")
            .run()
    };
    let correct = run(MaelstromWorkload::UniqueIds, None);
    assert_eq!((correct.verdict, correct.is_repeatable), (Verdict::Valid, false), "{:?}", correct.violations);
    let wrong = run(MaelstromWorkload::UniqueIds, Some("ids-without-node"));
    assert_eq!(wrong.verdict, Verdict::Invalid);
    assert!(!wrong.trace.is_empty(), "a nondeterministic run is recorded at once");
}

/// The non-Rust example programs, each with the command that starts it.
const LANGUAGES: [(&str, &[&str]); 6] = [
    ("python3", &["g_set.py"]),
    ("node", &["g_set.js"]),
    ("javac", &["GSet.java"]),
    ("ruby", &["g_set.rb"]),
    ("go", &["g_set.go"]),
    ("sh", &["echo.sh"]),
];

/// Compiles a program if its language requires it, and returns the command that runs it.
fn built(compiler: &str, source: &str, program: Command, directory: &Path) -> Command {
    let (options, program) = match compiler {
        "go" => ("build -o", Command::new(directory.join("program"))),
        // The compiler would take most of the time of each run.
        "javac" => ("-d", Command::new("java").arg("-cp").arg(directory).arg("GSet")),
        _ => return program,
    };
    let target = if compiler == "go" { directory.join("program") } else { directory.to_owned() };
    let mut build = Process::new(compiler);
    build.args(options.split(' ')).arg(target).arg(source).current_dir(PROGRAMS);
    let output = build.env("GOCACHE", directory.join("cache")).env("GO111MODULE", "off").output();
    let output = output.expect("the compiler runs");
    assert!(output.status.success(), "{}", stderr(&output));
    program.env("PATH", std::env::var_os("PATH").expect("a search path"))
}

#[test]
#[ignore = "slow: .ci/long programs"]
fn programs_of_every_language_give_the_same_run_twice() {
    if !can_simulate_programs() {
        return;
    }
    let directory = command::directory();
    for (runtime, arguments) in LANGUAGES {
        let Some(program) = script(runtime, arguments) else { continue };
        let program = built(runtime, arguments[0], program, directory.path());
        let workload = if runtime == "sh" { MaelstromWorkload::Echo } else { MaelstromWorkload::GSet };
        assert_repeats(runtime, |seed| trial(program.clone(), workload).seed(seed).run());
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_program_gives_the_same_run_twice() {
    if can_simulate_programs() {
        let workload = MaelstromWorkload::GSet;
        assert_repeats("rust", |seed| trial(node(workload, None), workload).seed(seed).run());
    }
}

/// Returns the number of seeds to run: `SQUALL_MORE_SEEDS` if set, or `few` otherwise.
pub(crate) fn seeds(few: u64) -> u64 {
    std::env::var("SQUALL_MORE_SEEDS").map_or(few, |seeds| seeds.parse().expect("a number"))
}

/// Runs each seed twice concurrently. Both runs must pass, with identical histories, messages and system calls.
pub(crate) fn assert_repeats(name: &str, run: impl Fn(u64) -> Outcome + Sync) {
    let digests = |seed| {
        let outcome = run(seed);
        assert!(outcome.verdict <= Verdict::Vacuous, "{name}, seed {seed}: {:?}", outcome.violations);
        assert!(outcome.operations.ok > 0 && outcome.calls_digest != 0, "{name}, seed {seed}");
        (outcome.digest, outcome.calls_digest)
    };
    let all = || (1..=seeds(1)).map(digests).collect::<Vec<_>>();
    let (first, second) = std::thread::scope(|scope| {
        let other = scope.spawn(all);
        (all(), other.join().expect("no panic"))
    });
    let different: Vec<_> =
        (1..).zip(first.iter().zip(&second)).filter(|(_, (one, other))| one != other).collect();
    assert!(different.is_empty(), "{name}: {different:?}");
    println!("{name}: {} seeds repeat", first.len());
}

/// Runs `squall` with `options` against `program`.
fn squall(directory: &Path, options: &str, program: &[&str]) -> Output {
    let mut squall = command::squall(directory, options);
    if !program.is_empty() {
        squall.arg("--").args(program);
    }
    squall.output().expect("it runs")
}

#[test]
#[ignore = "slow: .ci/run"]
fn failures_of_programs_are_explained() {
    if !can_simulate_programs() {
        return;
    }
    let directory = command::directory();
    let explain = |program: &[&str]| {
        let output = squall(directory.path(), "maelstrom --workload echo --shrink 0s", program);
        stderr(&output).lines().take(2).map(|line| format!("{line}\n")).collect::<String>()
    };
    let script = |script| explain(&["sh", "-c", script]);
    insta::assert_snapshot!(
        "a_program_that_exits",
        script("read line; echo cannot open the database >&2; exit 3")
    );
    insta::assert_snapshot!("a_program_that_prints_logs", script("read line; echo started; read line"));
    insta::assert_snapshot!("a_program_without_an_answer", script("while read line; do :; done"));
    insta::assert_snapshot!("a_program_that_does_not_exist", explain(&["./no-such-program"]));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_failure_with_more_nodes_than_usual_is_shrunk() {
    if can_simulate_programs() {
        let example = example().display().to_string();
        let options = "maelstrom --workload echo --nodes 3 --duration 1s --shrink 20runs";
        let output = squall(command::directory().path(), options, &[&example, "echo", "cut-text"]);
        assert!(stderr(&output).contains("; shrunk to "), "{}", stderr(&output));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stored_run_needs_its_program_again() {
    if !can_simulate_programs() {
        return;
    }
    let directory = command::directory();
    let squall = |options: &str, program: &[&str]| squall(directory.path(), options, program);
    let example = example().display().to_string();
    let program = [&*example, "unique-ids", "ids-without-node"];
    let run = "maelstrom --workload unique-ids --nodes 2 --nemesis none --duration 1s --shrink 0s --json";
    let failed = squall(run, &program);
    assert_eq!(failed.status.code(), Some(1), "{}", stderr(&failed));
    let line: serde_json::Value = serde_json::from_slice(&failed.stdout).expect("a line of JSON");
    let replay = format!("replay {}", line["results"].as_str().expect("a directory"));
    let again = squall(&replay, &program);
    assert!(stderr(&again).contains("same run as stored"), "{}", stderr(&again));
    // A file among the arguments counts as a part of the program, as a script does.
    std::fs::write(directory.path().join("script"), "new").expect("a file");
    let changed = squall(&replay, &[&program[..], &["script"]].concat());
    assert_eq!([&again, &changed].map(|output| stderr(output).contains("have changed")), [false, true]);
    let without = squall(&replay, &[]);
    assert_eq!(without.status.code(), Some(2));
    assert!(stderr(&without).contains("a stored run does not say how to start it"), "{}", stderr(&without));
    let builds = ["ids-without-node", ""].map(|mistake| format!("{example} unique-ids {mistake}"));
    let replay = replay.split(' ').chain(builds.iter().flat_map(|build| ["--program", build]));
    let mut command = Process::new(env!("CARGO_BIN_EXE_squall"));
    let compared = command.current_dir(directory.path()).args(replay).output().expect("it runs");
    let expected = format!("{}: fails in the same way\n{}: valid\n", builds[0], builds[1]);
    assert_eq!(String::from_utf8_lossy(&compared.stdout), expected, "{}", stderr(&compared));
}

/// Every command suggested in a result must include the program, or it would test the built-in cluster.
#[test]
#[ignore = "slow: .ci/run"]
fn soaks_of_a_program_name_it_and_can_be_merged() {
    if !can_simulate_programs() {
        return;
    }
    let directory = command::directory();
    let example = example().display().to_string();
    let program = [&*example, "echo", "cut-text"];
    let soak = "soak --workload echo --nemesis none --duration 1s --seeds 0..1 --shrink 0s --results soaks";
    assert_eq!(squall(directory.path(), soak, &program).status.code(), Some(1));
    for file in ["seeds.jsonl", "index.html", "junit.xml"] {
        let text =
            std::fs::read_to_string(directory.path().join("soaks/latest").join(file)).expect("a result");
        assert!(
            text.contains("maelstrom-0x0 -- ") && text.contains(" echo cut-text"),
            "{file} does not name the program"
        );
    }
    let merged = squall(directory.path(), "merge soaks/latest", &[]);
    assert_eq!(merged.status.code(), Some(1), "{}", stderr(&merged));
    let other_mode = squall(directory.path(), "run --workload echo --mode paxos", &program);
    assert!(stderr(&other_mode).contains("mode of your system"), "{}", stderr(&other_mode));
}

/// Each ptrace stop costs the tracer several system calls, which dominate the run time.
#[cfg(feature = "io-faults")]
#[test]
fn a_stop_costs_at_most_nine_system_calls() {
    const STOPS: usize = 3_000;
    let directory = command::directory();
    let counts = directory.path().join("counts");
    let tracer = example().with_file_name("trace");
    let script = format!("select(undef, undef, undef, 0.001) for 1..{STOPS}");
    let mut strace = Process::new("strace");
    let output = strace.arg("-c").arg("-o").arg(&counts).arg(tracer).args(["perl", "-e", &script]).output();
    let output = output.expect("strace runs");
    assert!(output.status.success(), "{}", stderr(&output));
    let text = std::fs::read_to_string(counts).expect("the counts");
    let total = text.lines().find(|line| line.ends_with("total")).expect("a sum");
    let calls: usize =
        total.split_whitespace().nth(3).and_then(|count| count.parse().ok()).expect("a number");
    assert!((STOPS..=9 * STOPS).contains(&calls), "{calls} calls for {STOPS} stops");
}
