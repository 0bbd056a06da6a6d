//! The connections of clients, without the types of their system and their workload.
//!
//! The task of a client is large. It passes operations and results as `dyn Any`, so that it is compiled once.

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

/// An operation of the run's workload.
pub(super) type AnyOp = Box<dyn Any>;
/// The result of such an operation.
pub(super) type AnyRet = Box<dyn Any>;

type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, OpError>> + 'a>>;

/// A [`ConnectClient`] of any type.
pub(super) trait Connector {
    fn service(&self) -> Service;

    /// See [`ConnectClient::CHANGES_SERVER`].
    fn changes_server(&self) -> bool;

    fn connect(&self, node: NodeName, process: ProcessId) -> Pending<'static, Box<dyn Connection>>;
}

/// A [`Client`] of any type.
pub(super) trait Connection {
    fn invoke(&mut self, op: &AnyOp) -> Pending<'_, AnyRet>;
}

/// A connector or a client for operations of the workload `W`.
struct Typed<T, W>(T, PhantomData<W>);

pub(super) fn erased<C: ConnectClient, W: Workload>(connector: Rc<C>) -> Rc<dyn Connector>
where
    C::Client: Client<W::Spec>,
{
    Rc::new(Typed(connector, PhantomData::<W>))
}

/// Returns an operation as its workload has made it.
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
