//! Model checking of the built-in cluster: explores every schedule from a small start or from a stored run.

mod bug_search;
mod confirm;
mod operations;
mod origin;
mod search;
mod start_points;
mod timing;

pub use bug_search::{RandomSearch, hunt};
pub use confirm::{Confirmed, confirm};
pub use operations::InvalidOperations;
pub use origin::{Origin, OriginError, SmallCluster};
pub use start_points::{RecordedRun, StartPoint};

pub use search::{Exploration, ExploreProgress, ExploreSettings, Walks, earliest_failing, explore};
