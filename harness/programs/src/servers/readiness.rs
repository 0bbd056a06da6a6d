//! Tracks server readiness. A run is inconclusive if part of the cluster never came up.
//!
//! A server is ready once it listens and passes its readiness check, unless it ignores every client request. Clients
//! start once the cluster has accepted a probe write to a key that is not part of the history.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use squall_checker::{CheckKind, Verdict, Violation, ViolationKind};
use squall_engine::facts::{Finding, GapCause};
use squall_engine::trial::{ExternalSetup, RunPhase, RunResult, RunSettings};
use squall_workloads::OpError;
use squall_workloads::application::APPLICATION;
use squall_workloads::test_commands::HEALTH;

use crate::clients::failing_calls::FailingCalls;
use crate::servers::exits::{Exits, SETTLING};
use squall_clients::calls::{Call, Reply};
use squall_cluster_file::cluster_file::ClusterFile;
use squall_cluster_file::lifecycle::Task;
use squall_cluster_file::ports::Ports;
use squall_cluster_file::role::Condition;

/// In a run with faults, a server that has never responded counts as unresponsive after this many requests. Without
/// faults, one request is enough.
const SILENT_REQUESTS_MIN: u64 = 8;

/// The readiness state of all servers in a run.
#[derive(Debug)]
pub(crate) struct Readiness {
    /// How long clients and faults wait for the cluster to become ready, or `None` if they do not wait.
    timeout: Option<Duration>,
    /// The time after which a client gives up on an operation.
    operation_timeout: Duration,
    /// True if every server must serve requests. False in the `health` workload, which sends none to the servers.
    must_all_serve: bool,
    /// True if the clients depend on every service, so that a crash loop explains an outage.
    needs_all_services: bool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    nodes: BTreeMap<u32, NodeHealth>,
    /// Why the `after_start` command is still pending, if it is.
    after_start: Option<UnmetCondition>,
    /// The number of probe writes attempted, or `None` once the cluster has accepted one.
    probe_writes: Option<i64>,
    /// True if a probe write is a call of the client's setup function.
    has_setup_function: bool,
    failing_calls: FailingCalls,
    /// True if the clients connect to a port that the servers may not know about.
    lacks_client_port: bool,
}

/// A readiness condition that has not been met yet.
#[derive(Clone, Debug)]
pub(crate) enum UnmetCondition {
    /// The server must start listening. Holds a description such as "listened on 127.0.0.1:22002".
    Listener(String),
    /// A command must succeed. Holds the error from its last attempt, if any.
    Success(Option<String>),
}

impl UnmetCondition {
    fn words(&self, task: Task) -> String {
        match self {
            Self::Listener(missing) => format!("it has not {missing}"),
            Self::Success(None) => format!("the command `{}` has not finished", task.key()),
            Self::Success(Some(last)) => format!("the command `{}` has not succeeded ({last})", task.key()),
        }
    }
}

/// The sign by which a restarted service shows that it is ready again.
#[derive(Clone, Copy, Debug)]
enum ReadySign {
    /// It has opened more listeners than this.
    Listener(u64),
    Check,
    /// It is still up at this time.
    Uptime(Duration),
}

/// The readiness and health of one server, tracked across restarts.
#[derive(Debug, Default)]
pub(crate) struct NodeHealth {
    name: String,
    pub(crate) unmet: Option<UnmetCondition>,
    /// Why the post-fault health check is still pending, if it is.
    recheck: Option<UnmetCondition>,
    /// The start of the server or of the round of checks for which that check was requested.
    rechecked_start: Option<Duration>,
    /// The sign that the latest start awaits, or `None` if that start was not a restart of a ready service.
    ready_sign: Option<ReadySign>,
    /// The number of `post_start` hooks that have not completed.
    pub(crate) hooks_left: usize,
    /// The simulated time since which the server has been up, or at which it will restart. `None` before its first
    /// start.
    pub(crate) up_since: Option<Duration>,
    /// How the server failed before its latest restart, phrased to follow the node name.
    pub(crate) last_exit: Option<String>,
    /// True if it has failed while its disk worked. An exit during an injected disk error is no sign of a crash loop.
    pub(crate) has_unexplained_exit: bool,
    pub(crate) exits: Exits,
    /// True if it is an optional dependency that has failed to start. It then counts as ended.
    pub(crate) is_skipped: bool,
    /// A description of a program failure on this node, phrased to follow the node name.
    pub(crate) failure: Option<String>,
    /// The server's last log lines, formatted as a message suffix.
    pub(crate) output_tail: String,
    pub(crate) requests: u64,
    pub(crate) has_answered: bool,
    /// The number of requests that succeeded or were refused.
    responses: u64,
    has_served: bool,
    last_error: Option<String>,
}

impl NodeHealth {
    /// Records that the node's program completed successfully.
    pub(crate) fn note_end(&mut self, output_tail: String) {
        self.exits.note_end(squall_engine::sim::elapsed());
        (self.unmet, self.recheck, self.hooks_left, self.output_tail) = (None, None, 0, output_tail);
    }

    /// Records a start of the service, on a machine that has opened this many listeners so far.
    pub(crate) fn note_restart(&mut self, listeners: u64, repeats_check: bool) {
        if self.unmet.is_some() {
            return;
        }
        self.ready_sign = Some(if listeners > 0 {
            ReadySign::Listener(listeners)
        } else if repeats_check {
            self.recheck = Some(UnmetCondition::Success(None));
            ReadySign::Check
        } else {
            ReadySign::Uptime(squall_engine::sim::elapsed() + SETTLING)
        });
    }

    /// Returns true if the service has been restarted, and has not become ready again.
    pub(crate) fn is_restarting(&self, listeners: u64) -> bool {
        match self.ready_sign {
            None => false,
            Some(ReadySign::Listener(before)) => listeners == before,
            Some(ReadySign::Check) => self.recheck.is_some(),
            Some(ReadySign::Uptime(time)) => squall_engine::sim::elapsed() < time,
        }
    }

    pub(crate) fn meets(&self, condition: Condition) -> bool {
        match condition {
            Condition::Started => self.up_since.is_some() && self.hooks_left == 0,
            Condition::Ready => self.unmet.is_none(),
            Condition::Ended => self.exits.has_ended,
        }
    }

    pub(crate) fn has_settled(&self) -> bool {
        self.up_since.is_some_and(|since| since + SETTLING <= squall_engine::sim::elapsed())
    }

    /// Returns true if the program has ended, or has stayed up for so long that a crash loop is unlikely.
    pub(crate) fn is_stable(&self) -> bool {
        let now = squall_engine::sim::elapsed();
        self.exits.has_ended || self.up_since.is_some_and(|since| since + self.exits.stable_after() <= now)
    }

    /// Schedules the health check to run again, unless that was done since both `round_began` and the latest start.
    pub(crate) fn request_recheck(&mut self, round_began: Duration) {
        let start = self.up_since.map(|since| since.max(round_began));
        if !self.exits.has_ended && self.rechecked_start != start {
            (self.recheck, self.rechecked_start) = (Some(UnmetCondition::Success(None)), start);
        }
    }

    /// Returns why the node is unhealthy after the faults have ended, or `None` if it is healthy. A trusted node need
    /// not have settled.
    pub(crate) fn health_error(&self, is_trusted: bool) -> Option<String> {
        let (name, is_up) = (&self.name, is_trusted || self.exits.has_ended || self.has_settled());
        match (&self.recheck, &self.last_exit) {
            (_, Some(exit)) if !is_up => Some(format!("{name} does not stay up: it {exit}")),
            (Some(UnmetCondition::Success(Some(last))), _) => {
                Some(format!("the check of {name} fails: {last}"))
            }
            (Some(_), _) => Some(format!("the check of {name} has not ended")),
            (None, _) if self.up_since.is_none() => Some(format!("{name} has not started")),
            (None, _) => (!is_up).then(|| format!("{name} has only just started")),
        }
    }

    /// Describes the readiness condition that the node has not met, if any.
    fn unmet_words(&self) -> Option<String> {
        if self.up_since.is_some() && self.hooks_left > 0 {
            return Some("a `post_start` hook has not finished".into());
        }
        Some(self.unmet.as_ref()?.words(Task::Ready))
    }

    /// Records the result of a client request.
    pub(crate) fn note_result<T>(&mut self, result: &Result<T, OpError>) {
        self.has_served |= result.is_ok();
        self.responses += u64::from(!matches!(result, Err(OpError::Indeterminate(_))));
        self.has_answered |= self.responses > 0;
        self.note_error(result.as_ref().err());
    }

    /// Records a client error. The request may not have reached the server.
    pub(crate) fn note_error(&mut self, error: Option<&OpError>) {
        if let Some(OpError::Definite(text) | OpError::Indeterminate(text)) = error
            && !self.has_served
        {
            self.last_error = Some(text.to_string());
        }
    }

    /// Returns why the server is not considered ready, or `None` if it is ready.
    fn unmet(&self, has_faults: bool) -> Option<String> {
        match &self.unmet {
            Some(_) => self.unmet_words(),
            None if !self.has_answered
                && self.requests >= if has_faults { SILENT_REQUESTS_MIN } else { 1 } =>
            {
                Some(format!("it has responded to none of {} requests", self.requests))
            }
            None => None,
        }
    }
}

impl ExternalSetup for Readiness {
    fn is_pending(&self) -> bool {
        self.lock().after_start.is_some()
    }
}

impl Readiness {
    pub(crate) fn new(cluster: &ClusterFile, ports: &Ports, settings: &RunSettings) -> Self {
        let lifecycle = &cluster.lifecycle;
        let health = |node| {
            let unmet = Some(UnmetCondition::Listener(cluster.readiness_condition(node, ports)));
            let hooks_left = cluster.role(node).post_start.len();
            (node, NodeHealth { name: cluster.name(node).into(), unmet, hooks_left, ..NodeHealth::default() })
        };
        let after_start = lifecycle.after_start.as_ref().map(|_| UnmetCondition::Success(None));
        let probe_writes = (!settings.rules.boot.from_boot).then_some(0);
        Self {
            timeout: lifecycle.ready_timeout,
            needs_all_services: settings.workload == APPLICATION,
            must_all_serve: settings.workload != HEALTH,
            operation_timeout: Duration::from_millis(settings.timeout_ms),
            state: Mutex::new(State {
                nodes: (1..=cluster.placements()).map(health).collect(),
                after_start,
                probe_writes,
                has_setup_function: settings.workload == APPLICATION,
                failing_calls: FailingCalls::default(),
                lacks_client_port: cluster.lacks_client_port(),
            }),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic while the signs are in use")
    }

    /// Calls `act` with mutable access to a node's readiness state. Returns `None` if the node is not a server.
    pub(crate) fn with<R>(&self, node: u32, act: impl FnOnce(&mut NodeHealth) -> R) -> Option<R> {
        self.lock().nodes.get_mut(&node).map(act)
    }

    /// Returns true if the cluster is still starting up, so clients must wait.
    pub(crate) fn is_forming(&self) -> bool {
        let state = self.lock();
        self.timeout.is_some() && (state.after_start.is_some() || !state.are_all_ready())
    }

    pub(crate) fn are_all_ready(&self) -> bool {
        self.lock().are_all_ready()
    }

    /// Returns the name of a dependency that is still blocking the first start of `node`.
    pub(crate) fn awaited_by(&self, node: u32, cluster: &ClusterFile) -> Option<String> {
        let is_awaited = |(other, health): &(&u32, &NodeHealth)| {
            cluster
                .role(node)
                .after
                .get(&cluster.role(**other).name)
                .is_some_and(|condition| !health.meets(*condition))
        };
        self.lock().nodes.iter().find(is_awaited).map(|(_, health)| health.name.clone())
    }

    /// Returns the next probe write, or `None` if the cluster has already accepted one. `write` receives a unique
    /// number.
    pub(crate) fn probe_write<T>(&self, write: impl FnOnce(i64) -> Option<T>) -> Option<T> {
        let mut state = self.lock();
        let tried = state.probe_writes.as_mut()?;
        write(*tried + 1).inspect(|_| *tried += 1)
    }

    /// Records the reply to a call of the workload.
    pub(crate) fn note_reply(&self, call: &Call, reply: &Reply) {
        self.lock().failing_calls.note(call, reply);
    }

    pub(crate) fn note_first_write(&self) {
        self.lock().probe_writes = None;
    }

    /// Returns the task that `node` should run now, if any. Only the first node runs `after_start`.
    pub(crate) fn task(&self, node: u32) -> Option<Task> {
        let state = self.lock();
        if matches!(state.nodes.get(&node)?.unmet, Some(UnmetCondition::Success(_))) {
            return Some(Task::Ready);
        }
        if state.nodes[&node].recheck.is_some() {
            return Some(Task::Recheck);
        }
        (node == 1 && state.after_start.is_some() && state.are_all_ready()).then_some(Task::AfterStart)
    }

    /// Records the result of one attempt at a task: success or an error message.
    pub(crate) fn note_attempt(&self, node: u32, task: Task, result: Result<(), String>) {
        let unmet = result.err().map(|words| UnmetCondition::Success(Some(words)));
        match task {
            Task::Ready => drop(self.with(node, |health| health.unmet = unmet)),
            Task::Recheck => drop(self.with(node, |health| health.recheck = unmet)),
            Task::AfterStart => self.lock().after_start = unmet,
        }
    }

    /// Marks a run as inconclusive if a server never became ready, unless the run found a bug anyway.
    pub(crate) fn complete(&self, cluster: &ClusterFile, mut outcome: RunResult) -> RunResult {
        let (state, mut sentences) = (self.lock(), Vec::new());
        outcome.findings.add_notes(state.failing_calls.notes());
        if self.needs_all_services {
            state.report_crash_loops(&mut outcome);
        }
        // No fault was injected and no operation succeeded, so any failure is probably caused by the cluster file.
        let is_untouched = outcome.faults.iter().all(|fault| fault.withheld.is_some())
            && !state.are_all_ready()
            && outcome.operations.ok == 0;
        let never_formed = self
            .timeout
            .filter(|_| is_untouched || outcome.phases.iter().all(|(phase, _)| *phase == RunPhase::Start));
        // A server that exits after becoming ready and receiving a write is at fault, regardless of its configuration.
        let is_at_work =
            |violation: &Violation| violation.is(ViolationKind::Exit) && state.has_refused_writes();
        let is_of_start = |violation: &Violation| {
            violation.is_from(CheckKind::Start)
                || never_formed.is_some()
                    && (violation.is(ViolationKind::Exit) || violation.is(ViolationKind::Start))
                    && !is_at_work(violation)
        };
        let sentence =
            if self.must_all_serve { never_served(&outcome, self.operation_timeout) } else { None };
        outcome.findings.add_gaps(GapCause::NotReady, sentence);
        if outcome.verdict() == Verdict::Unknown || !outcome.findings.violations().all(is_of_start) {
            return outcome;
        }
        if let Some(timeout) = never_formed
            && outcome.first_violation().is_some()
        {
            sentences = state.obstacles(cluster, timeout);
        } else {
            for health in state.nodes.values() {
                let node = &health.name;
                if let Some(unmet) = health.unmet(!outcome.faults.is_empty()) {
                    sentences.push(format!("{node} never became ready: {unmet}{}", health.output_tail));
                } else if let Some(error) = health.last_error.as_ref()
                    && self.must_all_serve
                    && !health.has_served
                {
                    outcome.findings.add(Finding::note(format!(
                        "{node} has served no operation; last client error: {error}"
                    )));
                }
            }
        }
        if sentences.is_empty() && state.has_refused_writes() {
            sentences.push(format!("the cluster never became ready: {}", state.silence()));
        }
        outcome.findings.add_gaps(GapCause::NotReady, sentences);
        outcome
    }
}

/// If a fault-free run failed only on liveness, describes a client function that never succeeded. The likely cause is
/// then the client or the configuration.
fn never_served(outcome: &RunResult, timeout: Duration) -> Option<String> {
    let is_waiting = |violation: &Violation| {
        violation.is_from(CheckKind::Recovery) || violation.is_from(CheckKind::Health)
    };
    if !outcome.faults.is_empty()
        || outcome.first_violation().is_none()
        || !outcome.findings.violations().all(is_waiting)
    {
        return None;
    }
    let last = outcome.lines.iter().rfind(|line| line.error.is_some())?;
    let (function, error) = (&last.f, last.error.as_ref()?);
    let has_succeeded = outcome.lines.iter().any(|line| line.kind == "ok" && line.f == *function);
    let remedy =
        format!("check the client, or raise `operation_timeout_s` if it takes more than {timeout:?}");
    (!has_succeeded).then(|| {
        format!("no {function} has ever succeeded, without any fault; {remedy}. The last error was: {error}")
    })
}

impl State {
    fn are_all_ready(&self) -> bool {
        self.nodes.values().all(|health| health.unmet.is_none())
    }

    /// Names the services that are in a crash loop at the end of a failed run. If the failure is an outage, they become
    /// its first violation.
    fn report_crash_loops(&self, outcome: &mut RunResult) {
        let end = Duration::from_micros(outcome.simulated_us);
        let looping = self.nodes.values().filter(|health| health.exits.is_in_crash_loop(end));
        let sentences: Vec<_> = looping
            .filter_map(|health| {
                Some(format!("{} does not stay up: it {}", health.name, health.last_exit.as_ref()?))
            })
            .collect();
        match outcome.first_violation().filter(|_| !sentences.is_empty()) {
            Some(outage) if outage.is_from(CheckKind::Recovery) => {
                let message = format!("the application did not recover, and {}", sentences.join("; "));
                let violation = Violation::of(CheckKind::Health, ViolationKind::Unhealthy, message);
                outcome.findings.0.insert(0, violation.into());
            }
            Some(other) if !other.is(ViolationKind::Unhealthy) => outcome.findings.add_notes(sentences),
            _ => {}
        }
    }

    fn has_refused_writes(&self) -> bool {
        self.probe_writes.is_some_and(|tried| tried > 0)
    }

    /// Explains why clients have not started even though all servers are ready.
    fn silence(&self) -> String {
        let missing = if self.has_refused_writes() {
            if self.has_setup_function {
                "the client's setup function has not succeeded"
            } else {
                "it has not accepted any write"
            }
        } else {
            "no request got a response"
        };
        let last_error =
            self.nodes.values().find_map(|health| health.last_error.as_deref()).unwrap_or("none");
        let remedy = if self.lacks_client_port {
            "; pass {client-port} to the servers, or set `port` or `client_ports`"
        } else {
            ""
        };
        let mut silent = String::new();
        for NodeHealth { name, requests, responses, .. } in self.nodes.values() {
            if responses < requests {
                silent +=
                    &format!("; {name} did not respond to {} of {requests} requests", requests - responses);
            }
        }
        format!("{missing}; last client error: {last_error}{remedy}{silent}")
    }

    /// Returns the reasons why the cluster did not start serving within `timeout`.
    fn obstacles(&self, cluster: &ClusterFile, timeout: Duration) -> Vec<String> {
        let failed = |(number, health): (&u32, &NodeHealth)| {
            let (node, failure) = (&health.name, health.failure.as_ref()?);
            Some(format!(
                "the cluster never became ready: {node} {failure}{}",
                cluster.start_hint(*number, failure)
            ))
        };
        if let Some(sentence) = self.nodes.iter().find_map(failed) {
            return vec![sentence];
        }
        let late = format!("never became ready within {timeout:?} (`ready_timeout_s`)");
        let lacking = |(number, health): (&u32, &NodeHealth)| {
            let node = &health.name;
            let hint =
                health.last_exit.as_ref().map(|exit| cluster.start_hint(*number, exit)).unwrap_or_default();
            Some(format!("{node} {late}: {}{}{hint}", health.unmet_words()?, health.output_tail))
        };
        if !self.are_all_ready() {
            return self.nodes.iter().filter_map(lacking).collect();
        }

        vec![format!(
            "the cluster {late}: {}",
            self.after_start.as_ref().map_or_else(|| self.silence(), |unmet| unmet.words(Task::AfterStart))
        )]
    }
}
