//! Checks of the repository itself: layering, style and the manual.

mod guides;
mod layers;
mod manual;
mod reference;
pub(crate) mod tidy;
mod version;
mod vocabulary;
