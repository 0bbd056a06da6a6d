//! Supervises the processes on a server's machine: the server, its sidecars, health checks and operator commands.

use std::time::Duration;

use squall_checker::ViolationKind;
use squall_engine::sim::elapsed;
use squall_tracer::End;

use crate::running::exit_reason::ExitReason;
use crate::running::operator_queue::Step;
use crate::servers::helper_command::HelperCommand;
use crate::servers::machine::{Machine, MachineProgram};
use crate::servers::post_start::PostStart;
use crate::servers::restart_count::RestartCount;
use crate::servers::shutdown::{Shutdown, ShutdownProgress};
use squall_cluster_file::leader::LeaderDetection;
use squall_cluster_file::lifecycle::{CHECK, RetryPolicy, Task};
use squall_cluster_file::role::Condition;
use squall_cluster_file::shutdown::{SIGKILL, StopRequest};

/// The delay before restarting an exited process, if the cluster file enables restarts.
const RESTART: Duration = Duration::from_secs(1);
/// The backoff of a service that has never been ready stops growing at this fraction of the readiness timeout.
const DELAYS_PER_READY_TIMEOUT: u32 = 8;
/// The delay before restarting a server that exited after a failed fsync, if the fault calls for a quick restart.
const QUICK_RESTART: Duration = Duration::from_millis(10);

/// The retry interval for health checks after faults have ended.
const RECHECK: Duration = Duration::from_secs(1);
/// The timeout and polling interval for the leader check command.
const LEADER_CHECK: RetryPolicy =
    RetryPolicy { limit: Duration::from_secs(2), pause: Duration::from_millis(500) };
/// The timeout for a maintenance command, with no delay between commands.
const MAINTENANCE: RetryPolicy = RetryPolicy { limit: Duration::from_mins(1), pause: Duration::ZERO };
/// The polling interval for operator steps and startup dependencies.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A failure's kind and description.
pub(crate) type Failure = (ViolationKind, String);

/// The state of a supervised process: running, scheduled to start, or done.
#[derive(Debug)]
enum Process {
    Running(Box<MachineProgram>),
    Due(Duration),
    /// The process completed successfully and will not restart.
    Done,
}

/// Supervises a node's processes from boot until the node crashes.
#[derive(Debug)]
pub(crate) struct Processes {
    /// The server process, followed by its sidecar processes.
    services: Vec<Process>,
    /// The helper command for the node's current readiness check or `after_start` task.
    task: HelperCommand,
    post_start: PostStart,
    leader_check: HelperCommand,
    operator: HelperCommand,
    /// The number of outages that had begun before the operator's current command.
    earlier_outages: Option<u64>,
    /// True if that command has failed in an outage, and is not retried before this machine restarts.
    is_retry_deferred: bool,
    /// The name and command of the maintenance task in progress.
    maintenance: Option<(String, HelperCommand)>,
    stopping: Option<Shutdown>,
    /// The time of the service's first start, if that was in this boot.
    first_start: Option<Duration>,
    restarts: RestartCount,
}

impl Processes {
    pub(crate) fn new(machine: &Machine) -> Self {
        let services = machine.cluster().services(machine.number, false).len();
        let has_ended = machine.health(|health| health.meets(Condition::Ended));
        machine.health(|health| health.up_since = health.up_since.map(|_| elapsed()));
        Self {
            services: (0..services)
                .map(|_| if has_ended { Process::Done } else { Process::Due(Duration::ZERO) })
                .collect(),
            task: HelperCommand::default(),
            post_start: PostStart::default(),
            leader_check: HelperCommand::default(),
            operator: HelperCommand::default(),
            earlier_outages: None,
            is_retry_deferred: false,
            maintenance: None,
            stopping: None,
            first_start: None,
            restarts: RestartCount::default(),
        }
    }

    /// Starts any processes that are due and runs all processes. Returns true if one may have woken another.
    pub(crate) fn advance(&mut self, machine: &mut Machine) -> Result<bool, Failure> {
        if self.must_wait(machine) {
            return Ok(false);
        }
        let mut has_woken = false;
        let may_start = matches!(machine.step(), None | Some(Step::Transfer | Step::Remove));
        for (index, process) in self.services.iter_mut().enumerate() {
            if may_start && matches!(process, Process::Due(time) if *time <= machine.now.steady) {
                *process = Process::Running(
                    machine.start_service(index).map_err(|error| (ViolationKind::Start, error))?.into(),
                );
                if index == 0 {
                    machine.note_service_start();
                }
            }
            if let Process::Running(running) = process {
                has_woken |= machine.run(running).1 && index > 0;
            }
        }
        has_woken |= self.post_start.advance(machine).map_err(|error| (ViolationKind::Start, error))?;
        self.attempt_task(machine);
        if let Some(first_start) = self.first_start {
            machine.skip_if_overdue(first_start);
        }
        self.check_leader(machine);
        has_woken |= self.operate(machine);
        has_woken |= self.maintain(machine);
        for helper_command in [&mut self.task, &mut self.leader_check, &mut self.operator] {
            has_woken |= std::mem::take(&mut helper_command.has_acted);
        }
        Ok(has_woken)
    }

    /// Returns true while the node's first start is blocked on other nodes.
    fn must_wait(&mut self, machine: &Machine) -> bool {
        if !machine.health(|health| health.up_since.is_none()) {
            return false;
        }
        let now = machine.now.steady;
        if machine.waits_for_others() {
            self.services.fill_with(|| Process::Due(now + POLL_INTERVAL));
            return true;
        }
        machine.health(|health| health.up_since = Some(elapsed()));
        self.first_start = Some(elapsed());
        self.services.fill_with(|| Process::Due(Duration::ZERO));
        if let Some(check) = &machine.role().check {
            self.task = HelperCommand::due_at(now + check.delay);
        }
        false
    }

    /// Retries the node's readiness check or `after_start` command until it succeeds.
    fn attempt_task(&mut self, machine: &mut Machine) {
        let Some(task) = machine.task() else { return };
        let cluster = machine.shared_cluster();
        let check = cluster.role(machine.number).check.as_ref();
        let check =
            check.map(|check| (check.in_image_shell.as_ref().unwrap_or(&check.command), check.retry_policy));
        let attempt = match task {
            Task::Ready => check,
            Task::Recheck => check.map(|(words, policy)| (words, RetryPolicy { pause: RECHECK, ..policy })),
            Task::AfterStart => cluster
                .lifecycle
                .after_start
                .as_ref()
                .map(|words| (words, RetryPolicy { limit: Duration::MAX, ..CHECK })),
        };
        let (words, retry_policy) = attempt.expect("a task has a command");
        if let Some(result) = self.task.advance(machine, (task.key(), words), retry_policy) {
            if result.is_ok() {
                // The next task does not wait for the interval of a health check.
                self.task.schedule_by(machine.now.steady + CHECK.pause);
            }
            machine.note_attempt(task, result);
        }
    }

    fn check_leader(&mut self, machine: &mut Machine) {
        if let Some(LeaderDetection::Command { command }) =
            machine.shared_cluster().leader_detection(machine.number)
            && let Some(result) = self.leader_check.advance(machine, ("leader", command), LEADER_CHECK)
        {
            machine.set_leading(result.is_ok());
        }
    }

    /// Runs queued maintenance commands sequentially, without retries. Returns true if one made progress.
    fn maintain(&mut self, machine: &mut Machine) -> bool {
        if self.maintenance.is_none() {
            self.maintenance = machine.begin_maintenance().map(|task| (task, HelperCommand::default()));
        }
        let Some((task, helper_command)) = &mut self.maintenance else { return false };
        let cluster = machine.shared_cluster();
        let result =
            helper_command.advance(machine, (task, cluster.lifecycle.maintenance.command(task)), MAINTENANCE);
        let has_acted = std::mem::take(&mut helper_command.has_acted);
        if let Some(result) = result {
            machine.end_maintenance(task, result);
            self.maintenance = None;
        }
        has_acted
    }

    /// Advances the current operator step. Returns true if it made progress.
    fn operate(&mut self, machine: &mut Machine) -> bool {
        if self.is_retry_deferred {
            return false;
        }
        let Some(step) = machine.step() else { return false };
        let cluster = machine.shared_cluster();
        let operator = &cluster.lifecycle.operator;
        let (key, words) = match step {
            Step::Stop { is_own_action } => return self.stop(machine, is_own_action),
            Step::Transfer => ("transfer", &operator.transfer),
            Step::Remove => ("remove", &operator.remove),
            Step::Add => ("add", &operator.add),
            Step::Hold(_) | Step::Upgrade | Step::End => return false,
        };
        let words = words.as_ref().expect("only actions with commands begin");
        let earlier_outages = *self.earlier_outages.get_or_insert_with(|| machine.outages());
        match self.operator.advance(machine, (key, words), CHECK) {
            // A retry would replace a change that was left half done with a complete one, before any check has seen it.
            Some(Err(_)) if step != Step::Transfer => {
                self.is_retry_deferred =
                    machine.rules().machines.defers_retries && machine.outages() > earlier_outages;
            }
            Some(result) => {
                self.earlier_outages = None;
                machine.finish_step(result.is_ok());
            }
            None => {}
        }
        false
    }

    /// Shuts the server down gracefully, then kills its sidecars. Returns true if it made progress.
    fn stop(&mut self, machine: &mut Machine, is_own_action: bool) -> bool {
        let (shutdown, grace_period) = (&machine.role().shutdown, machine.role().grace_period());
        let request = (is_own_action || shutdown.configured.is_some()).then(|| shutdown.request());
        let (now, mut is_graceful) = (machine.now.steady, true);
        if let (Process::Running(server), Some(request)) = (&mut self.services[0], request)
            && server.program.end().is_none()
            && !matches!(request, StopRequest::Signal(SIGKILL))
        {
            let stopping = self.stopping.get_or_insert_with(|| Shutdown::new(machine));
            let progress = stopping.advance(server, request, machine);
            if progress != ShutdownProgress::Expired {
                return progress == ShutdownProgress::Acted;
            }
            machine.add_note(&format!("did not exit within {grace_period:?} after `stop`, and was killed"));
            is_graceful = false;
        }
        (self.stopping, self.operator) = (None, HelperCommand::default());
        self.restarts = RestartCount::default();
        // Python, Node.js and the JVM exit with 1 after an uncaught exception.
        if let Process::Running(server) = &mut self.services[0]
            && server.program.end() == Some(&End::Exited(1))
            && !machine.has_disk_errors()
            && !machine.is_restarting()
        {
            server.program.suspect_exit();
        }
        for process in &mut self.services {
            match process {
                // `failure` judges a crash during the shutdown like any other.
                Process::Running(running) if has_crashed(running) => is_graceful = false,
                Process::Done => {}
                _ => *process = Process::Due(now),
            }
        }
        machine.health(|health| health.up_since = health.up_since.map(|_| elapsed()));
        machine.note_kill();
        machine.set_leading(false);
        machine.finish_step(is_graceful);
        true
    }

    /// Returns a failure if a process has exited. An orderly exit followed by a restart is not a failure.
    pub(crate) fn failure(&mut self, machine: &Machine) -> Option<Failure> {
        let may_end = matches!(machine.step(), Some(Step::Remove | Step::Stop { .. }));
        for (index, process) in self.services.iter_mut().enumerate() {
            let Process::Running(running) = process else { continue };
            let failure =
                running.program.failure().filter(|(kind, _)| !may_end || *kind != ViolationKind::Exit);
            let Some((kind, text)) = failure else { continue };
            let has_succeeded = running.program.end() == Some(&End::Exited(0));
            if has_succeeded && index == 0 && machine.may_end() {
                machine.health(|health| health.note_end(running.program.last_words()));
                *process = Process::Done;
                continue;
            }
            let is_exhausted = index == 0 && self.restarts.is_exhausted(machine.role().restart, elapsed());
            let text = if is_exhausted {
                text + ", and its `restart` policy allows no further restart"
            } else {
                text
            };
            if index == 0 && kind == ViolationKind::Exit && machine.skip_after_exit(&text, is_exhausted) {
                *process = Process::Done;
                continue;
            }
            let text = if index == 0 { text } else { format!("has a sidecar that {text}") };
            // Many services panic until their dependencies are up, and rely on being restarted.
            let is_early = machine.role().restart.restarts_after(false)
                && machine.role().container.is_some()
                && machine.is_cluster_forming();
            let exit_reason =
                if is_early { Some(ExitReason::Orderly) } else { running.program.exit_reason() };
            if exit_reason == Some(ExitReason::Defect) {
                machine.note_defect();
            } else if kind == ViolationKind::Exit && machine.take_restart() {
                *process = Process::Due(machine.now.steady + QUICK_RESTART);
                continue;
            }
            if kind != ViolationKind::Exit
                || exit_reason != Some(ExitReason::Orderly)
                || !machine.role().restart.restarts_after(has_succeeded)
                || is_exhausted
            {
                return Some((kind, text + &running.program.stop_node()));
            }
            machine.add_note(&format!("{text}, and was restarted"));
            if index == 0 {
                self.restarts.add(elapsed());
                machine.health(|health| health.exits.note_restart(has_succeeded, elapsed()));
            }
            let delay = restart_delay(machine);
            if !has_succeeded {
                let (output_tail, is_explained) = (running.program.output_tail(), machine.has_disk_errors());
                let is_starting = machine.is_cluster_forming() || index == 0 && machine.is_restarting();
                if !is_explained && !is_starting {
                    running.program.suspect_exit();
                }
                machine.health(|health| {
                    health.has_unexplained_exit |= !is_explained;
                    (health.up_since, health.last_exit) =
                        (Some(elapsed() + delay), Some(text + &output_tail));
                    health.output_tail = running.program.last_words();
                });
            }
            *process = Process::Due(machine.now.steady + delay);
        }
        None
    }

    /// Returns the earliest time at which any process wakes up or starts.
    pub(crate) fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        let (step, soon) = (machine.step(), machine.now.steady + POLL_INTERVAL);
        let next = |process: &Process| match process {
            Process::Running(running) => running.program.continues_at(machine.now),
            Process::Due(time) => step.is_none().then_some(*time),
            Process::Done => None,
        };
        let has_check = matches!(
            machine.cluster().leader_detection(machine.number),
            Some(LeaderDetection::Command { .. })
        );
        let helper_commands = [(&self.task, machine.task().is_some()), (&self.leader_check, has_check)];
        let helper_commands = helper_commands.into_iter().filter(|(_, is_due)| *is_due);
        let of_operator = step.map(|_| {
            self.stopping
                .as_ref()
                .map_or_else(
                    || self.operator.continues_at(machine),
                    |stopping| stopping.continues_at(machine),
                )
                .filter(|time| *time > machine.now.steady)
                .unwrap_or(soon)
                .min(soon)
        });
        let helper_commands =
            helper_commands.filter_map(|(helper_command, _)| helper_command.continues_at(machine));
        let of_maintenance =
            self.maintenance.as_ref().and_then(|(_, helper_command)| helper_command.continues_at(machine));
        self.services
            .iter()
            .filter_map(next)
            .chain(helper_commands)
            .chain(self.post_start.continues_at(machine))
            .chain(of_maintenance)
            .chain(of_operator)
            .min()
    }

    /// Returns the server's last log lines, formatted as a message suffix.
    pub(crate) fn output_tail(&self) -> Option<String> {
        if let Some(Process::Running(server)) = self.services.first() {
            Some(server.program.last_words())
        } else {
            None
        }
    }
}

/// Returns true if a program has ended in a way that no shutdown explains. Any exit code is orderly.
fn has_crashed(running: &MachineProgram) -> bool {
    matches!(running.program.end(), Some(End::Stuck(_)))
        || running.program.exit_reason().is_some_and(|reason| reason != ExitReason::Orderly)
}

/// Returns the delay before an exited service restarts. One that has never been ready probably never will be, and each
/// start can cost seconds of CPU time. It may be waiting for another service, though, so it keeps its whole timeout.
fn restart_delay(machine: &Machine) -> Duration {
    let rules = machine.rules();
    let backs_off = !rules.boot.from_boot;
    let factor = machine.health(|health| health.unmet.is_some().then(|| health.exits.backoff()));
    match factor.zip(machine.cluster().lifecycle.ready_timeout).filter(|_| backs_off) {
        Some((factor, timeout)) => (RESTART * factor).min(timeout / DELAYS_PER_READY_TIMEOUT).max(RESTART),
        None => RESTART,
    }
}
