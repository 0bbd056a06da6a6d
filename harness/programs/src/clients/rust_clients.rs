//! Clients for a Rust system whose nodes run as processes. Each node's clients share one process, which calls
//! `System::connect`.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::time::Duration;

use squall_checker::{Spec, ViolationKind};
use squall_engine::facts::GapCause;
use squall_engine::sans_io::{Blame, RequestId};
use squall_engine::trial::own_process::{ANSWER_MARK, Answer, Request, Role, SentError};
use squall_workloads::OpError;

use crate::clients::{Clients, ResultOf};
use crate::servers::machine::{Machine, MachineProgram};

/// The clients of one node.
pub(crate) struct RustClients<S> {
    timeout: Duration,
    /// The client process, started by the first operation.
    running: Option<MachineProgram>,
    /// Buffered output from the client process that does not yet form a complete line.
    received: Vec<u8>,
    waiting: BTreeSet<RequestId>,
    spec: PhantomData<S>,
}

impl<S> std::fmt::Debug for RustClients<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RustClients").field("waiting", &self.waiting).finish_non_exhaustive()
    }
}

impl<S> RustClients<S> {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self { timeout, running: None, received: Vec::new(), waiting: BTreeSet::new(), spec: PhantomData }
    }
}

/// Ends the run without a verdict, because a client failure is not a bug in the system under test.
fn give_up(machine: &mut Machine, complaint: &str) -> OpError {
    machine.fail_for(
        Blame::Gap(GapCause::Client),
        ViolationKind::ClientOutput,
        format!("has a client that {complaint}"),
    );
    OpError::Indeterminate(complaint.into())
}

impl<S: Spec<State: 'static> + 'static> Clients for RustClients<S> {
    type Spec = S;

    fn request(&mut self, id: RequestId, op: S::Op, machine: &mut Machine) -> Result<(), OpError> {
        let running = match &mut self.running {
            Some(running) => running,
            None => {
                let started = machine.start_rust_clients(Role::Clients { timeout: self.timeout });
                self.running
                    .insert(started.map_err(|error| give_up(machine, &format!("does not start: {error}")))?)
            }
        };
        let line = serde_json::to_string(&Request { id: id.0, process: id.0 >> 32, op });
        let line =
            line.map_err(|error| give_up(machine, &format!("cannot get its operation as JSON: {error}")))?;
        running.program.write_input(format!("{line}\n").as_bytes());
        self.waiting.insert(id);
        Ok(())
    }

    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, ResultOf<Self>)>, bool) {
        let Some(running) = &mut self.running else { return (Vec::new(), false) };
        let (output, has_acted) = machine.run(running);
        self.received.extend(output);
        let whole = self.received.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        let lines: Vec<u8> = self.received.drain(..whole).collect();
        let mut results = Vec::new();
        for line in
            lines.split(|byte| *byte == b'\n').filter_map(|line| line.strip_prefix(ANSWER_MARK.as_bytes()))
        {
            match serde_json::from_slice::<Answer<S::Ret>>(line) {
                Ok(Answer { id, result }) if self.waiting.remove(&RequestId(id)) => {
                    results.push((
                        RequestId(id),
                        result.map_err(|SentError(error)| machine.cluster().with_own_name(error)),
                    ));
                }
                Ok(_) => drop(give_up(machine, "answered an operation twice")),
                Err(error) => drop(give_up(machine, &format!("cannot send its result as JSON: {error}"))),
            }
        }
        if let Some((_, text)) = running.program.failure() {
            give_up(machine, &(text + &running.program.stop()));
        }
        (results, has_acted)
    }

    fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        self.running.as_ref()?.program.continues_at(machine.now)
    }
}
