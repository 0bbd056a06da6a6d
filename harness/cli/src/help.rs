//! The layout of the help: commands are grouped by task, `-h` fits on one screen, and `--help` has everything.

use clap::{Arg, Command};

use super::terminal::stdout_columns;

/// Stands for a space at which clap must not wrap a line.
const NO_BREAK: &str = "\u{a0}";

/// The visible commands, by task.
const GROUPS: &[(&str, &[&str])] = &[
    ("Get started", &["init", "doctor"]),
    ("Test a system", &["run", "soak", "test", "maelstrom"]),
    ("Debug a failure", &["explain", "open", "replay", "shrink", "diff", "report", "export"]),
    ("Soak on many machines", &["job", "merge"]),
    ("Check a recorded history", &["check", "verify"]),
    ("Study a protocol", &["explore", "mutants"]),
    ("Look things up", &["list", "manual", "completions"]),
];

/// The ids of the arguments that `-h` shows, for each command that has too many for one screen.
const MAIN_ARGUMENTS: &[(&str, &[&str])] = &[
    ("run", &["cluster", "workload", "nemesis", "plan", "bugs", "seed", "open"]),
    ("soak", &["cluster", "workload", "nemesis", "seeds", "budget", "timeout", "fail_fast", "known"]),
    ("maelstrom", &["tutorial", "workload", "nemesis", "bin", "node_count", "time_limit"]),
    ("explain", &["path", "verify", "json"]),
    ("replay", &["path", "cluster", "save", "debug", "at"]),
    ("shrink", &["path", "cluster", "budget"]),
    ("diff", &["first", "second", "cluster", "events"]),
    ("report", &["path", "output_file", "decoder", "open"]),
    ("export", &["path", "to", "output_file"]),
    ("job", &["scheduler", "soak", "shards", "image", "claim", "install"]),
    ("merge", &["directories", "into", "known", "partial"]),
    ("check", &["paths", "model", "level", "map", "explain", "report"]),
    ("verify", &["history", "certificate", "timeout"]),
    ("explore", &["mode", "nodes", "ops", "bugs", "faults"]),
    ("mutants", &["mode", "bugs", "quick", "finds"]),
];

/// The descriptions that `-h` uses instead of the full ones, by the id of the argument.
const SUMMARIES: &[(&str, &str)] = &[
    ("cluster", "Your cluster file or Compose file"),
    ("workload", "The operations and checks; see `squall list workloads`"),
    ("nemesis", "The faults to inject; see `squall list faults`"),
    ("plan", "A file with a fixed schedule of faults"),
    ("bugs", "A bug to plant in the built-in cluster; see `squall list bugs`"),
    ("seed", "The seed that determines the run"),
    ("seeds", "The range of seeds to run"),
    ("timeout", "The wall-clock time limit"),
    ("known", "A file of known failures to tolerate"),
    ("map", "Say what the file's fields and errors mean"),
];

/// Applies the layout to the definition of the whole command line.
pub(super) fn arrange(squall: Command) -> Command {
    for command in squall.get_subcommands().filter(|command| !command.is_hide_set()) {
        assert!(
            GROUPS.iter().any(|(_, names)| names.contains(&command.get_name())),
            "{command} has no group"
        );
    }
    let (mut short, mut long) = ("Commands:\n".to_owned(), String::new());
    for (task, names) in GROUPS {
        short += &format!("  {task:<26}{}\n", names.join(", "));
        long += &format!("{task}:\n");
        for name in *names {
            let about = squall.find_subcommand(name).and_then(Command::get_about).expect("a description");
            long += &format!("  {name:<13}{about}\n");
        }
        long += "\n";
    }
    let notes = squall.get_after_help().expect("examples and exit codes").to_string();
    let squall = squall
        .help_template("{about-with-newline}\n{usage-heading} {usage}{after-help}\n\nOptions:\n{options}")
        .after_help(short + "\n`squall COMMAND -h` shows a command's main options.")
        .after_long_help(long + &notes)
        .mut_subcommands(shorten);
    if stdout_columns().is_some() {
        keep_lines_whole(squall).mut_subcommands(keep_lines_whole)
    } else {
        squall
    }
}

/// Keeps clap from wrapping the indented lines of the notes, which would break their commands and columns. The console
/// fits them to the terminal instead, after [`restore_spaces`].
fn keep_lines_whole(mut command: Command) -> Command {
    let whole = |notes: String| {
        let line =
            |line: &str| if line.starts_with("  ") { line.replace(' ', NO_BREAK) } else { line.to_owned() };
        notes.split('\n').map(line).collect::<Vec<_>>().join("\n")
    };
    if let Some(notes) = command.get_after_help().map(ToString::to_string) {
        command = command.after_help(whole(notes));
    }
    if let Some(notes) = command.get_after_long_help().map(ToString::to_string) {
        command = command.after_long_help(whole(notes));
    }
    command
}

/// Undoes [`keep_lines_whole`] in the rendered help.
pub(super) fn restore_spaces(help: &str) -> String {
    help.replace(NO_BREAK, " ")
}

/// Leaves a command's notes and less common arguments to `--help`.
fn shorten(command: Command) -> Command {
    let Some((_, main)) = MAIN_ARGUMENTS.iter().find(|(name, _)| *name == command.get_name()) else {
        return command;
    };
    for id in *main {
        assert!(command.get_arguments().any(|argument| argument.get_id() == id), "{command} lacks {id}");
    }
    let command = match command.get_after_help().cloned() {
        Some(notes) => command.after_long_help(notes).after_help(None),
        None => command,
    };
    command.mut_args(|argument| {
        if main.contains(&argument.get_id().as_str()) {
            summarize(argument)
        } else {
            argument.hide_short_help(true)
        }
    })
}

fn summarize(argument: Arg) -> Arg {
    let Some((_, summary)) = SUMMARIES.iter().find(|(id, _)| argument.get_id() == id) else {
        return argument;
    };
    let full = argument.get_long_help().or(argument.get_help()).expect("a description").clone();
    argument.help(*summary).long_help(full)
}
