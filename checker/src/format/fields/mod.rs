//! The one way from named fields to operations. Tables, JSON, EDN and Porcupine's JSON all go through it.
//!
//! A reader delivers [`record::Record`]s. [`names`] says which part of an operation a field holds, [`mapping`] builds events
//! and operations from the parts, and [`unused`] accounts for every field that was left over: it is harmless, or it is named in
//! the result, or it might change the verdict, and then the file is refused with the `--map` that settles it.

pub(crate) mod columns;
pub(crate) mod drafts;
pub(crate) mod kept;
pub(crate) mod mapping;
pub(crate) mod names;
pub(crate) mod numbered;
pub(crate) mod outcome;
pub(crate) mod profile;
pub(crate) mod record;
pub(crate) mod records;
pub(crate) mod results;
pub(crate) mod unused;
pub(crate) mod view;
