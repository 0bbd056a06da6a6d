//! Detects message storms, which could take hours to simulate.

use std::collections::VecDeque;

use squall_engine::trial::SystemRules;

/// A message is a repeat if it equals one of this many recent distinct ones.
const RECENT_MAX: usize = 8;
/// Longer messages are never repeats, because a file of zeros is transferred in equal parts.
const REPEAT_BYTES_MAX: usize = 512;
/// The allowances that add up to the limit on repeats. They cover heartbeats, acknowledgements, and a loop that polls
/// without a pause.
const REPEATS_PER_RUN: u64 = 1_000;
const REPEATS_PER_OPERATION: u64 = 10;
const MS_PER_REPEAT: u64 = 2;
/// The number of bytes of a repeated message that are quoted.
const QUOTED_BYTES_MAX: usize = 60;

/// After a link has exceeded the limit on all messages, it may carry one in this many of them again.
const FURTHER_SHARE: u64 = 8;

/// A link that has used up its allowance.
#[derive(Debug)]
pub(crate) struct Storm {
    /// A description of what was received.
    pub(crate) received: String,
    pub(crate) is_repetitive: bool,
}

/// The messages that a server has received from one peer since its last restart.
#[derive(Debug, Default)]
pub(crate) struct ReceivedMessages {
    count: u64,
    repeats: u64,
    recent: VecDeque<Vec<u8>>,
}

impl ReceivedMessages {
    /// Counts a message. If it exceeds an allowance, describes that and grants a smaller one. `operations` counts those of
    /// all clients so far.
    pub(crate) fn note(
        &mut self,
        bytes: &[u8],
        rules: &SystemRules,
        now_ms: u64,
        operations: u64,
    ) -> Option<Storm> {
        self.count += 1;
        if let Some(limit) = rules.checks.peer_messages_max.filter(|limit| self.count > *limit) {
            self.count -= limit / FURTHER_SHARE;
            return Some(Storm { received: format!("more than {limit} messages"), is_repetitive: false });
        }
        if !rules.checks.limits_repeats || !(1..=REPEAT_BYTES_MAX).contains(&bytes.len()) {
            return None;
        }
        if self.recent.iter().all(|earlier| earlier != bytes) {
            self.recent.truncate(RECENT_MAX - 1);
            self.recent.push_front(bytes.to_vec());
            return None;
        }
        self.repeats += 1;
        let limit = REPEATS_PER_RUN + REPEATS_PER_OPERATION * operations + now_ms / MS_PER_REPEAT;
        let quoted = bytes[..bytes.len().min(QUOTED_BYTES_MAX)].escape_ascii();
        (self.repeats > limit).then(|| {
            self.repeats -= REPEATS_PER_RUN;
            let received = format!("more than {limit} repeated messages, such as \"{quoted}\",");
            Storm { received, is_repetitive: true }
        })
    }
}

#[cfg(test)]
mod tests {
    use squall_engine::trial::CheckRules;

    use super::*;

    /// Returns true if 20,000 messages at this rate, each after this many operations, count as a storm.
    fn is_storm(per_second: u64, operations: u64, message: fn(u64) -> Vec<u8>) -> bool {
        let (rules, mut received) = (
            SystemRules {
                checks: CheckRules { limits_repeats: true, ..CheckRules::default() },
                ..SystemRules::default()
            },
            ReceivedMessages::default(),
        );
        (0..20_000).any(|nth| {
            received.note(&message(nth), &rules, nth * 1_000 / per_second, nth * operations).is_some()
        })
    }

    #[test]
    fn only_rapid_repeats_without_client_operations_are_a_storm() {
        assert!(is_storm(5_000, 0, |nth| format!("retry {}", nth % 3).into()));
        assert!(!is_storm(500, 0, |_| "heartbeat".into()));
        assert!(!is_storm(5_000, 1, |_| "ok".into()));
        assert!(!is_storm(5_000, 0, |nth| format!("entry {nth}").into()));
        assert!(!is_storm(5_000, 0, |_| vec![0; 4_096]));
    }
}
