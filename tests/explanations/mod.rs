//! Failure explanations and HTML reports.

mod browser;
pub(crate) mod commands;
mod observed;
mod planted_bugs;
mod report;
pub(crate) mod report_sample;
pub(crate) mod stored;
mod true_sentences;
mod whole_page;
