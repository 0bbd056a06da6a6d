//! The `none` workload: there are no clients, and only the system's own invariants are checked.

use squall_checker::{Check, Spec};

use crate::client::{Client, OpError};
use crate::decide::Decide;
use crate::workload::{ClientScript, IssueContext, RunRules, ScriptSize, ScriptedStep, Workload};

/// The `none` workload, which is also its own specification: there are no operations.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct NoWorkload;

/// Creates the `none` workload, for systems that run without client requests, such as leader election or lease
/// services.
///
/// The system should declare `type Client = ();` and check its invariants in `probe` or `settled`.
pub fn none() -> NoWorkload {
    NoWorkload
}

impl Spec for NoWorkload {
    type Op = ();
    type Ret = ();
    type State = ();

    fn init(&self) {}

    fn step(&self, (): &(), (): &(), _: Option<&()>) -> Option<()> {
        Some(())
    }
}

impl Client<NoWorkload> for () {
    async fn invoke(&mut self, (): ()) -> Result<(), OpError> {
        Ok(())
    }
}

impl Workload for NoWorkload {
    type Spec = Self;
    type Step = ();
    type Memory = ();

    fn name(&self) -> &str {
        "none"
    }

    fn spec(&self) -> Self {
        Self
    }

    fn script(&self, shape: &ScriptSize, _: &Decide) -> Vec<ClientScript<()>> {
        (0..shape.clients).map(|_| ClientScript { steps: Vec::new() }).collect()
    }

    fn operation(&self, _: &ScriptedStep<()>, _: &IssueContext<'_, ()>) {}

    fn is_write(&self, _: &Self, (): &()) -> bool {
        false
    }

    fn ping(&self) {}

    fn recovery(&self, _now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<()> {
        Vec::new()
    }

    fn final_reads(&self, _issued: &[()]) -> Vec<()> {
        Vec::new()
    }

    fn checks(&self) -> Vec<Box<dyn Check<Self>>> {
        Vec::new()
    }

    fn run_rules(&self) -> RunRules {
        RunRules { has_no_ping: true, has_no_clients: true, ..RunRules::default() }
    }
}
