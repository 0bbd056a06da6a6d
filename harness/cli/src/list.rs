//! `squall list`: prints all names that the command line accepts, each with a short description.

use anyhow::Context;
use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use squall_checker::format::Format;
use squall_checker::judge::Model;
use squall_checker::transactions::ConsistencyLevel;
use squall_cluster::bugs::Bug;
use squall_engine::built_in::built_in_workloads;
use squall_engine::nemesis;
use squall_engine::nemesis::ServerFault;
use squall_files::FileKind;
use squall_pipeline::experiment::{MODES, SCENARIOS, parse_bug};
use squall_soak::mutants::Lesson;
use squall_soak::pages::bugs_page;
use squall_workloads::MaelstromWorkload;
use squall_workloads::guarantees::Guarantee;

use super::console::{Console, table};
use super::exit::Exit;
use crate::output_file::OutputFile;

/// List the available workloads, faults, history formats and other option values
#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  squall list bugs local-reads\n  squall list bugs --report bugs.html")]
pub(super) struct ListCommand {
    /// What to list: cluster types (modes), client workloads, faults, planted bugs, data types to check (models),
    /// history formats, consistency levels, or predefined fault sequences (scenarios) [default: all]
    #[arg(value_enum, value_name = "KIND")]
    topic: Option<Topic>,
    /// A planted bug to describe. The output explains the mistake and how it leads to a failure, and gives a command that finds it
    #[arg(value_name = "NAME")]
    bug: Option<String>,
    /// Write an HTML page that explains every planted bug of the built-in cluster
    #[arg(long, value_name = "FILE", conflicts_with = "json")]
    #[arg(value_parser = OutputFile::parser(FileKind::Page))]
    report: Option<OutputFile>,
    /// Write the list as JSON to stdout
    #[arg(long)]
    json: bool,
}

/// A category that `squall list` can print.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Topic {
    Modes,
    Workloads,
    #[value(alias = "nemeses")]
    Faults,
    Bugs,
    Models,
    Formats,
    Levels,
    Scenarios,
}

impl Topic {
    /// Returns the heading of the topic.
    fn name(self) -> String {
        self.to_possible_value().expect("no topic is hidden").get_name().to_owned()
    }

    /// Returns the names listed under this topic, each with its description.
    fn entries(self) -> Vec<(&'static str, &'static str)> {
        match self {
            Self::Modes => MODES.iter().map(|(_, name, about)| (*name, *about)).collect(),
            Self::Workloads => built_in_workloads().iter().map(|(_, name, about)| (*name, *about)).collect(),
            Self::Faults => nemesis::list(),
            Self::Bugs => Bug::ALL.iter().map(|bug| (bug.name(), bug.summary())).collect(),
            Self::Models => Model::all().iter().map(|model| (model.name(), model.description())).collect(),
            Self::Formats => Format::ALL.iter().map(|format| (format.name(), format.description())).collect(),
            Self::Levels => {
                ConsistencyLevel::all().map(|level| (level.name(), level.description())).collect()
            }
            Self::Scenarios => SCENARIOS.iter().map(|scenario| (scenario.name, scenario.about)).collect(),
        }
    }

    /// Returns the entries that apply only to programs and servers, with their JSON key. The key is separate because
    /// scripts run every entry under the main key against the built-in cluster.
    fn entries_of_programs(self) -> Option<(&'static str, Vec<(&'static str, String)>)> {
        let of_servers =
            |fault: ServerFault| (fault.name(), format!("for a cluster file: {}", fault.summary()));
        match self {
            Self::Workloads => Some(("program_workloads", program_workloads())),
            Self::Faults => Some(("server_faults", ServerFault::one_of_each().map(of_servers).collect())),
            _ => None,
        }
    }

    fn text(self) -> String {
        if self == Self::Bugs {
            let row =
                |bug: BugJson| vec![bug.name.into(), bug.modes.join(","), bug.layer, bug.summary.into()];
            return table(&[], &mut bugs().into_iter().map(row));
        }
        let row = |(name, about): (&str, &str)| match nemesis::aliases(name) {
            aliases @ [_, ..] if self == Self::Faults => {
                vec![name.to_owned(), format!("{about} (also: {})", aliases.join(", "))]
            }
            _ => vec![name.to_owned(), about.to_owned()],
        };
        let mut rows: Vec<Vec<String>> = self.entries().into_iter().map(row).collect();
        let of_programs = self.entries_of_programs().into_iter().flat_map(|(_, entries)| entries);
        rows.extend(of_programs.map(|(name, about)| vec![name.to_owned(), about]));
        table(&[], &mut rows.into_iter())
    }

    /// Returns the keys that the topic adds to the JSON output, with their values.
    fn json(self) -> Vec<(String, Value)> {
        let entry = |name: &str, about: &str| json!({ "name": name, "summary": about });
        let entries = self.entries().into_iter();
        let own = match self {
            Self::Bugs => serde_json::to_value(bugs()).expect("plain data"),
            Self::Faults => entries
                .map(|(name, about)| json!({ "name": name, "summary": about, "aliases": nemesis::aliases(name) }))
                .collect(),
            _ => entries.map(|(name, about)| entry(name, about)).collect(),
        };
        let mut keys = vec![(if self == Self::Faults { "nemeses".to_owned() } else { self.name() }, own)];
        if let Some((key, entries)) = self.entries_of_programs() {
            keys.push((key.to_owned(), entries.iter().map(|(name, about)| entry(name, about)).collect()));
        }
        keys
    }
}

/// Returns the workloads that only programs and servers can run, with their descriptions.
fn program_workloads() -> Vec<(&'static str, String)> {
    let of_maelstrom = |workload: MaelstromWorkload| {
        let (operations, promise) = workload.summary();
        (workload.name(), format!("for -- PROGRAM: {operations}; {promise}"))
    };
    let commands = ("commands", "for a cluster file: a project's test commands; none may fail".to_owned());
    let health = (
        "health",
        "for roles and Compose files: no operations; nothing crashes, and health checks pass".to_owned(),
    );
    let application = (
        "application",
        "for a cluster file: the client's own operations; its invariants and final checks hold".to_owned(),
    );
    let promises = Guarantee::ALL
        .map(|promise| (promise.as_str(), format!("for a cluster file: {}", promise.summary())));
    MaelstromWorkload::ALL
        .into_iter()
        .map(of_maelstrom)
        .chain([application, commands, health])
        .chain(promises)
        .collect()
}

/// A planted bug in the JSON output. Keys are serialized in field order.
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
            Lesson::new(bug).with_context(|| format!("no example run is stored for the bug {}", bug.name()))
        };
        let bugs = named.map_or(Bug::ALL.to_vec(), |bug| vec![bug]);
        let lessons: Vec<Lesson> = bugs.into_iter().map(lesson).collect::<Result<_, _>>()?;
        match &self.report {
            Some(file) => Ok(file.write(&bugs_page(&lessons))?),
            None if self.json => console.json(&json!({ "schema": 1, "bug": lessons[0] })),
            None => console.text(&lessons[0].to_string()),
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
                all.extend(topics.into_iter().flat_map(Topic::json));
                console.json(&all)?;
            }
            (Some(topic), false) => console.text(&topic.text())?,
            (None, false) => {
                let section = |topic: &Topic| {
                    let indented: String = topic.text().lines().map(|line| format!("  {line}\n")).collect();
                    format!("{}\n{indented}", topic.name())
                };
                let sections: Vec<String> = Topic::value_variants().iter().map(section).collect();
                console.text(&sections.join("\n"))?;
            }
        }
        Ok(Exit::Valid)
    }
}
