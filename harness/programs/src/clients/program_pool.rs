//! The client programs of one server, and the calls that wait for one.
//!
//! Starting an interpreter costs as much CPU time as hundreds of operations. During an outage every call blocks a
//! program, so the pool then grows slowly. It grows quickly only while calls succeed and others still have to wait.

use std::collections::VecDeque;
use std::time::Duration;

use squall_clients::calls::{Call, Reply};
use squall_cluster_file::client_protocol::CommandLine;
use squall_engine::sans_io::RequestId;
use squall_engine::trial::RunSettings;

use crate::clients::line_client;
use crate::network::test_traffic::TestTraffic;
use crate::servers::machine::{Machine, MachineProgram};

/// The numbers of programs that start without a wait. They match the clients of a typical seed.
const PROGRAMS_PER_SERVER: usize = 2;
const PROGRAMS_PER_CLUSTER: usize = 4;
/// Another program starts once all have been busy for this long, multiplied by their number, up to the maximum.
const WAIT_PER_PROGRAM: Duration = Duration::from_millis(250);
const WAIT_MAX: Duration = Duration::from_secs(2);
/// The minimum interval between starts while calls succeed. The backlog after a pause drains without more programs.
const GROWTH_INTERVAL: Duration = Duration::from_millis(50);
/// How long after its start an idle program runs during a shared boot. It loads the rest in its first call.
const LOADING_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct ClientProgram {
    pub(super) running: MachineProgram,
    /// The number of consecutive errors since the server crashed. Reset to `None` by the next success.
    pub(super) errors_since_crash: Option<u32>,
    /// The program's connections, if it runs a project's tests.
    pub(super) traffic: Option<TestTraffic>,
}

impl ClientProgram {
    fn start(command: &CommandLine, machine: &mut Machine) -> Result<Self, Reply> {
        let started = machine.client_command(command.words()).and_then(|command| machine.start(command));
        let running = started.map_err(|error| Reply::Unusable(format!("does not start: {error}")))?;
        let traffic = machine.cluster().test_suite.is_some().then(TestTraffic::default);
        Ok(Self { running, errors_since_crash: None, traffic })
    }

    /// Runs the program until it blocks. Returns its output, and whether it has made progress.
    pub(super) fn run(&mut self, machine: &mut Machine) -> (Vec<u8>, bool) {
        let result = machine.run(&mut self.running);
        self.traffic.iter().for_each(|traffic| machine.network().attribute_connections(traffic));
        result
    }

    /// Runs a program that has no call, and must therefore write nothing.
    fn run_idle(&mut self, machine: &mut Machine) -> Result<(), Reply> {
        line_client::reply(None, &mut self.run(machine).0).map_or(Ok(()), Err)
    }

    /// Records a reply. Clients are not required to reconnect, so one that keeps failing after a crash is replaced.
    pub(super) fn note(&mut self, reply: &Reply, may_replace: bool) {
        let has_failed = matches!(reply, Reply::Fail(_) | Reply::Info(_));
        self.errors_since_crash = self.errors_since_crash.filter(|_| has_failed).map(|errors| errors + 1);
        if may_replace && self.errors_since_crash > Some(1) {
            self.running.program.stop();
        }
    }
}

#[derive(Debug)]
pub(super) struct WaitingCall {
    pub(super) id: RequestId,
    pub(super) call: Call,
    /// The time at which the caller gives up.
    pub(super) deadline: Duration,
}

#[derive(Debug, Default)]
pub(super) struct ProgramPool {
    pub(super) idle: Vec<ClientProgram>,
    pub(super) waiting: VecDeque<WaitingCall>,
    /// The longest wait for another program. It leaves most of the recovery timeout to the servers.
    wait_max: Duration,
    last_call: Duration,
    last_start: Option<Duration>,
}

impl ProgramPool {
    pub(super) fn new(settings: &RunSettings) -> Self {
        let wait_max = WAIT_MAX.min(Duration::from_millis(settings.recovery_ms) / 5);
        Self { wait_max, ..Self::default() }
    }

    fn usual_size(machine: &Machine) -> usize {
        PROGRAMS_PER_SERVER.max(PROGRAMS_PER_CLUSTER / machine.cluster().servers as usize)
    }

    /// Returns the time from which a call gets a program, while `busy` programs have one.
    pub(super) fn available_at(&self, busy: usize, machine: &Machine) -> Duration {
        let may_wait = machine.rules().clients.pooled_clients && !machine.is_in_shared_boot();
        if !may_wait || !self.idle.is_empty() || busy < Self::usual_size(machine) {
            return Duration::ZERO;
        }
        self.last_call + self.wait_max.min(WAIT_PER_PROGRAM * u32::try_from(busy).expect("few programs"))
    }

    /// Returns true if another program may start because calls succeed.
    pub(super) fn may_grow(&self, now: Duration) -> bool {
        self.last_start.is_none_or(|time| time + GROWTH_INTERVAL <= now)
    }

    /// Returns an idle program, or starts one. A shared boot starts the usual number, so that its snapshot has them.
    pub(super) fn take(
        &mut self,
        command: &CommandLine,
        machine: &mut Machine,
    ) -> Result<ClientProgram, Reply> {
        self.last_call = machine.now.steady;
        if let Some(mut client) = self.idle.pop() {
            client.run_idle(machine)?;
            return Ok(client);
        }
        let is_first = self.last_start.replace(machine.now.steady).is_none();
        if is_first && machine.rules().clients.pooled_clients && machine.is_in_shared_boot() {
            for _ in 1..Self::usual_size(machine) {
                self.idle.push(ClientProgram::start(command, machine)?);
            }
        }
        ClientProgram::start(command, machine)
    }

    /// Lets the idle programs load their libraries during a shared boot. One that writes output is dropped, since the
    /// program that has the first call reports the same mistake.
    pub(super) fn warm_up(&mut self, machine: &mut Machine) {
        let is_loading = self.last_start.is_some_and(|time| machine.now.steady < time + LOADING_MAX);
        if machine.rules().clients.pooled_clients && is_loading && machine.is_in_shared_boot() {
            self.idle.retain_mut(|client| client.run_idle(machine).is_ok());
        }
    }
}
