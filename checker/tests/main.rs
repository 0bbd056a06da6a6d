//! The checker's integration tests, built as one binary so that they link once and run in parallel.
//!
//! To run a single module, use `cargo test -p squall-checker --test all oracle::`.

mod bombs;
mod boundaries;
mod certificates_page;
mod common;
mod explanations;
mod failed_cas;
mod foreign_levels;
mod format;
mod format_assumptions;
mod format_cells;
mod format_convert;
mod format_corpus;
mod format_enums;
mod format_fields;
mod format_foreign;
mod format_fuzz;
mod format_interpretations;
mod format_judge;
mod format_layers;
mod format_planned;
mod format_properties;
mod format_proposals;
mod format_raw;
mod format_recorders;
mod format_renaming;
mod hostile;
mod initial_values;
mod legal_prefixes;
mod models;
mod oracle;
mod other_specifications;
mod precedence_graphs;
mod rows;
mod techniques;
mod threads;
mod transactions;
mod wrong_operations;
mod zones;
