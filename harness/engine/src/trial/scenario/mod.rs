//! Scripted scenarios: async test code that calls clients and injects faults, in place of a generated plan.
//!
//! A scenario runs beside the clients and only queues requests. The client tasks execute its calls, and the run applies
//! its faults between two steps (`run/scenario.rs`). The plan still determines all latencies.

mod client;
mod fault;
mod function;
mod state;
mod supervisor;

use std::any::{Any, type_name};
use std::future::Future;
use std::marker::PhantomData;
use std::panic::Location;
use std::rc::Rc;
use std::time::Duration;

use squall_checker::Spec;

use crate::system::{NodeName, SharedValues, System};

pub use client::ScenarioClient;
pub use fault::{AllClients, Fault, HostGroup};
pub(super) use fault::{FaultAction, LinkAction, LinkSet};
pub use function::{ScenarioError, ScenarioFunction};
pub(super) use state::{ClientCommand, FaultRequest, FaultSelector, ScenarioState};
pub use supervisor::run_supervised;

/// The length of a simulation step.
const STEP: Duration = Duration::from_millis(1);

/// The handle through which a scenario controls its run. `S` is the specification of the trial's workload.
///
/// A method that changes faults takes one simulated millisecond, and the change is in effect once you have awaited it.
/// A mistake, such as an unknown node name, ends the run with an unknown verdict that names the line of the call.
pub struct Scenario<S> {
    state: Rc<ScenarioState>,
    spec: PhantomData<S>,
}

/// A fault that a scenario has injected. Dropping the handle does not end the fault.
#[derive(Clone, Copy, Debug)]
pub struct FaultHandle(crate::nemesis::FaultId);

impl<S: Spec> Scenario<S> {
    /// Returns a new client of `node`. It is one of the trial's clients until it is dropped and its calls have ended.
    #[track_caller]
    pub fn client(&self, node: impl AsRef<str>) -> ScenarioClient<S> {
        ScenarioClient::new(&self.state, node.as_ref())
    }

    /// Injects a fault, which lasts until [`end`](Self::end), [`heal`](Self::heal) or the end of the scenario.
    #[track_caller]
    pub fn inject(&self, fault: Fault) -> impl Future<Output = FaultHandle> + use<S> {
        let id = self.state.next_fault_id();
        self.state
            .faulted_clients
            .borrow_mut()
            .extend(fault.clients().into_iter().map(|client| (id, client)));
        let applied = self.state.request(FaultRequest::Begin(id, fault));
        async move {
            applied.await;
            FaultHandle(id)
        }
    }

    /// Ends one fault. Does nothing if it has already ended.
    #[track_caller]
    pub fn end(&self, fault: FaultHandle) -> impl Future<Output = ()> {
        self.state.request(FaultRequest::End(FaultSelector::One(fault.0)))
    }

    /// Ends all faults: repairs links, delivers held messages, and restarts crashed nodes.
    #[track_caller]
    pub fn heal(&self) -> impl Future<Output = ()> {
        self.state.request(FaultRequest::End(FaultSelector::All))
    }

    /// Injects [`Fault::partition`].
    #[track_caller]
    pub fn partition(
        &self,
        left: impl Into<HostGroup>,
        right: impl Into<HostGroup>,
    ) -> impl Future<Output = FaultHandle> {
        self.inject(Fault::partition(left, right))
    }

    /// Injects [`Fault::hold`].
    #[track_caller]
    pub fn hold(
        &self,
        left: impl Into<HostGroup>,
        right: impl Into<HostGroup>,
    ) -> impl Future<Output = FaultHandle> {
        self.inject(Fault::hold(left, right))
    }

    /// Ends all holds, which delivers their messages.
    #[track_caller]
    pub fn release(&self) -> impl Future<Output = ()> {
        self.state.request(FaultRequest::End(FaultSelector::Holds))
    }

    /// Injects [`Fault::crash`].
    #[track_caller]
    pub fn crash(&self, node: impl AsRef<str>) -> impl Future<Output = FaultHandle> {
        self.inject(Fault::crash(node))
    }

    /// Starts a node again, after crashing it if it is running. Does not wait until the node is ready.
    #[track_caller]
    pub fn restart(&self, node: impl AsRef<str>) -> impl Future<Output = ()> {
        self.state.request(FaultRequest::Restart(node.as_ref().into()))
    }

    /// Advances simulated time by `duration`, rounded up to whole milliseconds.
    pub fn sleep(&self, duration: Duration) -> impl Future<Output = ()> {
        self.state.sleep(duration)
    }

    /// Advances simulated time until `condition` returns true.
    #[track_caller]
    pub fn wait_until(&self, mut condition: impl FnMut() -> bool) -> impl Future<Output = ()> {
        self.state.last_call.set(Some(Location::caller()));
        async move {
            while !condition() {
                self.sleep(STEP).await;
            }
        }
    }

    /// Advances simulated time until the named client `name` has returned.
    #[track_caller]
    pub fn join(&self, name: &str) -> impl Future<Output = ()> {
        if let Err(problem) = self.state.server(name) {
            self.state.note_mistake(&problem);
        }
        let name = NodeName::new(name);
        self.wait_until(move || !self.state.system.running_clients().contains(&name))
    }

    /// Returns this run's value of type `T`, which nodes get from [`NodeContext::shared`](crate::system::NodeContext::shared).
    #[track_caller]
    pub fn shared<T: Default + 'static>(&self) -> Rc<T> {
        if !self.state.shares_values {
            self.state.note_mistake(SharedValues::UNAVAILABLE);
        }
        self.state.shared.values.get()
    }

    /// Returns the simulated time since the start of the run, as reports show it.
    pub fn now(&self) -> Duration {
        self.state.now()
    }

    /// Returns the names of all nodes.
    pub fn nodes(&self) -> Vec<NodeName> {
        self.state.nodes.clone()
    }

    /// Returns the running node that reports itself as the leader. If several do, returns the latest leader.
    pub fn leader(&self) -> Option<NodeName> {
        self.state.leader.get().map(|index| self.state.nodes[index].clone())
    }

    /// Returns this run's instance of your [`System`], to inspect the state that it shares with its nodes.
    ///
    /// # Panics
    ///
    /// Panics if the system is not a `T`, or if its nodes run as processes.
    #[track_caller]
    pub fn system<T: System>(&self) -> Rc<T> {
        let Ok(system) = (Rc::clone(&self.state.system) as Rc<dyn Any>).downcast() else {
            let problem = format!("the system is not a {}, or runs as processes", type_name::<T>());
            self.state.note_mistake(&problem);
            panic!("{problem}")
        };
        system
    }
}

impl<S> Clone for Scenario<S> {
    fn clone(&self) -> Self {
        Self { state: Rc::clone(&self.state), spec: PhantomData }
    }
}

impl<S> std::fmt::Debug for Scenario<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scenario").field("now", &self.state.now()).finish_non_exhaustive()
    }
}
