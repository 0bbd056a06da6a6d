//! Tests that faults, TCP's timers and the page cache look to a program as the manual says.

mod cells;
mod durability;
mod effects;
mod kernel;
mod late_messages;
mod no_trace;
mod probes;
mod resets;
mod restarts;
mod streams;
mod timers;
