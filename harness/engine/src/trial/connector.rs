//! Type-erased client connections, independent of the system and workload types.
//!
//! The client task is large, so it passes operations and results as `dyn Any` to be compiled only once.

use std::any::Any;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::rc::Rc;

use squall_checker::ProcessId;
use squall_workloads::{Client, OpError, Workload};

use crate::system::NodeName;

use super::hosted_system::{ConnectClient, Service};
use super::recorder::OpOf;

/// A type-erased workload operation.
pub(crate) type AnyOp = Box<dyn Any>;
/// A type-erased operation result.
pub(crate) type AnyRet = Box<dyn Any>;
/// A callback for the result of an operation.
pub(crate) type Reply = Box<dyn FnOnce(&Result<AnyRet, OpError>)>;

type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, OpError>> + 'a>>;

/// A type-erased [`ConnectClient`].
pub(super) trait Connector {
    fn service(&self) -> Service;

    /// See [`ConnectClient::CHANGES_SERVER`].
    fn changes_server(&self) -> bool;

    fn connect(&self, node: NodeName, process: ProcessId) -> Pending<'static, Box<dyn Connection>>;
}

/// A type-erased [`Client`].
pub(super) trait Connection {
    fn invoke(&mut self, op: &AnyOp) -> Pending<'_, AnyRet>;
}

/// Adapts a connector or client for workload `W` to the type-erased interface.
struct Typed<T, W>(T, PhantomData<W>);

pub(super) fn erased<C: ConnectClient, W: Workload>(connector: Rc<C>) -> Rc<dyn Connector>
where
    C::Client: Client<W::Spec>,
{
    Rc::new(Typed(connector, PhantomData::<W>))
}

/// Downcasts an operation to its workload's type.
pub(super) fn typed_op<W: Workload>(op: &AnyOp) -> &OpOf<W> {
    op.downcast_ref().expect("a run has one workload")
}

impl<C: ConnectClient, W: Workload> Connector for Typed<Rc<C>, W>
where
    C::Client: Client<W::Spec>,
{
    fn service(&self) -> Service {
        self.0.service()
    }

    fn changes_server(&self) -> bool {
        C::CHANGES_SERVER
    }

    fn connect(&self, node: NodeName, process: ProcessId) -> Pending<'static, Box<dyn Connection>> {
        let attempt = Rc::clone(&self.0).connect(node, process);
        Box::pin(async move { Ok(Box::new(Typed(attempt.await?, PhantomData::<W>)) as Box<dyn Connection>) })
    }
}

impl<C: Client<W::Spec>, W: Workload> Connection for Typed<C, W> {
    fn invoke(&mut self, op: &AnyOp) -> Pending<'_, AnyRet> {
        let op = typed_op::<W>(op).clone();
        Box::pin(async move { Ok(Box::new(self.0.invoke(op).await?) as AnyRet) })
    }
}
