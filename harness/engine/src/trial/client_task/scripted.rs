//! A client task in a scripted scenario. It has a connection only while it is in use.

use std::rc::Rc;

use squall_checker::ProcessId;
use squall_workloads::OpError;

use super::ClientTask;
use crate::trial::phase::RunPhase;
use crate::trial::scenario::{ClientCommand, ScenarioState};

impl ClientTask {
    /// Executes the scenario's calls, and then the final reads.
    pub(crate) async fn run_scripted(self, scenario: Rc<ScenarioState>) {
        self.shared.setup.completed().await;
        let mut process = ProcessId(self.client as u64);
        if self.client == 0 && !self.rules.has_no_ping && self.shared.phase.current() == RunPhase::Start {
            let mut session = self.connect(process, self.home).await;
            self.ping(&mut session).await;
            process = self.next_process(session.process);
        }
        // The run leaves the chaos phase only when no call is in flight.
        tokio::select! {
            biased;
            () = self.shared.phase.reached(RunPhase::Liveness) => {}
            () = self.execute_calls(&scenario, &mut process) => {}
        }
        self.shared.phase.reached(RunPhase::Quiet).await;
        if self.client < self.servers.len() {
            self.read_everything(&mut self.connect(process, self.home).await).await;
        }
    }

    /// Executes calls until it is cancelled. `process` is the id for the next connection.
    async fn execute_calls(&self, scenario: &ScenarioState, process: &mut ProcessId) {
        let mut open = None;
        loop {
            let ClientCommand::Call { server, op, reply } = scenario.next_command(self.client).await else {
                open = None;
                continue;
            };
            let session = match open.take() {
                _ if self.operations.borrow().is_full() => return,
                Some(session) => Ok(session),
                None => {
                    self.connect_once(std::mem::replace(process, self.next_process(*process)), server).await
                }
            };
            match session {
                Ok(mut session) => {
                    let error = self.perform(&op, &mut session, None, reply).await;
                    open = matches!(error, None | Some(OpError::Refused(_))).then_some(session);
                }
                Err(error) => {
                    // Without a pause, a retry loop would never let simulated time advance.
                    self.pause(false).await;
                    reply(&Err(OpError::Definite(format!("cannot connect: {}", error.message()))));
                }
            }
            scenario.note_call_ended(self.client);
        }
    }
}
