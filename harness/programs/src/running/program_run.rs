//! State shared by all programs in a run: the real-time clock, if used, and the data collected for the run result.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use squall_engine::facts::{ChangedBy, MinorEvent, MinorEventKind, StoredChange, StoredValues};
use squall_engine::trial::{CallRecord, Counterfactual, DebuggerStop, RunContext, RunResult};
use squall_tracer::{
    ContainerFiles, Cutoff, LaunchError, Preemption, Spared, SpinLoop, THREADS_MAX, are_programs_interrupted,
    take_cpu_time,
};

use crate::network::labels::label_messages;
use crate::network::payload_masks::mask_payloads;
use crate::running::assertions::Assertions;
use crate::running::result_masks::mask_result;
use crate::snapshots::logged::LoggedMachine;
use crate::snapshots::logged_program::LoggedProgram;
use crate::snapshots::session::Session;
use squall_secrets::Secrets;

use crate::running::coverage_features::CoverageFeatures;
use crate::running::gaps::Gaps;
use crate::running::progress::{RunProgress, lock};
use crate::running::real_time::RealTime;
use crate::running::sandboxes::Sandboxes;
use crate::running::stack_traces::thread_dump::ThreadDumps;
use crate::running::suspicions::Suspicions;

/// The maximum number of spin loops for which a run is restarted.
const LOOPS_MAX: usize = 8;
/// The maximum number of minor events that a run keeps.
const MINOR_EVENTS_MAX: usize = 50_000;

/// Sandbox directories that never expose host files.
const OWN_DIRECTORIES: [&str; 4] = ["/squall", "/proc", "/sys", "/dev"];

/// The state that all programs of a run share.
#[derive(Debug)]
pub(crate) struct ProgramRun {
    /// The real-time clock, or `None` if the programs run in simulated time.
    pub(crate) real_time: Option<RealTime>,
    pub(crate) secrets: Arc<Secrets>,
    pub(crate) gaps: Gaps,
    pub(crate) suspicions: Suspicions,
    pub(crate) thread_dumps: ThreadDumps,
    pub(crate) machines: Sandboxes,
    pub(crate) calls: Option<CallRecord>,
    pub(crate) debugger: Option<DebuggerStop>,
    pub(crate) coverage_features: CoverageFeatures,
    /// The spin loops detected in earlier attempts at this run.
    pub(crate) loops: Vec<SpinLoop>,
    /// The suspected cause that this counterfactual run removes, if any.
    pub(crate) counterfactual: OnceLock<Counterfactual>,
    /// The run's snapshot session, if snapshots are enabled.
    pub(crate) session: Option<Arc<Mutex<Session>>>,
    progress: Arc<Mutex<RunProgress>>,
    stops_max: Option<u64>,
    /// Why the run was aborted for a reason other than a program failure, if it was.
    cutoff: OnceLock<Cutoff>,
    /// The first preemption of a long-running computation, and the node where it occurred.
    preemption: OnceLock<(u64, Preemption)>,
    pub(crate) files_read: Mutex<BTreeSet<PathBuf>>,
    stored_values: Mutex<Option<StoredValues>>,
    minor_events: Mutex<Vec<MinorEvent>>,
    cpu_us: AtomicU64,
    calls_digest: AtomicU64,
    has_breakpoints: AtomicBool,
    assertions: Mutex<Assertions>,
}

impl ProgramRun {
    /// Executes a run by calling `attempt`. If a thread was stopped at a nondeterministic point in a spin loop, retries
    /// the run with that thread pausing at a fixed point.
    pub(crate) fn make<T>(
        secrets: &Arc<Secrets>,
        is_in_real_time: bool,
        context: &RunContext,
        attempt: impl Fn(&Arc<Self>) -> T,
    ) -> T {
        Self::make_with(None, secrets, is_in_real_time, context, attempt)
    }

    /// Like `make`, but uses snapshots. Also retries if the run diverges from the run that took the snapshots.
    pub(crate) fn make_with<T>(
        session: Option<&Arc<Mutex<Session>>>,
        secrets: &Arc<Secrets>,
        is_in_real_time: bool,
        context: &RunContext,
        attempt: impl Fn(&Arc<Self>) -> T,
    ) -> T {
        let (mut loops, mut cpu_us) = (Vec::new(), 0);
        let discard_calls = context.calls.as_ref().map(CallRecord::savepoint);
        loop {
            let run = Self::new(
                session.cloned(),
                Arc::clone(secrets),
                is_in_real_time,
                context,
                loops.clone(),
                cpu_us,
            );
            let result = attempt(&run);
            match run.cutoff.get() {
                Some(Cutoff::Loop(found)) if loops.len() < LOOPS_MAX => {
                    loops.push(found.clone());
                    session.iter().for_each(|session| lock(session).begin_anew());
                }
                _ if session.is_some_and(|session| lock(session).has_diverged()) => {}
                _ => return result,
            }
            cpu_us = run.cpu_us.load(Ordering::Relaxed);
            discard_calls.iter().for_each(|discard| discard());
        }
    }

    fn new(
        session: Option<Arc<Mutex<Session>>>,
        secrets: Arc<Secrets>,
        is_in_real_time: bool,
        context: &RunContext,
        loops: Vec<SpinLoop>,
        cpu_us: u64,
    ) -> Arc<Self> {
        Arc::new(Self {
            real_time: is_in_real_time.then(RealTime::new),
            secrets,
            gaps: Gaps::default(),
            suspicions: Suspicions::default(),
            thread_dumps: ThreadDumps::default(),
            machines: Sandboxes::default(),
            calls: context.calls.clone(),
            debugger: context.debugger.clone(),
            coverage_features: CoverageFeatures::default(),
            loops,
            session,
            counterfactual: OnceLock::new(),
            progress: RunProgress::begin(context.purpose),
            stops_max: context.stops_max,
            cutoff: OnceLock::new(),
            preemption: OnceLock::new(),
            files_read: Mutex::default(),
            stored_values: Mutex::default(),
            minor_events: Mutex::default(),
            cpu_us: cpu_us.into(),
            calls_digest: AtomicU64::new(0),
            has_breakpoints: AtomicBool::new(false),
            assertions: Mutex::default(),
        })
    }

    /// Begins a node's time slice at `now`. In real-time mode, sleeps until then.
    pub(crate) fn begin_time_slice(&self, node: u64, now: Duration) {
        if let Some(time) = &self.real_time {
            time.begin_time_slice(node, now);
        }
    }

    /// Returns true if this counterfactual run suppresses stalls that would start on `node` now.
    pub(crate) fn skips_stalls(&self, node: u64) -> bool {
        let skips = |counterfactual: &Counterfactual| {
            counterfactual.skips_stalls(usize::try_from(node - 1).expect("few nodes"), now_ms())
        };
        self.counterfactual.get().is_some_and(skips)
    }

    /// Returns the disk changes that this counterfactual run preserves if power is lost now.
    pub(crate) fn spared(&self) -> Option<Spared> {
        self.counterfactual.get()?.spared(now_ms()).cloned()
    }

    /// Records how the written values in a server's files have changed. Set `is_thorough` before and after a fault.
    pub(crate) fn search_files(
        &self,
        server: usize,
        machine: &LoggedMachine,
        by: ChangedBy,
        is_thorough: bool,
    ) {
        let mut stored = lock(&self.stored_values);
        let stored = stored.get_or_insert_default();
        if stored.incomplete_from_us.is_some() {
            return;
        }
        let time_us = now_ms() * 1_000;
        let change = |values| StoredChange { time_us, server, by, values };
        match machine.attempt(is_thorough, |machine| machine.take_file_values(is_thorough)) {
            Ok(changes) => stored.changes.extend(changes.into_iter().map(change)),
            Err(_) => stored.incomplete_from_us = Some(time_us),
        }
    }

    pub(crate) fn note_minor_event(&self, server: usize, what: MinorEventKind) {
        let mut events = lock(&self.minor_events);
        if events.len() < MINOR_EVENTS_MAX {
            events.push(MinorEvent { time_us: now_ms() * 1_000, server, what });
        }
    }

    pub(crate) fn progress(&self) -> MutexGuard<'_, RunProgress> {
        lock(&self.progress)
    }

    /// Records that a program was killed through no fault of its own. The run then ends without a verdict.
    pub(crate) fn note_cutoff(&self, node: u64, cutoff: &Cutoff) {
        if self.cutoff.set(cutoff.clone()).is_err() {
            return;
        }
        let node = self.name(node);
        self.gaps.add_fatal(match cutoff {
            Cutoff::Disk => format!(
                "the files on {node} have reached the limit that protects the host; raise `disk_mib` in [limits]"
            ),
            Cutoff::Output => format!(
                "a program on {node} has reached its output limit; make it log less, or raise \
                 `output_mib` in [limits]"
            ),
            Cutoff::Threads => format!(
                "a program on {node} has {THREADS_MAX} threads and processes, which is the limit; let \
                 it start fewer"
            ),
            Cutoff::Interrupt => format!("a signal interrupted the run: {}", self.progress()),
            Cutoff::Loop(_) => format!(
                "threads wait in more than {LOOPS_MAX} different loops without a system call, the last on {node}; use --real-time"
            ),
        });
    }

    /// Counts the system calls of a time slice, and abandons the run once it has had too many.
    pub(crate) fn add_stops(&self, stops: u64) {
        let mut progress = self.progress();
        progress.calls += stops;
        let is_too_costly = self.stops_max.is_some_and(|limit| progress.calls > limit);
        if is_too_costly && self.cutoff.set(Cutoff::Interrupt).is_ok() {
            self.gaps.add_fatal(format!("the run was abandoned after {} system calls", progress.calls));
        }
    }

    /// Returns the name of node number `node`.
    pub(crate) fn name(&self, node: u64) -> String {
        self.progress().names.of(node)
    }

    /// Records that a program was killed because it used a feature that is not simulated.
    pub(crate) fn note_unsupported(&self, node: u64, what: &str) {
        let node = self.name(node);
        self.gaps.add_fatal(format!(
            "a program on {node} uses {what}, which Squall does not simulate; turn that off in the \
             program, or use --real-time"
        ));
    }

    /// Records a launch failure as a simulation gap if the host or the test's setup is at fault. Returns the error message.
    pub(crate) fn note_launch(&self, node: u64, error: &LaunchError) -> String {
        let remedy = match error {
            LaunchError::Untraceable(_) => "see `squall doctor`",
            LaunchError::Start { error, .. } if error.kind() == std::io::ErrorKind::NotFound => {
                "install or build it first"
            }
            _ => return error.to_string(),
        };
        self.gaps.add_fatal(format!("{} did not start: {error}; {remedy}", self.name(node)));
        error.to_string()
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.cutoff.get().is_some()
    }

    /// Collects a program's syscall digest, preemption and list of files read, just before it is stopped.
    pub(crate) fn note_program(
        &self,
        node: u64,
        program: &LoggedProgram,
        container: Option<&ContainerFiles>,
    ) {
        let (digest, preemption, files_read) = program.ask((), |program| {
            (program.digest(), program.preemption().cloned(), program.files_read().to_vec())
        });
        self.calls_digest.fetch_add(digest, Ordering::Relaxed);
        self.has_breakpoints
            .fetch_or(program.ask((), |program| program.measures_coverage()), Ordering::Relaxed);
        if let Some(preemption) = preemption {
            self.preemption.get_or_init(|| (node, preemption));
        }
        let on_host = |path: &PathBuf| match container {
            Some(files) => files.source_of(path),
            None => (!OWN_DIRECTORIES.iter().any(|own| path.starts_with(own))).then(|| path.clone()),
        };
        lock(&self.files_read).extend(files_read.iter().filter_map(on_host));
    }

    /// Adds the CPU time of exited programs to the run's total.
    pub(crate) fn note_end(&self) {
        let time = u64::try_from(take_cpu_time().as_micros()).unwrap_or(u64::MAX);
        self.cpu_us.fetch_add(time, Ordering::Relaxed);
    }

    /// Processes one line of assertion output. Returns a failure message if the assertion was violated.
    pub(crate) fn note_assertion(&self, line: &str) -> Option<String> {
        self.assertions.lock().expect("no panic while they are in use").note(line)
    }

    /// Returns true when a program has signalled `setup_complete`.
    pub(crate) fn is_set_up(&self) -> bool {
        self.assertions.lock().expect("no panic while they are in use").is_set_up
    }

    /// Adds the findings and statistics collected from the programs to the run result.
    pub(crate) fn complete(&self, mut outcome: RunResult) -> RunResult {
        let was_interrupted = self.preemption.get().is_some() || are_programs_interrupted();
        outcome.is_repeatable = self.real_time.is_none() && !was_interrupted;
        outcome.files_read = std::mem::take(&mut lock(&self.files_read));
        outcome.stored_values = lock(&self.stored_values).take();
        outcome.minor_events = std::mem::take(&mut lock(&self.minor_events));
        mask_payloads(&mut outcome.trace, &self.secrets);
        label_messages(&mut outcome.trace);
        self.thread_dumps.add_to(&mut outcome);
        outcome.has_breakpoints = self.has_breakpoints.load(Ordering::Relaxed);
        outcome.stops = self.progress().calls;
        outcome.calls_digest = self.calls_digest.load(Ordering::Relaxed);
        // Carry this thread's CPU time over to any later attempt at the run.
        let own_us = u64::try_from(outcome.cpu_time.as_micros()).expect("a time of this century");
        outcome.cpu_time += Duration::from_micros(self.cpu_us.fetch_add(own_us, Ordering::Relaxed));
        if let Some((node, Preemption { thread, stack })) = self.preemption.get() {
            let node = self.name(*node);
            let place = if stack.is_empty() { String::new() } else { format!(" in {}", stack.join(" < ")) };
            outcome.findings.add_notes([format!(
                "thread {thread} of {node} computed for seconds{place} while others waited, and was \
                 interrupted: the run may not be reproducible"
            )]);
        }
        self.assertions.lock().expect("no panic while they are in use").complete(&mut outcome);

        self.coverage_features.complete(&mut outcome);
        self.gaps.complete(&mut outcome);
        mask_result(&mut outcome, &self.secrets);
        outcome
    }
}

pub(crate) fn now_ms() -> u64 {
    u64::try_from(squall_engine::sim::elapsed().as_millis()).expect("simulated time fits")
}
