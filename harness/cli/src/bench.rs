//! `squall bench`: compares the speed of the simulators.

use std::ops::Range;
use std::path::PathBuf;

use clap::Args;
use squall_workloads::choice::WorkloadChoice;

use squall_engine::trial::Simulator;
use squall_pipeline::clocks::saturated;
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::programs::{Programs, tested_system};
use squall_soak::soak::{SimulatorSpeed, measure_simulators};

use super::console::table;
use super::exit::Exit;
use super::flags::{self, ExperimentFlags, OutputFlags};
use super::progress::ProgressMeter;

/// Run the same seeds in both simulators (the event loop and turmoil), and compare their speed
#[derive(Args, Debug)]
pub(super) struct BenchCommand {
    #[command(flatten)]
    experiment: ExperimentFlags,
    /// The range of seeds to run, from A up to but not including B
    #[arg(long, value_name = "A..B", value_parser = flags::seeds, default_value = "0..20")]
    seeds: Range<u64>,
    /// Benchmark the servers in this cluster file instead. Reports how many seeds run and how many faults take effect per minute of CPU
    /// time, with and without snapshots
    #[arg(long, value_name = "FILE", visible_alias = "programs")]
    servers: Option<PathBuf>,
    #[command(flatten)]
    output: OutputFlags,
}

/// One simulator's speed in the JSON output. Keys are serialized in field order.
#[derive(serde::Serialize)]
struct SpeedJson {
    simulator: Simulator,
    seeds: u64,
    cpu_ms: u64,
    seeds_per_cpu_minute: u64,
    messages_per_cpu_second: u64,
    completed_operations_per_seed_median: u64,
    simulated_ms: u64,
}

#[derive(serde::Serialize)]
struct BenchJson {
    schema: u32,
    mode: String,
    workload: String,
    speeds: Vec<SpeedJson>,
    event_loop_times_turmoil: f64,
}

impl BenchCommand {
    pub(super) fn execute(self, system: &TestedSystem) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let requested = self.experiment.requested();
        anyhow::ensure!(
            requested.simulator.is_none(),
            "`squall bench` always measures all simulators; remove --simulator"
        );
        if let Some(file) = &self.servers {
            let workload = requested.workload.as_deref().map(WorkloadChoice::parse);
            let servers = tested_system(Programs::Servers(file), workload.as_ref(), None, false)?;
            let experiment = servers.experiment(&flags::without_ignored(&servers, requested))?;
            return super::bench_servers::execute(&experiment, self.seeds, &self.output);
        }
        let experiment = system.experiment(&flags::without_ignored(system, requested))?;
        let mut progress = ProgressMeter::new(&console, "seeds", self.seeds.end - self.seeds.start);
        let speeds = measure_simulators(&experiment, self.seeds.clone(), &mut || {
            progress.step(|| "in each simulator".into());
        });
        progress.finish();
        let speeds = speeds?;
        let config = experiment.settings();
        let ratio = ratio(&speeds);
        console.heading(&format!(
            "{} {}, {} nodes, {} clients, {} ms, faults {}; on one thread, checks included",
            config.mode, config.workload, config.nodes, config.clients, config.duration_ms, config.nemesis
        ));
        console.say(speed_table(&speeds).trim_end());
        console.say(format!("the event loop is {ratio:.1} times as fast as turmoil"));
        if self.output.json {
            console.json(&BenchJson {
                schema: 1,
                mode: config.mode.to_string(),
                workload: config.workload.clone(),
                speeds: speeds.iter().map(speed_json).collect(),
                event_loop_times_turmoil: (ratio * 10.0).round() / 10.0,
            })?;
        }
        Ok(Exit::Valid)
    }
}

/// Returns the ratio of turmoil's CPU time to the event loop's.
fn ratio(speeds: &[SimulatorSpeed]) -> f64 {
    let seconds = |simulator: Simulator| {
        let found = speeds.iter().find(|speed| speed.simulator == simulator);
        found.map_or(0.0, |speed| speed.cpu.as_secs_f64())
    };
    let event_loop = seconds(Simulator::EventLoop);
    if event_loop > 0.0 { seconds(Simulator::Turmoil) / event_loop } else { 0.0 }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "rates are only displayed")]
fn speed_json(speed: &SimulatorSpeed) -> SpeedJson {
    SpeedJson {
        simulator: speed.simulator,
        seeds: speed.seeds,
        cpu_ms: saturated(speed.cpu.as_millis()),
        seeds_per_cpu_minute: speed.per_cpu_minute(speed.seeds) as u64,
        messages_per_cpu_second: (speed.per_cpu_minute(speed.messages) / 60.0) as u64,
        completed_operations_per_seed_median: speed.completed.percentiles().p50,
        simulated_ms: saturated(speed.simulated.as_millis()),
    }
}

fn speed_table(speeds: &[SimulatorSpeed]) -> String {
    let header = [
        "simulator",
        "seeds",
        "CPU s",
        "seeds per CPU min",
        "messages per CPU s",
        "operations ok (median)",
        "simulated s per CPU s",
    ];
    let row = |speed: &SimulatorSpeed| {
        let seconds = speed.cpu.as_secs_f64();
        vec![
            speed.simulator.name().to_owned(),
            speed.seeds.to_string(),
            format!("{seconds:.2}"),
            format!("{:.0}", speed.per_cpu_minute(speed.seeds)),
            format!("{:.0}", speed.per_cpu_minute(speed.messages) / 60.0),
            speed.completed.percentiles().p50.to_string(),
            format!("{:.0}", speed.simulated.as_secs_f64() / seconds.max(1e-9)),
        ]
    };
    table(&header, &mut speeds.iter().map(row))
}
