//! The snapshots of one run: which it resumes, when it takes new ones, and which of them are kept.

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

/// The work between two snapshots of a run: one stop of a program for so many bytes of the last one, and at least so many stops.
/// Snapshots then take about a tenth of the time.
const BYTES_PER_STOP: u64 = 8 << 10;
const STOPS_MIN: u64 = 3_000;
/// The most snapshots along a run. Fewer are taken if they would fill more than half of the shelf.
const MOMENTS_MAX: u32 = 8;
/// The stops after which a snapshot that has failed is tried again. Further waits grow, because some obstacles stay.
const RETRY_STOPS: u64 = 500;

/// The snapshots of a run, over all attempts at it.
#[derive(Debug)]
pub(crate) struct Session {
    shelf: Arc<Shelf>,
    /// The moments of the earlier run. They stay on the shelf while this one needs them.
    known: Moments,
    /// Those that the current attempt is to reach, then its own. It has reached so many.
    moments: Moments,
    reached: usize,
    /// The boot that this run has promised to the shelf.
    owed_boot: Option<Label>,
    /// The label under which the moments of the whole run are kept, if it takes such, and true if only a failure is worth that.
    kept_as: Option<(Label, bool)>,
    /// The number of stops and the time from which the next of these is due.
    due_at: u64,
    due_from: Duration,
    /// The length of the chaos phase.
    duration: Duration,
    has_resumed: bool,
    /// The number of snapshots that have failed since the last one that has succeeded.
    failures: u32,
    /// The number of steps since the end of the boot.
    calm_steps: u32,
    has_derailed: bool,
    /// The reason why the boot has no snapshot.
    obstacle: Option<String>,
}

impl Session {
    /// Returns the session of a run on so many servers; `None` if it is to have no snapshots.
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
            // A run that undoes something is a side branch, from which no other begins.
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

    /// Ends an attempt on its thread. If it has derailed, the next one resumes the last moment that it has reached.
    pub(crate) fn end(&mut self) {
        self.has_derailed = matches!(TAPE.take(), Tape::Plays(..) | Tape::Derailed);
        self.moments.truncate(self.reached);
    }

    /// Lets the next attempt try all known moments again, because its programs get other orders.
    pub(crate) fn begin_anew(&mut self) {
        self.moments.clone_from(&self.known);
    }

    pub(crate) fn has_derailed(&self) -> bool {
        self.has_derailed
    }

    /// Takes or resumes a snapshot if one is due, after so many stops of programs. Returns false if the attempt has derailed.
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
                // What fails at a later moment may not be there at an earlier one.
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
        // The snapshots that other runs still need may be gone when the next one tries.
        if is_full
            && !self.shelf.is_empty()
            && let Some(boot) = self.owed_boot.take()
        {
            self.shelf.withdraw(boot);
        }
        if is_full { Tape::Off } else { Tape::Records(recording) }
    }

    /// Tells the runs that wait for the boot that it has no snapshot.
    fn settle_boot(&mut self) {
        if let Some(boot) = self.owed_boot.take() {
            self.shelf.settle(boot, self.obstacle.clone().map_or(Ok(Vec::new()), Err));
        }
    }

    /// Keeps the moments of the run if later ones may need them, and says in its outcome where it has begun.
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
            .add_remarks(reason.map(|reason| format!("each run boots the servers anew, because {reason}")));
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.settle_boot();
    }
}

/// Returns the label of a plan's boot, if it shares that with other plans.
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
