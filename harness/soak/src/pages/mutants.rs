//! Renders the mutation testing page: a table of all planted bug searches, with their shrunk plans.

use askama::Template;
use squall_checker::Verdict;
use squall_report::{STYLE, hash, pluralize};

use crate::mutants::{HuntResult, MutantResults, cost_per_find};
use crate::pages::SOAK_STYLE;

#[derive(Template)]
#[template(path = "mutants.html", config = "src/pages/askama.toml")]
struct MutantsPage<'a> {
    style: &'a str,
    style_hash: &'a str,
    verdict: Verdict,
    headline: String,
    control: String,
    failures: &'a [String],
    shrinking: bool,
    rows: Vec<BugRow>,
}

/// A table row for one planted bug search.
struct BugRow {
    bug: &'static str,
    summary: &'static str,
    cells: Vec<String>,
    found: bool,
    shrunk: String,
}

/// Returns the HTML page with the results of `squall mutants`.
pub fn mutants_page(results: &MutantResults) -> String {
    let style = [STYLE, SOAK_STYLE].concat();
    let found = results.bugs.iter().filter(|bug| bug.is_found()).count();
    let all = results.bugs.len();
    let control = &results.control;
    let hunts = || results.bugs.iter().flat_map(|bug| &bug.hunts);
    let page = MutantsPage {
        style: &style,
        style_hash: &hash(&style),
        verdict: if results.is_good() { Verdict::Valid } else { Verdict::Invalid },
        headline: format!("{found} of {all} planted bugs found"),
        control: format!("{} per configuration: {}", pluralize(control.seeds, "seed"), control.verdicts),
        failures: &control.failures,
        shrinking: hunts().any(|hunt| hunt.shrunk.is_some()),
        rows: hunts().map(row).collect(),
    };
    page.render().expect("a template writes to memory")
}

fn row(result: &HuntResult) -> BugRow {
    let [seeds, cpu_us] = cost_per_find(std::slice::from_ref(result));
    let by = result.find.as_ref().map_or_else(
        || format!("not found in {}", pluralize(result.seeds, "seed")),
        |find| format!("{} {}", find.cause.check, find.cause.name()),
    );
    BugRow {
        bug: result.hunt.bug,
        summary: result.hunt.built_in().map_or("", |(bug, _)| bug.summary()),
        cells: vec![
            result.hunt.mode.into(),
            result.hunt.workload.into(),
            result.hunt.scenario.map_or("all faults", |scenario| scenario.name).into(),
            result.simulator.name().into(),
            by,
            seeds.p50.to_string(),
            seeds.p95.to_string(),
            seconds(cpu_us.p50),
            seconds(cpu_us.p95),
        ],
        found: result.find.is_some(),
        shrunk: result.shrunk.map_or_else(String::new, |shrunk| {
            format!(
                "{}, {}, in {} s",
                pluralize(shrunk.size.operations, "operation"),
                pluralize(shrunk.size.faults, "fault"),
                seconds(shrunk.cpu_us)
            )
        }),
    }
}

fn seconds(us: u64) -> String {
    format!("{}.{:02}", us / 1_000_000, us / 10_000 % 100)
}
