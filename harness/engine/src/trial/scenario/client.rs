//! The clients that a scenario calls. Each one forwards its operations to a client task of the run.

use std::future::Future;
use std::marker::PhantomData;
use std::panic::Location;
use std::rc::Rc;

use squall_checker::Spec;
use squall_workloads::OpError;
use tokio::sync::oneshot;

use super::fault::{Host, HostGroup};
use super::state::{ClientCommand, ScenarioState};
use crate::trial::connector::AnyRet;

/// A client of one node, whose operations are recorded in the history.
///
/// It connects on its first call, and again after an error. It never retries an operation or changes its node.
pub struct ScenarioClient<S> {
    state: Rc<ScenarioState>,
    index: usize,
    server: usize,
    spec: PhantomData<S>,
}

impl<S: Spec> ScenarioClient<S> {
    #[track_caller]
    pub(super) fn new(state: &Rc<ScenarioState>, node: &str) -> Self {
        let (index, server) = state.reserve_client(node);
        Self { state: Rc::clone(state), index, server, spec: PhantomData }
    }

    /// Starts an operation and returns a future of its result.
    ///
    /// The operation runs even if you await the future later or drop it, so calls of different clients can overlap.
    /// Calls of one client run in order. After the trial's timeout, the result is [`OpError::Indeterminate`].
    #[track_caller]
    pub fn call(&self, op: S::Op) -> impl Future<Output = Result<S::Ret, OpError>> + use<S> {
        let (sender, result) = oneshot::channel();
        let reply = Box::new(move |result: &Result<AnyRet, OpError>| {
            let typed = |ret: &AnyRet| ret.downcast_ref::<S::Ret>().expect("a run has one workload").clone();
            // The scenario may have dropped the future.
            let _ = sender.send(result.as_ref().map(typed).map_err(OpError::clone));
        });
        self.state.last_call.set(Some(Location::caller()));
        self.state.send(self.index, ClientCommand::Call { server: self.server, op: Box::new(op), reply });
        async {
            match result.await {
                Ok(result) => result,
                // The scenario is over, and an error would make a background task panic or spin.
                Err(_) => std::future::pending().await,
            }
        }
    }
}

impl<S> Drop for ScenarioClient<S> {
    fn drop(&mut self) {
        self.state.release_client(self.index);
    }
}

impl<S> From<&ScenarioClient<S>> for HostGroup {
    fn from(client: &ScenarioClient<S>) -> Self {
        Self(vec![Host::Client(client.index)])
    }
}

impl<S> std::fmt::Debug for ScenarioClient<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "client {} of {}", self.index, self.state.nodes[self.server])
    }
}
