//! Experiments for programs that speak the Maelstrom protocol. Each plan records its test and all test settings.

use std::sync::Arc;

use squall_programs::{MaelstromSystem, MaelstromTestSystem};
use squall_workloads::decide::Draw;
use squall_workloads::{Decide, MaelstromTest, MaelstromWorkload};

use crate::experiment::{Experiment, ExperimentError, Runner, TrialSubject};
use squall_engine::nemesis::PlannedFaultSpec;
use squall_engine::nemesis::{ClientSide, FAULTS_MAX, FaultSelection, PartitionFaultSpec, Target};
use squall_engine::systems;
use squall_engine::trial::{InvalidPlan, RunOptions, Simulator, limits};
use squall_engine::trial::{OpenSizes, RunContext, RunResult, RunSettings, RunSpec, SeedSettings};

/// Maelstrom's defaults: the node count, and the test duration and client timeout in milliseconds.
pub const NODES: u32 = 5;
pub const TIME_LIMIT_MS: u64 = 60_000;
const TIMEOUT_MS: u64 = 5_000;
/// The `lin-kv` client timeout: a minimum in milliseconds, and a multiple of the network latency.
const REGISTER_TIMEOUT_MS: u64 = 1_000;
const REGISTER_TIMEOUT_LATENCIES: u64 = 10;
/// The only fault that Maelstrom supports.
pub const PARTITION: &str = "partition";

/// Creates the experiment for a Maelstrom test. `system` builds the cluster, given the default node count.
pub(super) fn experiment(test: MaelstromTest, system: impl FnOnce(u32) -> MaelstromSystem) -> Experiment {
    let is_alone = test.workload() == MaelstromWorkload::Echo && test.pace().is_none();
    let nodes = if is_alone { 1 } else { NODES };
    let usual = super::config(systems::MAELSTROM.mode(), nodes, &test);
    let settings = match test.pace() {
        None => SeedSettings {
            config: usual,
            nemesis: FaultSelection::ALL,
            steps_per_client: None,
            swarm: true,
            open: OpenSizes::default(),
        },
        Some(pace) => {
            let of_registers = REGISTER_TIMEOUT_MS.max(REGISTER_TIMEOUT_LATENCIES * pace.latency.mean_ms());
            let config = RunSettings {
                nemesis: FaultSelection::NONE.to_string(),
                clients: nodes,
                duration_ms: TIME_LIMIT_MS,
                timeout_ms: if test.workload() == MaelstromWorkload::LinKv {
                    of_registers
                } else {
                    TIMEOUT_MS
                },
                // Maelstrom has no recovery deadline.
                recovery_ms: limits::WAIT_MS_MAX,
                // This is the client latency. The test defines the latency between nodes.
                latency_max_ms: 1,
                ..usual
            };
            SeedSettings {
                config,
                nemesis: FaultSelection::NONE,
                steps_per_client: None,
                swarm: false,
                open: OpenSizes::default(),
            }
        }
    };
    let subject = MaelstromSubject { system: Arc::new(system(nodes).for_tests()), test };
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    Experiment::of_runner(Arc::new(subject), settings, options)
}

/// A cluster of Maelstrom programs, and the test used to generate new plans.
#[derive(Debug)]
struct MaelstromSubject {
    system: Arc<MaelstromTestSystem>,
    test: MaelstromTest,
}

impl MaelstromSubject {
    /// Pairs the cluster with the test that `plan` specifies.
    fn of_plan(
        &self,
        plan: &RunSpec,
    ) -> Result<TrialSubject<MaelstromTestSystem, MaelstromTest>, InvalidPlan> {
        let workload =
            MaelstromTest::from_choice(&plan.config.workload_choice()).map_err(InvalidPlan::Contradiction)?;
        Ok(TrialSubject {
            system: Arc::clone(&self.system),
            workload,
            bugs: Vec::new(),
            rules: Default::default(),
        })
    }
}

impl Runner for MaelstromSubject {
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        let Some(pace) = self.test.pace() else {
            return crate::swarm::plan(settings, &self.test, seed).with_json_steps();
        };
        let (config, decide) = (&settings.config, Decide::new(seed));
        let has_partitions = config.nemesis == PARTITION;
        let nemesis = if has_partitions { FaultSelection::NONE } else { settings.nemesis.clone() };
        let without_steps = SeedSettings { nemesis, steps_per_client: Some(0), ..settings.clone() };
        let mut plan = RunSpec::generate(&without_steps, &self.test, seed);
        let steps =
            settings.steps_per_client.map_or(u64::MAX, |steps| u64::from(steps) * u64::from(config.clients));
        let steps = u32::try_from(steps.min(limits::OPERATIONS_MAX)).expect("bounded");
        plan.script =
            pace.scripts(self.test.workload(), (config.clients, config.duration_ms), steps, &decide);
        if has_partitions {
            plan.faults = partitions(config, pace.nemesis_interval_s, &decide);
        }
        plan.with_json_steps()
    }

    fn check(&self, plan: &RunSpec) -> Result<(), ExperimentError> {
        self.of_plan(plan)?.check(plan)
    }

    fn bugs(&self) -> &[String] {
        &[]
    }

    fn run(&self, plan: &RunSpec, context: &RunContext) -> RunResult {
        self.of_plan(plan).expect("plans are checked before they are run").run(plan, context)
    }
}

/// Generates partitions as Maelstrom does: each starts or heals within twice the interval after the previous change,
/// and does not affect clients. The first starts in the first half of the run, so every run has one.
#[expect(clippy::cast_possible_truncation, reason = "the interval is at most an hour")]
fn partitions(config: &RunSettings, interval_s: f64, decide: &Decide) -> Vec<PlannedFaultSpec> {
    let wait_ms_max = ((2_000.0 * interval_s) as u64).max(1);
    let mut draw = decide.at("maelstrom.partitions", &[]);
    let mut at_ms = draw.below(wait_ms_max.min(config.duration_ms.div_ceil(2)));
    let mut faults = Vec::new();
    for id in (1..).take(FAULTS_MAX) {
        if at_ms >= config.duration_ms {
            break;
        }
        let for_ms = draw.range(1..=wait_ms_max).min(config.duration_ms - at_ms);
        faults.push(PlannedFaultSpec {
            id,
            at_ms,
            for_ms,
            on: None,
            fault: partition(config.nodes, &mut draw).into(),
        });
        at_ms += for_ms + draw.range(1..=wait_ms_max);
    }
    faults
}

/// Picks one of Jepsen's partition types at random: a single node, a minority third, a half, or a majorities ring.
fn partition(nodes: u32, draw: &mut Draw) -> PartitionFaultSpec {
    /// With fewer nodes, a majorities ring would not cut any link.
    const RING_NODES_MIN: u32 = 4;
    let clients = ClientSide::ReachAll;
    let size = match draw.below(if nodes >= RING_NODES_MIN { 4 } else { 3 }) {
        0 => 1,
        1 => (nodes - 1) / 3,
        2 => nodes / 2,
        _ => return PartitionFaultSpec::Ring { clients },
    };
    let mut left: Vec<Target> = (0..nodes).map(Target::Server).collect();
    draw.shuffle(&mut left);
    left.truncate(size.max(1) as usize);
    left.sort_unstable();
    PartitionFaultSpec::Split { left, right: Vec::new(), clients }
}
