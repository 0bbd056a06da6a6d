//! Guesses the leader from the network traffic between servers.

use std::time::Duration;

/// The half-life with which traffic scores decay.
const HALF_LIFE: Duration = Duration::from_millis(200);
/// The score that a message adds to both endpoints. The sender gets one extra point per `BYTES_PER_WEIGHT` bytes, up to
/// this value again.
const MESSAGE_WEIGHT: u64 = 64;
const BYTES_PER_WEIGHT: u64 = 4;

/// Recent traffic per server, used to guess the leader: it talks to all followers, and they talk mostly to it.
#[derive(Debug)]
pub(crate) struct Traffic {
    weights: Vec<u64>,
    halved: Duration,
}

impl Traffic {
    pub(crate) fn new(servers: u32) -> Self {
        Self { weights: vec![0; servers as usize], halved: Duration::ZERO }
    }

    /// Records a delivery between two nodes, given by index. Traffic to or from monitors is ignored.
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

    /// Makes a server the hub until the traffic says otherwise.
    pub(crate) fn promote(&mut self, server: usize) {
        self.weights.iter_mut().for_each(|weight| *weight /= 8);
        let highest = self.weights.iter().copied().max().unwrap_or(0);
        self.weights.get_mut(server).into_iter().for_each(|weight| *weight = highest + 8 * MESSAGE_WEIGHT);
    }

    /// Resets the traffic statistics for a server that has crashed.
    pub(crate) fn forget(&mut self, server: usize) {
        self.weights.get_mut(server).into_iter().for_each(|weight| *weight = 0);
    }

    /// Returns the server with the most traffic. Ties go to the lowest index.
    pub(crate) fn hub(&self) -> Option<usize> {
        (0..self.weights.len()).rev().max_by_key(|server| self.weights[*server])
    }
}
