//! Tests of the HTML, GitHub and JUnit output. Markup in a run's messages must be escaped.

use std::collections::BTreeMap;

use squall_checker::Verdict;
use squall_engine::facts::Unmet;
use squall_engine::nemesis::Family;
use squall_engine::sim::Coverage;
use squall_engine::trial::OperationCounts;
use squall_model::protocols::Mode;
use squall_pipeline::record::FaultCounts;
use squall_report::PlanSize;

use super::*;
use crate::soak::{
    ConfigurationLine, CoverageTable, CpuTime, FailureExample, KnownCauses, Percentiles, ReachedEvents,
    SoakResult, UnmetAssertion, VerdictCounts,
};

fn groups(invalid: u64) -> Vec<FailureGroup> {
    let message = "append k3 17 was applied twice: <script>alert(1)</script> | `rm` & \"x\"\n::error::";
    let size = PlanSize { nodes: 3, clients: 2, operations: 4, faults: 1 };
    let group = |faults: Option<Vec<String>>, seeds, shrunk| FailureGroup {
        mode: "paxos".into(),
        cause: if faults.is_some() { "executed-twice" } else { "duplicated" }.into(),
        is_known: false,
        check: "exactly-once".into(),
        kind: "duplicate".into(),
        faults,
        seeds,
        first_seeds: vec![7, 9],
        example: Some(FailureExample {
            seed: 7,
            message: message.into(),
            story: None,
            results: "results/soak-1/failures/paxos-0x7".into(),
            shrunk,
        }),
    };
    vec![
        group(Some(vec!["crash".into(), "loss".into()]), 2, Some(size)),
        FailureGroup { example: None, ..group(None, invalid.saturating_sub(2), None) },
    ]
}

const OPERATIONS: OperationCounts = OperationCounts { ok: 250_000, fail: 12, info: 340 };

fn summary(invalid: u64) -> SoakResult {
    let verdicts = VerdictCounts { valid: 290, invalid, unknown: 0, vacuous: 10 };
    let line = |mode: &str, verdicts: VerdictCounts| ConfigurationLine {
        mode: mode.into(),
        workload: "append".into(),
        verdicts,
        operations: OPERATIONS,
        completed_operations_per_seed_median: 830,
        simulated_ms: 3_723_000,
        seeds_per_cpu_minute: 1_600.0,
        failure_probability_max: verdicts.failure_probability_max(),
    };
    SoakResult {
        schema: 1,
        verdict: verdicts.verdict(5.0),
        mode: "all".into(),
        workload: "append".into(),
        nemesis: "all".into(),
        bugs: Vec::new(),
        build: "0.1.0-cafe".into(),
        seed_first: 0,
        seeds: verdicts.all(),
        verdicts,
        vacuous_percent: 3.3,
        outside_model: 0,
        not_deterministic: if invalid > 0 { vec![66] } else { Vec::new() },
        operations: OPERATIONS,
        faults: BTreeMap::from([("partition".into(), FaultCounts { injected: 40, effective: 39 })]),
        simulated_ms: 3_723_000,
        elapsed_ms: 61_500,
        cpu_ms: 120_000,
        simulated_seconds_per_cpu_second: 31.0,
        operations_per_cpu_minute: 125_000.0,
        seeds_per_cpu_minute: 150.0,
        completed_operations_per_seed_median: 830,
        recovery_first_ms: Percentiles { p50: 12, p95: 400, max: 900 },
        recovery_all_ms: Percentiles { p50: 80, p95: 700, max: 1_400 },
        recovery: BTreeMap::new(),
        failure_probability_max: verdicts.failure_probability_max(),
        failures: Vec::new(),
        results: "results/soak-1".into(),
        configurations: vec![
            line("paxos", verdicts),
            line("single", VerdictCounts { invalid: 0, ..verdicts }),
        ],
        groups: if invalid > 0 { groups(invalid) } else { Vec::new() },
        coverage: vec![coverage()],
        cpu_time: CpuTime::default().covering(120_000),
        common_notes: Default::default(),
        activity_notes: Default::default(),
        checks: Default::default(),
        tests: Default::default(),
        gaps: Default::default(),
        suspicions: Default::default(),
        offered_rule: Default::default(),
        can_resume: Default::default(),
        changed_files: Default::default(),
        code_coverage: Default::default(),
        shortfall: Default::default(),
        unmet: Default::default(),
        unmet_assertions: Default::default(),
        failed_commands: Default::default(),
        next_steps: Default::default(),
        observed_names: Default::default(),
        further_examples: Default::default(),
        used_known_lines: Default::default(),
        unmatched_known: Default::default(),
        guided: None,
        summarized_at: Default::default(),
    }
}

fn coverage() -> CoverageTable {
    let mut table = CoverageTable::new(Mode::Paxos);
    let cells = [(("booted", None), 1), (("chosen", Some(Family::Disk)), 5)];
    table.add(ReachedEvents::from(&Coverage { cells: BTreeMap::from(cells), ..Coverage::default() }));
    table
}

fn junit(soak: &SoakResult) -> String {
    junit_for(&Invocation::default(), soak)
}

fn index(soak: &SoakResult) -> String {
    index_for(&Invocation::default(), soak)
}

fn annotations(soak: &SoakResult) -> String {
    annotations_for(&Invocation::default(), soak)
}

fn step_summary(soak: &SoakResult) -> String {
    step_summary_for(&Invocation::default(), soak)
}

/// Counts the occurrences of a substring.
fn occurrences(text: &str, of: &str) -> usize {
    text.matches(of).count()
}

#[test]
fn junit_has_a_case_per_cause() {
    let xml = junit(&summary(5));
    assert!(xml.starts_with("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites "), "{xml}");
    assert_eq!((occurrences(&xml, "<testsuite "), occurrences(&xml, "</testsuite>")), (3, 3), "{xml}");
    assert!(
        xml.contains(r#"<testsuite name="squall.paxos" tests="3" failures="2" errors="0" skipped="1">"#),
        "{xml}"
    );
    assert!(
        xml.contains(r#"<testsuite name="squall.single" tests="1" failures="0" errors="0" skipped="0">"#),
        "{xml}"
    );
    assert!(xml.contains(r#"name="paxos executed-twice"><failure type="exactly-once""#), "{xml}");
    assert!(xml.contains("&lt;script&gt;") && !xml.contains("<script"), "hostile text stays text: {xml}");
    assert!(xml.contains("&#10;squall replay results/soak-1/failures/paxos-0x7/shrunk</failure>"), "{xml}");
    assert_eq!(occurrences(&junit(&summary(0)), "<failure"), 0);
}

#[test]
fn junit_is_red_whenever_the_soak_fails_and_keeps_its_names() {
    let is_red = |xml: String| xml.contains("<failure") || xml.contains("<error");
    let unmet = UnmetAssertion { name: "the assertion \"x\"".into(), reason: Unmet::NeverHeld };
    let unmet =
        SoakResult { common_notes: vec![unmet.to_string()], unmet_assertions: [unmet].into(), ..summary(0) };
    assert!(
        !is_red(junit(&unmet))
            && junit(&unmet).contains("never held")
            && index(&unmet).contains("never held")
    );
    let mut required = unmet;
    let tolerance = crate::soak::Tolerance {
        known: &Default::default(),
        vacuous_percent_max: 10.0,
        accepts_missing_seeds: false,
    };
    required.settle(tolerance);
    assert!(is_red(junit_for(&Invocation::default(), &required)));
    assert!(is_red(junit(&SoakResult { not_deterministic: vec![1], ..summary(0) })));
    let mut vacuous = summary(0);
    vacuous.settle(crate::soak::Tolerance { vacuous_percent_max: 0.0, ..tolerance });
    assert!(vacuous.verdict == Verdict::Vacuous && is_red(junit(&vacuous)));
    assert!(is_red(junit_with_error(&junit(&summary(0)), "interrupted")));
    let mut undecided = summary(5);
    undecided.groups.iter_mut().for_each(|group| group.is_known = true);
    undecided.not_deterministic.clear();
    assert!(!is_red(junit(&undecided)));
    undecided.configurations[0].verdicts.unknown = 1;
    assert!(is_red(junit(&undecided)));
    for failures in [0, 5] {
        assert!(junit(&summary(failures)).contains(r#"<testcase classname="squall.paxos" name="append""#));
    }
}

#[test]
fn github_gets_an_annotation_per_cause_and_a_table() {
    let failed = summary(5);
    let commands = annotations(&failed);
    assert_eq!(commands.lines().filter(|line| line.starts_with("::error title=")).count(), 3, "{commands}");
    assert_eq!(commands.lines().count(), 3, "a message cannot begin a command of its own: {commands}");
    assert!(
        commands.contains("not deterministic::the same plan produced different runs for these seeds: 0x42"),
        "{commands}"
    );
    assert_eq!(annotations(&summary(0)), "");
    let table = step_summary(&failed);
    assert!(table.starts_with("### squall soak: invalid (305 seeds, 1 simulated hours)\n"), "{table}");
    assert!(table.contains("| single | append | 290 | 0 | 0 | 10 | under 1.0 % |\n"), "{table}");
    assert!(table.contains("&lt;/script> \\| \\`rm\\`"), "{table}");
    assert!(!step_summary(&summary(0)).contains("| example |"));
}

#[test]
fn the_page_loads_nothing_has_no_scripts_and_states_its_confidence() {
    let page = index(&summary(5));
    assert!(page.contains("&#60;script&#62;") && !page.contains("<script"), "hostile text stays text");
    assert!(page.contains("href=\"failures/paxos-0x7/shrunk/report.html\""), "{page}");
    for way_out in ["src=", "http:", "https:", "@import", "url("] {
        assert!(!page.contains(way_out), "{way_out}");
    }
    let clean = index(&summary(0));
    assert!(clean.contains("under 1.0 %") && !clean.contains("failures-title"), "{clean}");
    assert_eq!(summary(0).verdict, Verdict::Valid);
}

#[test]
fn the_page_explains_a_failure_once_and_keeps_details_out_of_its_header() {
    let page = index(&summary(5));
    assert_eq!(occurrences(&page, "was applied twice"), 1, "{page}");
    let (_, body) = page.split_once("<body>").expect("a body");
    let (header, rest) = body.split_once("</header>").expect("a header");
    assert!(header.contains("5 of 305 seeds failed, in 2 groups"), "{header}");
    for detail in ["0.1.0-cafe", "12 / 400 / 900 ms"] {
        assert!(!header.contains(detail) && rest.contains(detail), "{detail}: {body}");
    }
    assert!(!body.contains("planted bugs"), "{body}");
    assert!(index(&SoakResult { bugs: vec!["local-reads".into()], ..summary(5) }).contains("local-reads"));
}

#[test]
fn the_page_says_what_was_tested_and_which_causes_are_new_known_or_gone() {
    let mut soak = summary(5);
    soak.summarized_at = Some("2026-07-12T10:15:00Z".into());
    let known: KnownCauses = "paxos executed-twice\npaxos fixed-bug".parse().expect("two causes");
    known.apply(&mut soak);
    let page = index_for(&Invocation::by_options("redis.toml".into()), &soak);
    let (header, rest) = page.split_once("</header>").expect("a header");
    assert!(
        header.contains("<dd>redis.toml; workload") && header.contains("2026-07-12T10:15:00Z"),
        "{header}"
    );
    let mut rest = rest;
    for expected in
        [">new</span> paxos duplicated", ">known</span> paxos executed-twice", "`paxos fixed-bug`"]
    {
        rest = rest.split_once(expected).unwrap_or_else(|| panic!("no {expected} in {rest}")).1;
    }
    assert!(!page.contains("<pre"), "no terminal text is pasted");
}

#[test]
fn the_page_marks_coverage_holes_and_lists_impossible_events() {
    let page = index(&summary(0));
    let row = "<td>booted</td><td class=\"reached\">1</td><td class=\"missed\">0</td>";
    assert!(page.contains(row) && page.contains("<strong>paxos</strong>: 2 of 108 pairs"), "{page}");
    assert!(page.contains("Impossible: view-chosen, view-acked, "), "{page}");
    assert!(!page.contains("but seen"));
}
