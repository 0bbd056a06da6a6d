//! Five typical reports each fit on a laptop's screen, and all of their panes follow one selection.

use std::fs;
use std::path::Path;

use squall_engine::trial::EnabledBug;
use squall_pipeline::store::spec_text;
use squall_soak::mutants::planted_failures;
use tempfile::TempDir;

use super::client::{Browser, Page};
use super::{HEIGHT, WIDTH, assert_harmless, assert_visible, directory, visit_tabs};
use crate::common::command::{self, done, stderr};
use crate::common::needs::{can_simulate_servers, has_program};
use crate::explanations::report_sample::{REGISTER, WRITE_SKEW};

const SHRUNK: &str = "results/latest/shrunk/report.html";

/// Runs a command that finds a violation in the file `name`, in a new directory.
fn failure(command: &str, name: &str, content: &str) -> TempDir {
    let directory = command::directory();
    fs::write(directory.path().join(name), content).expect("a file");
    let output = done(directory.path(), &format!("{command} {name}"));
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    directory
}

fn planted(bug: &str) -> TempDir {
    let plan = planted_failures()
        .into_iter()
        .find(|plan| plan.config.bugs == [EnabledBug::everywhere(bug)])
        .expect("a plan");
    failure("shrink", "plan.json", &spec_text(&plan))
}

/// Opens a report, and asserts that its first screen has the verdict, the cause, every step and the failure.
fn first_screen<'a>(browser: &'a Browser, name: &str, file: &Path, title: &str) -> Page<'a> {
    let page = browser.open(file, WIDTH, HEIGHT, false);
    page.screenshot(&directory().join(format!("{name}.png")));
    let size = page.evaluate("[document.documentElement.scrollWidth, document.documentElement.scrollHeight]");
    assert_eq!(size, serde_json::json!([WIDTH, HEIGHT]), "the page scrolls");
    assert_eq!(page.lines("#title"), title);
    // The sentence of a broken invariant is both its title and its cause.
    let cause = (!page.lines("#evidence").starts_with("This violates an invariant")).then_some("#cause");
    for line in ["#title", "#verdict", "#evidence"].into_iter().chain(cause) {
        assert!(!page.lines(line).is_empty(), "{line} is empty");
        assert_visible(&page, line);
    }
    for part in [
        "#steps li",
        "#steps .wrong.current",
        "#diagram .number",
        "#diagram .wrong",
        "#legend li",
        "#selected",
    ] {
        assert_visible(&page, part);
    }
    page
}

/// Selects each step, by the pointer and by the keys, and asserts that the other panes and the address follow it.
fn assert_panes_follow_the_steps(page: &Page<'_>) {
    let steps = page.texts("#steps .words");
    let numbers = page.texts("#diagram .number text");
    let assert_selected = |index: usize| {
        let number = (index + 1).to_string();
        assert_eq!(page.lines("#steps .current .badge"), number);
        assert_eq!(page.lines("#selected strong"), steps[index].trim_start_matches("✗ "));
        assert_eq!(page.texts("#diagram .number.current text").contains(&number), numbers.contains(&number));
        page.wait(&format!("/^#(step|proof)={number}&/.test(location.hash)"));
    };
    page.click("#steps li:first-child button");
    for index in 0..steps.len() {
        assert_selected(index);
        page.press("ArrowDown");
    }
    let first = page.text("document.querySelector('#diagram .number').dataset.target");
    page.click("#diagram .number");
    assert_selected(first.split_once('=').expect("a target").1.parse::<usize>().expect("a number") - 1);
}

/// Selects an operation in its list, and asserts that the diagram, the tabs and a second window follow it.
fn assert_panes_follow_an_operation(browser: &Browser, page: &Page<'_>) {
    page.click("#tab-operations");
    page.click("#operations-rows tr:first-child td:last-child");
    assert_visible(page, "#operations-rows tr:first-child.current");
    let words = page.lines("#operations-rows .current td:last-child");
    assert_eq!(page.count("#diagram .operation.current[data-target='operation=0']"), 1);
    page.click("#tab-moment");
    assert!(page.lines("#selected").contains(words.trim_start_matches("✗ ")), "{words}");
    page.wait("location.hash.startsWith('#operation=0&tab=moment')");
    let linked = browser.navigate(&page.text("location.href"), WIDTH, HEIGHT, false);
    linked.wait("document.documentElement?.dataset.ready === 'yes'");
    for pane in ["steps", "diagram", "panel-moment"] {
        let markup = format!("document.getElementById('{pane}').innerHTML.replaceAll(' class=\"\"', '')");
        assert_eq!(linked.text(&markup), page.text(&markup), "the link shows another {pane}");
    }
}

fn assert_has_one_selection(browser: &Browser, page: &Page<'_>) {
    assert_panes_follow_the_steps(page);
    visit_tabs(page);
    assert_panes_follow_an_operation(browser, page);
    assert_harmless(page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_duplicated_append_is_one_screen() {
    let Some(browser) = Browser::start() else { return };
    let results = planted("no-deduplication");
    let page = first_screen(&browser, "append", &results.path().join(SHRUNK), "An append was applied twice");
    assert_eq!(page.count("#diagram .number"), page.count("#steps li"));
    assert!(page.lines("#diagram .operation.wrong").contains(": read "), "the read is red");
    assert_eq!([page.count("#diagram .operation.wrong"), page.count("#diagram .message.wrong")], [1, 1]);
    assert_has_one_selection(&browser, &page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_broken_invariant_is_one_screen() {
    let Some(browser) = Browser::start() else { return };
    let results = planted("accept-below-promise");
    let title = "n1 accepted entries in ballot 2.n2, although it had promised the higher ballot 3.n1";
    let page = first_screen(&browser, "invariant", &results.path().join(SHRUNK), title);
    assert_eq!(page.count("#diagram .number"), page.count("#steps li"));
    assert!(page.lines("#steps .wrong").contains(" accepts "), "the step that breaks the promise is red");
    assert_eq!([page.count("#diagram .operation.wrong"), page.count("#diagram .number.wrong")], [0, 1]);
    let states = page.lines("#server-states");
    page.press("ArrowUp");
    assert_ne!(page.lines("#server-states"), states, "the servers' states follow the selection");
    assert_has_one_selection(&browser, &page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stale_read_of_redis_is_one_screen() {
    let Some(browser) = Browser::start().filter(|_| can_simulate_servers() && has_program("redis-server"))
    else {
        return;
    };
    let file = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/servers/redis.toml"))
        .expect("the example");
    let results = failure("run --nemesis none --duration 1s --shrink 6runs", "redis.toml", &file);
    let page = first_screen(&browser, "redis", &results.path().join(SHRUNK), "A read returned stale data");
    assert_eq!(page.count("#diagram .number"), page.count("#steps li"));
    assert!(
        page.lines("#steps .wrong").ends_with(" ms") && page.lines("#steps .wrong .words").ends_with(": nil")
    );
    assert!(
        page.lines("#verdict").contains("redis-server (redis.toml), 3 nodes"),
        "{}",
        page.lines("#verdict")
    );
    // A report that is written from the stored files alone names the system too.
    assert!(done(results.path(), "report --output again.html").status.success());
    assert!(
        fs::read_to_string(results.path().join("again.html"))
            .expect("a page")
            .contains("redis-server (redis.toml)")
    );
    page.click("#tab-logs");
    let first_row = "#logs-rows tr:first-child td:last-child";
    page.click(first_row);
    assert_visible(&page, "#logs-rows tr:first-child.current");
    page.click("#tab-moment");
    assert!(page.lines("#selected").contains(&page.lines(first_row)), "the selection follows the log");
    page.click("#tab-logs");
    page.click("#steps .wrong button");
    assert_visible(&page, "#logs-rows tr:not(:first-child).current");
    page.click("#tab-moment");
    page.press("v");
    assert_has_one_selection(&browser, &page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_whole_run_has_both_plots_under_its_faults() {
    let Some(browser) = Browser::start() else { return };
    let results = command::directory();
    assert!(done(results.path(), "run --workload append --nemesis partition --duration 3s").status.success());
    let page = browser.open(&results.path().join("results/latest/report.html"), WIDTH, HEIGHT, false);
    assert_eq!(page.texts("#diagram .plot-title"), ["latency", "throughput"]);
    assert_eq!(page.texts("#legend li:has(.series)"), ["append", "read"]);
    for part in [".dots", ".rate", ".faulty", ".level:not(:empty)", ".of-fault"] {
        assert_visible(&page, &format!("#diagram {part}"));
    }
    assert_eq!(page.evaluate("diagram.scrollHeight <= diagram.clientHeight + 1"), true, "a lane is cut off");
    let (fault, band) = (page.edges("#diagram .fault"), page.edges("#diagram .faulty"));
    assert!((fault[0] - band[0]).abs() < 2.0 && fault[3] <= band[1] + 1.0, "{fault:?} {band:?}");
    let labels = page.texts("#diagram .of-fault");
    assert!(labels.iter().all(|kind| !kind.contains([' ', '…'])), "{labels:?}");
    (0..4).for_each(|_| page.press("+"));
    assert_eq!(page.count("#diagram .plot-title"), 0, "a close view has room for messages instead");
    assert_harmless(&page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_stale_list_marks_the_stale_read_and_not_the_correct_one() {
    let Some(browser) = Browser::start() else { return };
    let history = "client,op,key,value,start,end\n0,append,x,1,0,5\n1,read,x,[],10,15\n2,read,x,[1],20,25\n";
    let results = failure("check --report report.html", "list.csv", history);
    let page =
        first_screen(&browser, "list", &results.path().join("report.html"), "A read returned stale data");
    assert_eq!(page.texts("#diagram .label.wrong"), ["✗ #1: read x -> []"]);
    assert_eq!(page.lines("#verdict"), "invalid: append is not linearizable · recorded history list.csv");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_output_of_a_client_is_no_line_of_the_server() {
    let Some(browser) = Browser::start().filter(|_| can_simulate_servers() && has_program("redis-server"))
    else {
        return;
    };
    let results = command::directory();
    let file = "nodes = 1\nport = 6379\ncommand = 'redis-server --protected-mode no'\nmaintenance.chatter = 'echo not-the-server'\n[client]\nkind = 'redis'\n";
    fs::write(results.path().join("redis.toml"), file).expect("a file");
    fs::write(results.path().join("plan"), "at 100ms: maintain n1 with chatter for 1ms").expect("a file");
    let output = done(results.path(), "run redis.toml --plan plan --duration 500ms --clients 2");
    let page = browser.open(&results.path().join("results/latest/report.html"), WIDTH, HEIGHT, false);
    page.click("#tab-logs");
    assert!(page.lines("#logs-rows tr:last-child").contains("not-the-server"), "{}", stderr(&output));
    page.click("#logs-rows tr:last-child td:last-child");
    page.click("#tab-moment");
    assert!(page.lines("#server-states").contains("Ready to accept"), "{}", page.lines("#server-states"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_checked_register_is_one_screen() {
    let Some(browser) = Browser::start() else { return };
    let results = failure("check --report report.html", "register.jsonl", REGISTER);
    let page =
        first_screen(&browser, "register", &results.path().join("report.html"), "A read returned stale data");
    assert_eq!(page.texts("#diagram .label.wrong"), ["✗ #4: read -> 1"]);
    assert_eq!(page.texts("#diagram .state"), ["state: 1", "state: 1", "state: 2", "state: 2"]);
    assert_eq!(page.count("#diagram .edge"), 2);
    assert!(!page.lines("#banner").contains("partition"), "a history does not show a cause");
    assert_has_one_selection(&browser, &page);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_write_skew_is_one_screen() {
    let Some(browser) = Browser::start() else { return };
    let results = failure("check --level serializable --report report.html", "skew.edn", WRITE_SKEW);
    let title = "Transactions missed each other's writes";
    let page = first_screen(&browser, "write-skew", &results.path().join("report.html"), title);
    let parts = ["T0: read x -> []", "append y 1", "T1: read y -> []", "append x 2"];
    assert_eq!(page.texts("#diagram .label.inside"), parts);
    // The first arrow leads from the read of x to the append to x.
    let [left, _, right, _] = page.edges("#diagram .edge.wrong");
    let middles = "[...document.querySelectorAll('#diagram .label.inside')]
        .map((label) => label.getBoundingClientRect()).map(({ x, width }) => x + width / 2)";
    let [read, _, _, append]: [f64; 4] = serde_json::from_value(page.evaluate(middles)).expect("four parts");
    assert!((left - read).abs() < 15.0 && (right - append).abs() < 15.0, "{left} {read} {right} {append}");
    assert_has_one_selection(&browser, &page);
    let times = page.evaluate(r"document.querySelector('main').textContent.match(/\d (ms|µs|s\b)/)");
    assert!(times.is_null(), "the history has no times, but the page shows {times}");
}
