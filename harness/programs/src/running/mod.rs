//! Protocol-independent runtime support for programs: time, simulated hardware, output capture and assertions.

pub(crate) mod activity;
pub(crate) mod assertion_file;
pub(crate) mod assertions;
pub(crate) mod disk_faults;
pub(crate) mod gaps;
pub(crate) mod hardware;
pub(crate) mod last_words;
pub(crate) mod manner_of_end;
pub(crate) mod node_program;
pub(crate) mod program_run;
pub(crate) mod real_program;
pub(crate) mod real_time;
pub(crate) mod sealed_machines;
pub(crate) mod search_path;
pub(crate) mod sights;
pub(crate) mod standing;
pub(crate) mod stream_log;
