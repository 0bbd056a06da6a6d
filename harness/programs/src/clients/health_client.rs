//! The client of the `health` workload, whose only operation succeeds once all machines have recovered.
//!
//! Within the recovery timeout, every service must be up, pass its health check and serve its pages. It must then stay
//! up until it counts as [stable](crate::servers::exits), which may take longer than the timeout. A second round of
//! checks follows, because a service may notice a lost connection only after a while.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use squall_engine::sans_io::RequestId;
use squall_engine::sim::elapsed;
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
    pub(crate) recovered_at: Option<Duration>,
    /// The minimum time between the end of the faults and the second round.
    observation_min: Duration,
    /// The time at which all machines became ready.
    formed_at: Option<Duration>,
    pub(crate) recovery_max: Duration,
}

impl HealthWatch {
    pub(crate) fn new(cluster: &ClusterFile, recovery_max: Duration, has_faults: bool) -> Self {
        let observation_min = if has_faults { STABLE_MIN } else { Duration::ZERO };
        Self { pages: Page::all(cluster), observation_min, recovery_max, ..Self::default() }
    }

    /// Updates `health` from the current state of all machines.
    fn update(&mut self, machine: &Machine) {
        let (now, readiness) = (elapsed(), machine.readiness());
        let (healed_at, round_began) =
            (*self.healed_at.get_or_insert(now), *self.round_began.get_or_insert(now));
        let since = match self.health {
            Health::Failed(_) | Health::Stable(_) => return,
            Health::Observed(since) => since,
            Health::NotQueried | Health::Recovering(_) => now,
        };
        let nodes = || 1..=machine.cluster().machines();
        for node in nodes().filter(|node| machine.cluster().role(*node).check.is_some()) {
            readiness.with(node, |health| health.request_recheck(round_began));
        }
        let error = nodes().find_map(|node| readiness.with(node, |health| health.health_error())?);
        let is_stable = healed_at + self.observation_min <= now
            && nodes().all(|node| readiness.with(node, |health| health.is_stable()) == Some(true));
        self.health = match error.or_else(|| self.page_error(machine)) {
            Some(error) if now < round_began + self.recovery_max => Health::Recovering(error),
            Some(error) => Health::Failed(error),
            None if !is_stable => Health::Observed(since),
            None if self.recovered_at.is_none() => {
                (self.recovered_at, self.round_began) = (Some(since), Some(now));
                Health::Observed(since)
            }
            None => {
                let finished = |health: &mut NodeHealth| {
                    Some(FinishedService {
                        at: health.exits.finished_at(now)?,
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
        let is_broken =
            |page: &&Page| page.worked_at.is_some() && is_awaited(page, self.round_began, machine);
        let Page { url, error, .. } = self.pages.iter().find(is_broken)?;
        Some(format!("the page {url} worked earlier, and now {error}"))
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
        watch.pages.iter().any(|page| page.worked_at.is_none() && !page.has_other_protocol())
            && watch.formed_at.is_none_or(|time| elapsed() < time + Duration::from_millis(PAGES_WAIT_MS))
    }

    pub(crate) fn query(&mut self, id: RequestId) {
        self.queries.push((id, elapsed() + QUERY_TIMEOUT));
    }

    /// Requests this machine's pages. Returns true if a request was sent.
    pub(crate) fn visit_pages(&mut self, machine: &mut Machine) -> bool {
        if machine.role().published_ports.is_empty() || machine.is_cluster_forming() {
            return false;
        }
        let mut watch = lock(&self.watch);
        watch.formed_at.get_or_insert_with(elapsed);
        let (round_began, node, mut has_sent) = (watch.round_began, machine.number, false);
        for (index, page) in watch.pages.iter_mut().enumerate().filter(|(_, page)| page.node == node) {
            let is_wanted = is_awaited(page, round_began, machine);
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
