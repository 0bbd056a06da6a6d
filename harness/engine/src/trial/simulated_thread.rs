//! The thread that runs a user's system, with simulated clocks and randomness and with nodes confined to the
//! simulation.

use std::panic::resume_unwind;
use std::thread;

use cpu_time::ThreadTime;

use squall_checker::Verdict;
use squall_libc_shim::{Caveat, Confinement, OWN_PROCESSES, Stall};

use crate::facts::{Finding, Findings, GapCause};
use crate::sim::{NodeLog, PanicRecorder, in_place, open_static_descriptors};

use super::context::RunContext;
use super::planted_bug::{enable_bugs, share_bugs};
use super::result::RunResult;
use super::rules::TrialRules;
use super::settings::RunSettings;

/// The stack size for a user's system, matching that of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// The settings for a run's thread.
pub(crate) struct SimulatedThread<'a> {
    pub(crate) key: u64,
    pub(crate) config: &'a RunSettings,
    pub(crate) context: &'a RunContext,
    /// Returns the names of the servers.
    pub(crate) nodes: &'a dyn Fn() -> Vec<String>,
}

impl SimulatedThread<'_> {
    /// Calls `run` on a new thread, and adds its log and its CPU time to the outcome.
    ///
    /// `HashMap` and `rand` seed themselves once per thread, so each run needs a fresh thread.
    pub(crate) fn run(self, run: Box<dyn FnOnce() -> RunResult + Send + '_>) -> RunResult {
        let Self { key, config, context: RunContext { options, rules, .. }, nodes } = self;
        let run_simulated = || {
            let _run = squall_libc_shim::Run::enter(key);
            fastrand::seed(key);
            enable_bugs(&config.bugs);
            let log = NodeLog::start();
            let mut outcome = run();
            if let Some(full_us) = log.finish(&outcome.nodes, &outcome.trace, &mut outcome.node_events) {
                outcome.cuts.cut_server_events(full_us);
            }
            add_caveats(&mut outcome);
            outcome
        };
        let run_here = || {
            let mut outcome = run_simulated();
            outcome.cpu_time += ThreadTime::try_now().map(|now| now.as_duration()).unwrap_or_default();
            outcome
        };
        // Nodes that wrap programs are Squall's own code and need access to the real machine.
        if !config.system().is_of_a_test {
            return thread::scope(|scope| {
                let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, run_here);
                thread.expect("the system has threads").join().unwrap_or_else(|panic| resume_unwind(panic))
            });
        }
        if config.system().has_simulated_descriptors {
            open_static_descriptors();
        }
        let mut confinement = Confinement::default();
        confinement.allowed.clone_from(&rules.allowed_escapes);
        (confinement.stall_max, confinement.records_places) = (rules.stall_max, options.trace);
        confinement.preempts = true;
        (confinement.node, confinement.inherit) = (NodeLog::selected, inherit);
        squall_libc_shim::confine(confinement, STACK_BYTES, run_here)
            .unwrap_or_else(|stall| stalled(&stall, nodes(), rules))
    }
}

/// Returns a function that attaches a node's new thread to the current thread's run. It runs before the standard
/// library has initialized the new thread, so it must not request the thread's handle.
fn inherit() -> Box<dyn FnOnce()> {
    let (log, panics, bugs) = (NodeLog::share(), PanicRecorder::share(), share_bugs());
    Box::new(move || {
        log();
        panics();
        bugs();
    })
}

/// Adds the behavior of the simulated Linux that may explain a failure. Runs that pass are unaffected.
fn add_caveats(outcome: &mut RunResult) {
    if outcome.findings.verdict() != Verdict::Invalid && !outcome.findings.has_gap_of(GapCause::Setup) {
        return;
    }
    for Caveat { host, act, place, remedy, is_gap, .. } in squall_libc_shim::caveats() {
        let node = outcome.nodes.get(host).map_or("a client", String::as_str);
        let words = format!("{node} {act}{}. {remedy}", in_place(&place.to_string()));
        if is_gap {
            outcome
                .findings
                .add_gaps(GapCause::Escape, [format!("the run failed, but possibly only because {words}")]);
        } else {
            outcome.findings.add_notes([words]);
        }
    }
}

/// Returns the result of a run that was abandoned because it stopped making progress.
fn stalled(stall: &Stall, nodes: Vec<String>, rules: &TrialRules) -> RunResult {
    let node = match stall.node {
        Some(host) => nodes.get(host).map_or("a client", String::as_str),
        None if stall.termination.is_some() => "the software",
        None => "a client or a check",
    };
    let place = in_place(&stall.place);
    let note = match stall.termination {
        Some(call) => format!(
            "{node} called {call}{place}. Only a node with its own threads can exit its process; return \
             an error instead"
        ),
        None => format!(
            "{node} has blocked simulated time for {} s of wall time{place}. {}",
            rules.stall_max.as_secs(),
            stall_advice(stall),
        ),
    };
    RunResult {
        findings: Findings(vec![Finding::Gap { cause: GapCause::Stall, words: note }]),
        is_repeatable: false,
        ..RunResult::empty(nodes)
    }
}

/// Returns the likely cause of a stall, and its remedy.
fn stall_advice(stall: &Stall) -> String {
    match stall.awaited {
        Some(resource) => format!(
            "It waits for {resource} outside the simulation, which also blocks all other threads. Use only \
             what `serve` opens, without .allow_escape(\"process\"), or {OWN_PROCESSES}"
        ),
        None if stall.is_stopping => format!(
            "It had already stopped, but one of its threads keeps running. Make loops exit when their \
             channels close, or {OWN_PROCESSES}"
        ),
        None => {
            "Make loops await or sleep, and in `probe` avoid locks that a waiting thread may hold. If the \
                 work is just slow, raise .stall_limit(…)"
                .into()
        }
    }
}
