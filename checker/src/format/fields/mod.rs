//! The one way from named fields to operations. Tables, JSON, EDN and Porcupine's JSON all go through it.
//!
//! A reader delivers [`record::Record`]s. [`names`] says which part of an operation a field holds, [`mapping`] builds events
//! and operations from the parts, and [`unused`] accounts for every field that was left over: it is harmless, or it is named in
//! the result, or it might change the verdict, and then it is a doubt. So is every outcome and result with several meanings.

pub(crate) mod columns;
pub(crate) mod completion;
pub(crate) mod conventions;
pub(crate) mod drafts;
mod empty_texts;
pub(crate) mod kept;
mod line_order;
pub(crate) mod mapping;
pub(crate) mod names;
pub(crate) mod numbered;
mod open_invocations;
pub(crate) mod outcome;
pub(crate) mod outcome_log;
pub(crate) mod profile;
pub(crate) mod record;
pub(crate) mod records;
pub(crate) mod results;
mod rivals;
pub(crate) mod survey;
pub(crate) mod texts;
pub(crate) mod unused;
pub(crate) mod view;
pub(crate) mod words;
pub(crate) mod write_results;
