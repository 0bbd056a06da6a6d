//! Self-contained HTML reports for runs, soaks and planted bugs. They load no external resources and need no server.
//!
//! [`render`] is a pure function of [`ReportData`]: the same data gives the same bytes. Values of a run reach the page only
//! as JSON data, and from there as text, never as markup. The caller writes the files.

#[cfg(feature = "formats")]
mod annotated_history;
#[cfg(feature = "soaks")]
mod bugs;
mod columns;
pub mod data;
#[cfg(feature = "programs")]
mod decoder;
#[cfg(feature = "programs")]
mod figures;
mod header;
#[cfg(feature = "formats")]
mod history_data;
mod html;
#[cfg(feature = "soaks")]
mod mutants;
mod page_data;
mod perfetto;
mod picture;
#[cfg(feature = "formats")]
mod recorded_faults;
mod run_data;
#[cfg(feature = "soaks")]
pub mod soak;
mod stated_roles;
mod test_history;
mod witness;
mod words;

#[cfg(feature = "formats")]
#[doc(hidden)]
pub use annotated_history::annotated_page;
#[cfg(feature = "soaks")]
pub use bugs::bugs_page;
#[cfg(feature = "programs")]
#[doc(hidden)]
pub use decoder::decode_messages;
#[cfg(feature = "formats")]
pub use history_data::history_page;
pub use html::link_to_shrunk_run;
pub use html::render_page;
#[cfg(feature = "soaks")]
pub use mutants::mutants_page;
pub use page_data::PageData;
pub use perfetto::perfetto;
pub use run_data::run_data;
pub use run_data::{Shrinking, run_page};
#[doc(hidden)]
pub use test_history::{ReportAnnotation, TestHistory, test_history_page};
