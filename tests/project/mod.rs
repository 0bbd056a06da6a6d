//! Checks of the repository itself: layering, style, the manual and the deployment templates.

mod deploy;
mod guides;
mod layers;
mod manual;
pub(crate) mod tidy;
mod vocabulary;
