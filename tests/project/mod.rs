//! Checks of the repository itself: layering, style and the manual.

mod guides;
mod layers;
pub(crate) mod manual;
mod quickstart;
mod reference;
pub(crate) mod tidy;
mod version;
mod vocabulary;
