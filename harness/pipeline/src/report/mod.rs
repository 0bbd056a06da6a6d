//! Reports of runs, soaks and planted bugs: HTML files that load nothing and open without a server.
//!
//! [`render`] is a pure function of [`ReportData`]: the same data gives the same bytes. Values of a run reach the page only
//! as JSON data, and from there as text, never as markup. The caller writes the files.

mod bugs;
mod columns;
pub mod data;
mod figures;
mod heading;
mod history_data;
mod html;
mod mutants;
mod perfetto;
mod picture;
mod recorded_faults;
mod run_data;
pub mod soak;

pub use crate::compat::runs::{report_data, report_page};
pub use bugs::bugs_page;
pub use data::ReportData;
pub use history_data::history_page;
pub use html::{link_to_shrunk_run, render};
pub use mutants::mutants_page;
pub use perfetto::perfetto;
pub use run_data::{Shrinking, page_data, run_page};
