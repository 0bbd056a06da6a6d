//! Formats a soak as JUnit XML: a suite per mode, with a case per workload without failures and one per cause of failure.
//!
//! Seeds are counted, not listed, because test reporters cannot show a million cases.

use std::fmt::Write as _;

use crate::soak::{ConfigurationLine, FailureGroup, SoakSummary};
use crate::trial::run_summary::pluralize;

use super::{command, seed_list};

/// Returns the text of `junit.xml`, which test reporters read.
pub fn junit(summary: &SoakSummary) -> String {
    let mut modes: Vec<&str> = summary.configurations.iter().map(|line| line.mode.as_str()).collect();
    modes.dedup();
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let _ = writeln!(xml, "<testsuites name=\"squall soak\" time=\"{}\">", seconds(summary.elapsed_ms));
    for mode in modes {
        let groups: Vec<_> = summary.groups.iter().filter(|group| group.mode == mode).collect();
        let lines: Vec<_> = summary.configurations.iter().filter(|line| line.mode == mode).collect();
        suite(&mut xml, summary, mode, &lines, &groups);
    }
    xml.push_str("</testsuites>\n");
    xml
}

fn suite(
    xml: &mut String,
    summary: &SoakSummary,
    mode: &str,
    lines: &[&ConfigurationLine],
    groups: &[&FailureGroup],
) {
    let clean: Vec<_> = lines.iter().filter(|line| line.verdicts.invalid == 0).collect();
    let undecided = clean.iter().filter(|line| line.verdicts.unknown > 0).count();
    let vacuous = |line: &ConfigurationLine| line.verdicts.valid + line.verdicts.unknown == 0;
    let known = groups.iter().filter(|group| group.is_known).count();
    let skipped = known + clean.iter().filter(|line| vacuous(line)).count();
    let _ = writeln!(
        xml,
        "  <testsuite name=\"squall.{}\" tests=\"{}\" failures=\"{}\" errors=\"{undecided}\" skipped=\"{skipped}\">",
        escaped(mode),
        clean.len() + groups.len(),
        groups.len() - known
    );
    for line in clean {
        let name = format!("{} of {}", pluralize(line.verdicts.all(), "seed"), line.workload);
        let inside = if line.verdicts.unknown > 0 {
            let text =
                format!("{}: the checker reached a limit", pluralize(line.verdicts.unknown, "unknown seed"));
            format!("<error message=\"{}\"/>", escaped(&text))
        } else if vacuous(line) {
            "<skipped message=\"too little happened to judge\"/>".into()
        } else {
            String::new()
        };
        case(xml, mode, &name, &inside);
    }
    for group in groups {
        if group.is_known {
            case(xml, mode, &group.title(), "<skipped message=\"a known cause\"/>");
            continue;
        }
        let again = command(group, |seed| format!("squall run --seed {seed} (with the flags of the soak)"));
        let (count, first) = (pluralize(group.seeds, "seed"), seed_list(&group.first_seeds));
        let text = format!("{}\n{count}, first {first}\n{again}", group.story());
        let inside = format!(
            "<failure type=\"{}\" message=\"{}\">{}</failure>",
            escaped(&group.check),
            escaped(group.sentence()),
            escaped(&text)
        );
        case(xml, mode, &group.title(), &inside);
    }
    let _ =
        writeln!(xml, "    <system-out>results: {}</system-out>\n  </testsuite>", escaped(&summary.results));
}

fn case(xml: &mut String, mode: &str, name: &str, inside: &str) {
    let (mode, name) = (escaped(mode), escaped(name));
    let _ = match inside {
        "" => writeln!(xml, "    <testcase classname=\"squall.{mode}\" name=\"{name}\"/>"),
        _ => writeln!(xml, "    <testcase classname=\"squall.{mode}\" name=\"{name}\">{inside}</testcase>"),
    };
}

fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1_000, ms % 1_000)
}

/// Escapes a text for XML. Characters that XML cannot hold become U+FFFD.
fn escaped(text: &str) -> String {
    let mut xml = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => xml.push_str("&amp;"),
            '<' => xml.push_str("&lt;"),
            '>' => xml.push_str("&gt;"),
            '"' => xml.push_str("&quot;"),
            '\n' => xml.push_str("&#10;"),
            '\t' => xml.push(' '),
            '\u{fffe}' | '\u{ffff}' => xml.push('\u{fffd}'),
            control if control.is_control() => xml.push('\u{fffd}'),
            plain => xml.push(plain),
        }
    }
    xml
}
