//! Tests the model of a power loss, on its own and against a real ext4.

mod ext4;
mod memory;
mod rules;
