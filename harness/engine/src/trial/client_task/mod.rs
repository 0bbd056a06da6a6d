//! The client tasks. Each client runs its script, then issues operations that test recovery, and finally reads every
//! key.
//!
//! A client has at most one operation in flight. After an indeterminate operation, it continues as a new process on a
//! new connection. Clients of a user's system also switch to another server, unless they are sticky.

mod scripted;

use std::cell::RefCell;
use std::ops::Range;

use std::rc::Rc;
use std::time::Duration;

use squall_checker::{Completion, ProcessId};
use squall_model::node::Micros;
use squall_workloads::OpError;
use squall_workloads::workload::RunRules;
use tokio::sync::Notify;

use crate::system::{NodeName, SharedValues};

use super::client_clock::ClientClock;
use super::connector::{AnyOp, AnyRet, Connection, Connector, Reply};
use super::latest_outcomes::LatestOutcomes;
use super::operations::{OperationEnd, Operations};
use super::phase::{PhaseSignal, RunPhase};
use super::recorder::EventOrigin;
use super::setup::SetupProgress;
use super::write_progress::WriteProgress;

/// The delay before retrying a failed connection attempt or operation.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long a scripted pause may continue after the faults end. Nonzero because the digests of stored runs depend on
/// it.
const LATENESS_MAX: Duration = Duration::from_secs(2);

/// The clients' combined progress, which the run's main loop monitors.
#[derive(Debug, Default)]
pub(crate) struct ClientProgress {
    pub(crate) now: Micros,
    pub(crate) chaos_began: Micros,
    /// True once the system has responded for the first time.
    pub(crate) has_answered: bool,
    /// The number of clients whose warm-up request has not completed.
    pub(crate) warming_up: usize,
    /// The time of the last successful operation.
    pub(crate) last_success: Micros,
    /// The time of the first successful operation after all faults had ended.
    pub(crate) first_recovery: Option<Micros>,
    /// The number of in-flight operations.
    pub(crate) in_flight: usize,
    /// How many of them belong to sticky clients. Their server may be a follower that is not obliged to respond.
    pub(crate) sticky_in_flight: usize,
    /// The number of operations that clients are retrying until they succeed.
    pub(crate) repeated: usize,
    /// The indexes of the servers that must currently answer their own clients, which therefore stay with them.
    pub(crate) must_answer: Vec<usize>,
    /// True while an outage is prolonged until a write succeeds.
    pub(crate) is_write_demanded: bool,
    pub(crate) writes: WriteProgress,
    pub(crate) outcomes: LatestOutcomes,
    /// The server that accepted the latest scripted write, unless it has failed a request since.
    leader: Option<usize>,
}

/// The state that the clients of a run share with each other and with the step loop.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedState {
    pub(crate) progress: Rc<RefCell<ClientProgress>>,
    pub(crate) phase: Rc<PhaseSignal>,
    pub(crate) clock: Rc<ClientClock>,
    pub(crate) setup: Rc<SetupProgress>,
    pub(crate) values: SharedValues,
}

/// The task for one client, with its connector, its operations and the state that it shares with the run.
pub(super) struct ClientTask {
    pub(super) connector: Rc<dyn Connector>,
    pub(super) operations: Rc<RefCell<dyn Operations>>,
    pub(super) rules: RunRules,
    pub(crate) shared: SharedState,
    /// Notified when the nemesis crashes this client.
    pub(crate) crash: Rc<Notify>,
    /// The index of this client.
    pub(crate) client: usize,
    /// The number of clients.
    pub(crate) clients: u64,
    pub(crate) servers: Vec<NodeName>,
    /// The index of the client's home server, used for its first connection and its final reads.
    pub(crate) home: usize,
    /// True if the client sends a warm-up request to its home server, so that the shared boot includes its program.
    pub(crate) warms_up: bool,
    /// The time after which an operation or a connection attempt fails.
    pub(crate) timeout: Duration,
    /// The timeout for requests during the chaos phase.
    pub(crate) script_timeout: Duration,
    /// True if the client sends its whole script to its home server, even after errors and redirects.
    pub(crate) is_sticky: bool,
    /// True if the client sends its script to the server that accepted the latest write, unless it is sticky.
    pub(crate) follows_leader: bool,
    /// True if whichever client is free issues the operations after the chaos phase.
    pub(crate) shares_ending: bool,
    /// The timeout for requests before the chaos phase.
    pub(crate) boot_timeout: Duration,
    /// How soon the system must be available again after the faults end.
    pub(crate) recovery: Duration,
    /// The chaos phase interval covered by the plan's explicit schedule, in milliseconds.
    pub(crate) scheduled_ms: Range<u64>,
}

/// A client's current connection and its process id in the history.
struct Session {
    process: ProcessId,
    /// The index of the server.
    server: usize,
    connection: Box<dyn Connection>,
}

/// The outcome of an operation attempt, which determines what the client does next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    /// The system responded, so the outcome is known.
    Answered,
    /// The operation certainly had no effect.
    Failed,
    /// The operation may have taken effect. The client must continue under a new process id.
    Indeterminate,
}

impl ClientTask {
    /// Drives the client through all phases of the run.
    pub(crate) async fn run(self) {
        self.shared.setup.completed().await;
        let mut session = self.connect(ProcessId(self.client as u64), self.home).await;
        if self.client == 0 && !self.rules.has_no_ping {
            self.ping(&mut session).await;
        }
        if self.warms_up {
            self.warm_up(&mut session).await;
        }
        let phase = &self.shared.phase;
        phase.reached(RunPhase::Chaos).await;
        self.return_home(&mut session).await;
        let mut step = 0;
        while phase.current() == RunPhase::Chaos {
            self.execute_script(&mut step, &mut session).await;
            // The run may extend the script.
            if phase.current() == RunPhase::Chaos {
                phase.changed().await;
                self.write_on_demand(&mut session).await;
            }
        }
        if self.shares_ending {
            return self.share_ending(&mut session).await;
        }
        self.recover(&mut session).await;
        phase.reached(RunPhase::Quiet).await;
        self.read_everything(&mut session).await;
        while phase.current() < RunPhase::Done {
            phase.changed().await;
            if self.operations.borrow().has_final_reads() {
                self.read_everything(&mut session).await;
            }
        }
    }

    /// Connects to a server, retrying until it succeeds. Each attempt uses a new process id, starting with `process`.
    async fn connect(&self, mut process: ProcessId, mut server: usize) -> Session {
        loop {
            if let Ok(session) = self.connect_once(process, server).await {
                return session;
            }
            process = self.next_process(process);
            server = self.server_after(server);
            self.shared.clock.sleep(RETRY_PAUSE).await;
        }
    }

    async fn connect_once(&self, process: ProcessId, server: usize) -> Result<Session, OpError> {
        let attempt = self.connector.connect(self.servers[server].clone(), process);
        let connection = self.shared.clock.timeout(self.timeout, attempt).await;
        Ok(Session {
            process,
            server,
            connection: connection.ok_or_else(|| OpError::definite("timed out"))??,
        })
    }

    async fn reconnect(&self, session: &mut Session, server: usize) {
        *session = self.connect(self.next_process(session.process), server).await;
    }

    /// Returns true if the client must currently stay with its server.
    fn must_stay(&self, server: usize) -> bool {
        self.is_sticky && self.shared.phase.current() == RunPhase::Chaos && !self.must_write()
            || self.shared.progress.borrow().must_answer.contains(&server)
    }

    /// Returns true if the run demands a write, and this is the first client of its server.
    fn must_write(&self) -> bool {
        self.client < self.servers.len() && self.shared.progress.borrow().is_write_demanded
    }

    async fn return_home(&self, session: &mut Session) {
        if self.is_sticky && session.server != self.home {
            self.reconnect(session, self.home).await;
        }
    }

    /// Returns the server to try after an error from `server`.
    fn server_after(&self, server: usize) -> usize {
        let changes = self.connector.changes_server() && !self.rules.keeps_server && !self.must_stay(server);
        if changes { (server + 1) % self.servers.len() } else { server }
    }

    /// Returns the server to which the client must connect after an error; `None` if it can keep its connection.
    fn next_server(&self, error: &OpError, server: usize) -> Option<usize> {
        let leader = match error {
            OpError::Refused(_) => return None,
            OpError::NotLeader(Some(leader)) if !self.must_stay(server) => {
                self.servers.iter().position(|name| name.as_str() == leader)
            }
            _ => None,
        };
        let next = leader.unwrap_or_else(|| self.server_after(server));
        (next != server || matches!(error, OpError::Indeterminate(_))).then_some(next)
    }

    /// Waits before retrying an operation. Otherwise a connection that fails immediately would spin without letting
    /// simulated time advance.
    async fn pause(&self, is_reconnected: bool) {
        if self.connector.changes_server() || !is_reconnected {
            self.shared.clock.sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns this client's next process id after `process`. Clients never share process ids.
    fn next_process(&self, process: ProcessId) -> ProcessId {
        ProcessId(process.0 + self.clients)
    }

    /// Sends a request and waits for its result. The timeout is extended while the request is known to be in progress.
    async fn invoke(&self, op: &AnyOp, session: &mut Session) -> Result<AnyRet, OpError> {
        let SharedState { clock, phase, .. } = &self.shared;
        let probe_timeout = Duration::from_millis(self.rules.probe_timeout_ms);
        let (timeout, extra) = match phase.current() {
            RunPhase::Start => (self.boot_timeout.max(probe_timeout), Duration::ZERO),
            RunPhase::Chaos if !self.must_write() => {
                (self.script_timeout.min(self.timeout), self.script_timeout.saturating_sub(self.timeout))
            }
            RunPhase::Chaos | RunPhase::Liveness => (self.timeout, Duration::ZERO),
            RunPhase::Quiet | RunPhase::Done => (self.timeout.max(probe_timeout), Duration::ZERO),
        };
        let mut request = session.connection.invoke(op);
        // The extra wait ends with the faults, so that it does not use up the time that the system has to recover.
        if !extra.is_zero() {
            tokio::select! {
                biased;
                result = request.as_mut() => return result,
                _ = clock.timeout(extra, phase.reached(RunPhase::Liveness)) => {}
            }
        }
        loop {
            if let Some(result) = clock.timeout(timeout, request.as_mut()).await {
                return result;
            }
            if !self.operations.borrow().is_in_progress(Some(session.process)) {
                return Err(OpError::Indeterminate("timed out".into()));
            }
        }
    }

    /// Sends requests until the system responds. They have no side effects and are not recorded in the history.
    async fn ping(&self, session: &mut Session) {
        while self.shared.phase.current() == RunPhase::Start {
            let ping = self.operations.borrow().ping();
            let error = match self.invoke(&ping, session).await {
                Ok(_) | Err(OpError::Refused(_)) => {
                    self.shared.progress.borrow_mut().has_answered = true;
                    return;
                }
                Err(error) => error,
            };
            let next = self.next_server(&error, session.server);
            if let Some(server) = next {
                self.reconnect(session, server).await;
            }
            self.pause(next.is_some()).await;
        }
    }

    /// Sends one warm-up request to the client's home server, once the system has responded.
    async fn warm_up(&self, session: &mut Session) {
        self.shared.progress.borrow_mut().warming_up += 1;
        while !self.shared.progress.borrow().has_answered {
            self.shared.clock.sleep(RETRY_PAUSE).await;
        }
        let ping = self.operations.borrow().ping();
        // Ignore errors, because the server may still become ready later in the run.
        let _ = self.invoke(&ping, session).await;
        self.shared.progress.borrow_mut().warming_up -= 1;
    }

    /// Issues the script from `next_step` on, until it ends or the chaos phase does.
    async fn execute_script(&self, next_step: &mut usize, session: &mut Session) {
        for step in *next_step.. {
            self.write_on_demand(session).await;
            let Some(pause_ms) = self.operations.borrow().pause_ms(self.client, step) else { return };
            self.pause_or_write(Duration::from_millis(pause_ms.into()), session).await;
            self.follow_leader(session).await;
            if self.shared.phase.current() != RunPhase::Chaos || self.operations.borrow().is_full() {
                return;
            }
            let mut now_ms = self.chaos_ms();
            if self.scheduled_ms.contains(&now_ms) {
                // A step must produce the same operation in every schedule, regardless of timing and earlier responses.
                now_ms = self.scheduled_ms.start;
                self.operations.borrow_mut().forget(self.client);
            }
            let op = self.operations.borrow().scripted(self.client, step, now_ms);
            let server = session.server;
            let attempt = self.issue(&op, session, Some(step)).await;
            self.note_attempt(server, step, attempt);
            *next_step = step + 1;
        }
    }

    fn chaos_ms(&self) -> u64 {
        let progress = self.shared.progress.borrow();
        (progress.now.0 - progress.chaos_began.0) / 1_000
    }

    /// Waits before a script step, and meanwhile issues the writes that the run demands.
    async fn pause_or_write(&self, pause: Duration, session: &mut Session) {
        let mut pause = std::pin::pin!(self.pause_in_script(pause));
        loop {
            tokio::select! {
                biased;
                () = &mut pause => return,
                () = self.shared.phase.changed() => self.write_on_demand(session).await,
            }
        }
    }

    /// Writes through any server for as long as the run demands it.
    async fn write_on_demand(&self, session: &mut Session) {
        if !self.must_write() {
            return;
        }
        while self.must_write() {
            let write = self.operations.borrow_mut().any_write(self.chaos_ms());
            if let Some(write) = write {
                self.issue(&write, session, None).await;
            }
            self.shared.clock.sleep(RETRY_PAUSE).await;
        }
        self.return_home(session).await;
    }

    /// Connects to the server that accepted the latest write, if the client follows the leader.
    async fn follow_leader(&self, session: &mut Session) {
        let leader = self.shared.progress.borrow().leader.filter(|_| self.follows_leader && !self.is_sticky);
        if let Some(leader) = leader.filter(|leader| *leader != session.server) {
            self.reconnect(session, leader).await;
        }
    }

    /// Updates the clients' common guess of the leader after a script step that was sent to `server`.
    fn note_attempt(&self, server: usize, step: usize, attempt: Attempt) {
        let leader = &mut self.shared.progress.borrow_mut().leader;
        if attempt != Attempt::Answered {
            leader.take_if(|leader| *leader == server);
        } else if !self.operations.borrow().is_read(self.client, step) {
            *leader = Some(server);
        }
    }

    /// Waits before a script step. A long pause is cut short after the faults end, so that the system is not blamed for
    /// operations that were never issued.
    async fn pause_in_script(&self, pause: Duration) {
        let SharedState { clock, phase, .. } = &self.shared;
        let lateness = LATENESS_MAX.min(self.recovery / 2);
        if pause > lateness
            && clock.timeout(pause - lateness, phase.reached(RunPhase::Liveness)).await.is_some()
        {
            return;
        }
        clock.sleep(pause.min(lateness)).await;
    }

    /// Issues the operations that must succeed after the faults end, retrying each until it does.
    async fn recover(&self, session: &mut Session) {
        loop {
            let next = self.operations.borrow_mut().take_required();
            let Some(op) = next else { return };
            if !self.repeat(op, session).await {
                return;
            }
            let mut progress = self.shared.progress.borrow_mut();
            let now = progress.now;
            progress.first_recovery.get_or_insert(now);
        }
    }

    /// Issues queued recovery operations and reads until the run is over.
    async fn share_ending(&self, session: &mut Session) {
        while self.shared.phase.current() < RunPhase::Done {
            self.recover(session).await;
            let server = self.operations.borrow_mut().take_unread_server(self.client, Some(session.server));
            match server {
                Some(server) => self.read_through(server, session).await,
                None => self.shared.phase.changed().await,
            }
        }
    }

    /// Performs the final reads on the home server, and then on servers that have no client of their own.
    async fn read_everything(&self, session: &mut Session) {
        let mut next_server = Some(self.home);
        while let Some(server) = next_server {
            self.read_through(server, session).await;
            next_server = self.operations.borrow_mut().take_unread_server(self.client, None);
        }
    }

    /// Performs the reads that are queued for this client, starting at `server`.
    async fn read_through(&self, server: usize, session: &mut Session) {
        if session.server != server {
            self.reconnect(session, server).await;
        }
        loop {
            let next = self.operations.borrow_mut().take_final_read(self.client);
            let Some(op) = next else { return };
            if !self.repeat(op, session).await {
                return;
            }
        }
    }

    /// Retries an operation until the system responds. Returns false if the phase ends first.
    async fn repeat(&self, mut op: AnyOp, session: &mut Session) -> bool {
        let phase = self.shared.phase.current();
        self.shared.progress.borrow_mut().repeated += 1;
        loop {
            let delay_ms = self.operations.borrow().delay_ms(&op);
            if delay_ms > 0 {
                self.shared.clock.sleep(Duration::from_millis(delay_ms)).await;
            }
            match self.issue(&op, session, None).await {
                Attempt::Answered => {
                    self.shared.progress.borrow_mut().repeated -= 1;
                    return true;
                }
                Attempt::Failed => self.pause(false).await,
                Attempt::Indeterminate => self.pause(true).await,
            }
            if self.shared.phase.current() > phase {
                return false;
            }
            op = self.operations.borrow_mut().next_attempt(&op);
        }
    }

    /// Performs an operation, and reconnects after an error if necessary.
    async fn issue(&self, op: &AnyOp, session: &mut Session, step: Option<usize>) -> Attempt {
        let Some(error) = self.perform(op, session, step, Box::new(|_| {})).await else {
            return Attempt::Answered;
        };
        if let Some(server) = self.next_server(&error, session.server) {
            self.reconnect(session, server).await;
        }
        match error {
            OpError::Refused(_) => Attempt::Answered,
            OpError::Definite(_) | OpError::NotLeader(_) => Attempt::Failed,
            OpError::Indeterminate(_) => Attempt::Indeterminate,
        }
    }

    /// Sends an operation, records its invocation and completion, and passes its result to `reply`. Returns its error.
    async fn perform(
        &self,
        op: &AnyOp,
        session: &mut Session,
        step: Option<usize>,
        reply: Reply,
    ) -> Option<OpError> {
        let process = session.process;
        let node = self.servers[session.server].as_str();
        let origin = |time| EventOrigin { time, process, node };
        let sticky = usize::from(self.must_stay(session.server));
        let began = {
            let mut progress = self.shared.progress.borrow_mut();
            progress.in_flight += 1;
            progress.sticky_in_flight += sticky;
            progress.now
        };
        self.operations.borrow_mut().record_invocation(origin(began), op);
        let result = tokio::select! {
            biased;
            () = self.crash.notified() => Err(OpError::Indeterminate("client crashed".into())),
            result = self.invoke(op, session) => result,
        };
        reply(&result);
        let is_write = self.operations.borrow().may_have_written(op, result.as_ref().ok());
        let (completion, failure) = match result {
            Ok(ret) => (Completion::Ok(ret), None),
            Err(error @ OpError::Indeterminate(_)) => (Completion::Info, Some(error)),
            Err(error) => (Completion::Fail, Some(error)),
        };
        let error = failure.as_ref().map(|error| error.message().to_owned());

        let ended = {
            let mut progress = self.shared.progress.borrow_mut();
            progress.in_flight -= 1;
            progress.sticky_in_flight -= sticky;
            let now = progress.now;
            match failure {
                None if is_write => progress.outcomes.note_acknowledged_write(session.server, began, now),
                None | Some(OpError::Refused(_)) => {}
                Some(_) => progress.outcomes.note_failure(session.server, began),
            }
            if matches!(failure, None | Some(OpError::Refused(_))) {
                progress.last_success = now;
                if is_write {
                    progress.writes.reset(now);
                }
            } else if is_write {
                progress.writes.note_failure(session.server, began);
            }
            now
        };
        let is_final = self.shared.phase.current() == RunPhase::Quiet;
        let end = OperationEnd { client: self.client, completion, error, step, is_final };
        self.operations.borrow_mut().record_completion(origin(ended), op, end);
        failure
    }
}
