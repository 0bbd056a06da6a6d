//! The tests of the checker, as one program: it is linked once, and its tests share the CPU.
//!
//! `cargo test -p squall-checker --test all oracle::` runs those of one module.

mod bombs;
mod boundaries;
mod certificates_page;
mod common;
mod explanations;
mod failed_cas;
mod foreign_levels;
mod format;
mod format_convert;
mod format_corpus;
mod format_fields;
mod format_foreign;
mod format_fuzz;
mod format_judge;
mod format_layers;
mod format_properties;
mod format_raw;
mod format_readings;
mod format_recorders;
mod format_renaming;
mod hostile;
mod initial_values;
mod models;
mod oracle;
mod other_specifications;
mod precedence_graphs;
mod rows;
mod techniques;
mod threads;
mod transactions;
mod zones;
