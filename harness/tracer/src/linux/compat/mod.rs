//! Released features that Squall itself no longer uses. They keep working, but are not extended.

pub(crate) mod synced_files;
