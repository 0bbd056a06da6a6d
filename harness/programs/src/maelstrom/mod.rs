//! Nodes that speak Maelstrom's protocol, and the services that they may use.

pub(crate) mod maelstrom_tests;
pub(crate) mod messages;
pub(crate) mod node;
pub(crate) mod services;
