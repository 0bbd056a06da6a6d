//! Fault ids.

/// Identifies a fault within its plan. A fault keeps its id when other faults are removed from the plan, because its
/// random decisions depend on the id.
pub type FaultId = u32;
