//! Common imports for adapters and tests: `use squall::prelude::*;`.

#[doc(no_inline)]
pub use squall_checker::kv::{KvOp, KvRet, KvSpec};
#[doc(no_inline)]
pub use squall_checker::{ProcessId, Spec, Value, Violation};
#[doc(no_inline)]
pub use squall_engine::sans_io::{Boot, Io, RequestId, SansIoNode, sans_io};
#[doc(no_inline)]
pub use squall_engine::system::{NodeContext, NodeName, System};
#[doc(no_inline)]
pub use squall_engine::trial::{Simulator, has_bug};
#[doc(no_inline)]
pub use squall_workloads::{Client, OpError, decide::Draw};

#[doc(no_inline)]
pub use crate::{
    testing::{Trial, trial},
    workloads,
};
