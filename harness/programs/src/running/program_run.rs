//! What the programs of one run share: the time of the world, if they need it, and what the outcome says about them.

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

/// The most loops for which a run begins again.
const LOOPS_MAX: usize = 8;

/// The directories of a machine that never show files of the host.
const OWN_DIRECTORIES: [&str; 4] = ["/squall", "/proc", "/sys", "/dev"];

/// The state that all programs of a run share.
#[derive(Debug)]
pub(crate) struct ProgramRun {
    /// The time of the world; `None` if the programs have simulated time.
    pub(crate) real_time: Option<RealTime>,
    pub(crate) gaps: Gaps,
    pub(crate) machines: SealedMachines,
    pub(crate) calls: Option<CallRecord>,
    pub(crate) debugger: Option<DebuggerStop>,
    pub(crate) sights: Sights,
    /// The loops in which threads have waited in earlier attempts at this run.
    pub(crate) loops: Vec<WaitingLoop>,
    /// The thing that the plan undoes, if there is one.
    pub(crate) undone: OnceLock<Undoing>,
    /// The snapshots of the run, if it may have some.
    pub(crate) session: Option<Arc<Mutex<Session>>>,
    standing: Arc<Mutex<Standing>>,
    /// The reason why the run ends early, although its programs have done nothing wrong.
    cutoff: OnceLock<Cutoff>,
    /// The first computation that was interrupted, with its node.
    preemption: OnceLock<(u64, Preemption)>,
    pub(crate) files_read: Mutex<BTreeSet<PathBuf>>,
    processor_us: AtomicU64,
    calls_digest: AtomicU64,
    assertions: Mutex<Assertions>,
}

impl ProgramRun {
    /// Makes a run by calling `attempt`. If a thread has waited in a loop at a place that differs from run to run, the run begins
    /// again, and the thread then pauses at a fixed place.
    pub(crate) fn make<T>(
        is_in_real_time: bool,
        context: &RunContext,
        attempt: impl Fn(&Arc<Self>) -> T,
    ) -> T {
        Self::make_with(None, is_in_real_time, context, attempt)
    }

    /// Does the same with snapshots. The run also begins again if it has left the way of the one that has taken them.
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

    /// Begins a turn of a node at this time. In real time, this waits for it.
    pub(crate) fn begin_turn(&self, node: u64, now: Duration) {
        if let Some(time) = &self.real_time {
            time.begin_turn(node, now);
        }
    }

    /// Returns true if the plan undoes the stalls that the node with this number would begin now.
    pub(crate) fn skips_stalls(&self, node: u64) -> bool {
        let skips =
            |undone: &Undoing| undone.skips_stalls(usize::try_from(node - 1).expect("few nodes"), now_ms());
        self.undone.get().is_some_and(skips)
    }

    /// Returns the changes that the plan lets survive a power loss now.
    pub(crate) fn spared(&self) -> Option<Spared> {
        self.undone.get()?.spared(now_ms()).cloned()
    }

    pub(crate) fn standing(&self) -> MutexGuard<'_, Standing> {
        lock(&self.standing)
    }

    /// Notes that a program of a node was ended although it has done nothing wrong. The run then ends without a verdict.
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
                "a program of {node} has reached the limit of its output; let it log less, or raise `output_mib` in [limits]"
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

    /// Notes that a program of a node was ended because it uses something that is not simulated.
    pub(crate) fn note_unsupported(&self, node: u64, what: &str) {
        let node = self.name(node);
        self.gaps.note(format!(
            "a program of {node} uses {what}, which Squall does not simulate; turn that off in the program, or use --real-time"
        ));
    }

    /// Notes that a program of a node did not start, if the host is to blame. Returns the text of the error.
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

    /// Notes what a program of a node has shown, just before it ends.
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

    /// Counts the CPU time of the programs that have ended.
    pub(crate) fn note_end(&self) {
        let time = u64::try_from(take_processor_time().as_micros()).unwrap_or(u64::MAX);
        self.processor_us.fetch_add(time, Ordering::Relaxed);
    }

    /// Notes a line about an assertion in a program. Returns a sentence if the assertion is broken.
    pub(crate) fn note_assertion(&self, line: &str) -> Option<String> {
        self.assertions.lock().expect("no panic while they are in use").note(line)
    }

    /// Returns true when a program has signalled `setup_complete`.
    pub(crate) fn is_set_up(&self) -> bool {
        self.assertions.lock().expect("no panic while they are in use").is_set_up
    }

    /// Adds to the outcome of the run what the programs have shown.
    pub(crate) fn complete(&self, mut outcome: RunResult) -> RunResult {
        let was_interrupted =
            self.preemption.get().is_some() || self.cutoff.get() == Some(&Cutoff::Interrupt);
        outcome.is_repeatable = self.real_time.is_none() && !was_interrupted;
        outcome.files_read = std::mem::take(&mut lock(&self.files_read));
        outcome.stops = self.standing().calls;
        outcome.calls_digest = self.calls_digest.load(Ordering::Relaxed);
        // A further attempt at the run also counts the time of this one's thread.
        let own_us = u64::try_from(outcome.processor_time.as_micros()).expect("a time of this century");
        outcome.processor_time +=
            Duration::from_micros(self.processor_us.fetch_add(own_us, Ordering::Relaxed));
        if let Some((node, Preemption { thread, stack })) = self.preemption.get() {
            let node = self.name(*node);
            let place = if stack.is_empty() { String::new() } else { format!(" in {}", stack.join(" < ")) };
            outcome.findings.add_remarks([format!(
                "thread {thread} of {node} computed for seconds{place} while others waited, and was interrupted: the run may not repeat"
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
