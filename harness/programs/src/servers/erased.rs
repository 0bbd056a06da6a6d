//! Type-erased operations, results and clients for server nodes.
//!
//! The simulator is monomorphized for each node type. Type erasure lets all server workloads share one instantiation.

use std::any::Any;
use std::fmt::{self, Debug};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_checker::Spec;
use squall_engine::sans_io::RequestId;
use squall_workloads::OpError;

use crate::clients::Clients;
use crate::running::program_run::ProgramRun;
use crate::servers::machine::Machine;

trait AnyValue: Any + Debug + Send + Sync {}

impl<T: Any + Debug + Send + Sync> AnyValue for T {}

/// A type-erased operation or result. It is displayed, compared and serialized through its `Debug` output.
#[derive(Clone)]
pub(crate) struct Erased(Arc<dyn AnyValue>);

impl Erased {
    pub(crate) fn new<T: Any + Debug + Send + Sync>(value: T) -> Self {
        Self(Arc::new(value))
    }

    pub(crate) fn into_inner<T: Any + Clone>(self) -> T {
        let value: &dyn Any = &*self.0;
        value.downcast_ref::<T>().expect("a run has one workload").clone()
    }
}

impl Debug for Erased {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl PartialEq for Erased {
    fn eq(&self, other: &Self) -> bool {
        format!("{self:?}") == format!("{other:?}")
    }
}

impl Serialize for Erased {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{self:?}"))
    }
}

impl<'de> Deserialize<'de> for Erased {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::new)
    }
}

/// A placeholder spec that only declares the operation and result types. It rejects every step, since the history is
/// checked against the workload's real spec.
#[derive(Debug)]
pub(crate) struct ErasedSpec;

impl Spec for ErasedSpec {
    type Op = Erased;
    type Ret = Erased;
    type State = ();

    fn init(&self) {}

    fn step(&self, (): &(), _: &Erased, _: Option<&Erased>) -> Option<()> {
        None
    }
}

/// A type-erased version of [`Clients`], for one server's clients under any workload.
pub(crate) trait AnyClients: Debug {
    fn request(&mut self, id: RequestId, op: Erased, machine: &mut Machine) -> Result<(), OpError>;

    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, ErasedResult)>, bool);

    fn continues_at(&self, machine: &Machine) -> Option<Duration>;
    fn take_survivors(&mut self) -> Option<Box<dyn AnyClients>>;
}

type ErasedResult = Result<Erased, OpError>;

/// A factory that creates a server's clients each time the server starts.
pub(crate) type NewClients = Box<dyn Fn(&Arc<ProgramRun>) -> Box<dyn AnyClients> + Send + Sync>;

impl<C: Clients> AnyClients for C {
    fn request(&mut self, id: RequestId, op: Erased, machine: &mut Machine) -> Result<(), OpError> {
        Clients::request(self, id, op.into_inner(), machine)
    }

    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, ErasedResult)>, bool) {
        let (results, has_acted) = Clients::advance(self, machine);
        (results.into_iter().map(|(id, result)| (id, result.map(Erased::new))).collect(), has_acted)
    }

    fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        Clients::continues_at(self, machine)
    }

    fn take_survivors(&mut self) -> Option<Box<dyn AnyClients>> {
        Some(Box::new(Clients::take_survivors(self)?))
    }
}
