//! Checks that all machines recover: as the only operation of the `health` workload, or at the end of any other.
//!
//! Within the recovery timeout, every service must be up, pass its health check and serve its pages. It must then stay
//! up until it counts as [stable](crate::servers::exits), which may take longer than the timeout. A second round of
//! checks follows, because a service may notice a lost connection only after a while. Other workloads have only that
//! second round.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_engine::sans_io::RequestId;
use squall_engine::sim::elapsed;
use squall_engine::trial::{FinalHealth, RunContext, RunSpec};
use squall_workloads::OpError;
use squall_workloads::test_commands::CommandEnd;

use crate::clients::pages::{Page, PageVisitor};
use crate::running::progress::lock;
use crate::servers::exits::STABLE_MIN;
use crate::servers::machine::Machine;
use crate::servers::readiness::NodeHealth;
use squall_cluster_file::cluster_file::ClusterFile;

/// How long a health query waits before it reports a machine as unhealthy.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The default recovery timeout for the machines of a cluster with clients.
const RECOVERY_MIN: Duration = Duration::from_mins(1);
/// The longest wait to see whether a service keeps exiting with code 0.
const LOOP_WAIT_MAX: Duration = Duration::from_mins(5);
/// How long faults wait for the first response of each page after all machines are ready, in milliseconds.
pub(crate) const PAGES_WAIT_MS: u64 = 20_000;

/// The health of a whole cluster after the faults have ended.
#[derive(Debug, Default)]
pub(crate) enum Health {
    #[default]
    NotQueried,
    /// A machine is unhealthy for the given reason, and has time left to recover.
    Recovering(String),
    /// A machine was unhealthy for the given reason after the recovery timeout. This state is final.
    Failed(String),
    /// All machines have been healthy since the given time, but not all are stable yet.
    Observed(Duration),
    /// All machines have been healthy since the given time, and are stable.
    Stable(Duration),
}

/// A service that has exited with code 0 for good.
#[derive(Debug)]
pub(crate) struct FinishedService {
    pub(crate) at: Duration,
    /// True if it restarts, and works for a while each time.
    pub(crate) is_periodic: bool,
    pub(crate) output_tail: String,
}

/// The observations of one run, shared by the clients on all machines.
#[derive(Debug, Default)]
pub(crate) struct HealthWatch {
    pub(crate) health: Health,
    pub(crate) pages: Vec<Page>,
    /// The finished services by node. They are recorded when the cluster is stable.
    pub(crate) finished: BTreeMap<u32, FinishedService>,
    /// The time of the first query, which follows the end of the faults.
    pub(crate) healed_at: Option<Duration>,
    /// The start of the current round of health checks and page requests.
    round_began: Option<Duration>,
    /// The time at which the first round succeeded. It is set when the second one begins.
    recovered_at: Option<Duration>,
    /// The minimum time between the end of the faults and the second round.
    observation_min: Duration,
    /// The time at which all machines became ready.
    formed_at: Option<Duration>,
    recovery_max: Duration,
    /// True unless the workload is `health`.
    pub(crate) has_clients: bool,
}

impl HealthWatch {
    /// Creates the watch of the `health` workload.
    pub(crate) fn new<T>(cluster: &ClusterFile, plan: &RunSpec<T>) -> Self {
        let has_faults = !plan.faults.is_empty();
        let quiet = plan.config.rules.checks.quiet_ms.map_or(STABLE_MIN, Duration::from_millis);
        Self {
            pages: Page::all(cluster),
            observation_min: if has_faults { quiet } else { Duration::ZERO },
            recovery_max: Duration::from_millis(plan.config.recovery_ms),
            ..Self::default()
        }
    }

    /// Creates the watch of any other workload, or returns `None` if it could find nothing that the clients do not.
    pub(crate) fn beside_clients<T>(cluster: &ClusterFile, plan: &RunSpec<T>) -> Option<Self> {
        let mut roles = cluster.members.iter().map(|member| &member.role);
        let is_useful =
            cluster.has_roles || roles.any(|role| role.restart.restarts_after(false) || role.check.is_some());
        if !is_useful {
            return None;
        }
        let mut watch = Self { has_clients: true, ..Self::new(cluster, plan) };
        watch.pages.retain(|page| !cluster.role(page.node).is_client_facing);
        // A replica may need longer to catch up than the cluster needs to serve requests again.
        if cluster.recovery_ms.is_none() {
            let grace = Duration::from_millis(cluster.longest_of_checks_ms(|check| check.startup_grace));
            watch.recovery_max = watch.recovery_max.max(RECOVERY_MIN).max(grace);
        }
        Some(watch)
    }

    /// Returns the violation for a machine that is unhealthy for the given reason.
    pub(crate) fn violation(&self, error: &str, had_faults: bool) -> Violation {
        let since = if had_faults { "after all faults had ended" } else { "without any fault" };
        let time = self.recovery_max;
        let message = match self.recovered_at {
            Some(_) => format!("the machines did not stay healthy {since}, because {error}"),
            None => format!("the machines were not healthy within {time:?} {since}, because {error}"),
        };
        Violation::of(CheckKind::Health, ViolationKind::Unhealthy, message)
    }

    /// Updates `health` from the current state of all machines.
    fn update(&mut self, machine: &Machine) {
        let (now, readiness) = (elapsed(), machine.readiness());
        let nodes = || (1..=machine.cluster().placements()).filter(|node| !machine.may_be_down(*node));
        if self.has_clients && self.round_began.is_none() {
            for node in nodes() {
                readiness.with(node, |health| health.exits.note_end_of_load());
            }
        }
        let (healed_at, round_began) =
            (*self.healed_at.get_or_insert(now), *self.round_began.get_or_insert(now));
        let since = match self.health {
            Health::Failed(_) | Health::Stable(_) => return,
            Health::Observed(since) => since,
            Health::NotQueried | Health::Recovering(_) => now,
        };
        for node in nodes().filter(|node| machine.cluster().role(*node).check.is_some()) {
            readiness.with(node, |health| health.request_recheck(round_began));
        }
        // With clients, the quiet period has passed, so only a service that has failed needs more observation.
        let is_trusted = |health: &NodeHealth| self.has_clients && !health.has_unexplained_exit;
        let any = |test: &dyn Fn(&NodeHealth) -> bool| {
            nodes().any(|node| readiness.with(node, |health| test(health)) == Some(true))
        };
        let error = nodes()
            .find_map(|node| readiness.with(node, |health| health.health_error(is_trusted(health)))?);
        let is_stable = (self.has_clients || healed_at + self.observation_min <= now)
            && !any(&|health| {
                !(is_trusted(health) || health.is_stable())
                    || now < round_began + LOOP_WAIT_MAX && health.exits.may_be_looping(now)
            });
        let is_looping = self.has_clients && any(&|health| health.exits.is_in_crash_loop(now));
        let deadline = if is_looping { healed_at } else { round_began.max(healed_at) } + self.recovery_max;
        self.health = match error.or_else(|| self.page_error(machine)) {
            Some(error) if now < deadline => Health::Recovering(error),
            Some(error) => Health::Failed(error),
            None if !is_stable => Health::Observed(since),
            None if self.recovered_at.is_none() && !self.has_clients => {
                (self.recovered_at, self.round_began) = (Some(since), Some(now));
                Health::Observed(since)
            }
            None => {
                let finished = |health: &mut NodeHealth| {
                    if health.is_skipped {
                        return None;
                    }
                    Some(FinishedService {
                        at: health.exits.finished_at(now)?,
                        is_periodic: health.exits.is_periodic(),
                        output_tail: health.output_tail.clone(),
                    })
                };
                self.finished =
                    nodes().filter_map(|node| Some((node, readiness.with(node, finished)??))).collect();
                Health::Stable(self.recovered_at.unwrap_or(since))
            }
        };
    }

    fn page_error(&self, machine: &Machine) -> Option<String> {
        let is_broken = |page: &&Page| {
            page.worked_at.is_some()
                && !machine.may_be_down(page.node)
                && is_awaited(page, self.round_began, machine)
        };
        let Page { url, error, .. } = self.pages.iter().find(is_broken)?;
        Some(format!("the page {url} worked earlier, and now {error}"))
    }
}

/// Ends a run with clients once its watch is decided.
#[derive(Debug)]
pub(crate) struct FinalWatch {
    watch: Arc<Mutex<HealthWatch>>,
    has_faults: bool,
}

impl FinalWatch {
    /// Returns `context` with this check, if the watch and the plan call for it.
    pub(crate) fn added_to<T>(
        context: &RunContext,
        watch: &Arc<Mutex<HealthWatch>>,
        plan: &RunSpec<T>,
    ) -> RunContext {
        let mut context = context.clone();
        if lock(watch).has_clients && plan.config.rules.checks.quiet_ms.is_some() {
            let check = Self { watch: Arc::clone(watch), has_faults: !plan.faults.is_empty() };
            context.rules.final_health = Some(Arc::new(check));
        }
        context
    }
}

impl FinalHealth for FinalWatch {
    fn poll(&self, healed_at: Duration) -> Poll<Option<Violation>> {
        let mut watch = lock(&self.watch);
        watch.healed_at = Some(healed_at);
        match &watch.health {
            Health::Stable(_) => Poll::Ready(None),
            Health::Failed(error) => Poll::Ready(Some(watch.violation(error, self.has_faults))),
            Health::NotQueried | Health::Recovering(_) | Health::Observed(_) => Poll::Pending,
        }
    }
}

/// Returns true until a page has worked after both the start of the current round and the latest start of its service.
fn is_awaited(page: &Page, round_began: Option<Duration>, machine: &Machine) -> bool {
    let state = machine.readiness().with(page.node, |health| (health.exits.has_ended, health.up_since));
    let (has_ended, up_since) = state.unwrap_or_default();
    let has_recovered = round_began.is_some() && page.worked_at > round_began.max(up_since);
    !(has_recovered || has_ended || page.has_other_protocol())
}

/// The health queries and page requests on one machine.
#[derive(Debug)]
pub(crate) struct HealthClient {
    watch: Arc<Mutex<HealthWatch>>,
    /// The pending queries, each with its deadline.
    queries: Vec<(RequestId, Duration)>,
    /// The visitors of this machine's pages, by index in the list of all pages.
    visitors: BTreeMap<usize, PageVisitor>,
}

impl HealthClient {
    pub(crate) fn new(watch: &Arc<Mutex<HealthWatch>>) -> Self {
        Self { watch: Arc::clone(watch), queries: Vec::new(), visitors: BTreeMap::new() }
    }

    /// Returns true while faults must wait for the first response of a page.
    pub(crate) fn waits_for_pages(&self) -> bool {
        let watch = lock(&self.watch);
        !watch.has_clients
            && watch.pages.iter().any(|page| page.worked_at.is_none() && !page.has_other_protocol())
            && watch.formed_at.is_none_or(|time| elapsed() < time + Duration::from_millis(PAGES_WAIT_MS))
    }

    pub(crate) fn query(&mut self, id: RequestId) {
        self.queries.push((id, elapsed() + QUERY_TIMEOUT));
    }

    /// Returns the client for the machine's next boot.
    pub(crate) fn after_crash(&self) -> Self {
        Self::new(&self.watch)
    }

    /// Updates the health once the clients have finished, and requests pages. Returns true if a request was sent.
    pub(crate) fn advance(&mut self, machine: &mut Machine) -> bool {
        let mut watch = lock(&self.watch);
        if watch.has_clients
            && watch.healed_at.is_some_and(|time| {
                watch.observation_min.is_zero() || time + watch.observation_min <= elapsed()
            })
        {
            watch.update(machine);
        }
        drop(watch);
        self.visit_pages(machine)
    }

    /// Requests this machine's pages. Returns true if a request was sent.
    fn visit_pages(&mut self, machine: &mut Machine) -> bool {
        if machine.role().published_ports.is_empty() || machine.is_cluster_forming() {
            return false;
        }
        let mut watch = lock(&self.watch);
        watch.formed_at.get_or_insert_with(elapsed);
        let (round_began, node, mut has_sent) = (watch.round_began, machine.number, false);
        // While clients work, it is enough to know that a page has worked once.
        let is_resting = watch.has_clients && round_began.is_none();
        for (index, page) in watch.pages.iter_mut().enumerate().filter(|(_, page)| page.node == node) {
            let is_wanted =
                is_awaited(page, round_began, machine) && !(is_resting && page.worked_at.is_some());
            has_sent |= self.visitors.entry(index).or_default().advance(page, is_wanted, machine);
        }
        has_sent
    }

    /// Removes the queries that are decided, and returns their results.
    pub(crate) fn take_results(
        &mut self,
        machine: &Machine,
    ) -> Vec<(RequestId, Result<CommandEnd, OpError>)> {
        let (mut watch, mut results) = (lock(&self.watch), Vec::new());
        self.queries.retain(|(id, deadline)| {
            watch.update(machine);
            let result = match &watch.health {
                Health::Stable(_) => Ok(CommandEnd { code: 0, errors: String::new() }),
                Health::Recovering(error) | Health::Failed(error) if *deadline <= elapsed() => {
                    Err(OpError::Definite(error.clone()))
                }
                _ => return true,
            };
            results.push((*id, result));
            false
        });
        results
    }
}
