//! Maps named fields to operations. Shared by the table, JSON, EDN and Porcupine JSON readers.
//!
//! A reader produces [`record::Record`]s. [`names`] maps each field to an operation attribute, such as the key or
//! value. [`mapping`] builds events and operations from those attributes, and [`unused`] accounts for the remaining
//! fields. An unused field is either harmless, listed in the result, or treated as an ambiguity if it could change the
//! verdict. Outcomes and results with several possible meanings are ambiguities too.
//!
//! Most records resemble an earlier one, and [`planned`] repeats its mapping without parsing them.

pub(crate) mod columns;
pub(crate) mod completion;
pub(crate) mod conventions;
pub(crate) mod drafts;
mod empty_texts;
mod failed_writes;
pub(crate) mod kept;
mod line_order;
pub(crate) mod mapping;
pub(crate) mod names;
pub(crate) mod numbered;
mod open_invocations;
pub(crate) mod outcome;
pub(crate) mod outcome_log;
mod plan;
mod planned;
mod precedent;
pub(crate) mod profile;
pub(crate) mod read_values;
pub(crate) mod record;
pub(crate) mod records;
pub(crate) mod results;
pub(crate) mod survey;
pub(crate) mod texts;
pub(crate) mod unused;
pub(crate) mod view;
pub(crate) mod words;
pub(crate) mod write_results;
