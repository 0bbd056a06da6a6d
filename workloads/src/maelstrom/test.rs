//! A Maelstrom workload with its settings, written on the command line as `broadcast:revision=2,rate=100`.
//!
//! The plan stores the settings, so a run can be replayed and shrunk without its original flags.
//! Any setting other than the revision enables Maelstrom's own request rate, wait
//! times and strictness.

use std::str::FromStr;
use std::sync::Arc;

use serde_json::{Value as Json, json};
use squall_checker::Check;

use super::pace::{PARTS_MAX, Pace};
use super::{
    MaelstromOp, MaelstromSpec, MaelstromStep, MaelstromWorkload, Observations, PARTS, checks, kafka,
};
use crate::choice::{WorkloadChoice, WorkloadSettings};
use crate::decide::Decide;
use crate::script::generate_scripts;
use crate::workload::{ClientScript, Encoded, IssueContext, RunRules, ScriptSize, ScriptedStep, Workload};

/// The current revision of the request format.
const REVISION: u32 = 2;
/// How long to wait for updates to reach all nodes before the final reads, in simulated milliseconds.
const CONVERGENCE_MS: u64 = 10_000;
/// Extra time allowed for `init` and `topology`, and for the final polls (which may return only one record each), in
/// simulated milliseconds.
const START_EXTRA_MS: u64 = 15_000;
const FINAL_POLLS_EXTRA_MS: u64 = 280_000;
/// The name of an internal operation that succeeds once all nodes are initialized. It is never sent to a node.
pub const READY: &str = "ready";
/// The argument that marks a final read.
pub(super) const FINAL: &str = "final";

/// A Maelstrom workload with its settings, which issues the same requests as Maelstrom.
#[derive(Clone, Debug)]
pub struct MaelstromTest {
    name: Arc<str>,
    settings: Arc<WorkloadSettings>,
    workload: MaelstromWorkload,
    pace: Option<Arc<Pace>>,
}

impl MaelstromTest {
    /// Creates a test for `workload` with default settings.
    pub fn new(workload: MaelstromWorkload) -> Self {
        let name = format!("{}:revision={REVISION}", workload.name()).into();
        let settings = WorkloadSettings { revision: Some(REVISION), ..WorkloadSettings::default() }.into();
        Self { name, settings, workload, pace: None }
    }

    /// Changes one setting, and switches the test to Maelstrom's request rate and timing.
    ///
    /// # Errors
    ///
    /// Returns a message that describes the expected value.
    pub fn with(mut self, setting: &str, value: &str) -> Result<Self, String> {
        let mut pace = self.pace().cloned().unwrap_or_default();
        pace.set(setting, value)?;
        let name = format!("{},{setting}={value}", self.name).into();
        Arc::make_mut(&mut self.settings).options.push((setting.into(), value.into()));
        Ok(Self { name, pace: Some(pace.into()), ..self })
    }

    /// Creates the test that a plan's workload selection describes.
    ///
    /// # Errors
    ///
    /// Returns an error if the workload name or a setting is invalid.
    pub fn from_choice(choice: &WorkloadChoice) -> Result<Self, String> {
        let WorkloadChoice { name, settings } = choice;
        let workload =
            MaelstromWorkload::parse(name).ok_or_else(|| format!("Maelstrom has no workload {name:?}"))?;
        if settings.is_empty() {
            return Ok(Self::new(workload));
        }
        if settings.revision != Some(REVISION) {
            return Err(format!(
                "the settings of the workload \"{choice}\" do not begin with revision={REVISION}"
            ));
        }
        settings.options.iter().try_fold(Self::new(workload), |test, (name, value)| {
            test.with(name, value)
                .map_err(|error| format!("invalid workload setting \"{name}={value}\": {error}"))
        })
    }

    /// Returns the workload without its settings.
    pub fn workload(&self) -> MaelstromWorkload {
        self.workload
    }

    /// Returns the Maelstrom command-line settings, if the test was configured with any.
    pub fn pace(&self) -> Option<&Pace> {
        self.pace.as_deref()
    }

    /// Returns true if the test uses Kafka consumers whose requests span several keys.
    pub(super) fn has_consumers(&self) -> bool {
        self.workload == MaelstromWorkload::Kafka
    }

    /// Returns the maximum number of micro-operations in a transaction.
    fn parts(&self) -> i64 {
        if self.pace.is_some() { PARTS_MAX.into() } else { PARTS }
    }
}

impl FromStr for MaelstromTest {
    type Err = String;

    /// Parses the name of a test with its settings.
    fn from_str(text: &str) -> Result<Self, String> {
        Self::from_choice(&WorkloadChoice::parse(text))
    }
}

impl Workload for MaelstromTest {
    type Spec = MaelstromSpec;
    type Step = MaelstromStep;
    type Memory = Observations;

    fn name(&self) -> &str {
        &self.name
    }

    fn choice(&self) -> WorkloadChoice {
        WorkloadChoice { name: self.workload.name().into(), settings: (*self.settings).clone() }
    }

    fn keys(&self) -> u32 {
        self.workload.keys()
    }

    fn spec(&self) -> MaelstromSpec {
        MaelstromSpec
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<MaelstromStep>> {
        match self.pace() {
            Some(pace) => {
                let steps = shape.clients * shape.steps_per_client;
                pace.scripts(self.workload, (shape.clients, u64::MAX), steps, decide)
            }
            None if self.has_consumers() => generate_scripts(shape, decide, kafka::draw),
            None => self.workload.script(shape, decide),
        }
    }

    fn check_step(&self, step: &MaelstromStep) -> Result<(), String> {
        if self.pace.is_some() { Ok(()) } else { self.workload.check_step(step) }
    }

    fn operation(
        &self,
        step: &ScriptedStep<MaelstromStep>,
        issuer: &IssueContext<'_, Observations>,
    ) -> MaelstromOp {
        let key = |slot: &u32| match self.pace {
            Some(_) => u64::from(*slot),
            None => self.workload.key_table().number(*slot, issuer.now_ms),
        };
        if let MaelstromStep::Poll { slot } | MaelstromStep::Commit { slot } | MaelstromStep::Assign { slot } =
            &step.step
            && self.has_consumers()
        {
            return kafka::operation(&step.step, key(slot), issuer.seen);
        }
        let mut op = self.workload.operation_on(step, issuer.seen, &key, self.parts());
        if op.function == "cas" && op.value[0].is_null() {
            // Maelstrom sends only numbers, so use 0, which no step writes.
            op.value[0] = json!(0);
        }
        op
    }

    fn remember(&self, seen: &mut Observations, op: &MaelstromOp, ret: Option<&Json>) {
        match ret {
            Some(ret) if self.has_consumers() => kafka::remember(seen, op, ret),
            _ => self.workload.remember(seen, op, ret),
        }
    }

    fn is_read(&self, step: &MaelstromStep) -> bool {
        matches!(step, MaelstromStep::Read { .. })
    }

    fn values_per_step(&self) -> Option<u32> {
        match self.workload {
            MaelstromWorkload::Echo
            | MaelstromWorkload::UniqueIds
            | MaelstromWorkload::GCounter
            | MaelstromWorkload::PnCounter => None,
            MaelstromWorkload::TxnRwRegister | MaelstromWorkload::TxnListAppend => {
                self.parts().try_into().ok()
            }
            _ => Some(1),
        }
    }

    fn is_write(&self, spec: &MaelstromSpec, op: &MaelstromOp) -> bool {
        op.function != READY && self.workload.is_write(spec, op)
    }

    fn ping(&self) -> MaelstromOp {
        if self.pace.is_some() { MaelstromOp::new(READY, None, Json::Null) } else { self.workload.ping() }
    }

    fn recovery(&self, now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<MaelstromOp> {
        match self.pace {
            Some(_) => Vec::new(),
            None if self.has_consumers() => vec![kafka::assign(self.workload.key_table().numbers(now_ms))],
            None => self.workload.recovery(now_ms, next_id),
        }
    }

    fn convergence_ms(&self) -> u64 {
        match self.workload.convergence_ms() {
            0 if !self.has_consumers() => 0,
            _ => CONVERGENCE_MS,
        }
    }

    fn needs_messages(&self) -> bool {
        self.workload.needs_messages()
    }

    fn final_reads(&self, issued: &[MaelstromOp]) -> Vec<MaelstromOp> {
        match self.pace {
            _ if self.has_consumers() => kafka::final_reads(issued),
            None => self.workload.final_reads(issued),
            Some(_) if self.workload.model().is_none() => vec![MaelstromOp::new("read", None, json!(FINAL))],
            Some(_) => Vec::new(),
        }
    }

    fn next_final_read(&self, op: &MaelstromOp, ret: &Json) -> Option<MaelstromOp> {
        kafka::next_poll(op, ret).filter(|_| self.has_consumers())
    }

    fn checks(&self) -> Vec<Box<dyn Check<MaelstromSpec>>> {
        checks::all(self)
    }

    fn encode(&self, op: &MaelstromOp, ret: Option<&Json>) -> Encoded {
        let encoded = self.workload.encode(op, ret);
        match ret {
            Some(offsets) if op.function == "assign" && self.has_consumers() => {
                Encoded { value: offsets.clone(), ..encoded }
            }
            _ => encoded,
        }
    }

    fn is_mismatch(&self, ret: &Json) -> bool {
        self.workload.is_mismatch(ret)
    }

    fn run_rules(&self) -> RunRules {
        let is_paced = self.pace.is_some();
        RunRules {
            keeps_server: is_paced,
            is_one_operation_enough: is_paced,
            start_extra_ms: if is_paced { START_EXTRA_MS } else { 0 },
            final_reads_extra_ms: if self.has_consumers() { FINAL_POLLS_EXTRA_MS } else { 0 },
            ..RunRules::default()
        }
    }
}
