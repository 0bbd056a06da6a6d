//! What the programs of one run share: the time of the world, if they need it, and what the outcome says about them.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use squall_conductor::take_processor_time;
use squall_engine::trial::{CallRecord, DebuggerStop, RunContext, RunResult};

use crate::running::assertions::Assertions;

use crate::running::gaps::Gaps;
use crate::running::real_time::RealTime;
use crate::running::sealed_machines::SealedMachines;
use crate::running::sights::Sights;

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
    was_interrupted: AtomicBool,
    processor_us: AtomicU64,
    calls_digest: AtomicU64,
    assertions: Mutex<Assertions>,
}

impl ProgramRun {
    pub(crate) fn new(is_in_real_time: bool, context: &RunContext) -> Arc<Self> {
        Arc::new(Self {
            real_time: is_in_real_time.then(RealTime::new),
            gaps: Gaps::default(),
            machines: SealedMachines::default(),
            calls: context.calls.clone(),
            debugger: context.debugger.clone(),
            sights: Sights::default(),
            was_interrupted: AtomicBool::new(false),
            processor_us: AtomicU64::new(0),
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

    /// Notes the end of a program. `was_interrupted` is true if the conductor has interrupted it while it computed.
    pub(crate) fn note_end(&self, was_interrupted: bool, calls_digest: u64) {
        self.calls_digest.fetch_add(calls_digest, Ordering::Relaxed);
        self.was_interrupted.fetch_or(was_interrupted, Ordering::Relaxed);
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
        let was_interrupted = self.was_interrupted.load(Ordering::Relaxed);
        outcome.is_repeatable = self.real_time.is_none() && !was_interrupted;
        outcome.calls_digest = self.calls_digest.load(Ordering::Relaxed);
        outcome.processor_time += Duration::from_micros(self.processor_us.load(Ordering::Relaxed));
        if was_interrupted {
            let text = "a program computed for seconds while others waited, and was interrupted: the run may not repeat";
            outcome.findings.add_remarks([text.into()]);
        }
        self.assertions.lock().expect("no panic while they are in use").complete(&mut outcome);

        self.sights.complete(&mut outcome);
        self.gaps.complete(&mut outcome);
        outcome
    }
}
