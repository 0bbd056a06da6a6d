//! Runs the seeds of a trial, passes the first failure to the pipeline, and panics with its explanation.

use std::collections::BTreeSet;
use std::io::Write;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use squall_checker::{CheckKind, Verdict};
use squall_engine::facts::{Assertion, CheckResults, Finding, ServerEventKind, Suspicion};
use squall_engine::trial::own_process::Assignment;
use squall_engine::trial::{
    ONE_THREAD, RunContext, RunOptions, RunResult, RunSpec, ServerActivity, Simulator, SystemUnderTest,
    outside_runtime,
};
use squall_files::results::Store;
use squall_libc_shim::{OWN_PROCESSES, StaticVariables};
use squall_pipeline::account::{UnmetEntry, add_commands};
use squall_pipeline::determinism::{ConfirmedRun, confirm};
use squall_pipeline::diagnosis::{Diagnosis, DiagnosisOptions, FinishedRun, ShrinkLimit};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::explanation::run_log;
use squall_pipeline::replay::{self, Comparison};
use squall_pipeline::store::RunPlace;
use squall_pipeline::vacuous_seeds;
use squall_pipeline::workers::{cpus, in_parallel};
use squall_workloads::Workload;

use super::new_process::TrialPosition;
use super::progress::{Stage, with_progress};
use super::{Trial, environment};

/// The maximum number of static variables or files listed in a failure message.
const NAMES_MAX: usize = 3;

/// The combined results of running several seeds.
#[derive(Default)]
struct SeedFindings {
    /// The first seed that failed, with its run.
    failure: Option<(u64, ConfirmedRun)>,
    /// The seeds whose runs were vacuous.
    vacuous: BTreeSet<u64>,
    /// How each check has ended. It counts as performed if any seed has performed it.
    checks: CheckResults,
    /// The assertions of the programs that some seed has met, and those that some seed has not.
    assertions: BTreeSet<Assertion>,
    /// The smallest seed with a suspicion that the test does not allow.
    suspicion: Option<(u64, Suspicion)>,
    /// The counts of the maintenance and operator commands of all seeds.
    commands: ServerActivity,
}

impl SeedFindings {
    /// Returns what so many seeds, of which none has failed, have not tested or ruled out.
    fn unmet(&self, seeds: u64) -> Vec<UnmetEntry> {
        let suspicion = self.suspicion.iter().map(|(seed, suspicion)| {
            let remedy = format!("fix it, or add .allow_suspicion({:?})", suspicion.kind.name());
            UnmetEntry::unknown(suspicion.title(), format!("seed {seed:#x} has a {suspicion}"), remedy)
        });
        let checks = self
            .checks
            .omissions()
            .filter_map(|(check, omission)| UnmetEntry::of_check(check, omission, seeds));
        let assertions = self.assertions.iter().filter_map(|assertion| {
            let is_met = self.assertions.contains(&Assertion { unmet: None, ..assertion.clone() });
            let reason = format!("{} {}", assertion.name(), assertion.unmet.filter(|_| !is_met)?);
            Some(UnmetEntry::vacuous(assertion.name(), reason, "run more seeds, or remove the assertion"))
        });
        let commands = UnmetEntry::of_failed_commands(&self.commands, "the `remarks` of .run()");
        suspicion.chain(checks).chain(assertions).chain(commands).collect()
    }
}

impl<S: SystemUnderTest<W>, W: Workload + Clone + Send> Trial<S, W> {
    /// Runs all seeds, on all cores, and checks that every run is valid.
    ///
    /// # Panics
    ///
    /// Panics on the first run that is invalid or that the checker cannot decide. The message explains the violation
    /// and includes the report path and the replay command. Also panics if two runs of the same seed differ, or if more
    /// than a tenth of the runs (rounded up) are vacuous, meaning that too little happened in them to check. Like a soak, it
    /// also fails if no seed has tested a selected fault or a declared check, or if a seed has a suspicion.
    #[track_caller]
    pub fn assert_valid(&self) {
        if Assignment::of_this_process().is_some() {
            // This process was spawned as a node for a later trial in the same test.
            return;
        }
        let position = TrialPosition::begin();
        self.warn_of_dropped_settings();
        if !position.is_skipped()
            && let Some(message) = outside_runtime(|| self.execute(position))
        {
            panic!("{message}");
        }
        position.pass();
    }

    /// Does what the environment variables ask for, or runs the seeds. Returns the panic message if these do not pass.
    fn execute(&self, position: TrialPosition) -> Option<String> {
        let (system, statics) = (self.tested_system(), StaticVariables::now());
        let is_in_this_process = self.settings.config.system().is_of_a_test;
        let seeds = self.stored_seed().or_else(environment::seeds).unwrap_or_else(|| self.seeds.clone());
        let mut stopped = None;
        if !system.description().is_in_squall && !system.has_programs() {
            // Some libraries consume random numbers once per process. This warm-up run triggers that, both here and in
            // replays.
            let first = with_progress(&self.rules.activity, |stage| {
                stage.set("the first run is in progress".into());
                self.run_once(&self.spec(self.seeds.start), &self.options.into())
            });
            if let Some(trial) = self.adapted_to(&first) {
                return trial.execute(position);
            }
            if self.rules.has_one_thread {
                let _ = writeln!(std::io::stderr(), "warning: {ONE_THREAD}");
            }
            if let Err(reason) = squall_libc_shim::self_check() {
                let _ = writeln!(std::io::stderr(), "warning: two runs of one seed may differ: {reason}");
            }
            // A rerun would wait for the same timeout, and might miss an escape that happens only once per process.
            stopped = Some(first)
                .filter(|first| first.verdict() == Verdict::Unknown && seeds.start == self.seeds.start)
                .filter(|first| !self.is_unfinished_scenario(first));
        }
        self.answer_repetition();
        if let Some(path) = std::env::var_os("SQUALL_REPLAY") {
            self.replay(&system, Path::new(&path));
            return None;
        }
        if let Ok(command) = std::env::var("SQUALL_COMMAND") {
            if self.pinned.is_some() {
                let _ = writeln!(
                    std::io::stderr(),
                    "warning: SQUALL_COMMAND ignores the trial's plan; pass it with --plan"
                );
            }
            execute_command(&system, &command);
            return None;
        }
        self.warn_of_left_out_faults();
        self.print_log(&self.spec(seeds.start));
        let failure = with_progress(&self.rules.activity, |stage| match stopped {
            Some(first) => Some(self.report(&system, seeds.start, (first, None), stage)),
            None => self.find_failure(&system, &seeds, position, stage),
        })?;
        let advice = if is_in_this_process { advice_on_statics::<S>(&statics) } else { String::new() };
        Some(failure + &advice)
    }

    /// Runs the seeds, and returns the panic message if they do not pass.
    fn find_failure(
        &self,
        system: &TestedSystem,
        seeds: &Range<u64>,
        position: TrialPosition,
        stage: &Stage,
    ) -> Option<String> {
        let mut findings = self.run_seeds(seeds, stage);
        if let Some((seed, mut run)) = findings.failure.take() {
            self.repeat_in_new_process(position, seed, &mut run);
            return Some(self.report(system, seed, run, stage));
        }
        let (vacuous, total) = (&findings.vacuous, seeds.end - seeds.start);
        let is_vacuous = vacuous_seeds::are_too_many(vacuous.len() as u64, total, vacuous_seeds::PERCENT_MAX);
        let Some(&seed) = vacuous.first().filter(|_| is_vacuous) else {
            let lines = findings.unmet(total).into_iter().map(|entry| format!("{}: {entry}", entry.verdict));
            return lines.reduce(|lines, line| lines + "\n" + &line);
        };
        let first = self.report(system, seed, self.run_plan(&self.spec(seed), false), stage);
        Some(format!(
            "vacuous: {} of {total} seeds had too little activity to check; the first:\n{first}\nMore \
             .clients(…) and a longer .duration(…) produce more operations. A fault counts only if \
             it has an effect: a disk fault needs a server with files.",
            vacuous.len()
        ))
    }

    /// Runs a plan and prints its log if `SQUALL_LOG` is set.
    fn print_log(&self, plan: &RunSpec<W::Step>) {
        if environment::wants_log() {
            let outcome = self.run_once(plan, &self.options.traced().into());
            let _ = write!(std::io::stderr(), "{}", run_log(&plan.config, &outcome));
        }
    }

    /// Runs a plan, and reruns it if it fails or `is_repeated` is set.
    fn run_plan(&self, plan: &RunSpec<W::Step>, is_repeated: bool) -> ConfirmedRun {
        let run = |context: &RunContext| self.run_once(plan, context);
        let first = run(&self.options.into());
        // A failure of the built-in cluster is confirmed in turmoil.
        let is_for_turmoil = self.system.is_built_in() && first.verdict() == Verdict::Invalid;
        let simulator = if is_for_turmoil { Simulator::Turmoil } else { self.options.simulator };
        // The second run records the messages, which show what an unfinished scenario was waiting for.
        let is_unfinished = self.is_unfinished_scenario(&first);
        let mut confirmed =
            confirm(&run, RunOptions { simulator, ..self.options }, first, is_repeated || is_unfinished);
        // Only nodes that run as processes have triggers that name a file.
        if self.stored_seed().is_some() && plan.config.system().has_machines {
            replay::note_unfired_faults(plan, None, &mut confirmed.0);
        }
        confirmed
    }

    fn is_unfinished_scenario(&self, outcome: &RunResult) -> bool {
        self.rules.scenario.is_some()
            && outcome.is_repeatable
            && outcome.findings.0.iter().any(|finding| matches!(finding, Finding::Undecided { .. }))
    }

    /// Runs the seeds on all cores, up to the first failure.
    fn run_seeds(&self, seeds: &Range<u64>, stage: &Stage) -> SeedFindings {
        let (position, has_failed) = (AtomicU64::new(seeds.start), AtomicBool::new(false));
        // Seeds start in order and always run to completion, so the first failure does not depend on the thread count.
        let next = || {
            let seed = position.fetch_add(1, Ordering::Relaxed);
            (seeds.contains(&seed) && !has_failed.load(Ordering::Relaxed)).then_some(seed)
        };
        let work = |seed: &u64| {
            let run = self.run_plan(&self.spec(*seed), seed - seeds.start < self.repeated_seeds);
            has_failed.fetch_or(is_failure(&run), Ordering::Relaxed);
            run
        };
        let mut findings = SeedFindings::default();
        let mut counts = (0..).map(|count| format!("{count} of {} seeds are done", seeds.end - seeds.start));
        stage.set(counts.next().unwrap_or_default());
        let done = in_parallel(cpus(), &next, &work, &mut |seed, result| {
            stage.set(counts.next().unwrap_or_default());
            let run = result?;
            if is_failure(&run) {
                if findings.failure.as_ref().is_none_or(|(first, _)| seed < *first) {
                    findings.failure = Some((seed, run));
                }
                return Ok(());
            }
            if run.0.verdict() == Verdict::Vacuous {
                findings.vacuous.insert(seed);
            }
            findings.checks.merge(&run.0.check_results);
            add_commands(&mut findings.commands, &run.0.activity.unwrap_or_default());
            for finding in run.0.findings.0 {
                match finding {
                    Finding::Assertion(assertion) => _ = findings.assertions.insert(assertion),
                    Finding::Suspicion(suspicion)
                        if !self.allowed_suspicions.iter().any(|kind| kind == suspicion.kind.name())
                            && findings.suspicion.as_ref().is_none_or(|(first, _)| seed < *first) =>
                    {
                        findings.suspicion = Some((seed, suspicion));
                    }
                    _ => {}
                }
            }
            Ok(())
        });
        done.unwrap_or_else(|message: String| panic!("{message}"));
        findings
    }

    /// Stores and shrinks a seed's failing run, and returns the panic message.
    fn report(&self, system: &TestedSystem, seed: u64, run: ConfirmedRun, stage: &Stage) -> String {
        stage.set(format!("seed {seed:#x} has failed, and is being shrunk and explained"));
        let run = FinishedRun::new(system, self.spec(seed).with_json_steps(), run, 0);
        let results = self.results.clone().unwrap_or_else(squall_files::results::default_directory);
        let is_blocked = run
            .outcome
            .node_events
            .iter()
            .any(|event| matches!(event.what, ServerEventKind::LockWait { .. }));
        let advice = match run.outcome.first_violation().filter(|_| !system.description().is_in_squall) {
            Some(first) if first.is_from(CheckKind::Start) => {
                "\nIf the system only starts slowly, raise .start_timeout(…)."
            }
            Some(first) if first.is_from(CheckKind::Recovery) && !is_blocked => {
                "\nIf the system only needs more time, raise .recovery_timeout(…), or .final_reads_timeout(…) for the final reads."
            }
            _ => "",
        };
        let has_caveats =
            run.plan.config.system().has_simulated_descriptors && run.outcome.verdict() == Verdict::Invalid;
        let notes = if has_caveats { notes(&run.outcome) } else { String::new() };
        let advice = scenario_failure(&run.outcome) + &notes + advice + &advice_on_files(&run.outcome);
        match run.plan.check() {
            Ok(()) => report(run, &results, self.shrink_limit, None) + &advice,
            Err(error) => {
                let replay = format!("SQUALL_SEED={seed} {}", environment::test_command(false));
                format!(
                    "{}\n  not shrunk, because the run exceeds a limit of stored plans: {error}{advice}",
                    report(run, &results, Duration::ZERO, Some(replay))
                )
            }
        }
    }

    /// Runs a stored plan instead of the seeds, and compares the run with the stored one.
    fn replay(&self, system: &TestedSystem, path: &Path) {
        let stored = replay::read_files(path);
        let (path, mut stored, record) = stored.unwrap_or_else(|error| panic!("SQUALL_REPLAY: {error}"));
        let text = replay::read_text(&path).unwrap_or_else(|error| panic!("SQUALL_REPLAY: {error}")).text;
        if let Some(note) = replay::older_plan_note(&stored, &text) {
            let _ = writeln!(std::io::stderr(), "warning: {note}");
        }
        let plan = self
            .adopt(&mut stored)
            .unwrap_or_else(|error| panic!("SQUALL_REPLAY: {} {error}", path.display()));
        self.print_log(&plan);
        let run = FinishedRun::new(system, stored, self.run_plan(&plan, false), 0);
        let (summary, outcome) = (run.summary(None), &run.outcome);
        let run_again = || self.run_once(&plan, &self.options.into());
        let comparison = match replay::compare_with_stored(
            system,
            record.as_ref().zip(path.parent()),
            outcome,
            &run_again,
        ) {
            Comparison::NotDeterministic(difference) => panic!("{summary}\n{difference}"),
            Comparison::OtherBuild(difference) => difference,
            Comparison::Same => format!("same run as stored: digest {}", outcome.digest),
            Comparison::NothingStored => format!("digest {}", outcome.digest),
        };
        assert!(outcome.verdict() == Verdict::Valid, "{summary}\n  {comparison}");
        // Unlike `eprintln!`, this bypasses output capturing, so it is shown even if the test passes.
        let _ = writeln!(std::io::stderr(), "{summary}\n  {comparison}");
    }
}

fn is_failure((outcome, difference): &ConfirmedRun) -> bool {
    outcome.verdict() > Verdict::Vacuous || difference.is_some()
}

/// Returns a hint for the failure message that lists the user's static variables modified since the trial started.
fn advice_on_statics<S>(before: &StaticVariables) -> String {
    let crates = environment::own_crates::<S>();
    let mut changed = before.changed(&crates.iter().map(String::as_str).collect::<Vec<_>>());
    changed.truncate(NAMES_MAX);
    if changed.is_empty() {
        return String::new();
    }
    format!(
        "\nAll nodes share the static variables of your code, and these have changed: {}. If each node needs its own, {OWN_PROCESSES}.",
        changed.join(", ")
    )
}

/// Returns a line with the scenario's own failure, if the explanation is about another violation.
fn scenario_failure(outcome: &RunResult) -> String {
    let own = outcome.findings.violations().skip(1).find(|violation| violation.is_from(CheckKind::Scenario));
    own.map(|violation| format!("\nIn addition, {}", violation.message)).unwrap_or_default()
}

/// Returns a line for each note of a run, such as one about a spurious wakeup.
fn notes(outcome: &RunResult) -> String {
    let line = |finding: &Finding| {
        if let Finding::Note { words } = finding { Some(format!("\nnote: {words}")) } else { None }
    };
    outcome.findings.0.iter().filter_map(line).collect()
}

/// Returns a hint that lists the files in the working directory which nodes have opened as processes.
fn advice_on_files(outcome: &RunResult) -> String {
    let (Ok(directory), Ok(program)) = (std::env::current_dir(), std::env::current_exe()) else {
        return String::new();
    };
    let files = outcome.files_read.iter().filter(|path| **path != program && path.is_file());
    let names: Vec<_> =
        files.filter_map(|path| path.strip_prefix(&directory).ok()?.to_str()).take(NAMES_MAX).collect();
    if names.is_empty() {
        return String::new();
    }
    format!(
        "\nThe nodes have opened real files: {}. Remove any that a server has left there.",
        names.join(", ")
    )
}

/// Stores a run in `results`, shrinks it for at most `time` of CPU time, and returns the failure message.
/// `replay` replaces the command that replays the stored plan.
fn report(mut run: FinishedRun, results: &Path, time: Duration, replay: Option<String>) -> String {
    let difference = run.difference.as_ref().map(ToString::to_string);
    run.outcome.findings.add_notes(difference.clone());
    let (verdict, options) =
        (run.outcome.verdict(), DiagnosisOptions::new(cpus(), Some(ShrinkLimit::Cpu(time))));
    let diagnosis = match Store::open(results) {
        Ok(store) => Diagnosis::of_run(run, Some(RunPlace::Results(&store)), options),
        Err(error) => Diagnosis { error: Some(error), ..run.into() },
    };
    let Diagnosis { run, shrunk, error, .. } = &diagnosis;
    let mut text = run.summary(shrunk.as_ref());
    text.extend(diagnosis.shown().results().map(|directory| match replay {
        Some(replay) => format!("\n  report:    {directory}/report.html\n  replay:    {replay}"),
        None => run.system.invocation().links(&directory),
    }));
    let problem = if run.directory.is_some() { "cannot store the shrunk run" } else { "not stored" };
    text.extend(error.as_ref().map(|error| format!("\n  {problem}: {error}")));
    match difference {
        Some(difference) if verdict > Verdict::Vacuous => format!("{text}\n{difference}"),
        Some(difference) => format!("{difference}\n{text}"),
        None => text,
    }
}

/// Runs a `squall` subcommand against the trial's system.
#[cfg(feature = "cli")]
fn execute_command(system: &TestedSystem, command: &str) {
    // The command reports an error itself, if it needs this directory.
    let _ = Store::open(&squall_files::results::default_directory());
    let words = std::iter::once("squall").chain(command.split_whitespace());
    let exit = squall_cli::main_for(system, words.map(Into::into));
    assert!(exit == squall_cli::Exit::Valid, "squall {command}: {exit:?}");
}

#[cfg(not(feature = "cli"))]
fn execute_command(_system: &TestedSystem, command: &str) {
    panic!(
        "SQUALL_COMMAND={command:?} needs the squall CLI, which this build does not include: add \
         --features squall/cli to `cargo test`"
    );
}
