//! The JSON output of `squall mutants`. Keys are serialized in field order.

use serde::Serialize;
use squall_checker::Verdict;
use squall_report::PlanSize;
use squall_soak::mutants::{BugResult, HuntResult, MutantResults, cost_per_find};

#[derive(Serialize)]
pub(super) struct MutantsJson<'a> {
    schema: u32,
    control: ControlJson,
    bugs: Vec<BugResultJson<'a>>,
}

#[derive(Serialize)]
struct ControlJson {
    verdict: Verdict,
    seeds: u64,
}

#[derive(Serialize)]
struct BugResultJson<'a> {
    name: &'a str,
    found: bool,
    check: Option<&'a str>,
    seeds_median: u64,
    seeds_p95: u64,
    scenario: Option<&'a str>,
    cpu_ms_median: u64,
    cpu_ms_p95: u64,
    hunts: Vec<BugSearchJson<'a>>,
}

#[derive(Serialize)]
struct BugSearchJson<'a> {
    mode: &'a str,
    workload: &'a str,
    simulator: &'a str,
    found: bool,
    finds: usize,
    seeds: u64,
    seeds_median: u64,
    seeds_p95: u64,
    cpu_ms_median: u64,
    cpu_ms_p95: u64,
    shrunk: Option<ShrunkFindJson>,
}

#[derive(Serialize)]
struct ShrunkFindJson {
    #[serde(flatten)]
    size: PlanSize,
    runs: u64,
    cpu_ms: u64,
    minimal: bool,
    holds_under_turmoil: bool,
}

impl<'a> MutantsJson<'a> {
    pub(super) fn new(results: &'a MutantResults) -> Self {
        Self {
            schema: 1,
            control: ControlJson { verdict: results.control.verdict(), seeds: results.control.seeds },
            bugs: results.bugs.iter().map(bug_json).collect(),
        }
    }
}

fn bug_json(bug: &BugResult) -> BugResultJson<'_> {
    let [seeds, cpu_us] = cost_per_find(&bug.hunts);
    let find = bug.hunts.iter().find_map(|hunt| hunt.find.as_ref());
    BugResultJson {
        name: bug.bug,
        found: bug.is_found(),
        check: find.map(|find| find.cause.check.as_str()),
        seeds_median: seeds.p50,
        seeds_p95: seeds.p95,
        scenario: bug.hunts.iter().find_map(|hunt| hunt.hunt.scenario).map(|scenario| scenario.name),
        cpu_ms_median: cpu_us.p50 / 1_000,
        cpu_ms_p95: cpu_us.p95 / 1_000,
        hunts: bug.hunts.iter().map(bug_search_json).collect(),
    }
}

fn bug_search_json(result: &HuntResult) -> BugSearchJson<'_> {
    let [seeds, cpu_us] = cost_per_find(std::slice::from_ref(result));
    BugSearchJson {
        mode: result.hunt.mode,
        workload: result.hunt.workload,
        simulator: result.simulator.name(),
        found: result.find.is_some(),
        finds: result.seeds_per_find.len(),
        seeds: result.seeds,
        seeds_median: seeds.p50,
        seeds_p95: seeds.p95,
        cpu_ms_median: cpu_us.p50 / 1_000,
        cpu_ms_p95: cpu_us.p95 / 1_000,
        shrunk: result.shrunk.map(|shrunk| ShrunkFindJson {
            size: shrunk.size,
            runs: shrunk.runs,
            cpu_ms: shrunk.cpu_us / 1_000,
            minimal: shrunk.is_minimal,
            holds_under_turmoil: shrunk.holds_under_turmoil,
        }),
    }
}
