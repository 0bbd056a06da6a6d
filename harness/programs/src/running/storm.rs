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

/// A link earns an allowance for messages of any kind with each operation and each millisecond.
const MESSAGES_PER_OPERATION: u64 = 20;
const MESSAGES_PER_MS: u64 = 1;
/// It can save up only so much of that, which suffices to send a server everything that it has missed.
const BURST: u64 = 4_000;
const BURST_PER_OPERATION: u64 = 10;
/// The number of further messages that make each sign of a storm.
const MESSAGES_PER_SIGN: u64 = 1_000;

/// After a link has exceeded the limit on all messages, it may carry one in this many of them again.
const FURTHER_SHARE: u64 = 8;

/// A link that has used up its allowance.
#[derive(Debug)]
pub(crate) struct Storm {
    /// A description of what was received.
    pub(crate) received: String,
    /// True if it is the limit on all messages.
    pub(crate) is_overrun: bool,
}

/// The messages that a server has received from one peer since its last restart.
#[derive(Debug, Default)]
pub(crate) struct ReceivedMessages {
    count: u64,
    repeats: u64,
    recent: VecDeque<Vec<u8>>,
    /// The allowance that the link had earned at its last message, and the messages that no allowance has covered yet.
    earned: u64,
    uncovered: u64,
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
            return Some(Storm { received: format!("more than {limit} messages"), is_overrun: true });
        }
        if !rules.checks.limits_repeats {
            return None;
        }
        let received =
            self.note_repeat(bytes, now_ms, operations).or_else(|| self.note_any(now_ms, operations));
        Some(Storm { received: received?, is_overrun: false })
    }

    fn note_any(&mut self, now_ms: u64, operations: u64) -> Option<String> {
        let earned = MESSAGES_PER_OPERATION * operations + MESSAGES_PER_MS * now_ms;
        let further = earned.saturating_sub(std::mem::replace(&mut self.earned, earned));
        self.uncovered = self.uncovered.saturating_sub(further) + 1;
        let limit = BURST + BURST_PER_OPERATION * operations;
        (self.uncovered > limit).then(|| {
            self.uncovered -= MESSAGES_PER_SIGN;
            format!("a burst of more than {limit} messages")
        })
    }

    /// Identical messages are a clearer sign, so fewer of them suffice.
    fn note_repeat(&mut self, bytes: &[u8], now_ms: u64, operations: u64) -> Option<String> {
        if !(1..=REPEAT_BYTES_MAX).contains(&bytes.len()) {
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
            self.repeats -= MESSAGES_PER_SIGN;
            // These messages must not count towards a second sign.
            self.uncovered = self.uncovered.saturating_sub(MESSAGES_PER_SIGN);
            format!("more than {limit} repeated messages, such as \"{quoted}\",")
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
    fn only_rapid_messages_without_client_operations_are_a_storm() {
        assert!(is_storm(1_000, 0, |nth| format!("retry {}", nth % 3).into()));
        assert!(!is_storm(500, 0, |_| "heartbeat".into()));
        assert!(!is_storm(5_000, 1, |_| "ok".into()));
        assert!(!is_storm(1_000, 0, |nth| format!("heartbeat {nth}").into()));
        assert!(is_storm(2_000, 0, |nth| format!("retry {nth}").into()));
        assert!(is_storm(2_000, 0, |_| vec![0; 4_096]));
    }
}
