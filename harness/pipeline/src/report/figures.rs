//! Renders static plots of the Maelstrom grading metrics, and of how often alternative continuations of a failing
//! server run also fail.

use askama::Template;

use crate::figures::Figures;
use squall_checker::SharedSort;
use squall_engine::trial::Actor;
use squall_engine::trial::BranchResults;
use squall_engine::trial::RunResult;

/// The size of the plot area, in SVG user units.
const WIDTH: u64 = 900;
const HEIGHT: u64 = 120;
/// The maximum number of bars in a time series plot, and in the message plot.
const TIMES_MAX: u64 = 60;
const KINDS_MAX: usize = 6;
/// The side length of the square marker for a set element.
const DOT: u64 = 3;

#[derive(Template)]
#[template(path = "figures.html", config = "src/report/askama.toml")]
struct FiguresSection {
    title: &'static str,
    plots: Vec<Plot>,
}

/// A plot made of rectangles, with its axis labels.
struct Plot {
    title: String,
    /// The value at the top of the vertical axis.
    top: String,
    /// The left edge, the top edge, the width and the height of each rectangle.
    marks: Vec<[u64; 4]>,
    /// The x-axis labels, each with the position of its center.
    labels: Vec<(u64, String)>,
}

/// Renders the report section with a run's grading metrics.
pub(super) fn section(figures: &Figures, outcome: &RunResult) -> String {
    let plots = [
        messages(figures, outcome),
        stable_latencies(figures, outcome),
        Some(availability(figures, outcome)),
    ];
    rendered("Grading metrics", plots.into_iter().flatten().collect())
}

/// Renders the section that shows when a failure became inevitable. Returns `None` if no alternative continuations were
/// tried.
pub(super) fn futures_section(outcome: &RunResult) -> Option<String> {
    let width = WIDTH.checked_div(outcome.futures.len() as u64)?;
    // Checkpoints may be only a millisecond apart, so space them evenly.
    let bar = |(nth, checkpoint): (u64, &BranchResults)| {
        let (from_ms, runs, failing) =
            (crate::explanation::shown_ms(checkpoint), checkpoint.runs, checkpoint.failing);
        let height = scaled(failing.into(), runs.into(), HEIGHT).clamp(1, HEIGHT);
        (
            [nth * width, HEIGHT - height, width, height],
            (nth * width + width / 2, format!("{from_ms} ms: {failing} of {runs}")),
        )
    };
    let (marks, labels) = (0..).zip(&outcome.futures).map(bar).unzip();
    let title =
        "Runs that still fail when resumed from a checkpoint with new timing and no further faults".into();
    Some(rendered("The point of no return", vec![Plot { title, top: "100 %".into(), marks, labels }]))
}

fn rendered(title: &'static str, plots: Vec<Plot>) -> String {
    FiguresSection { title, plots }.render().expect("a template writes to memory")
}

/// Scales the fraction `part / whole` to the length `all`.
fn scaled(part: u64, whole: u64, all: u64) -> u64 {
    part * all / whole.max(1)
}

fn time_labels(outcome: &RunResult) -> Vec<(u64, String)> {
    let label = |quarter| {
        (WIDTH * quarter / 4, format!("{:.1} s", (outcome.simulated_us * quarter / 4) as f64 / 1e6))
    };
    (0..=4).map(label).collect()
}

fn messages(figures: &Figures, outcome: &RunResult) -> Option<Plot> {
    let mut kinds: Vec<_> = Figures::messages_of_servers(outcome).collect();
    kinds.sort_shared_by_key(|(_, sent)| std::cmp::Reverse(*sent));
    kinds.truncate(KINDS_MAX);
    let (most, width) = (kinds.first()?.1, WIDTH / KINDS_MAX as u64);
    let per_operation = |sent: u64| format!("{:.2}", sent as f64 / figures.operations as f64);
    let bar = |(nth, (kind, sent)): (u64, (&str, u64))| {
        let height = scaled(sent, most, HEIGHT);
        let label = (nth * width + width / 2, format!("{kind:.14} {}", per_operation(sent)));
        ([nth * width + width / 4, HEIGHT - height, width / 2, height], label)
    };
    let (marks, labels) = (0..).zip(kinds).map(bar).unzip();
    let title = format!(
        "Messages between servers: {:.2} per operation; the most frequent kinds",
        figures.messages_per_operation
    );
    Some(Plot { title, top: per_operation(most), marks, labels })
}

fn stable_latencies(figures: &Figures, outcome: &RunResult) -> Option<Plot> {
    let latency = figures.stable_latency_ms?;
    let dot = |(known_us, latency_ms): &(u64, u64)| {
        let top = HEIGHT - DOT - scaled(*latency_ms, latency.max, HEIGHT - DOT);
        [scaled(*known_us, outcome.simulated_us, WIDTH), top, DOT, DOT]
    };
    let mut marks: Vec<_> = figures.stable_latencies.iter().map(dot).collect();
    marks.sort_unstable();
    marks.dedup();
    let title =
        format!("Stable latency of each element: median {} ms, largest {} ms", latency.median, latency.max);
    Some(Plot { title, top: format!("{} ms", latency.max), marks, labels: time_labels(outcome) })
}

fn availability(figures: &Figures, outcome: &RunResult) -> Plot {
    let mut ended = vec![(0, 0); usize::try_from(TIMES_MAX).expect("few bars")];
    let completions = outcome
        .lines
        .iter()
        .filter(|line| line.kind != "invoke" && matches!(line.process, Actor::Process(_)));
    for line in completions {
        let nth = scaled(line.time / 1_000, outcome.simulated_us + 1, TIMES_MAX);
        let (ok, all) = &mut ended[usize::try_from(nth).expect("few bars")];
        (*ok, *all) = (*ok + u64::from(line.kind == "ok"), *all + 1);
    }
    let width = WIDTH / TIMES_MAX;
    let bar = |(nth, (ok, all))| {
        // A flat bar means that all operations in the interval failed. An interval without operations has no bar.
        let height = scaled(ok, all, HEIGHT).max(1);
        (all > 0).then_some([nth * width, HEIGHT - height, width - 1, height])
    };
    let title = format!("Availability: {} of the operations succeeded", figures.format_availability());
    Plot {
        title,
        top: "100 %".into(),
        marks: (0..).zip(ended).filter_map(bar).collect(),
        labels: time_labels(outcome),
    }
}
