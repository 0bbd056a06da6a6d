//! Unmodified programs that speak Maelstrom's protocol.

pub(crate) mod languages;
mod maelstrom;
