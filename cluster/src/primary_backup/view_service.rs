//! The view service: one durable node that decides which server is primary and which is backup.
//!
//! A view changes only after its primary has acknowledged it. The next primary is always the old primary or its backup,
//! so it has the state. A view is persisted before it is sent. A server is considered dead if it has not pinged for two
//! full intervals, or if it pings with a higher boot number than the one in the view. The view service knows nothing
//! about the stored data. It is deliberately a single point of failure, as in many distributed systems course labs.

use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::event::{Event, ViewEvent};
use crate::ids::{Ballot, Slot};
use crate::message::{Message, PrimaryBackupMessage};
use crate::node::{Context, Effects, Input, Micros, Never, Node, NodeId, Stored};
use crate::vec_map::VecMap;
use crate::view::{Member, View};

/// The configuration of the view service.
#[derive(Clone, Debug)]
pub struct ViewConfig {
    /// The address of the view service.
    pub id: NodeId,
    /// The servers, in order of preference for role assignment.
    pub servers: Vec<NodeId>,
    /// How often the view service checks whether the view must change.
    pub interval: Micros,
    /// The enabled planted bugs.
    pub bugs: Bugs,
}

/// A record that the view service persists to disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ViewRecord {
    /// Identifies the node that owns the disk. Written once, before the first boot.
    Identity {
        /// The address of the node that owns the disk.
        node: NodeId,
    },
    /// A new view.
    View(View),
    /// The primary has acknowledged a view.
    Acked {
        /// The number of the acknowledged view.
        num: u64,
    },
}

/// The timer of the view service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ViewTimer {
    /// Fires at the end of each failure detection interval.
    Interval,
}

/// The number of views after which the disk is rewritten, so that it stays small.
const VIEWS_PER_DISK: u64 = 64;
/// A server is considered dead after this many full intervals without a ping.
const SILENT_INTERVALS: u32 = 2;

/// Returns the records to write to a new disk before the first boot.
pub(super) fn identity_records(config: &ViewConfig) -> Vec<ViewRecord> {
    assert!(!config.id.is_client(), "the address of a server is below those of clients");
    vec![ViewRecord::Identity { node: config.id }]
}

/// The state of the view service.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ViewService {
    /// True if the disk is intact. A view service that has lost records permanently rejects all requests.
    pub(super) serves: bool,
    /// The current view.
    pub(super) view: Option<View>,
    /// True if the primary has acknowledged the current view.
    pub(super) is_acknowledged: bool,
    /// The servers that have pinged in the current interval, with their boot numbers.
    pings: VecMap<NodeId, u64>,
    /// The servers that pinged in the previous interval, with their boot numbers.
    previous_pings: VecMap<NodeId, u64>,
    /// The number of full intervals since boot, capped at [`SILENT_INTERVALS`].
    intervals: u32,
    deferred: Vec<ViewRecord>,
}

impl Node for ViewService {
    type Config = ViewConfig;
    type Message = Message;
    type Timer = ViewTimer;
    type Record = ViewRecord;
    type Invocation = Never;
    type Answer = Never;
    type Event = Event;

    fn boot(
        config: &ViewConfig,
        incarnation: u64,
        disk: &[Stored<ViewRecord>],
        effects: &mut Effects<Self>,
    ) -> Self {
        let intact = !disk.iter().any(Stored::is_corrupt);
        let identity = ViewRecord::Identity { node: config.id };
        let known = disk.iter().any(|stored| stored.record.as_ref() == Some(&identity));
        let mut service = Self {
            serves: intact && known,
            view: None,
            is_acknowledged: false,
            pings: VecMap::new(),
            previous_pings: VecMap::new(),
            intervals: 0,
            deferred: Vec::new(),
        };
        if service.serves {
            for record in disk.iter().filter_map(|stored| stored.record.as_ref()) {
                service.recover_record(record);
            }
        }
        let (promised, accepted) = (Ballot::ZERO, Vec::new().into());
        effects.event(Event::Booted {
            incarnation,
            promised,
            accepted,
            snapshot: Slot::ZERO,
            learner: !service.serves,
        });
        if let Some(view) = service.view {
            // The previous incarnation may have crashed between writing the view and reporting it.
            effects.event(Event::View(ViewEvent::Chosen { view }));
        }
        effects.arm_after(ViewTimer::Interval, config.interval);
        service
    }

    fn on(&mut self, config: &ViewConfig, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let context = &mut Context { config, now, effects };
        if !self.serves {
            return;
        }
        match input {
            Input::Message { from, message: Message::PrimaryBackup(message) } => match message {
                PrimaryBackupMessage::Ping { view, boot } => {
                    self.on_ping(context, Member { server: from, boot }, view);
                }
                PrimaryBackupMessage::GetView => self.send_view(context, from),
                _ => {}
            },
            Input::Timer(ViewTimer::Interval) => self.on_interval(context),
            Input::Message { .. } => {}
            Input::Invoke(never) => match never {},
        }
    }
}

impl ViewService {
    /// Returns true if the server has pinged in the current interval. It then counts as alive for one more interval.
    pub(super) fn has_heard(&self, member: Member) -> bool {
        self.pings.get(&member.server) == Some(&member.boot)
    }

    fn recover_record(&mut self, record: &ViewRecord) {
        match record {
            ViewRecord::Identity { .. } => {}
            ViewRecord::View(view) => (self.view, self.is_acknowledged) = (Some(*view), false),
            ViewRecord::Acked { num } => {
                self.is_acknowledged |= self.view.is_some_and(|view| view.num == *num)
            }
        }
    }

    fn on_ping(&mut self, context: &mut Context<'_, Self>, from: Member, acknowledged: u64) {
        if !context.config.servers.contains(&from.server) {
            return;
        }
        // A delayed ping from an earlier incarnation says nothing about the current one.
        let is_old = self.newest_boot(from.server) > from.boot;
        if is_old && !context.config.bugs.has(Bug::OldBootTaken) {
            return;
        }
        self.pings.insert(from.server, from.boot);
        if let Some(view) = self.view
            && !self.is_acknowledged
            && view.primary == from
            && view.num == acknowledged
        {
            self.is_acknowledged = true;
            self.persist(context, ViewRecord::Acked { num: view.num });
            context.effects.event(Event::View(ViewEvent::Acked { num: view.num }));
        }
        if self.view.is_none() {
            self.choose_next_view(context);
        }
        self.send_view(context, from.server);
    }

    fn on_interval(&mut self, context: &mut Context<'_, Self>) {
        self.intervals = (self.intervals + 1).min(SILENT_INTERVALS);
        self.deferred.drain(..).for_each(|record| context.effects.persist(record));
        self.choose_next_view(context);
        self.previous_pings = core::mem::take(&mut self.pings);
        context.effects.arm_after(ViewTimer::Interval, context.config.interval);
    }

    fn send_view(&self, context: &mut Context<'_, Self>, to: NodeId) {
        let message = PrimaryBackupMessage::ViewReply { view: self.view };
        context.effects.send(to, Message::PrimaryBackup(message));
    }

    /// Returns the boot number from the server's latest ping in the current or previous interval.
    fn heard_boot(&self, server: NodeId) -> Option<u64> {
        self.pings.get(&server).or(self.previous_pings.get(&server)).copied()
    }

    /// Returns the highest known boot number of a server.
    fn newest_boot(&self, server: NodeId) -> u64 {
        let named = self.view.iter().flat_map(View::members).filter(|member| member.server == server);
        named.map(|member| member.boot).chain(self.heard_boot(server)).max().unwrap_or(0)
    }

    fn is_alive(&self, member: Member) -> bool {
        self.heard_boot(member.server) == Some(member.boot)
    }

    fn is_dead(&self, config: &ViewConfig, member: Member) -> bool {
        match self.heard_boot(member.server) {
            // A ping from another incarnation means that this one has crashed.
            Some(boot) => boot != member.boot && !config.bugs.has(Bug::RestartUnnoticed),
            None => self.intervals >= SILENT_INTERVALS,
        }
    }

    /// Advances to the next view if the current one is acknowledged and its roles need to change.
    fn choose_next_view(&mut self, context: &mut Context<'_, Self>) {
        let Some(view) = self.view else {
            if let Some(primary) = self.find_spare(context.config, &[]) {
                self.enter_view(context, View { num: 1, primary, backup: None });
            }
            return;
        };
        if !self.is_acknowledged && !context.config.bugs.has(Bug::ViewChangedUnacknowledged) {
            return;
        }
        let mut primary = view.primary;
        let mut backup = view.backup.filter(|backup| !self.is_dead(context.config, *backup));
        if self.is_dead(context.config, primary) {
            let successor = if context.config.bugs.has(Bug::SparePromoted) {
                self.find_spare(context.config, &[Some(primary), backup])
            } else {
                backup.take().filter(|backup| self.is_alive(*backup))
            };
            // No other server has the state, so the view service waits for this one.
            let Some(successor) = successor else { return };
            primary = successor;
        }
        let backup = backup.or_else(|| self.find_spare(context.config, &[Some(primary)]));
        let next = View { num: view.num + 1, primary, backup };
        if (next.primary, next.backup) != (view.primary, view.backup) {
            self.enter_view(context, next);
        }
    }

    /// Returns the first live server that is not in `taken`.
    fn find_spare(&self, config: &ViewConfig, taken: &[Option<Member>]) -> Option<Member> {
        let is_taken = |server: &NodeId| taken.iter().flatten().any(|member| member.server == *server);
        let others = config.servers.iter().filter(|server| !is_taken(server));
        others.copied().find_map(|server| Some(Member { server, boot: self.heard_boot(server)? }))
    }

    fn enter_view(&mut self, context: &mut Context<'_, Self>, view: View) {
        assert!(self.view.is_none_or(|before| view.num == before.num + 1), "views are numbered without gaps");
        assert!(
            view.backup.is_none_or(|backup| backup.server != view.primary.server),
            "primary and backup are different servers"
        );
        (self.view, self.is_acknowledged) = (Some(view), false);
        if view.num.is_multiple_of(VIEWS_PER_DISK) {
            self.deferred.clear();
            context
                .effects
                .replace(vec![ViewRecord::Identity { node: context.config.id }, ViewRecord::View(view)]);
        } else {
            self.persist(context, ViewRecord::View(view));
        }
        context.effects.event(Event::View(ViewEvent::Chosen { view }));
        view.members().for_each(|member| self.send_view(context, member.server));
    }

    fn persist(&mut self, context: &mut Context<'_, Self>, record: ViewRecord) {
        if context.config.bugs.has(Bug::ViewToldBeforeSync) {
            self.deferred.push(record);
            return;
        }
        context.effects.persist(record);
    }
}

#[cfg(test)]
mod tests;
