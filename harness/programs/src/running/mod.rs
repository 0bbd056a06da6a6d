//! Protocol-independent runtime support for programs: time, simulated hardware, output capture and assertions.

pub(crate) mod activity;
pub(crate) mod assertion_file;
pub(crate) mod assertions;
pub(crate) mod coverage_features;
pub(crate) mod disk_faults;
pub(crate) mod excuses;
pub(crate) mod exit_reason;
pub(crate) mod faults_at_work;
pub(crate) mod gaps;
pub(crate) mod hardware;
pub(crate) mod node_program;
pub(crate) mod operator_queue;
pub(crate) mod output_tail;
pub(crate) mod program_run;
pub(crate) mod progress;
pub(crate) mod real_program;
pub(crate) mod real_time;
pub(crate) mod resets;
pub(crate) mod result_masks;
pub(crate) mod sandboxes;
pub(crate) mod stack_traces;
pub(crate) mod storm;
pub(crate) mod stream_log;
pub(crate) mod suspicions;
pub(crate) mod traffic;
pub(crate) mod whole_lines;
