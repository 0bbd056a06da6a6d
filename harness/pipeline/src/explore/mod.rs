//! Model checking: explores every schedule of a small system instead of one per seed. Supports your own nodes and the
//! built-in cluster.

#[cfg(feature = "built-in")]
mod bug_search;
#[cfg(feature = "built-in")]
mod confirm;
#[cfg(feature = "built-in")]
mod operations;
#[cfg(feature = "built-in")]
mod origin;
#[cfg(feature = "built-in")]
mod search;
#[cfg(feature = "built-in")]
mod start_points;
#[cfg(feature = "built-in")]
mod timing;

#[cfg(feature = "built-in")]
pub use bug_search::{RandomSearch, hunt};
#[cfg(feature = "built-in")]
pub use confirm::{Confirmed, confirm};
#[cfg(feature = "built-in")]
pub use operations::InvalidOperations;
#[cfg(feature = "built-in")]
pub use origin::{Origin, OriginError, SmallCluster};
pub use squall_explore::{Object, OperationOf, OwnExploration, Protocol, ReplyOf};
pub use squall_model::explored::Explored;
pub use squall_model::node;
#[cfg(feature = "built-in")]
pub use start_points::{RecordedRun, StartPoint};

#[cfg(feature = "built-in")]
pub use search::{Exploration, ExploreProgress, ExploreSettings, Walks, earliest_failing, explore};
