//! The leader of a cluster of servers: the way in which its file names it, and the guess from its traffic.

use std::time::Duration;

use serde::Deserialize;

use crate::clients::client_protocol::Words;

/// The time after which traffic counts half.
const HALF_LIFE: Duration = Duration::from_millis(200);
/// The weight of a message for both its ends, and the bytes for each of which its sender gets one more, up to that weight.
const MESSAGE_WEIGHT: u64 = 64;
const BYTES_PER_WEIGHT: u64 = 4;

/// The way in which a server shows that it leads.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "a text of the log, or { command = \"COMMAND\" }")]
pub(crate) enum LeaderSign {
    /// It writes this text when it becomes the leader.
    Text(String),
    /// This command succeeds on its machine while it leads.
    Command { command: Words },
}

/// The recent traffic between servers. A leader speaks with all others, and they speak mostly with it.
#[derive(Debug)]
pub(crate) struct Traffic {
    weights: Vec<u64>,
    halved: Duration,
}

impl Traffic {
    pub(crate) fn new(servers: u32) -> Self {
        Self { weights: vec![0; servers as usize], halved: Duration::ZERO }
    }

    /// Notes that bytes of a node have reached another, each by its index. Monitors do not count.
    pub(crate) fn note(&mut self, (from, to): (usize, usize), bytes: usize, now: Duration) {
        if bytes == 0 || from == to || from.max(to) >= self.weights.len() {
            return;
        }
        while self.halved + HALF_LIFE <= now {
            self.halved += HALF_LIFE;
            self.weights.iter_mut().for_each(|weight| *weight /= 2);
        }
        self.weights[from] += MESSAGE_WEIGHT + (bytes as u64 / BYTES_PER_WEIGHT).min(MESSAGE_WEIGHT);
        self.weights[to] += MESSAGE_WEIGHT;
    }

    /// Forgets the traffic of a node that has crashed.
    pub(crate) fn forget(&mut self, server: usize) {
        self.weights.get_mut(server).into_iter().for_each(|weight| *weight = 0);
    }

    /// Returns the server with the most traffic; of several, the first.
    pub(crate) fn hub(&self) -> Option<usize> {
        (0..self.weights.len()).rev().max_by_key(|server| self.weights[*server])
    }
}
