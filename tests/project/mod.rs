//! Checks of the repository itself: layering, style and the manual.

mod guides;
mod layers;
mod manual;
pub(crate) mod tidy;
mod vocabulary;
