//! Tests the union, the tracefile and the choice of important functions, on small invented executables.

use squall_model::code_coverage::{
    CodeCoverage, CoverageObstacle, CoveredExecutable, CoveredFile, CoveredFunction,
};

use super::SoakCoverage;

/// Returns a file with a function and a line for each character of `runs`, in which `+` marks those that have run. Later
/// functions are larger.
fn file(path: Option<&str>, runs: &str) -> CoveredFile {
    let runs = || (1..).zip(runs.chars().map(|mark| mark == '+'));
    let function = |(line, has_run): (u32, bool)| CoveredFunction {
        name: format!("f{line}"),
        line: path.and(Some(line)),
        bytes: line.into(),
        has_run,
    };
    let lines = runs().filter(|_| path.is_some()).collect();
    CoveredFile { path: path.map(Into::into), functions: runs().map(function).collect(), lines }
}

fn soak(id: &str, files: Vec<CoveredFile>) -> SoakCoverage {
    let executables = vec![CoveredExecutable { name: "store".into(), id: id.into(), files }];
    SoakCoverage { seeds: 1, code: CodeCoverage { executables, ..CodeCoverage::default() } }
}

fn printed(coverage: &SoakCoverage, seeds: u64) -> Vec<String> {
    coverage.summary(seeds).expect("a server").lines().into_iter().map(|(_, text)| text).collect()
}

#[test]
fn gaps_in_busy_files_come_first_and_unused_features_are_left_out() {
    let files =
        [("a/tool.go", "+-----"), ("a/log.go", "++-"), ("x/a/raft.go", "+-++-++"), ("a/all.go", "++")];
    let coverage = soak("1", files.map(|(path, runs)| file(Some(path), runs)).into());
    let totals = "store ran 10 of 18 functions and 10 of 18 lines";
    assert_eq!(printed(&coverage, 1), [totals, "a/raft.go: f5, f2", "a/log.go: f3"]);
}

#[test]
fn without_source_files_a_gap_is_judged_by_its_neighbors() {
    let runs = format!("++++-++++{}", "-".repeat(30));
    assert_eq!(printed(&soak("1", vec![file(None, &runs)]), 1)[1], "f5");
}

#[test]
fn a_union_has_the_code_of_each_soak_and_keeps_other_builds_apart() {
    let mut all = SoakCoverage::default();
    for (id, runs) in [("1", "+--"), ("2", "--+"), ("1", "-+-")] {
        all.add(soak(id, vec![file(Some("a.c"), runs)]));
    }
    let files: Vec<_> = all.code.executables.iter().map(|executable| executable.files[0].clone()).collect();
    assert_eq!(files, [file(Some("a.c"), "++-"), file(Some("a.c"), "--+")]);
    assert_eq!(printed(&all, 5).last().expect("a line"), "not recorded for 2 seeds, which may have run more");

    let unmeasured = [("store".into(), CoverageObstacle::ChangedRun)].into();
    all.add(SoakCoverage { seeds: 1, code: CodeCoverage { executables: Vec::new(), unmeasured } });
    assert!(matches!(&printed(&all, 4)[..], [line] if line.starts_with("not measured for store")));
}

#[test]
fn names_cannot_add_fields_or_lines_to_the_tracefile() {
    let mut coverage = soak("1", vec![file(Some("a\nSF:b.c"), "+"), file(None, "-+")]);
    coverage.code.executables[0].files[0].functions[0].name = "map<K, V>\nDA:9,1".into();
    let expected = "SF:a SF:b.c\nFN:1,map<K; V> DA:9;1\nFNDA:1,map<K; V> DA:9;1\nFNF:1\nFNH:1\nDA:1,1\nLF:1\nLH:1\nend_of_record\n\
                    SF:store\nFN:1,f1\nFN:2,f2\nFNDA:0,f1\nFNDA:1,f2\nFNF:2\nFNH:1\nDA:1,0\nDA:2,1\nLF:2\nLH:1\nend_of_record\n";
    assert_eq!(coverage.files()[1], ("coverage.lcov", expected.into()));
}

#[test]
fn a_function_that_never_ran_ends_before_the_lines_of_an_inlined_one() {
    let mut source = file(Some("a.c"), "--++");
    source.functions.drain(1..3);
    assert!(soak("1", vec![source]).files()[1].1.contains("FN:1,2,f1\nFN:4,f4\n"));
}

#[test]
fn an_application_sees_only_the_coverage_of_its_own_sources() {
    for (path, workload, is_shown) in [
        ("/build/src/code_coverage/tests.rs", "application", true),
        ("/build/postgres/nbtree.c", "application", false),
        ("/build/postgres/nbtree.c", "transactions", true),
    ] {
        let summary = soak("1", vec![file(Some(path), "+")]).summary(1).expect("a server");
        assert_eq!(summary.for_workload(workload).lines().len(), usize::from(is_shown), "{path}");
    }
}
