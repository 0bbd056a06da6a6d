//! The tests of `README.md`, which is a how-to for users of turmoil.

mod readme;
mod recorded;
mod store;
mod trial;
