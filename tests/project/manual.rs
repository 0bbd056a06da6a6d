//! Checks the manual: links must resolve, tables must match the code, and commands must produce the documented output.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use squall_engine::nemesis;
use squall_engine::nemesis::catalogue::CATALOGUE;
use squall_engine::trial::{RunSettings, SystemMode};

use super::tidy::{files, root};
use crate::common::command::{directory, done, squall, stderr, stdout};
use crate::common::needs::{can_simulate_servers, has_program};

pub(crate) fn page(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Returns the paths of all Markdown files of the project.
fn documents() -> Vec<PathBuf> {
    files(&["md"]).into_iter().map(|(name, _)| root().join(name)).collect()
}

/// Returns the lines outside of code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2).flat_map(str::lines)
}

/// Returns the code blocks of one language.
pub(crate) fn blocks<'a>(text: &'a str, language: &'a str) -> impl Iterator<Item = &'a str> {
    text.split("```")
        .skip(1)
        .step_by(2)
        .filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

/// Returns the anchors that GitHub generates for the headings in `text`.
fn anchors(text: &str) -> Vec<String> {
    let anchor = |heading: &str| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).collect()
    };
    prose(text).filter(|line| line.starts_with('#')).map(anchor).collect()
}

/// Returns the targets of all links in `text` that point to project files.
fn links(text: &str) -> Vec<&str> {
    let outside_code = prose(text).flat_map(|line| line.split('`').step_by(2));
    let targets =
        outside_code.flat_map(|part| part.split("](").skip(1)).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains("://")).collect()
}

/// Returns the cells of the first table under a heading, excluding the header row.
fn table<'a>(text: &'a str, heading: &str) -> Vec<Vec<&'a str>> {
    let (_, section) =
        text.split_once(&format!("# {heading}\n")).unwrap_or_else(|| panic!("no heading {heading}"));
    let rows =
        section.lines().skip_while(|line| !line.starts_with('|')).take_while(|line| line.starts_with('|'));
    rows.skip(2).map(|row| row.trim_matches('|').split('|').map(str::trim).collect()).collect()
}

/// Returns the strings enclosed in backticks.
fn quoted(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// Returns the names in the first column of a table.
fn names(text: &str, heading: &str) -> BTreeSet<String> {
    table(text, heading).iter().flat_map(|row| quoted(row[0])).map(str::to_owned).collect()
}

fn printed(arguments: &str) -> String {
    let output = squall(root(), arguments).env("COLUMNS", "100").output().expect("it runs");
    assert!(output.status.success(), "{arguments}: {}", stderr(&output));
    stdout(&output)
}

/// Returns the first word of each line under `heading` in `squall --help`.
fn help_section(heading: &str) -> BTreeSet<String> {
    let help = printed("--help");
    let section = help.split(heading).nth(1).and_then(|rest| rest.split("\n\n").next()).expect("a section");
    let entries = section.lines().filter(|line| !line.starts_with("   "));
    entries.filter_map(|line| line.split_whitespace().next()).map(str::to_owned).collect()
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut broken = Vec::new();
    for document in documents() {
        let text = fs::read_to_string(&document).expect("valid UTF-8");
        for link in links(&text) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { document.clone() } else { document.with_file_name(path) };
            let has_anchor = || {
                fs::read_to_string(&target).is_ok_and(|text| anchors(&text).iter().any(|one| one == anchor))
            };
            if !target.exists() || !(anchor.is_empty() || has_anchor()) {
                broken.push(format!(
                    "{}: {link}",
                    document.strip_prefix(root()).expect("below the root").display()
                ));
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n  {}", broken.join("\n  "));
}

#[test]
fn the_readme_is_short_and_the_table_of_contents_lists_every_page() {
    let readme = page("README.md");
    assert!(readme.lines().count() <= 120, "{} lines", readme.lines().count());
    assert!(links(&readme).contains(&"docs/SUMMARY.md"));
    let summary = page("docs/SUMMARY.md");
    for (path, _) in files(&["md"]) {
        if let Some(name) = path.strip_prefix("docs/").filter(|name| *name != "SUMMARY.md") {
            assert!(links(&summary).contains(&name), "docs/SUMMARY.md has no link to {name}");
        }
    }
}

#[test]
fn the_manual_has_fewer_than_50_000_words() {
    let pages = files(&["md"]).into_iter().filter(|(name, _)| name.starts_with("docs/"));
    let words: usize = pages.map(|(_, text)| text.split_whitespace().count()).sum();
    assert!((10_000..50_000).contains(&words), "{words} words");
}

/// `tests/servers/known_bugs` checks the output of the README's command.
#[test]
fn the_readme_shows_the_whole_cluster_file_that_its_command_uses() {
    let readme = page("README.md");
    let command = blocks(&readme, "text").next().and_then(|block| block.lines().next()).expect("a command");
    let stored = page(command.rsplit(' ').next().expect("a file"));
    let without_header: Vec<&str> = stored.lines().skip_while(|line| line.starts_with('#')).collect();
    let shown = blocks(&readme, "toml").next().expect("a cluster file");
    assert_eq!(shown.lines().collect::<Vec<_>>(), without_header);
}

#[test]
fn the_table_of_exit_codes_agrees_with_the_help() {
    assert_eq!(names(&page("docs/results.md"), "Exit codes"), help_section("Exit codes:\n"));
}

#[test]
fn the_names_of_faults_agree_with_the_catalogue() {
    let text = page("docs/fault-names.md");
    let described = table(&text, "Names");
    let described: Vec<_> = described.iter().map(|row| (quoted(row[0])[0], quoted(row[1]))).collect();
    let listed: Vec<_> =
        nemesis::list().into_iter().map(|(name, _)| (name, nemesis::aliases(name).to_vec())).collect();
    assert_eq!(described, listed);
}

#[test]
fn the_tables_of_names_agree_with_the_lists() {
    let lists: Value = serde_json::from_str(&printed("list --json")).expect("JSON");
    let listed = |key: &str| -> BTreeSet<String> {
        let entries = lists[key].as_array().expect("a list").iter();
        entries.map(|entry| entry["name"].as_str().expect("a name").to_owned()).collect()
    };
    let (workloads, cluster) = (page("docs/workloads.md"), page("docs/built-in-cluster.md"));
    assert_eq!(names(&workloads, "For Rust systems and the built-in cluster"), listed("workloads"));
    assert_eq!(names(&workloads, "For programs and servers"), listed("program_workloads"));
    assert_eq!(names(&cluster, "Modes"), listed("modes"));
    assert_eq!(names(&cluster, "Scenarios"), listed("scenarios"));
    assert_eq!(names(&page("docs/history-formats.md"), "Formats"), listed("formats"));
    assert_eq!(names(&page("docs/models.md"), "Built-in models"), listed("models"));
    let levels = page("docs/models.md");
    assert_eq!(
        &names(&levels, "Directly checked levels") | &names(&levels, "Bracketed levels"),
        listed("levels")
    );
}

#[test]
fn the_examples_of_plans_are_read_and_show_every_fault() {
    let mut shown = BTreeSet::new();
    for document in documents() {
        for block in blocks(&fs::read_to_string(&document).expect("valid UTF-8"), "plan") {
            let plan =
                nemesis::read_plan(block).unwrap_or_else(|error| panic!("{}: {error}", document.display()));
            let fits = |mode: &str| {
                plan.check(
                    &RunSettings { mode: SystemMode::from_name(mode), ..RunSettings::default() }.topology(),
                )
            };
            assert!(
                ["paxos", "sharded", "servers"].into_iter().any(|mode| fits(mode).is_ok()),
                "{:?}\n{block}",
                fits("paxos")
            );
            shown.extend(plan.faults.iter().map(|planned| planned.fault.name()));
        }
    }
    assert_eq!(shown, CATALOGUE.iter().map(|kind| kind.fault.name()).collect());
}

#[test]
fn the_tables_of_results_name_every_field() {
    let (text, directory) = (page("docs/results.md"), directory());
    let json =
        |text: &str| serde_json::from_str::<Value>(text.lines().last().expect("a line")).expect("JSON");
    let output = |arguments: &str| json(&stdout(&done(directory.path(), arguments)));
    let flags = "--mode single --clients 2 --duration 300ms --simulator event-loop --json";
    let line = output(&format!("run {flags}"));
    let stored = |name: &str| {
        let text = fs::read_to_string(directory.path().join("results/latest").join(name)).expect("a file");
        serde_json::from_str::<Value>(&text).expect("JSON")
    };
    let plans = page("docs/plans.md");
    let tables = [
        (names(&text, "JSON output of a run"), line, "tests"),
        (names(&text, "`run.json` fields"), stored("run.json"), "story"),
        (names(&plans, "The `plan.json` format"), stored("plan.json"), "schedule lost_messages"),
        (
            names(&text, "JSON output of `squall check`"),
            output("check results/latest/history.jsonl --json"),
            "outcome_texts open_questions assumptions assumed_initial unused_fields",
        ),
        (names(&text, "Exported events"), output("export results/latest --to jsonl"), ""),
        (
            names(&text, "`summary.json` fields"),
            output(&format!("soak --seeds 0..1 {flags}")),
            "runs states corpus unmet code_coverage common_remarks incomplete can_resume changed_files suspicions offered_rule tests",
        ),
    ];
    for (described, object, optional) in tables {
        let fields = object.as_object().expect("an object").keys().cloned();
        assert_eq!(described, fields.chain(optional.split_whitespace().map(str::to_owned)).collect());
    }
}

/// Commands that need a user's files cannot run here, but their subcommands and options must exist.
#[test]
fn every_command_in_a_document_has_known_options() {
    let (mut commands, mut unknown) = (0, Vec::new());
    let mut helps = BTreeMap::new();
    for document in documents() {
        let text = fs::read_to_string(&document).expect("valid UTF-8");
        let in_blocks = text.split("```").skip(1).step_by(2).flat_map(str::lines);
        for line in in_blocks.chain(prose(&text).flat_map(quoted)) {
            let mut words =
                line.trim_start_matches("$ ").split(' ').take_while(|word| !["--", "#"].contains(word));
            let (Some("squall"), Some(command)) = (words.next(), words.next()) else { continue };
            // `squall test` takes Cargo's options.
            if command == "test" || !command.starts_with(|first: char| first.is_ascii_lowercase()) {
                continue;
            }
            let help =
                helps.entry(command.to_owned()).or_insert_with(|| printed(&format!("{command} --help")));
            let is_unknown =
                |word: &&str| word.starts_with("--") && !help.split_whitespace().any(|known| known == *word);
            unknown.extend(
                words.filter(is_unknown).map(|word| format!("{}: {word} in {line}", document.display())),
            );
            commands += 1;
        }
    }
    assert!(commands > 100, "only {commands} commands found");
    assert!(unknown.is_empty(), "unknown options:\n  {}", unknown.join("\n  "));
}

/// Runs a page's examples. In a `console` block, `$ cat FILE` creates the file shown, and the lines after `$ squall`
/// must appear in its output. A `diff` block patches a file.
fn run_commands(name: &str, directory: &Path) {
    run_commands_of(name, &page(name), directory);
}

/// Like [`run_commands`], for a page whose text the test has changed.
pub(crate) fn run_commands_of(name: &str, text: &str, directory: &Path) {
    let mut commands = 0;
    for block in text.split("```").skip(1).step_by(2) {
        if let Some(diff) = block.strip_prefix("diff\n--- ") {
            apply_diff(diff, directory);
        }
        let Some(block) = block.strip_prefix("console\n") else { continue };
        for step in format!("\n{block}").split("\n$ ").skip(1) {
            let (command, shown) = step.split_once('\n').unwrap_or((step, ""));
            if let Some(file) = command.strip_prefix("cat ") {
                fs::write(directory.join(file), shown).expect("a file");
                continue;
            }
            let arguments = command.strip_prefix("squall ").expect("a command of squall");
            let arguments = shlex::split(arguments).expect("balanced quotes");
            let output =
                squall(directory, "").args(arguments).env("BROWSER", "true").output().expect("it runs");
            let all = stdout(&output) + &stderr(&output);
            assert!(!shown.trim().is_empty(), "{name}: {command} shows no output");
            let is_valid = |text: &str| text.lines().any(|line| line.starts_with("valid"));
            assert!(!is_valid(shown) || is_valid(&all), "{name}: `{command}` is not valid:\n{all}");
            for part in shown.lines().flat_map(|line| line.split('…')) {
                assert!(
                    all.contains(part.trim()),
                    "{name}: the output of `{command}` lacks {part:?}:\n{all}"
                );
            }
            commands += 1;
        }
    }
    assert!(commands > 0, "{name} has no commands");
}

#[test]
fn the_commands_of_the_guides_give_the_output_shown() {
    for name in ["built-in-cluster", "ci", "debugging", "histories", "plans"] {
        run_commands(&format!("docs/{name}.md"), directory().path());
    }
}

/// Applies a diff to the file named on its first line. `@@` lines separate the hunks.
fn apply_diff(diff: &str, directory: &Path) {
    let (file, changes) = diff.split_once('\n').expect("the name of a file");
    let mut text = fs::read_to_string(directory.join(file)).expect("a file");
    for change in changes.split("@@\n") {
        let [old, new] = ['+', '-'].map(|other| {
            let lines = change.split_inclusive('\n').filter(|line| !line.starts_with(other));
            lines.map(|line| &line[1..]).collect::<String>()
        });
        assert!(text.contains(&old), "{file} lacks {old}");
        text = text.replacen(&old, &new, 1);
    }
    fs::write(directory.join(file), text).expect("a file");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_tutorial_leads_to_a_bug_and_its_fix() {
    if can_simulate_servers() && has_program("python3") {
        let directory = directory();
        for name in ["sets.py", "elected.py"] {
            fs::copy(root().join("examples/tutorial").join(name), directory.path().join(name))
                .expect("a file");
        }
        run_commands("docs/tutorial.md", directory.path());
    }
}

#[test]
#[ignore = "slow: .ci/long containers"]
fn the_application_tutorial_leads_to_a_double_payment_and_its_fix() {
    let (directory, example) = (directory(), root().join("examples/payments"));
    for name in ["compose.yaml", "Dockerfile", "shop.py", "test_shop.py"] {
        fs::copy(example.join(name), directory.path().join(name)).expect("a file");
    }
    run_commands("docs/application-tutorial.md", directory.path());
    for (shown, stored) in [("client.py", "payments_client.py"), ("test_payments.py", "test_payments.py")] {
        let [shown, stored] = [directory.path().join(shown), example.join(stored)].map(fs::read_to_string);
        assert_eq!(shown.expect("a file"), stored.expect("a file"));
    }
}

/// Runs the first `sh` block of a page.
fn run_first_script(name: &str, directory: &Path) {
    let text = page(name);
    let script = text.split("```").find_map(|block| block.strip_prefix("sh\n")).expect("a script");
    let output = std::process::Command::new("sh").args(["-ec", script]).current_dir(directory).output();
    let output = output.expect("it runs");
    assert!(output.status.success(), "{name}: {}", stderr(&output));
}

#[test]
#[ignore = "slow: .ci/long guides"]
fn the_guide_to_mocks_finds_a_repeated_payment_and_its_fix() {
    let (directory, example) = (directory(), root().join("examples/outside-service"));
    for name in ["cluster.toml", "client.py", "payments.py", "checkout.py"] {
        fs::copy(example.join(name), directory.path().join(name)).expect("a file");
    }
    run_first_script("docs/outside-services.md", directory.path());
    run_commands("docs/outside-services.md", directory.path());
}

#[test]
fn init_writes_nothing_if_one_of_its_files_exists() {
    let directory = directory();
    fs::write(directory.path().join("client.py"), "mine").expect("a file");
    let output = done(directory.path(), "init");
    assert!(output.status.code() == Some(2) && stderr(&output).contains("client.py exists"));
    assert_eq!(fs::read_to_string(directory.path().join("client.py")).expect("a file"), "mine");
    assert!(!directory.path().join("cluster.toml").exists());
}
