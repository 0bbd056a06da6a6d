//! Enforces project rules that the compiler and linter cannot check: crate usage, file headers and file lengths.

use std::fs;
use std::path::Path;

const LINES_MAX: usize = 600;

pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the relative path and contents of every file of the project that has one of these extensions.
pub(crate) fn files(extensions: &[&str]) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut directories = vec![root().to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("a directory of the workspace") {
            let entry = entry.expect("an entry");
            let path = entry.path();
            let name =
                path.strip_prefix(root()).expect("below the root").to_string_lossy().replace('\\', "/");
            if entry.file_type().expect("a type").is_dir() {
                if !is_generated(&name) {
                    directories.push(path);
                }
            } else if extensions.iter().any(|extension| path.extension() == Some(extension.as_ref())) {
                found.push((name, fs::read_to_string(&path).expect("valid UTF-8")));
            }
        }
    }
    found.sort();
    assert!(found.len() > 40, "only {} files found", found.len());
    found
}

/// Returns true for a directory that tools fill, such as build output or the results of runs.
fn is_generated(directory: &str) -> bool {
    let name = directory.rsplit('/').next().unwrap_or(directory);
    name.starts_with('.') || ["corpus", "node_modules", "results", "target"].contains(&name)
}

/// Returns all Rust files.
pub(crate) fn sources() -> Vec<(String, String)> {
    files(&["rs"])
}

/// Returns a source file without the items and statements that are marked `#[cfg(test)]`, given rustfmt's layout.
pub(crate) fn code(text: &str) -> String {
    let (mut kept, mut lines) = (String::new(), text.lines());
    while let Some(line) = lines.next() {
        if line.trim_start() != "#[cfg(test)]" {
            kept.extend([line, "\n"]);
            continue;
        }
        // The item ends at the first line of the same indentation that closes a statement or a block.
        let indentation = &line[..line.len() - line.trim_start().len()];
        let is_end = |line: &&str| {
            let rest = line.strip_prefix(indentation).unwrap_or_default();
            let is_closing = rest.starts_with(|first: char| first.is_alphabetic() || "})]".contains(first));
            is_closing && rest.ends_with([';', '}', ','])
        };
        lines.find(is_end).expect("the end of an item");
    }
    kept
}

#[test]
fn the_code_after_a_test_item_is_checked() {
    let text = "#[cfg(test)]\nmod tests;\nfn one() {\n    #[cfg(test)]\n    count();\n    two();\n}\n\
                #[cfg(test)]\nmod more {\n    fn three() {}\n}\nfn four() {}\n";
    assert_eq!(code(text), "fn one() {\n    two();\n}\nfn four() {}\n");
}

pub(crate) fn complain(rule: &str, offenders: &[String]) {
    assert!(offenders.is_empty(), "{rule}:\n  {}", offenders.join("\n  "));
}

#[test]
fn every_file_begins_with_a_description() {
    let missing = sources().into_iter().filter(|(_, text)| !text.starts_with("//!")).map(|(name, _)| name);
    complain("every file begins with //!", &missing.collect::<Vec<_>>());
}

#[test]
fn only_the_architecture_modules_name_registers() {
    const WORDS: [&str; 12] = [
        "user_regs_struct",
        "gregs",
        "orig_rax",
        "rax",
        "rip",
        "rsp",
        "x0",
        "x8",
        "iced_x86",
        "asm!",
        "global_asm!",
        "naked_asm!",
    ];
    let names_one = |text: &str| {
        text.split(|one: char| !one.is_alphanumeric() && !"_!".contains(one))
            .any(|word| WORDS.contains(&word))
    };
    let is_shared = |name: &str| name.contains("/src/linux/") && !name.contains("/arch/");
    let offenders = sources().into_iter().filter(|(name, text)| is_shared(name) && names_one(text));
    complain(
        "registers and machine code belong in linux/arch",
        &offenders.map(|(name, _)| name).collect::<Vec<_>>(),
    );
}

#[test]
fn no_debug_assertion_is_switched_off() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("the manifest");
    let is_off = |package: &str| {
        let is_about = |line: &str| line.split(['.', ' ']).next() == Some(package);
        manifest.lines().any(|line| is_about(line) && line.contains("debug-assertions = false"))
    };
    let package = |name: &str| match name.split('/').collect::<Vec<_>>()[..] {
        ["harness", "squall", ..] | ["tests" | "examples", ..] => "squall".to_owned(),
        ["harness", directory, ..] | [directory, ..] => format!("squall-{directory}"),
        [] => unreachable!("a path has a name"),
    };
    let has_one =
        |text: &str| ["!(", "_eq!(", "_ne!("].iter().any(|end| text.contains(&format!("debug_assert{end}")));
    let dead = sources().into_iter().filter(|(name, text)| has_one(text) && is_off(&package(name)));
    complain(
        "Cargo.toml switches debug assertions off for these files; use assert!",
        &dead.map(|(name, _)| name).collect::<Vec<_>>(),
    );
}

#[test]
fn files_have_at_most_600_lines() {
    let length = |text: &str| code(text).lines().count();
    let long = sources()
        .into_iter()
        .filter(|(name, text)| !name.contains("tests") && length(text) > LINES_MAX)
        .map(|(name, text)| format!("{name}: {} lines", length(&text)));
    complain(&format!("a file has at most {LINES_MAX} lines outside its tests"), &long.collect::<Vec<_>>());
}

/// Fails if `needle` occurs outside comments in a file whose path does not begin with one of `homes`.
fn only_in(needle: &str, homes: &[&str]) {
    let own = file!().replace('\\', "/");
    let others = sources()
        .into_iter()
        .filter(|(name, _)| *name != own && !homes.iter().any(|home| name.starts_with(home)))
        .filter(|(_, text)| {
            code(text).lines().any(|line| !line.trim_start().starts_with("//") && line.contains(needle))
        })
        .map(|(name, _)| name);
    complain(&format!("{needle} is named only in {homes:?}"), &others.collect::<Vec<_>>());
}

#[test]
fn only_the_simulation_uses_turmoil() {
    only_in(
        "turmoil::",
        &[
            "harness/engine/src/sim/",
            "harness/engine/src/trial/running_cluster.rs",
            "harness/engine/benches/",
            "harness/recorder/",
            "examples/turmoil/",
            "tests/",
        ],
    );
}

#[test]
fn no_code_is_kept_only_for_old_programs() {
    for needle in ["#[deprecated", "mod compat", "mod released"] {
        only_in(needle, &["tests/"]);
    }
}

#[test]
fn only_the_command_prints() {
    for needle in ["println!", "eprintln!", "print!("] {
        only_in(
            needle,
            &[
                "harness/cli/src/",
                "harness/squall/src/main.rs",
                "harness/engine/benches/",
                "examples/",
                "tests/",
                "checker/examples/",
                "workloads/examples/",
                "checker/tests/",
                "harness/tracer/examples/",
                "harness/tracer/tests/",
                "harness/engine/tests/",
                "harness/libc-shim/tests/",
            ],
        );
    }
}

#[test]
fn only_the_store_writes_files() {
    // Servers under test have directories for their data, and a cache for their images.
    let data = [
        "examples/systems/",
        "harness/tracer/",
        "harness/engine/src/trial/own_process.rs",
        "harness/images/",
        "harness/programs/src/servers/class_archive.rs",
        "harness/programs/src/servers/sites.rs",
        "harness/programs/src/servers/setup.rs",
        "harness/programs/src/running/assertion_file.rs",
        "harness/programs/src/servers/site.rs",
    ];
    let stores = [
        "harness/files/",
        "harness/pipeline/src/store",
        "harness/soak/src/store",
        "harness/host/src/fs",
        "tests/",
        "checker/tests/",
    ];
    for needle in ["fs::write", "File::create", "fs::rename", "create_dir", "OpenOptions"] {
        only_in(needle, &[stores.as_slice(), &data].concat());
    }
}

#[test]
fn documents_name_files_that_exist() {
    let mut missing = Vec::new();
    for document in ["ARCHITECTURE.md", "CONTRIBUTING.md", "README.md"] {
        let text = fs::read_to_string(root().join(document)).expect("a document");
        let quoted = text.split('`').skip(1).step_by(2).map(|quoted| quoted.trim_end_matches('/'));
        let is_path = |quoted: &&str| {
            let first = quoted.split('/').next().unwrap_or_default();
            !first.is_empty() && !quoted.contains(['*', ' ']) && root().join(first).exists()
        };
        let paths =
            quoted.filter(is_path).filter(|path| !path.contains("NAME") && !path.starts_with("results"));
        missing.extend(
            paths.filter(|path| !root().join(path).exists()).map(|path| format!("{document}: {path}")),
        );
    }
    complain("a document names only files and directories that exist", &missing);
}

/// `.ci/run` and `.ci/long STEP` select tests by their ignore reason, so a test ignored for any other reason would never run.
#[test]
fn every_ignored_test_runs_in_a_step() {
    let script = fs::read_to_string(root().join(".ci/long")).expect("the script");
    let run = fs::read_to_string(root().join(".ci/run")).expect("the script");
    let has_step = |line: &str| {
        if line == "#[ignore = \"slow: .ci/run\"]" {
            return run.lines().any(|line| line.starts_with("ignored_tests .ci/run"));
        }
        let step =
            line.strip_prefix("#[ignore = \"slow: .ci/long ").and_then(|rest| rest.strip_suffix("\"]"));
        step.is_some_and(|step| {
            script.lines().any(|line| line.split_whitespace().take(2).eq(["slow_tests", step]))
        })
    };
    let mut left_out = Vec::new();
    for (name, text) in sources() {
        let ignored = text.lines().map(str::trim).filter(|line| line.starts_with("#[ignore"));
        left_out.extend(ignored.filter(|line| !has_step(line)).map(|line| format!("{name}: {line}")));
    }
    complain("an ignored test names its step: #[ignore = \"slow: .ci/long STEP\"]", &left_out);
}

#[test]
fn every_slow_step_has_a_description_and_a_row_for_its_last_pass() {
    let [script, table, guide] = [".ci/long", ".ci/long.tsv", "CONTRIBUTING.md"]
        .map(|name| fs::read_to_string(root().join(name)).expect("a file"));
    let mut steps: Vec<&str> =
        script.lines().filter_map(|line| line.strip_circumfix("step_", "() {")).collect();
    steps.sort_unstable();
    let rows: Vec<&str> = table.lines().skip(1).filter_map(|row| row.split('\t').next()).collect();
    assert_eq!(rows, steps, ".ci/long.tsv lists the steps in alphabetical order");
    steps.retain(|step| !guide.contains(&format!("\n| `{step}` |")));
    assert_eq!(steps, [""; 0], "CONTRIBUTING.md describes each step");
}

/// A step passes the names of its tests as filters, which also match longer names.
#[test]
fn no_step_selects_a_test_of_another_step() {
    let mut tests = Vec::new();
    for (_, text) in sources() {
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for (index, step) in lines.iter().enumerate().filter(|(_, line)| line.starts_with("#[ignore")) {
            let name = lines[index..].iter().find_map(|line| line.split_once("fn ")?.1.split_once('('));
            tests.push((step.to_string(), name.expect("a test follows").0.to_owned()));
        }
    }
    let mut found = Vec::new();
    for (step, name) in &tests {
        let selected = tests.iter().filter(|(other_step, other)| other_step != step && other.contains(name));
        found.extend(selected.map(|(_, other)| format!("{name} selects {other}")));
    }
    complain("the name of an ignored test is not part of a name in another step", &found);
}

/// The line limit for adapters excludes imports, comments and blank lines.
#[test]
fn adapters_of_examples_have_at_most_60_lines() {
    let is_code = |line: &&str| !line.is_empty() && !line.starts_with("//") && !line.starts_with("use ");
    for (name, text) in sources().iter().filter(|(name, _)| name.ends_with("tests/simulation.rs")) {
        let (adapter, _) = text.split_once("// The adapter ends here.").expect("the end of the adapter");
        let lines = adapter.lines().map(str::trim).filter(is_code).count();
        println!("{name}: {lines} lines");
        assert!(lines <= 60, "{name}: {lines} lines");
    }
}

/// Returns a workspace member's dependencies.
fn depends_on(member: &str) -> Vec<String> {
    let manifest = fs::read_to_string(root().join(member).join("Cargo.toml")).expect("a manifest");
    let dependencies = manifest.split("[dependencies]").nth(1).expect("a section of dependencies");
    let dependencies = dependencies.split("\n[").next().expect("a section");
    dependencies.lines().filter_map(|line| line.split(['.', ' ', '=']).next()).map(str::to_owned).collect()
}

#[test]
fn checker_and_cluster_do_not_depend_on_the_other_crates() {
    for member in ["checker", "cluster"] {
        let forbidden: Vec<_> = depends_on(member)
            .into_iter()
            .filter(|name| {
                name.starts_with("squall") && name != "squall-model"
                    || ["tokio", "turmoil", "rand", "siphasher"].contains(&name.as_str())
            })
            .collect();
        complain(
            &format!("{member} depends on no other crate of the project, no clock and no randomness"),
            &forbidden,
        );
    }
    let cluster = fs::read_to_string(root().join("cluster/src/lib.rs")).expect("valid UTF-8");
    assert!(
        cluster.contains("#![no_std]"),
        "the cluster is no_std, so it cannot read clocks or random numbers"
    );
    let needed: Vec<_> = depends_on("cluster").into_iter().filter(|name| !name.is_empty()).collect();
    assert_eq!(
        needed,
        ["squall-model", "postcard", "serde"],
        "the cluster only needs the contract of a node and its encoding"
    );
}
