//! Manages snapshots for one run: which to resume, when to take new ones, and which to keep.

use std::hash::{Hash, Hasher};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use siphasher::sip::SipHasher13;
use squall_checker::Verdict;
use squall_engine::sim::{Pause, elapsed};
use squall_engine::trial::{RunContext, RunResult, RunSpec, SnapshotUse};

use crate::snapshots::cache::{CacheKey, Checkpoints, SnapshotCache};
use crate::snapshots::replay_log::{REPLAY_LOG, Recording, ReplayLog};

/// Sets the interval between snapshots: one ptrace stop per this many bytes of the previous snapshot, and at least
/// `STOPS_MIN` stops. This keeps snapshots at about 10% of the run time.
const BYTES_PER_STOP: u64 = 8 << 10;
const STOPS_MIN: u64 = 3_000;
/// The maximum number of snapshots per run. Fewer are taken if they would fill more than half the snapshot cache.
const CHECKPOINTS_MAX: u32 = 8;
/// The number of ptrace stops before retrying a failed snapshot. Later retries back off, since some failures persist.
const RETRY_STOPS: u64 = 500;

/// The snapshot state of one run, across all its attempts.
#[derive(Debug)]
pub(crate) struct Session {
    cache: Arc<SnapshotCache>,
    /// The earlier run's checkpoints. Holding them prevents their eviction from the cache.
    known: Checkpoints,
    /// The checkpoints that this attempt should reach, followed by those it has taken. The first `reached` have been
    /// passed.
    checkpoints: Checkpoints,
    reached: usize,
    /// The cache key of the boot snapshot that this run is responsible for creating.
    reserved_boot: Option<CacheKey>,
    /// The cache key for this run's checkpoints, if it takes any after boot, and whether to keep them only if the run
    /// fails.
    kept_as: Option<(CacheKey, bool)>,
    /// The ptrace stop count at which the next checkpoint is due.
    due_at: u64,
    /// The earliest time for the next checkpoint.
    due_from: Duration,
    /// The duration of the run's fault injection phase.
    duration: Duration,
    has_resumed: bool,
    /// The number of consecutive failed snapshot attempts.
    failures: u32,
    /// The number of simulation steps since the boot finished.
    calm_steps: u32,
    has_diverged: bool,
    /// Why the boot snapshot could not be taken.
    obstacle: Option<String>,
}

impl Session {
    /// Creates the snapshot session for a run. Returns `None` if the run should not use snapshots.
    pub(crate) fn new<T>(
        cache: &Arc<SnapshotCache>,
        plan: &RunSpec<T>,
        context: &RunContext,
        servers: u32,
    ) -> Option<Self> {
        if context.snapshots == SnapshotUse::None || cache.bytes_max == 0 {
            return None;
        }
        let mut session = Self {
            cache: Arc::clone(cache),
            known: Vec::new(),
            checkpoints: Vec::new(),
            reached: 0,
            reserved_boot: None,
            kept_as: None,
            due_at: STOPS_MIN,
            due_from: Duration::ZERO,
            duration: Duration::from_millis(plan.config.duration_ms),
            has_resumed: false,
            failures: 0,
            calm_steps: 0,
            has_diverged: false,
            obstacle: None,
        };
        if cache.closed_by().is_some() {
            return Some(session);
        }
        let (boot, mut found) = (boot_label(plan, context, servers), None);
        if context.snapshots == SnapshotUse::Checkpoints {
            let label = CacheKey::Key(plan.key);
            found = cache.get(label);
            // A counterfactual run is a side branch, so no other run resumes from it.
            let is_branch = plan.config.counterfactual.is_some() || plan.config.retiming.is_some();
            session.kept_as = (found.is_none() || !is_branch).then_some((label, found.is_some()));
            // A variation may have another load, so it must not create the snapshot that seeds share.
            if let Some(aged @ CacheKey::Aged { .. }) = boot {
                found.get_or_insert_with(|| Ok(cache.longest_prefix(aged)));
            }
        }
        match found.or_else(|| cache.get_or_reserve(boot?)) {
            Some(Ok(checkpoints)) => session.known = checkpoints,
            Some(Err(reason)) => session.obstacle = Some(reason),
            None => {
                session.known = boot.map(|boot| cache.longest_prefix(boot)).unwrap_or_default();
                session.reserved_boot = boot;
            }
        }
        session.checkpoints.clone_from(&session.known);
        Some(session)
    }

    /// Starts or restarts the run on the current thread, resetting the thread's replay log.
    pub(crate) fn begin(&mut self) {
        (self.reached, self.has_resumed) = (0, false);
        REPLAY_LOG.set(self.next_replay_log());
    }

    fn next_replay_log(&self) -> ReplayLog {
        match self.checkpoints.get(self.reached) {
            Some(checkpoint) => ReplayLog::Plays(Arc::clone(&checkpoint.recording), 0),
            None if self.reserved_boot.is_some() || self.kept_as.is_some() => {
                ReplayLog::Records(Recording::default())
            }
            None => ReplayLog::Off,
        }
    }

    /// Ends the attempt on the current thread. If it diverged, the next attempt resumes from the last checkpoint it
    /// reached.
    pub(crate) fn end(&mut self) {
        self.has_diverged = matches!(REPLAY_LOG.take(), ReplayLog::Plays(..) | ReplayLog::Diverged);
        self.checkpoints.truncate(self.reached);
    }

    /// Makes the next attempt retry all known checkpoints, because its programs will run with different settings.
    pub(crate) fn begin_anew(&mut self) {
        self.checkpoints.clone_from(&self.known);
    }

    pub(crate) fn has_diverged(&self) -> bool {
        self.has_diverged
    }

    /// Takes or resumes a snapshot if one is due. `stops` is the ptrace stop count so far. Returns false if the attempt
    /// diverged.
    pub(crate) fn pause(&mut self, pause: Pause, stops: u64) -> bool {
        let replay_log = match REPLAY_LOG.take() {
            replay_log if replay_log.has_played_all() => self.reach_checkpoint(stops),
            ReplayLog::Records(recording) => self.record(recording, pause, stops),
            replay_log => replay_log,
        };
        if matches!(replay_log, ReplayLog::Off) || pause == Pause::Running {
            self.settle_boot();
        }
        let goes_on = !matches!(replay_log, ReplayLog::Diverged);
        REPLAY_LOG.set(replay_log);
        goes_on
    }

    fn reach_checkpoint(&mut self, stops: u64) -> ReplayLog {
        if let [last] = &self.checkpoints[self.reached..] {
            if let Err(error) = last.resume() {
                // If a later checkpoint fails to resume, an earlier one may still work.
                if self.reached == 0 {
                    self.cache.close(format!("a snapshot could not be resumed ({error})"));
                }
                self.kept_as = None;
                return ReplayLog::Diverged;
            }
            self.has_resumed = true;
        }
        self.pass_checkpoint(stops)
    }

    fn pass_checkpoint(&mut self, stops: u64) -> ReplayLog {
        let checkpoint = &self.checkpoints[self.reached];
        let fitting = u32::try_from(self.cache.bytes_max / 2 / checkpoint.bytes().max(1)).unwrap_or(u32::MAX);
        self.due_at = stops + STOPS_MIN.max(checkpoint.bytes() / BYTES_PER_STOP);
        self.due_from = checkpoint.at + self.duration / fitting.clamp(1, CHECKPOINTS_MAX);
        self.reached += 1;
        self.next_replay_log()
    }

    fn record(&mut self, mut recording: Recording, pause: Pause, stops: u64) -> ReplayLog {
        if self.reserved_boot.is_none() && self.kept_as.is_none() || pause == Pause::Recovering {
            return ReplayLog::Off;
        }
        self.calm_steps += u32::from(pause == Pause::Booted);
        let is_due = match pause {
            Pause::Booted => self.reserved_boot.is_some() && self.calm_steps > self.failures.pow(2) / 3,
            Pause::Running => self.kept_as.is_some() && stops >= self.due_at && elapsed() >= self.due_from,
            Pause::Booting | Pause::Recovering => false,
        };
        let taken = match is_due {
            _ if recording.bytes > self.cache.bytes_max => Err(io::ErrorKind::QuotaExceeded.into()),
            true => self.cache.take(&mut recording),
            false => return ReplayLog::Records(recording),
        };
        let error = match taken {
            Ok(checkpoint) => {
                self.checkpoints.push(checkpoint);
                (self.obstacle, self.failures) = (None, 0);
                self.reserved_boot
                    .take()
                    .into_iter()
                    .for_each(|boot| self.cache.settle(boot, Ok(self.checkpoints.clone())));
                return self.pass_checkpoint(stops);
            }
            Err(error) => error,
        };
        let is_full = error.kind() == io::ErrorKind::QuotaExceeded;
        if self.reserved_boot.is_some() {
            let too_large = "a snapshot needs more memory than `snapshots_mib` in [limits]";
            self.obstacle = Some(if is_full { too_large.into() } else { error.to_string() });
        }
        self.failures += 1;
        self.due_at = stops + RETRY_STOPS * u64::from(self.failures.pow(2));
        // Snapshots that other runs are using may have been freed by the time the next run tries.
        if is_full
            && !self.cache.is_empty()
            && let Some(boot) = self.reserved_boot.take()
        {
            self.cache.withdraw(boot);
        }
        if is_full { ReplayLog::Off } else { ReplayLog::Records(recording) }
    }

    /// Notifies runs waiting for this run's boot snapshot that there will be none.
    fn settle_boot(&mut self) {
        if let Some(boot) = self.reserved_boot.take() {
            // A snapshot from earlier in a load still saves most of it.
            let obstacle = if self.checkpoints.is_empty() { self.obstacle.clone() } else { None };
            self.cache.settle(boot, obstacle.map_or_else(|| Ok(self.checkpoints.clone()), Err));
        }
    }

    /// Caches the run's checkpoints if later runs may need them, and records in `outcome` where the run resumed.
    pub(crate) fn complete(&mut self, outcome: &mut RunResult) {
        if let Some((label, needs_failure)) = self.kept_as
            && (!needs_failure || outcome.verdict() == Verdict::Invalid)
        {
            self.cache.settle(label, Ok(std::mem::take(&mut self.checkpoints)));
        }
        outcome.uses_snapshots = self.reached > 0 || self.failures > 0;

        let reason = if self.has_resumed { None } else { self.cache.closed_by().or(self.obstacle.as_ref()) };
        if let Some(activity) = &mut outcome.activity {
            (activity.has_resumed, activity.lacks_snapshot) = (self.has_resumed, reason.is_some());
        }
        outcome.findings.add_notes(
            reason.map(|reason| format!("each run boots the servers from scratch, because {reason}")),
        );
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.settle_boot();
    }
}

/// Returns the cache key for a plan's boot snapshot, if the boot can be shared with other plans.
fn boot_label<T>(
    RunSpec { config, .. }: &RunSpec<T>,
    context: &RunContext,
    servers: u32,
) -> Option<CacheKey> {
    let mut hasher = SipHasher13::new();
    (
        config.rules.boot_key()?,
        config.rules.machines.stalls_anywhere,
        config.rules.machines.stalls_at_functions,
        config.clients.min(servers),
        config.boot_timeout_ms(),
        context.calls.is_some(),
        context.measures_coverage,
    )
        .hash(&mut hasher);
    let boot = hasher.finish();
    Some(config.rules.aged_at_ms().map_or(CacheKey::Boot(boot), |at_ms| CacheKey::Aged { boot, at_ms }))
}
