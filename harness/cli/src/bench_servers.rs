//! `squall bench --servers`: measures seeds and faults per CPU minute, with and without snapshots.

use std::ops::Range;

use squall_pipeline::experiment::Experiment;
use squall_soak::soak::throughput::{RunTotals, Throughput, measure_throughput};

use super::console::table;
use super::exit::Exit;
use super::flags::OutputFlags;
use super::progress::ProgressMeter;

#[derive(serde::Serialize)]
struct ThroughputJson<'a> {
    schema: u32,
    #[serde(flatten)]
    throughput: &'a Throughput,
}

pub(super) fn execute(
    experiment: &Experiment,
    seeds: Range<u64>,
    output: &OutputFlags,
) -> anyhow::Result<Exit> {
    let console = output.console();
    let mut progress = ProgressMeter::new(&console, "seeds", seeds.end - seeds.start);
    let throughput =
        measure_throughput(experiment, seeds, &mut || progress.step(|| "with and without snapshots".into()));
    progress.finish();

    let Throughput { all, lean, resumed, differing, .. } = &throughput;
    let rows = [
        ("all, with snapshots", all.with_snapshots),
        ("all, without", all.without_snapshots),
        ("short, with snapshots", lean.with_snapshots),
        ("short, without", lean.without_snapshots),
    ];
    let header = ["runs", "seeds", "CPU s", "seeds per CPU min", "effective faults per CPU min"];
    console.say(table(&header, &mut rows.into_iter().filter(|(_, runs)| runs.seeds > 0).map(row)).trim_end());
    console.say(format!("{resumed} of {} seeds resumed a snapshot", all.with_snapshots.seeds));
    if output.json {
        console.json(&ThroughputJson { schema: 1, throughput: &throughput })?;
    }
    anyhow::ensure!(
        differing.is_empty(),
        "seeds {differing:?} produced two different runs; if `squall run --check-determinism --seed \
         SEED` finds no difference, set `snapshots_mib = 0` in [limits]"
    );
    console.say("each seed produced the same digest with and without snapshots");
    Ok(Exit::Valid)
}

fn row((name, RunTotals { seeds, effective_faults, cpu_us, .. }): (&str, RunTotals)) -> Vec<String> {
    let seconds = cpu_us.max(1) as f64 / 1e6;
    let per_minute = |count: u64| format!("{:.1}", count as f64 * 60.0 / seconds);
    vec![
        name.into(),
        seeds.to_string(),
        format!("{seconds:.1}"),
        per_minute(seeds),
        per_minute(effective_faults),
    ]
}
