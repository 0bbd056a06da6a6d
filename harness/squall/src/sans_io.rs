//! Tests of state machines that perform no I/O.
//!
//! Most consensus libraries are *sans-IO*: they have no tasks or sockets, and react to ticks, messages and requests.
//! Such a node implements a single trait, [`SansIoNode`]. It then runs in the same simulator as the built-in cluster,
//! several times faster than a server with sockets, and supports every fault: dropped and duplicated messages, pauses,
//! clock skew and loss of unsynced writes.
//!
//! ```
//! use std::collections::BTreeMap;
//! use squall::prelude::*;
//!
//! /// Node 1 has the data. The other nodes send clients to it.
//! struct Store {
//!     node: u64,
//!     data: BTreeMap<String, Value>,
//! }
//!
//! impl Store {
//!     fn new(boot: Boot<KvOp>) -> Self {
//!         let mut store = Store { node: boot.node, data: BTreeMap::new() };
//!         for operation in boot.records() {
//!             store.execute(&operation);
//!         }
//!         store
//!     }
//!
//!     fn execute(&mut self, operation: &KvOp) -> KvRet {
//!         operation.execute(self.data.entry(operation.key().to_string()).or_insert(Value::Nil))
//!     }
//! }
//!
//! impl SansIoNode for Store {
//!     type Spec = KvSpec;
//!     type Message = (); // These nodes do not talk to each other.
//!     type Record = KvOp;
//!
//!     fn tick(&mut self, _: &mut Io<Self>) {}
//!
//!     fn receive(&mut self, _: u64, _: (), _: &mut Io<Self>) {}
//!
//!     fn request(&mut self, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
//!         if self.node != 1 {
//!             return io.redirect(id, Some(1));
//!         }
//!         let result = self.execute(&operation);
//!         io.write(operation);
//!         io.sync(); // Without this line, Squall finds appends that are lost in a crash.
//!         io.reply(id, Ok(result));
//!     }
//!
//!     fn is_leader(&self) -> bool {
//!         self.node == 1
//!     }
//! }
//!
//! squall::trial(squall::sans_io(3, Store::new), squall::workloads::append(3))
//!     .seeds(0..4)
//!     .duration(std::time::Duration::from_secs(4))
//!     .assert_valid();
//! ```
//!
//! `examples/systems/raft-rs` tests TiKV's Raft library this way.

pub use squall_engine::sans_io::{
    Boot, Explorable, Io, RequestId, SansIo, SansIoExploration, SansIoNode, sans_io,
};
