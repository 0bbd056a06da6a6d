//! The test's async function with its types erased, and the conversion of its errors and panics to findings.

use std::error::Error;
use std::fmt;
use std::future::{Future, poll_fn};
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, Location, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::Poll;

use squall_checker::{CheckKind, Spec, Violation, ViolationKind};

use super::Scenario;
use super::state::ScenarioState;
use crate::facts::{Finding, GapCause};
use crate::sim::{PanicRecorder, source_line};
use crate::system::NodeName;
use crate::trial::client_executor::ClientFuture;
use crate::trial::client_task::SharedState;
use crate::trial::hosted_system::HostedSystem;
use crate::trial::phase::RunPhase;
use crate::trial::settings::RunSettings;

/// The error that fails a scenario. The `?` operator creates it from any error or string, and records its line.
#[derive(Debug)]
pub struct ScenarioError {
    message: String,
    place: String,
    /// The setup error that a panic indicates, if any.
    mistake: Option<GapCause>,
}

impl<E: Into<Box<dyn Error>>> From<E> for ScenarioError {
    #[track_caller]
    fn from(error: E) -> Self {
        Self { message: error.into().to_string(), place: source_line(Location::caller()), mistake: None }
    }
}

/// How often a scenario may be woken within one simulated millisecond.
const WAKEUPS_MAX: u32 = 100_000;

type ScenarioFuture = Pin<Box<dyn Future<Output = Result<(), ScenarioError>>>>;

/// A scenario, which every run of its trial calls once.
#[derive(Clone)]
pub struct ScenarioFunction {
    call: Arc<dyn Fn(Rc<ScenarioState>) -> ScenarioFuture + Send + Sync>,
    /// The system's own names for its nodes. A run of processes knows them only by number.
    nodes: Vec<String>,
    has_started: Arc<AtomicBool>,
    /// Counts the starts and ends of polls, so it is odd while the scenario's own code runs.
    pub(super) polls: Arc<AtomicU64>,
}

impl ScenarioFunction {
    pub fn new<S: Spec + 'static>(
        nodes: Vec<String>,
        function: impl AsyncFn(Scenario<S>) -> Result<(), ScenarioError> + Send + Sync + 'static,
    ) -> Self {
        let function = Arc::new(function);
        let call = move |state| -> ScenarioFuture {
            let function = Arc::clone(&function);
            Box::pin(async move { function(Scenario { state, spec: PhantomData }).await })
        };
        Self { call: Arc::new(call), nodes, has_started: Arc::default(), polls: Arc::default() }
    }

    /// Returns a copy that counts its polls separately.
    pub(super) fn for_one_run(&self) -> Self {
        Self { polls: Arc::default(), ..self.clone() }
    }

    /// Returns true if a run has started this scenario. A custom `SystemUnderTest` never does.
    pub fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Relaxed)
    }

    /// Returns the state for one run, and the task that executes the scenario in its chaos phase.
    pub(crate) fn start(
        &self,
        system: Rc<dyn HostedSystem>,
        shared: SharedState,
        clients: usize,
        config: &RunSettings,
    ) -> (Rc<ScenarioState>, ClientFuture) {
        self.has_started.store(true, Ordering::Relaxed);
        let nodes = self.nodes.iter().map(|name| NodeName::new(name)).collect();
        let state = Rc::new(ScenarioState::new(nodes, system, shared, clients, config));
        (Rc::clone(&state), Box::pin(execute((self.call)(Rc::clone(&state)), state, Arc::clone(&self.polls))))
    }
}

async fn execute(mut scenario: ScenarioFuture, state: Rc<ScenarioState>, polls: Arc<AtomicU64>) {
    state.shared.phase.reached(RunPhase::Chaos).await;
    let (mut instant, mut wakeups) = (state.now(), 0);
    let result = poll_fn(|context| {
        wakeups = if std::mem::replace(&mut instant, state.now()) == instant { wakeups + 1 } else { 0 };
        if wakeups > WAKEUPS_MAX {
            let words = format!(
                "the scenario loops without letting simulated time advance.{} Make its loops sleep",
                state.last_action()
            );
            state.fail(Finding::Gap { cause: GapCause::Stall, words });
            return Poll::Ready(Ok(()));
        }
        polls.fetch_add(1, Ordering::Relaxed);
        let polled = catch_unwind(AssertUnwindSafe(|| scenario.as_mut().poll(context)));
        polls.fetch_add(1, Ordering::Relaxed);
        polled.unwrap_or_else(|_| Poll::Ready(Err(caught_panic())))
    });
    if let Err(ScenarioError { message, place, mistake }) = result.await {
        let message = format!("the scenario failed at {} ms, in {place}: {message}", state.now().as_millis());
        state.fail(match mistake {
            Some(cause) => Finding::Gap { cause, words: format!("setup error: {message}") },
            None => Violation::of(CheckKind::Scenario, ViolationKind::Assertion, message).into(),
        });
    }
    state.has_returned.set(true);
}

/// Removes the scenario's panic from the recorded panics, and returns it as an error.
fn caught_panic() -> ScenarioError {
    let panic = PanicRecorder::take_from_scenario();
    let place = panic.place.unwrap_or_else(|| "an unknown place".into());
    ScenarioError { message: panic.text, place, mistake: panic.mistake }
}

// `Trial` has been released as unwind safe, and a run shares no state with other runs.
impl std::panic::RefUnwindSafe for ScenarioFunction {}

impl fmt::Debug for ScenarioFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScenarioFunction").finish_non_exhaustive()
    }
}
