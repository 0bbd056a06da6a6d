//! Manages snapshots for one run: which to resume, when to take new ones, and which to keep.

use std::hash::{Hash, Hasher};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use siphasher::sip::SipHasher13;
use squall_checker::Verdict;
use squall_engine::sim::{Pause, elapsed};
use squall_engine::trial::{RunResult, RunSpec, SnapshotUse};

use crate::snapshots::shelf::{Label, Moments, Shelf};
use crate::snapshots::tape::{Recording, TAPE, Tape};

/// Sets the interval between snapshots: one ptrace stop per this many bytes of the previous snapshot, and at least
/// `STOPS_MIN` stops. This keeps snapshots at about 10% of the run time.
const BYTES_PER_STOP: u64 = 8 << 10;
const STOPS_MIN: u64 = 3_000;
/// The maximum number of snapshots per run. Fewer are taken if they would fill more than half the snapshot cache.
const MOMENTS_MAX: u32 = 8;
/// The number of ptrace stops before retrying a failed snapshot. Later retries back off, since some failures persist.
const RETRY_STOPS: u64 = 500;

/// The snapshot state of one run, across all its attempts.
#[derive(Debug)]
pub(crate) struct Session {
    shelf: Arc<Shelf>,
    /// The earlier run's checkpoints. Holding them prevents their eviction from the cache.
    known: Moments,
    /// The checkpoints that this attempt should reach, followed by those it has taken. The first `reached` have been
    /// passed.
    moments: Moments,
    reached: usize,
    /// The cache key of the boot snapshot that this run is responsible for creating.
    owed_boot: Option<Label>,
    /// The cache key for this run's checkpoints, if it takes any after boot, and whether to keep them only if the run
    /// fails.
    kept_as: Option<(Label, bool)>,
    /// The ptrace stop count at which the next checkpoint is due. `due_from` is the earliest time for it.
    due_at: u64,
    due_from: Duration,
    /// The length of the chaos phase.
    duration: Duration,
    has_resumed: bool,
    /// The number of consecutive failed snapshot attempts.
    failures: u32,
    /// The number of simulation steps since the boot finished.
    calm_steps: u32,
    has_derailed: bool,
    /// Why the boot snapshot could not be taken.
    obstacle: Option<String>,
}

impl Session {
    /// Creates the snapshot session for a run. Returns `None` if the run should not use snapshots.
    pub(crate) fn new<T>(
        shelf: &Arc<Shelf>,
        plan: &RunSpec<T>,
        wanted: SnapshotUse,
        servers: u32,
    ) -> Option<Self> {
        if wanted == SnapshotUse::None || shelf.bytes_max == 0 {
            return None;
        }
        let mut session = Self {
            shelf: Arc::clone(shelf),
            known: Vec::new(),
            moments: Vec::new(),
            reached: 0,
            owed_boot: None,
            kept_as: None,
            due_at: STOPS_MIN,
            due_from: Duration::ZERO,
            duration: Duration::from_millis(plan.config.duration_ms),
            has_resumed: false,
            failures: 0,
            calm_steps: 0,
            has_derailed: false,
            obstacle: None,
        };
        if shelf.closed_by().is_some() {
            return Some(session);
        }
        let (boot, mut found) = (boot_label(plan, servers), None);
        if wanted == SnapshotUse::Moments {
            let label = Label::Key(plan.key);
            found = shelf.get(label);
            // A counterfactual run is a side branch, so no other run resumes from it.
            session.kept_as =
                (found.is_none() || plan.config.undone.is_none()).then_some((label, found.is_some()));
        }
        match found.or_else(|| shelf.get_or_promise(boot?)) {
            Some(Ok(moments)) => session.known = moments,
            Some(Err(reason)) => session.obstacle = Some(reason),
            None => session.owed_boot = boot,
        }
        session.moments.clone_from(&session.known);
        Some(session)
    }

    /// Begins an attempt on the current thread.
    pub(crate) fn begin(&mut self) {
        (self.reached, self.has_resumed) = (0, false);
        TAPE.set(self.next_tape());
    }

    fn next_tape(&self) -> Tape {
        match self.moments.get(self.reached) {
            Some(moment) => Tape::Plays(Arc::clone(&moment.recording), 0),
            None if self.owed_boot.is_some() || self.kept_as.is_some() => Tape::Records(Recording::default()),
            None => Tape::Off,
        }
    }

    /// Ends the attempt on the current thread. If it diverged, the next attempt resumes from the last checkpoint it
    /// reached.
    pub(crate) fn end(&mut self) {
        self.has_derailed = matches!(TAPE.take(), Tape::Plays(..) | Tape::Derailed);
        self.moments.truncate(self.reached);
    }

    /// Makes the next attempt retry all known checkpoints, because its programs will run with different settings.
    pub(crate) fn begin_anew(&mut self) {
        self.moments.clone_from(&self.known);
    }

    pub(crate) fn has_derailed(&self) -> bool {
        self.has_derailed
    }

    /// Takes or resumes a snapshot if one is due. `stops` is the ptrace stop count so far. Returns false if the attempt
    /// diverged.
    pub(crate) fn pause(&mut self, pause: Pause, stops: u64) -> bool {
        let tape = match TAPE.take() {
            tape if tape.has_played_all() => self.reach_moment(stops),
            Tape::Records(recording) => self.record(recording, pause, stops),
            tape => tape,
        };
        if matches!(tape, Tape::Off) || pause == Pause::Running {
            self.settle_boot();
        }
        let goes_on = !matches!(tape, Tape::Derailed);
        TAPE.set(tape);
        goes_on
    }

    fn reach_moment(&mut self, stops: u64) -> Tape {
        if let [last] = &self.moments[self.reached..] {
            if let Err(error) = last.resume() {
                // If a later checkpoint fails to resume, an earlier one may still work.
                if self.reached == 0 {
                    self.shelf.close(format!("a snapshot could not be resumed ({error})"));
                }
                self.kept_as = None;
                return Tape::Derailed;
            }
            self.has_resumed = true;
        }
        self.pass_moment(stops)
    }

    fn pass_moment(&mut self, stops: u64) -> Tape {
        let moment = &self.moments[self.reached];
        let fitting = u32::try_from(self.shelf.bytes_max / 2 / moment.bytes().max(1)).unwrap_or(u32::MAX);
        self.due_at = stops + STOPS_MIN.max(moment.bytes() / BYTES_PER_STOP);
        self.due_from = moment.at + self.duration / fitting.clamp(1, MOMENTS_MAX);
        self.reached += 1;
        self.next_tape()
    }

    fn record(&mut self, mut recording: Recording, pause: Pause, stops: u64) -> Tape {
        if self.owed_boot.is_none() && self.kept_as.is_none() || pause == Pause::Recovering {
            return Tape::Off;
        }
        self.calm_steps += u32::from(pause == Pause::Booted);
        let is_due = match pause {
            Pause::Booted => self.owed_boot.is_some() && self.calm_steps > self.failures.pow(2) / 3,
            Pause::Running => self.kept_as.is_some() && stops >= self.due_at && elapsed() >= self.due_from,
            Pause::Booting | Pause::Recovering => false,
        };
        let taken = match is_due {
            _ if recording.bytes > self.shelf.bytes_max => Err(io::ErrorKind::QuotaExceeded.into()),
            true => self.shelf.take(&mut recording),
            false => return Tape::Records(recording),
        };
        let error = match taken {
            Ok(moment) => {
                self.moments.push(moment);
                (self.obstacle, self.failures) = (None, 0);
                self.owed_boot
                    .take()
                    .into_iter()
                    .for_each(|boot| self.shelf.settle(boot, Ok(self.moments.clone())));
                return self.pass_moment(stops);
            }
            Err(error) => error,
        };
        let is_full = error.kind() == io::ErrorKind::QuotaExceeded;
        if self.owed_boot.is_some() {
            let too_large = "a snapshot needs more memory than `snapshots_mib` in [limits]";
            self.obstacle = Some(if is_full { too_large.into() } else { error.to_string() });
        }
        self.failures += 1;
        self.due_at = stops + RETRY_STOPS * u64::from(self.failures.pow(2));
        // Snapshots that other runs are using may have been freed by the time the next run tries.
        if is_full
            && !self.shelf.is_empty()
            && let Some(boot) = self.owed_boot.take()
        {
            self.shelf.withdraw(boot);
        }
        if is_full { Tape::Off } else { Tape::Records(recording) }
    }

    /// Notifies runs waiting for this run's boot snapshot that there will be none.
    fn settle_boot(&mut self) {
        if let Some(boot) = self.owed_boot.take() {
            self.shelf.settle(boot, self.obstacle.clone().map_or(Ok(Vec::new()), Err));
        }
    }

    /// Caches the run's checkpoints if later runs may need them, and records in `outcome` where the run resumed.
    pub(crate) fn complete(&mut self, outcome: &mut RunResult) {
        if let Some((label, needs_failure)) = self.kept_as
            && (!needs_failure || outcome.verdict() == Verdict::Invalid)
        {
            self.shelf.settle(label, Ok(std::mem::take(&mut self.moments)));
        }
        outcome.uses_snapshots = self.reached > 0 || self.failures > 0;

        let reason = self.shelf.closed_by().or(self.obstacle.as_ref()).filter(|_| !self.has_resumed);
        if let Some(activity) = &mut outcome.activity {
            (activity.has_resumed, activity.lacks_snapshot) = (self.has_resumed, reason.is_some());
        }
        outcome
            .findings
            .add_remarks(reason.map(|reason| format!("each run boots the servers from scratch, because {reason}")));
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.settle_boot();
    }
}

/// Returns the cache key for a plan's boot snapshot, if the boot can be shared with other plans.
fn boot_label<T>(RunSpec { config, .. }: &RunSpec<T>, servers: u32) -> Option<Label> {
    let mut hasher = SipHasher13::new();
    (
        config.rules.boot_key()?,
        config.rules.stalls_anywhere,
        config.clients.min(servers),
        config.boot_timeout_ms(),
    )
        .hash(&mut hasher);
    Some(Label::Boot(hasher.finish()))
}
