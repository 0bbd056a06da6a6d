//! A trial of the store, in which Squall generates the clients' operations and the faults.

use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use squall::prelude::*;

use crate::store::{Bug, StoreClient, serve};

pub(crate) struct Store(pub(crate) Option<Bug>);

impl System for Store {
    type Client = StoreClient;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(2)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn Error>> {
        serve(self.0).await
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<StoreClient, OpError> {
        Ok(StoreClient(self.0))
    }
}

impl Client<KvSpec> for StoreClient {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        match op {
            KvOp::Get { key } => Ok(KvRet::Value(Value::list(self.read(&key).await?))),
            KvOp::Append { key, value: Value::Int(element) } => {
                self.append(&key, element).await?;
                Ok(KvRet::Done)
            }
            _ => Err(OpError::Definite("not supported".into())),
        }
    }
}

#[test]
fn the_store_survives_partitions() {
    squall::trial(|| Store(None), workloads::append(1))
        .nemesis("partition,delay")
        .duration(Duration::from_secs(2))
        .seeds(0..4)
        .assert_valid();
}
