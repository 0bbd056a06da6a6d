//! The HTML page of a run or a history, and the plain data that it shows. It loads nothing and needs no server.
//!
//! [`render_page`] is a pure function of [`PageData`]: the same data gives the same bytes. Values of a run reach the page
//! only as JSON data, and from there as text, never as markup. The caller writes the files.
//!
//! This crate is internal to Squall; depend on `squall` or `squall-recorder` instead.

#[cfg(feature = "formats")]
mod annotated_history;
mod columns;
pub mod data;
mod events;
mod explanation;
mod exports;
mod header;
#[cfg(feature = "formats")]
mod history_data;
mod html;
mod page_data;
mod phrases;
mod plan_size;
#[cfg(feature = "formats")]
mod recorded_faults;
mod stored_page;
mod test_history;
#[cfg(feature = "formats")]
mod time_axis;
mod variations;
mod witness;
pub mod words;
mod write_path;

#[cfg(feature = "formats")]
pub use annotated_history::annotated_page;
pub use events::{EventType, RoleMark, RunEvent};
pub use explanation::{Explanation, ExplanationStep};
pub use exports::{event_lines, perfetto};
#[cfg(feature = "formats")]
pub use history_data::history_page;
pub use html::{STYLE, hash, link_to_shrunk_run, render_page};
pub use page_data::{Clock, Notes, PageData, TimeOrigin};
pub use phrases::{capitalized, failed_check, pluralize};
pub use plan_size::{FAULTS_FEW, PlanSize};
pub use stored_page::{PageError, StoredPage};
pub use test_history::{ReportAnnotation, TestHistory, test_history_page};
pub use variations::{DifferentEvent, NearestRun, Need, RunDifference, Variations, Window};
pub use write_path::{NodePath, PathEvent, Stage, WritePath};
