//! `squall list`: prints all names that the command line accepts, each with a short description.

use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use squall_checker::format::Format;
use squall_checker::judge::Model;
use squall_checker::transactions::Level;
use squall_cluster::bugs::Bug;

use crate::experiment::{MODES, SCENARIOS, cluster_workloads, parse_bug};
use crate::mutants::Lesson;
use crate::nemesis;
use crate::report::bugs_page;
use crate::store::write_file;

use super::console::{Console, table};
use super::exit::Exit;

/// List modes, workloads, faults, bugs, models, formats, levels and scenarios
#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  squall list bugs local-reads\n  squall list bugs --report bugs.html")]
pub(super) struct ListCommand {
    /// The names to list [default: all]
    #[arg(value_enum, value_name = "KIND")]
    topic: Option<Topic>,
    /// A planted bug: show its mistake, a command that finds it, and its story
    #[arg(value_name = "NAME")]
    bug: Option<String>,
    /// Write an HTML page that explains the planted bugs in this way
    #[arg(long, value_name = "FILE", conflicts_with = "json")]
    report: Option<PathBuf>,
    /// Write the list as JSON to stdout
    #[arg(long)]
    json: bool,
}

/// A kind of names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Topic {
    Modes,
    Workloads,
    Nemeses,
    Bugs,
    Models,
    Formats,
    Levels,
    Scenarios,
}

impl Topic {
    fn name(self) -> String {
        self.to_possible_value().expect("no topic is hidden").get_name().to_owned()
    }

    /// Returns the names with their descriptions.
    fn entries(self) -> Vec<(&'static str, &'static str)> {
        match self {
            Self::Modes => MODES.iter().map(|(_, name, about)| (*name, *about)).collect(),
            Self::Workloads => cluster_workloads().iter().map(|(_, name, about)| (*name, *about)).collect(),
            Self::Nemeses => nemesis::list(),
            Self::Bugs => Bug::ALL.iter().map(|bug| (bug.name(), bug.summary())).collect(),
            Self::Models => Model::all().iter().map(|model| (model.name(), model.description())).collect(),
            Self::Formats => Format::ALL.iter().map(|format| (format.name(), format.description())).collect(),
            Self::Levels => Level::all().map(|level| (level.name(), level.description())).collect(),
            Self::Scenarios => SCENARIOS.iter().map(|scenario| (scenario.name, scenario.about)).collect(),
        }
    }

    fn text(self) -> String {
        if self == Self::Bugs {
            let row =
                |bug: BugJson| vec![bug.name.into(), bug.modes.join(","), bug.layer, bug.summary.into()];
            return table(&[], &mut bugs().into_iter().map(row));
        }
        let row = |(name, about): (&str, &str)| vec![name.to_owned(), about.to_owned()];
        table(&[], &mut self.entries().into_iter().map(row))
    }

    fn json(self) -> Value {
        if self == Self::Bugs {
            return serde_json::to_value(bugs()).expect("plain data");
        }
        self.entries().iter().map(|(name, about)| json!({ "name": name, "summary": about })).collect()
    }
}

/// A planted bug in the JSON output. The order of the fields is the order of the keys.
#[derive(serde::Serialize)]
struct BugJson {
    name: &'static str,
    id: &'static str,
    modes: Vec<&'static str>,
    layer: String,
    summary: &'static str,
}

fn bugs() -> Vec<BugJson> {
    let entry = |bug: &Bug| BugJson {
        name: bug.name(),
        id: bug.id(),
        modes: bug.modes().iter().map(|mode| mode.name()).collect(),
        layer: format!("{:?}", bug.layer()).to_lowercase(),
        summary: bug.summary(),
    };
    Bug::ALL.iter().map(entry).collect()
}

/// The JSON output of `squall list bugs`.
#[derive(serde::Serialize)]
struct BugsJson {
    schema: u32,
    bugs: Vec<BugJson>,
}

impl ListCommand {
    /// Explains the named bug, or all of them.
    fn explain_bugs(&self, console: &Console) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.topic == Some(Topic::Bugs),
            "only planted bugs are explained; use `squall list bugs`"
        );
        let named = self.bug.as_deref().map(parse_bug).transpose()?;
        let lesson = |bug: Bug| {
            Lesson::new(bug).with_context(|| format!("no stored plan shows the bug {}", bug.name()))
        };
        let bugs = named.map_or(Bug::ALL.to_vec(), |bug| vec![bug]);
        let lessons: Vec<Lesson> = bugs.into_iter().map(lesson).collect::<Result<_, _>>()?;
        match &self.report {
            Some(path) => Ok(write_file(path, bugs_page(&lessons).as_bytes())?),
            None if self.json => console.json(&json!({ "schema": 1, "bug": lessons[0] })),
            None => console.data(&lessons[0].to_string()),
        }
    }

    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let console = Console::new(false, false);
        match (self.topic, self.json) {
            _ if self.bug.is_some() || self.report.is_some() => self.explain_bugs(&console)?,
            (Some(Topic::Bugs), true) => console.json(&BugsJson { schema: 1, bugs: bugs() })?,
            (topic, true) => {
                let topics = topic.map_or(Topic::value_variants().to_vec(), |topic| vec![topic]);
                let mut all = serde_json::Map::from_iter([("schema".to_owned(), json!(1))]);
                all.extend(topics.into_iter().map(|topic| (topic.name(), topic.json())));
                console.json(&all)?;
            }
            (Some(topic), false) => console.data(&topic.text())?,
            (None, false) => {
                let section = |topic: &Topic| {
                    let indented: String = topic.text().lines().map(|line| format!("  {line}\n")).collect();
                    format!("{}\n{indented}", topic.name())
                };
                let sections: Vec<String> = Topic::value_variants().iter().map(section).collect();
                console.data(&sections.join("\n"))?;
            }
        }
        Ok(Exit::Valid)
    }
}
