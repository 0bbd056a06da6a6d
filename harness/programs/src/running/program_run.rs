//! State shared by all programs in a run: the real-time clock, if used, and the data collected for the run result.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use squall_engine::trial::{CallRecord, DebuggerStop, RunContext, RunResult, Undoing};
use squall_tracer::{
    ContainerFiles, Cutoff, LaunchError, Preemption, Spared, THREADS_MAX, WaitingLoop, take_processor_time,
};

use crate::running::assertions::Assertions;
use crate::snapshots::session::Session;
use crate::snapshots::taped_program::TapedProgram;

use crate::running::gaps::Gaps;
use crate::running::real_time::RealTime;
use crate::running::sealed_machines::SealedMachines;
use crate::running::sights::Sights;
use crate::running::standing::{Standing, lock};

/// The maximum number of spin loops for which a run is restarted.
const LOOPS_MAX: usize = 8;

/// Sandbox directories that never expose host files.
const OWN_DIRECTORIES: [&str; 4] = ["/squall", "/proc", "/sys", "/dev"];

/// The state that all programs of a run share.
#[derive(Debug)]
pub(crate) struct ProgramRun {
    /// The real-time clock, or `None` if the programs run in simulated time.
    pub(crate) real_time: Option<RealTime>,
    pub(crate) gaps: Gaps,
    pub(crate) machines: SealedMachines,
    pub(crate) calls: Option<CallRecord>,
    pub(crate) debugger: Option<DebuggerStop>,
    pub(crate) sights: Sights,
    /// The spin loops detected in earlier attempts at this run.
    pub(crate) loops: Vec<WaitingLoop>,
    /// The suspected cause that this counterfactual run removes, if any.
    pub(crate) undone: OnceLock<Undoing>,
    /// The run's snapshot session, if snapshots are enabled.
    pub(crate) session: Option<Arc<Mutex<Session>>>,
    standing: Arc<Mutex<Standing>>,
    /// Why the run was aborted for a reason other than a program failure, if it was.
    cutoff: OnceLock<Cutoff>,
    /// The first preemption of a long-running computation, and the node where it occurred.
    preemption: OnceLock<(u64, Preemption)>,
    pub(crate) files_read: Mutex<BTreeSet<PathBuf>>,
    processor_us: AtomicU64,
    calls_digest: AtomicU64,
    assertions: Mutex<Assertions>,
}

impl ProgramRun {
    /// Executes a run by calling `attempt`. If a thread was stopped at a nondeterministic point in a spin loop, retries
    /// the run with that thread pausing at a fixed point.
    pub(crate) fn make<T>(
        is_in_real_time: bool,
        context: &RunContext,
        attempt: impl Fn(&Arc<Self>) -> T,
    ) -> T {
        Self::make_with(None, is_in_real_time, context, attempt)
    }

    /// Like `make`, but uses snapshots. Also retries if the run diverges from the run that took the snapshots.
    pub(crate) fn make_with<T>(
        session: Option<&Arc<Mutex<Session>>>,
        is_in_real_time: bool,
        context: &RunContext,
        attempt: impl Fn(&Arc<Self>) -> T,
    ) -> T {
        let (mut loops, mut processor_us) = (Vec::new(), 0);
        loop {
            let run = Self::new(session.cloned(), is_in_real_time, context, loops.clone(), processor_us);
            let result = attempt(&run);
            match run.cutoff.get() {
                Some(Cutoff::Loop(found)) if loops.len() < LOOPS_MAX => {
                    loops.push(found.clone());
                    session.iter().for_each(|session| lock(session).begin_anew());
                }
                _ if session.is_some_and(|session| lock(session).has_derailed()) => {}
                _ => return result,
            }
            processor_us = run.processor_us.load(Ordering::Relaxed);
            context.calls.iter().for_each(|calls| drop(calls.take()));
        }
    }

    fn new(
        session: Option<Arc<Mutex<Session>>>,
        is_in_real_time: bool,
        context: &RunContext,
        loops: Vec<WaitingLoop>,
        processor_us: u64,
    ) -> Arc<Self> {
        Arc::new(Self {
            real_time: is_in_real_time.then(RealTime::new),
            gaps: Gaps::default(),
            machines: SealedMachines::default(),
            calls: context.calls.clone(),
            debugger: context.debugger.clone(),
            sights: Sights::default(),
            loops,
            session,
            undone: OnceLock::new(),
            standing: Standing::begin(),
            cutoff: OnceLock::new(),
            preemption: OnceLock::new(),
            files_read: Mutex::default(),
            processor_us: processor_us.into(),
            calls_digest: AtomicU64::new(0),
            assertions: Mutex::default(),
        })
    }

    /// Begins a node's time slice at `now`. In real-time mode, sleeps until then.
    pub(crate) fn begin_turn(&self, node: u64, now: Duration) {
        if let Some(time) = &self.real_time {
            time.begin_turn(node, now);
        }
    }

    /// Returns true if this counterfactual run suppresses stalls that would start on `node` now.
    pub(crate) fn skips_stalls(&self, node: u64) -> bool {
        let skips =
            |undone: &Undoing| undone.skips_stalls(usize::try_from(node - 1).expect("few nodes"), now_ms());
        self.undone.get().is_some_and(skips)
    }

    /// Returns the disk changes that this counterfactual run preserves if power is lost now.
    pub(crate) fn spared(&self) -> Option<Spared> {
        self.undone.get()?.spared(now_ms()).cloned()
    }

    pub(crate) fn standing(&self) -> MutexGuard<'_, Standing> {
        lock(&self.standing)
    }

    /// Records that a program was killed through no fault of its own. The run then ends without a verdict.
    pub(crate) fn note_cutoff(&self, node: u64, cutoff: &Cutoff) {
        if self.cutoff.set(cutoff.clone()).is_err() {
            return;
        }
        let node = self.name(node);
        self.gaps.note(match cutoff {
            Cutoff::Disk => format!(
                "the files of {node} have reached the limit that protects the host; raise `disk_mib` in [limits]"
            ),
            Cutoff::Output => format!(
                "a program of {node} has reached its output limit; make it log less, or raise \
                 `output_mib` in [limits]"
            ),
            Cutoff::Threads => format!(
                "a program of {node} has {THREADS_MAX} threads and processes, which is the limit; let it start fewer"
            ),
            Cutoff::Interrupt => format!("a signal has ended the run: {}", self.standing()),
            Cutoff::Loop(_) => format!(
                "threads wait in more than {LOOPS_MAX} different loops without a system call, the last on {node}; use --real-time"
            ),
        });
    }

    /// Returns the name of the node with this number.
    pub(crate) fn name(&self, node: u64) -> String {
        self.standing().names.of(node)
    }

    /// Records that a program was killed because it used a feature that is not simulated.
    pub(crate) fn note_unsupported(&self, node: u64, what: &str) {
        let node = self.name(node);
        self.gaps.note(format!(
            "a program of {node} uses {what}, which Squall does not simulate; turn that off in the program, or use --real-time"
        ));
    }

    /// Records a launch failure as a simulation gap if the host is at fault. Returns the error message.
    pub(crate) fn note_launch(&self, node: u64, error: &LaunchError) -> String {
        if matches!(error, LaunchError::Untraceable(_)) {
            let node = self.name(node);
            self.gaps.note(format!("{node} did not start: {error}; see `squall doctor`"));
        }
        error.to_string()
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.cutoff.get().is_some()
    }

    /// Collects a program's syscall digest, preemption and list of files read, just before it is stopped.
    pub(crate) fn note_program(&self, node: u64, program: &TapedProgram, container: Option<&ContainerFiles>) {
        let (digest, preemption, files_read) = program.ask((), |program| {
            (program.digest(), program.preemption().cloned(), program.files_read().to_vec())
        });
        self.calls_digest.fetch_add(digest, Ordering::Relaxed);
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
        let time = u64::try_from(take_processor_time().as_micros()).unwrap_or(u64::MAX);
        self.processor_us.fetch_add(time, Ordering::Relaxed);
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
        let was_interrupted =
            self.preemption.get().is_some() || self.cutoff.get() == Some(&Cutoff::Interrupt);
        outcome.is_repeatable = self.real_time.is_none() && !was_interrupted;
        outcome.files_read = std::mem::take(&mut lock(&self.files_read));
        outcome.stops = self.standing().calls;
        outcome.calls_digest = self.calls_digest.load(Ordering::Relaxed);
        // Carry this thread's CPU time over to any later attempt at the run.
        let own_us = u64::try_from(outcome.processor_time.as_micros()).expect("a time of this century");
        outcome.processor_time +=
            Duration::from_micros(self.processor_us.fetch_add(own_us, Ordering::Relaxed));
        if let Some((node, Preemption { thread, stack })) = self.preemption.get() {
            let node = self.name(*node);
            let place = if stack.is_empty() { String::new() } else { format!(" in {}", stack.join(" < ")) };
            outcome.findings.add_remarks([format!(
                "thread {thread} of {node} computed for seconds{place} while others waited, and was \
                 interrupted: the run may not be reproducible"
            )]);
        }
        self.assertions.lock().expect("no panic while they are in use").complete(&mut outcome);

        self.sights.complete(&mut outcome);
        self.gaps.complete(&mut outcome);
        outcome
    }
}

fn now_ms() -> u64 {
    u64::try_from(squall_engine::sim::elapsed().as_millis()).expect("simulated time fits")
}
