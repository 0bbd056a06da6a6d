//! `squall explore`: model-checks a small cluster by trying every interleaving.

use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use squall_checker::Verdict;
use squall_cluster::event::Event;
use squall_engine::trial::EnabledBug;
use squall_explore::{
    ClusterSettings, End, Explanation, FaultKinds, FaultLevel, Goal, Limits, OPEN_OPERATIONS_MAX,
};
use squall_model::node::NodeId;
use squall_pipeline::clocks::{Stopwatch, process_cpu_time, saturated};
use squall_pipeline::diagnosis::FinishedRun;
use squall_pipeline::experiment::{TestedSystem, UnknownName, parse_mode};
use squall_pipeline::explore::{
    Exploration, ExploreProgress, ExploreSettings, Origin, RecordedRun, SmallCluster, StartPoint, confirm,
    earliest_failing, explore,
};
use squall_pipeline::replay;
use squall_pipeline::store::RunPlace;
use squall_report::pluralize;

use super::check::bytes;
use super::console::{Console, table};
use super::exit::Exit;
use super::flags::{JobsFlag, OutputFlags, ResultsFlag, duration};
use super::progress::ProgressMeter;
use super::result_path::find_run;
use super::signals;

/// Model checking: try every interleaving of a small cluster
///
/// `squall run` tries one interleaving of events per seed. This command tries all of them for a few servers and
/// operations: messages are reordered, delayed, duplicated or lost; timers fire at any time; servers crash and restart.
/// It reports how many faults the cluster is verified to tolerate, a short counterexample that violates an invariant,
/// or the limit that stopped the search.
#[derive(Args, Debug)]
pub(super) struct ExploreCommand {
    /// The kind of cluster: single, paxos, primary-backup or sharded
    #[arg(long, value_name = "NAME", default_value = "paxos")]
    mode: String,
    /// The number of servers [default: 3; 1 in single mode, 7 in sharded mode]
    #[arg(long, value_name = "N")]
    nodes: Option<u32>,
    /// The operations of each client: read, write, append, cas or delete. Separate operations with commas and clients with semicolons
    /// [default: 'append; read'; with --from, the next operations of the run]
    #[arg(long, value_name = "OPERATIONS")]
    ops: Option<String>,
    /// Enable a planted bug in the built-in cluster. Repeat this option to enable several. `squall list bugs` shows all bugs
    #[arg(long = "bug", value_name = "NAME")]
    bugs: Vec<String>,
    /// How the built-in Paxos serves reads: log or read-index
    #[arg(long, value_name = "NAME")]
    reads: Option<String>,
    /// Instead of looking for bugs, find the shortest interleaving that leads to this event, such as
    /// 'snapshot-installed of n3'; the error for an unknown event lists all events
    #[arg(long, value_name = "EVENT", value_parser = goal)]
    goal: Option<Goal>,
    /// The number of log slots after which replicas take a snapshot [default: 1000]
    #[arg(long, value_name = "N")]
    compaction: Option<u64>,
    /// With --mode sharded, give each replica group one server instead of three, which makes the search smaller
    #[arg(long)]
    unreplicated: bool,
    /// Start the search from a point (--at) in a stored run, to see what else could have happened from there
    #[arg(long, value_name = "RUN", conflicts_with_all = ["mode", "nodes", "bugs", "reads", "compaction", "unreplicated"])]
    from: Option<PathBuf>,
    /// Where to start in the run given by --from: a time such as 1.2s, or an event such as 'leader-elected of n2'
    /// [default: the earliest point near a fault that leads to a failure]
    #[arg(long, value_name = "TIME|EVENT", requires = "from", value_parser = start_point)]
    at: Option<StartPoint>,
    /// The maximum number of faults (crashes, timeouts, duplicated messages) per interleaving. Each additional fault
    /// multiplies the search time
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Faults")]
    faults: u8,
    /// Do not duplicate messages
    #[arg(long, help_heading = "Faults")]
    no_duplicates: bool,
    /// Let servers also restart with an empty or corrupted disk
    #[arg(long, help_heading = "Faults")]
    lose_disks: bool,
    /// The number of successive connections per client; with 2, a client may abandon one request, reconnect and
    /// continue
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Faults")]
    connections: u32,
    /// The number of random interleavings to try before the exhaustive search; 0 for none
    #[arg(long, value_name = "N", default_value_t = 2_000, help_heading = "Search")]
    random: u64,
    /// Try only random interleavings, and skip the exhaustive search
    #[arg(long, help_heading = "Search")]
    random_only: bool,
    /// Also search exhaustively for liveness violations, in which a client never gets a response. This is much slower than the default,
    /// which checks only random interleavings for them
    #[arg(long, help_heading = "Search")]
    hangs: bool,
    /// Do not merge equivalent cluster states during the search. This is slower and must produce the same verdict
    #[arg(long, help_heading = "Search")]
    no_reductions: bool,
    /// The time limit of the search
    #[arg(long, value_name = "TIME", default_value = "25s", value_parser = duration, help_heading = "Search", visible_alias = "timeout")]
    budget: Duration,
    /// The memory limit of the search
    #[arg(long, value_name = "SIZE", default_value = "2G", value_parser = bytes, help_heading = "Search")]
    memory: usize,
    #[command(flatten)]
    jobs: JobsFlag,
    #[command(flatten)]
    results: ResultsFlag,
    #[command(flatten)]
    output: OutputFlags,
}

/// The reason why an exploration ended early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Limit {
    Time,
    Memory,
    Signal,
}

impl ExploreCommand {
    /// Returns the starting point of the search. When looking for a stored run's failure, also enables that run's fault
    /// kinds.
    fn origin(&self, settings: &mut ExploreSettings, stopwatch: &Stopwatch) -> anyhow::Result<Origin> {
        let clients = self.ops.iter().flat_map(|operations| operations.split(';'));
        let open: usize =
            clients.map(|client| client.split(',').count().min(self.connections as usize)).sum();
        anyhow::ensure!(
            open <= OPEN_OPERATIONS_MAX,
            "{open} operations could be in flight at once, but at most {OPEN_OPERATIONS_MAX} can be \
             checked; use fewer clients or --connections"
        );
        if let Some(path) = &self.from {
            let path = find_run(&self.output.console(), self.results.directory(), Some(path))?;
            let run = RecordedRun::from_spec(
                replay::read_for(&TestedSystem::built_in(), &path)?.plan,
                self.ops.as_deref(),
            )?;
            if let Some(start_point) = &self.at {
                return Ok(run.at(start_point)?);
            }
            run.add_faults_to(&mut settings.cluster.faults);
            return Ok(earliest_failing(run.around_faults()?, settings, &mut || {
                stopwatch.wall() < self.budget / 2
            }));
        }
        let cluster = SmallCluster {
            mode: parse_mode(&self.mode)?,
            nodes: self.nodes,
            operations: self.ops.as_deref().unwrap_or("append; read").into(),
            bugs: self.bugs.clone(),
            reads: self.reads.clone(),
            compaction_slots: self.compaction,
            unreplicated: self.unreplicated,
        };
        Ok(cluster.start()?)
    }

    fn settings(&self) -> ExploreSettings {
        let faults =
            FaultKinds { crashes: true, disk_losses: self.lose_disks, connections: self.connections };
        let limits = Limits {
            faults: self.faults,
            duplicates: !self.no_duplicates,
            threads: NonZero::new(self.jobs.threads()).unwrap_or(NonZero::<usize>::MIN),
            drops_dead_messages: !self.no_reductions,
            judges_hangs: self.hangs,
            ..Limits::default()
        };
        let cluster = ClusterSettings { faults, goal: self.goal.clone(), merges_states: !self.no_reductions };
        ExploreSettings { cluster, limits, walks: self.random, only_walks: self.random_only }
    }

    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let console = self.output.console();
        let (stopwatch, cpu_began) = (Stopwatch::start(), process_cpu_time());
        let mut settings = self.settings();
        let origin = self.origin(&mut settings, &stopwatch)?;
        console.heading(&format!("Model checking, every interleaving: {}", cluster(&origin)));
        let mut progress = ProgressMeter::new(&console, "situations", 0);
        let mut limit = None;
        let result = explore(&origin, &settings, &mut |now| {
            match now {
                ExploreProgress::Walks(schedules) => {
                    progress.advance_to(0, || format!("{schedules} random interleavings"));
                }
                ExploreProgress::Search(now) => {
                    let faults = pluralize(now.faults.into(), "fault");
                    progress.advance_to(now.worlds as u64, || format!("now with {faults}"));
                }
            }
            let resident = || memory_stats::memory_stats().map_or(0, |memory| memory.physical_mem);
            limit = match () {
                () if stopwatch.wall() >= self.budget => Some(Limit::Time),
                () if signals::caught().is_some() => Some(Limit::Signal),
                () if resident() >= self.memory => Some(Limit::Memory),
                () => None,
            };
            limit.is_none()
        });
        progress.finish();
        // The search also stops when it runs out of state IDs.
        let limit =
            limit.or(result.search.as_ref().filter(|search| search.end == End::Bound).map(|_| Limit::Memory));
        let is_goal = result.found.as_ref().is_some_and(|explanation| explanation.rule() == Goal::RULE);
        let verdict = match (is_goal, verdict(&result, limit)) {
            (true, _) => Verdict::Valid,
            // An unreachable goal says nothing about the cluster's correctness, so the result is vacuous.
            (false, Verdict::Valid) if self.goal.is_some() => Verdict::Vacuous,
            (false, verdict) => verdict,
        };
        let replay = match &result.found {
            Some(explanation) if is_goal => {
                print_path_to_goal(&console, explanation);
                None
            }
            Some(explanation) => {
                print_explanation(&console, explanation);
                self.store_found(&console, &origin, explanation)?
            }
            None => {
                print_result(&console, &settings, &result, limit);
                None
            }
        };
        if self.output.json {
            let cpu_ms = saturated((process_cpu_time().saturating_sub(cpu_began)).as_millis());
            console.json(&ExploreJson { replay, ..ExploreJson::new(&origin, &result, verdict, cpu_ms) })?;
        }
        Ok(verdict.into())
    }

    /// Replays a counterexample in the simulator and stores the run. Returns its result directory.
    fn store_found(
        &self,
        console: &Console,
        origin: &Origin,
        explanation: &Explanation,
    ) -> anyhow::Result<Option<String>> {
        let stopwatch = Stopwatch::start();
        let Some(confirmed) = confirm(origin, explanation) else {
            console.say(
                "  unconfirmed: the model checker found a violation, but its interleaving does not reproduce it in the simulator. This is a bug in `squall explore`; please report it.",
            );
            return Ok(None);
        };
        let store = self.results.store()?;
        let (system, outcome) = (TestedSystem::built_in(), (confirmed.outcome, None));
        let mut run = FinishedRun::new(&system, confirmed.plan, outcome, stopwatch.wall_ms());
        run.store(RunPlace::Results(&store))?;
        let directory = run.results().expect("the run is stored");
        if !confirmed.impossible_timers.is_empty() {
            let timers = confirmed.impossible_timers.join(", ");
            console.say(format!("  this interleaving can only happen if a server is paused or its clock is wrong, because these timers fire earlier or later than they are set to: {timers}"));
        }
        console.say_verbatim(format!("  report:    {directory}/report.html"));
        console.say_verbatim(format!("  replay:    {}", run.line().replay));
        Ok(Some(directory))
    }
}

fn verdict(result: &Exploration, limit: Option<Limit>) -> Verdict {
    if result.found.is_some() {
        Verdict::Invalid
    } else if limit.is_some() {
        Verdict::Unknown
    } else if !result.has_answered {
        Verdict::Vacuous
    } else {
        Verdict::Valid
    }
}

/// Returns a one-line description of the cluster and its clients.
fn cluster(origin: &Origin) -> String {
    let config = origin.settings();
    let clients = origin.script().iter().enumerate().filter(|(_, script)| !script.steps.is_empty());
    let steps = clients.map(|(client, script)| {
        let words: Vec<&str> =
            script.steps.iter().map(|step| step.step["f"].as_str().unwrap_or("an operation")).collect();
        format!("c{client}: {}", words.join(", "))
    });
    let bugs = config.bugs.iter().map(|bug| format!("bug {bug}"));
    let time = origin.time().map(|time| format!("from {:.3} s of the run", time.as_secs_f64()));
    let parts: Vec<String> = time.into_iter().chain(steps).chain(bugs).collect();
    format!("{}, {}; {}", config.mode, pluralize(config.nodes.into(), "server"), parts.join("; "))
}

/// Formats a number with commas as thousands separators.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let group = |(index, digit): (usize, char)| {
        let is_first_of_group = index > 0 && (digits.len() - index).is_multiple_of(3);
        is_first_of_group.then_some(',').into_iter().chain([digit])
    };
    digits.chars().enumerate().flat_map(group).collect()
}

fn print_result(console: &Console, settings: &ExploreSettings, result: &Exploration, limit: Option<Limit>) {
    let levels = result.search.as_ref().map_or(&[][..], |search| &search.levels);
    let is_closed = result.search.as_ref().is_some_and(|search| search.end == End::Closed);
    let closed = if is_closed { levels.len() } else { levels.len().saturating_sub(1) };
    let up_to = closed.checked_sub(1).map(|faults| match faults {
        0 => "no interleaving without faults breaks this cluster".to_owned(),
        _ => {
            format!("no interleaving with up to {} breaks this cluster", pluralize(faults as u64, "fault"))
        }
    });
    let nothing = "nothing that was tried breaks this cluster".to_owned();
    match (verdict(result, limit), limit) {
        (Verdict::Valid, None) if settings.cluster.goal.is_some() => {
            let faults = pluralize(closed.saturating_sub(1) as u64, "fault");
            let tried = if is_closed { format!("with up to {faults}") } else { "that was tried".into() };
            let text = format!("vacuous: no interleaving {tried} leads to the event");
            console.verdict(Verdict::Vacuous, &text);
        }
        (Verdict::Vacuous, _) => {
            console.verdict(Verdict::Vacuous, "vacuous: no client got a response in any interleaving");
        }
        (_, Some(limit)) => {
            let limit = match limit {
                Limit::Time => "the time limit was reached (--budget)",
                Limit::Memory => "the memory limit was reached (--memory)",
                Limit::Signal => "a signal interrupted the search",
            };
            console.verdict(Verdict::Unknown, &format!("unknown: {limit}; {}", up_to.unwrap_or(nothing)));
        }
        (_, None) => console.verdict(Verdict::Valid, &format!("valid: {}", up_to.unwrap_or(nothing))),
    }
    print_counts(console, result, levels, closed);
    if !levels.is_empty() {
        console.say(
            "  The bars show the new states after each further step. Where they run out, all were seen.\n  \
             Faults are timers that fire, messages that arrive twice, and servers that crash and restart.\n  \
             Messages also arrive late, in any order, or never, which does not count as a fault.",
        );
    }
    if let Some(fields) = &result.most_different_fields {
        console.say(format!("  The server and client fields with the most distinct values: {fields}."));
    }
    if limit.is_some() {
        console.say("  To see all states, raise the limit or use fewer operations, servers or faults.");
    } else if is_closed {
        let odds = odds_of_a_miss(levels.iter().map(|level| level.worlds as u64).sum());
        console.say(format!(
            "  States are recognised by a hash; the chance that one was missed is below 1 in {}.",
            grouped(odds)
        ));
        console.say(format!("  More operations, servers or faults can still show bugs: try --ops, --nodes or --faults {closed}."));
    }
}

/// Returns N such that the probability of a fingerprint collision among the visited states is below 1 in N. N is a
/// power of ten, at most one billion.
fn odds_of_a_miss(worlds: u64) -> u64 {
    10_u64.pow(((1_u128 << 65) / u128::from(worlds.max(1)).pow(2)).max(1).ilog10().min(9))
}

/// Renders numbers as a sparkline of at most 24 bars.
fn bars(numbers: &[usize]) -> String {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let highest = numbers.iter().copied().fold(1, usize::max);
    let heights = numbers.chunks(numbers.len().div_ceil(24).max(1)).flat_map(|chunk| chunk.iter().max());
    heights.map(|height| BARS[height * (BARS.len() - 1) / highest]).collect()
}

fn print_counts(console: &Console, result: &Exploration, levels: &[FaultLevel], closed: usize) {
    let mut rows = Vec::new();
    if result.walks.schedules > 0 {
        let (schedules, steps) = (grouped(result.walks.schedules), grouped(result.walks.steps));
        let interleavings = if result.walks.schedules == 1 { "interleaving" } else { "interleavings" };
        rows.push(vec![
            "  at random".into(),
            format!("{schedules} {interleavings}, {steps} steps"),
            "nothing wrong".into(),
            String::new(),
        ]);
    }
    for (index, level) in levels.iter().enumerate() {
        let faults =
            if level.faults == 0 { "no fault".into() } else { pluralize(level.faults.into(), "fault") };
        let more = if level.faults == 0 { "" } else { "more " };
        let end = if index < closed { "nothing wrong" } else { "nothing wrong so far; not finished" };
        rows.push(vec![
            format!("  {faults}"),
            format!("{} {more}distinct states", grouped(level.worlds as u64)),
            end.into(),
            bars(&level.widths),
        ]);
    }
    console.say(table(&[], &mut rows.into_iter()).trim_end());
}

/// Prints the steps that lead to the `--goal` event.
fn print_path_to_goal(console: &Console, explanation: &Explanation) {
    let steps = pluralize(explanation.steps.len() as u64, "step");
    console.verdict(Verdict::Valid, &format!("valid: the event is possible after {steps}"));
    print_steps(console, explanation);
}

fn print_steps(console: &Console, explanation: &Explanation) {
    for (number, step) in (1..).zip(&explanation.steps) {
        console.say(format!("  {number:>3}. {step}"));
    }
}

/// Parses an event name with an optional server, such as `snapshot-installed of n3`.
fn goal(text: &str) -> Result<Goal, String> {
    let (event, node) = text.split_once(" of ").map_or((text, None), |(event, node)| (event, Some(node)));
    if !Event::KINDS.contains(&event) {
        return Err(UnknownName::new("event", event, Event::KINDS).to_string());
    }
    let number = |node: &str| node.strip_prefix('n')?.parse().ok().filter(|number| *number > 0);
    let node =
        node.map(|node| number(node).ok_or_else(|| format!("{node:?} is not a server; write n1, n2, ...")));
    Ok(Goal { event: event.to_owned(), node: node.transpose()?.map(NodeId) })
}

/// Parses the `--at` argument: a time or an event.
fn start_point(text: &str) -> Result<StartPoint, String> {
    if text.starts_with(|letter: char| letter.is_ascii_digit()) {
        duration(text).map(StartPoint::Time)
    } else {
        goal(text).map(StartPoint::Event)
    }
}

/// Prints the counterexample for an invariant violation.
fn print_explanation(console: &Console, explanation: &Explanation) {
    let when = match explanation.steps.len() {
        0 => "from the start".into(),
        steps => format!("after {}", pluralize(steps as u64, "step")),
    };
    console.verdict(
        Verdict::Invalid,
        &format!(
            "invalid: an invariant is violated {when}: {} ({})",
            explanation.explanation(),
            explanation.rule()
        ),
    );
    print_steps(console, explanation);
}

/// The JSON output of `squall explore`. Keys are serialized in field order.
#[derive(Serialize)]
struct ExploreJson<'a> {
    schema: u32,
    verdict: Verdict,
    mode: &'a str,
    nodes: u32,
    bugs: &'a [EnabledBug],
    random_schedules: u64,
    random_steps: u64,
    levels: Vec<LevelJson>,
    is_closed: bool,
    steps_computed: usize,
    bytes_seen: usize,
    cpu_ms: u64,
    reached: Vec<&'static str>,
    breach: Option<&'a str>,
    steps: Vec<String>,
    /// The result directory of the simulated run that reproduces the counterexample.
    replay: Option<String>,
}

/// Statistics for the states that take a given number of faults to reach.
#[derive(Serialize)]
struct LevelJson {
    faults: u8,
    worlds: usize,
    transitions: u64,
    depth: usize,
}

impl<'a> ExploreJson<'a> {
    fn new(origin: &'a Origin, result: &'a Exploration, verdict: Verdict, cpu_ms: u64) -> Self {
        let (config, search) = (origin.settings(), result.search.as_ref());
        let level = |level: &FaultLevel| {
            let FaultLevel { faults, worlds, transitions, .. } = *level;
            LevelJson { faults, worlds, transitions, depth: level.widths.len() }
        };
        Self {
            schema: 1,
            verdict,
            mode: config.mode.name(),
            nodes: config.nodes,
            bugs: &config.bugs,
            random_schedules: result.walks.schedules,
            random_steps: result.walks.steps,
            levels: search.iter().flat_map(|search| &search.levels).map(level).collect(),
            is_closed: search.is_some_and(|search| search.end == End::Closed),
            steps_computed: result.steps_computed,
            bytes_seen: search.map_or(0, |search| search.bytes_seen),
            cpu_ms,
            reached: result.reached.iter().copied().collect(),
            breach: result.found.as_ref().map(|explanation| &*explanation.breach),
            steps: result
                .found
                .iter()
                .flat_map(|explanation| &explanation.steps)
                .map(ToString::to_string)
                .collect(),
            replay: None,
        }
    }
}
