//! Builds the experiment for a server cluster and a named workload.

use std::sync::Arc;

use squall_checker::transactions::ConsistencyLevel;
use squall_workloads::{KeyValue, Workload, append, bank, counter, log, register, set, transactions};

use super::cluster_source::ClusterSource;
use super::server_runner::{ServerRunner, WorkloadRunner};
use super::{ClusterFile, ProgramError, RECOVERY_MS, ServerOptions, ServerSystem, config};
use crate::experiment::{Experiment, TestedSystem, TrialSubject, UnknownName};
use crate::swarm::{system_facts::SystemFacts, write_once};
use squall_engine::nemesis::FaultSelection;
use squall_engine::systems;
use squall_engine::trial::limits::{RECOVERY_MS_MAX, WAIT_MS_MAX};
use squall_engine::trial::{OpenSizes, RunSettings, SeedSettings};
use squall_engine::trial::{RunOptions, Simulator, SystemUnderTest};
use squall_workloads::application::{APPLICATION, Application};
use squall_workloads::choice::WorkloadChoice;
use squall_workloads::guarantees::{Guarantee, GuaranteeWorkload, LEASE_SECONDS};
use squall_workloads::test_commands::{HEALTH, health};

/// The number of keys that clients use at a time.
const KEYS: u32 = 3;

/// The number of bank accounts, and the initial balance of each.
const ACCOUNTS: u32 = 5;
const OPENING_BALANCE: i64 = 100;

/// How long a client waits for a test command that was lost to a fault. A running command uses the cluster's own
/// timeout.
const COMMAND_MS: u64 = 60_000;

/// The number of clients that run test commands concurrently, and the commands per client. Each command is a new
/// process.
const COMMAND_CLIENTS: u32 = 4;
const COMMANDS_PER_CLIENT: u32 = 8;

/// The services of an application restart and reconnect one after another, which takes longer than an election.
const APPLICATION_RECOVERY_MS: u64 = 60_000;
/// Each client of an application is a process, and a few suffice for races.
const APPLICATION_CLIENTS: u32 = 4;
/// The default quiet period of an application outlasts the usual redelivery timeouts of 30 s and 60 s.
const APPLICATION_QUIET_MS: u64 = 65_000;
/// The default quiet period for services that no client reaches. Many programs give up on a dependency after 30 s.
const SERVICES_QUIET_MS: u64 = 35_000;

/// Creates the experiment for a cluster. The workload defaults to the one in the cluster file, or else to the first that
/// the clients support. `check_flags` is called before a project's tests are calibrated.
pub(super) fn experiment_of<E: From<ProgramError>>(
    cluster: ClusterFile,
    options: ServerOptions<'_>,
    check_flags: impl FnOnce(&TestedSystem) -> Result<(), E>,
) -> Result<Experiment, E> {
    let ServerOptions { workload, model, is_in_real_time, .. } = options;
    let (name, level) = selected_workload(&cluster, workload)?;
    check_workload(&cluster, name, model.is_some())?;
    let judged = |workload: KeyValue| {
        model.into_iter().fold(workload, |workload, model| workload.judged_by(Arc::new(model.clone())))
    };
    let commands = if name == HEALTH { Some(health()) } else { cluster.test_commands() };
    let identity = format!("{:?}", (&cluster, squall_programs::search_path()));
    let capabilities = cluster.capabilities();
    let (configured_quiet_ms, mut quiet_ms) = (cluster.quiet_ms, usual_quiet_ms(&cluster, name));
    let source = ClusterSource::new(&cluster, options);
    let system = &prepared(cluster, is_in_real_time)?;
    let (mut steps_per_client, mut tests) = (None, None);
    let (config, runner) = match name {
        "register" => usual(system, judged(register(KEYS))),
        "append" => usual(system, judged(append(KEYS))),
        "transactions" => {
            usual(system, level.into_iter().fold(transactions(KEYS), |all, level| all.at_level(level)))
        }
        "bank" => usual(system, bank(ACCOUNTS, OPENING_BALANCE)),
        "set" => usual(system, set(KEYS)),
        "counter" => usual(system, counter(KEYS)),
        "log" => usual(system, log(KEYS)),
        APPLICATION => {
            let declared = system.application().map_err(ProgramError::Cluster)?;
            quiet_ms = quiet_ms.max(declared.declarations().longest_within_ms());
            tests = declared.has_tests().then(|| declared.clone());
            application(system, declared)
        }
        "commands" | HEALTH => {
            let (config, runner) =
                usual(system, commands.expect("the workload is offered only with test commands"));
            let recovery_ms = system.recovery_ms().unwrap_or(COMMAND_MS.max(system.health_grace_ms()));
            steps_per_client = Some(COMMANDS_PER_CLIENT);
            (RunSettings { clients: COMMAND_CLIENTS, timeout_ms: COMMAND_MS, recovery_ms, ..config }, runner)
        }
        _ => {
            let guarantee = Guarantee::from_name(name).expect("only guarantee workloads remain");
            usual(system, GuaranteeWorkload { guarantee, capabilities })
        }
    };
    let with_keys =
        |keys| (name == "register").then(|| usual(system, judged(register(keys).recovering(KEYS))).1);
    let mut plans = ServerRunner {
        source,
        usual: runner,
        write_once: with_keys(write_once::KEYS),
        spread: with_keys(write_once::SPREAD_KEYS),
        expects_coverage: false.into(),
        lacking: ["cas", "delete"].into_iter().filter(|function| !system.has_function(function)).collect(),
        facts: facts(system, name),
        with_snapshots: system.can_have_snapshots().then(|| system.clone()),
        // Each test command is a new process, and even the first commands depend on the plan.
        shares_boots: system.can_have_snapshots() && steps_per_client.is_none(),
        quiet_ms: configured_quiet_ms.unwrap_or(quiet_ms),
        coverage: system.coverage_collector(),
        identity: (!is_in_real_time).then_some(identity),
        calibration: Default::default(),
    };
    let open = OpenSizes { clients: steps_per_client.is_none(), duration: !is_in_real_time };
    let mut settings =
        SeedSettings { config, nemesis: FaultSelection::ALL, steps_per_client, swarm: true, open };
    if let Some(tests) = tests {
        let lent = Arc::new(plans);
        // Without swarm plans, generating one needs no calibration.
        let plain = SeedSettings { swarm: false, ..settings.clone() };
        check_flags(Experiment::of_runner(lent.clone(), plain, RunOptions::default()).system())?;
        plans = Arc::into_inner(lent).expect("the uncalibrated system has been dropped");
        calibrate_tests(system, &tests, &mut plans, &mut settings)?;
    }
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    Ok(Experiment::of_runner(Arc::new(plans), settings, options))
}

fn prepared(cluster: ClusterFile, is_in_real_time: bool) -> Result<ServerSystem, ProgramError> {
    let system = ServerSystem::new(cluster);
    let system = if is_in_real_time { system.in_real_time() } else { system };
    system.prepare()?;
    Ok(system)
}

/// Checks that a workload suits the model command and the test command, if there are any.
fn check_workload(cluster: &ClusterFile, name: &str, has_model: bool) -> Result<(), ProgramError> {
    if has_model && !["register", "append"].contains(&name) {
        return Err(UnknownName::new("workload for --model-command", name, &["register", "append"]).into());
    }
    if cluster.test_suite.is_some() && ![APPLICATION, HEALTH].contains(&name) {
        return Err(cluster
            .error(format!("a test command cannot run the workload {name}; remove --workload"))
            .into());
    }
    Ok(())
}

/// The default timeout of a test. It lets the usual timeouts of services expire, so that the test fails in its own words.
const TEST_MS: u64 = 10_000;

/// Restricts each of a project's tests to where it is reliable, and gives the slowest one enough time.
fn calibrate_tests(
    system: &ServerSystem,
    tests: &Application,
    plans: &mut ServerRunner,
    settings: &mut SeedSettings,
) -> Result<(), ProgramError> {
    let facts = plans
        .calibration(&plans.facts, settings)
        .measure_tests(tests)
        .map_err(|reason| system.error(reason))?;
    let config = &mut settings.config;
    config.timeout_ms = system.timeout_ms().unwrap_or(TEST_MS).max(2 * facts.slowest_ms).min(WAIT_MS_MAX);
    config.recovery_ms = (config.recovery_ms + config.timeout_ms).min(RECOVERY_MS_MAX);
    plans.facts.stops_per_test = facts.stops_per_test;
    plans.usual = usual(system, tests.with_test_facts(facts)).1;
    Ok(())
}

/// Returns the default quiet period. The servers of a store need none, because the final reads go to each of them.
fn usual_quiet_ms(cluster: &ClusterFile, workload: &str) -> u64 {
    let has_other_services = cluster.nodes > cluster.servers || ["commands", HEALTH].contains(&workload);
    match workload {
        APPLICATION => APPLICATION_QUIET_MS,
        _ if cluster.has_roles && has_other_services => SERVICES_QUIET_MS,
        _ => 0,
    }
}

fn application(system: &ServerSystem, declared: Application) -> (RunSettings, Arc<dyn WorkloadRunner>) {
    let (config, runner) = usual(system, declared);
    let recovery_ms = system.recovery_ms().unwrap_or(APPLICATION_RECOVERY_MS);
    (RunSettings { recovery_ms, clients: APPLICATION_CLIENTS, ..config }, runner)
}

/// Returns false for the workloads that cannot have a load. An application's workers would still be busy with it when the
/// final checks give up, and leases would expire during it.
pub fn can_age(workload: &str) -> bool {
    workload != APPLICATION && Guarantee::from_name(workload) != Some(Guarantee::Lease)
}

/// Describes the servers and their workload to the plan generator.
fn facts(system: &ServerSystem, workload: &str) -> SystemFacts {
    let (actions, servers) = system.actions();
    let is_application = workload == APPLICATION;
    let lease_ms =
        (Guarantee::from_name(workload) == Some(Guarantee::Lease)).then_some(LEASE_SECONDS * 1_000);
    SystemFacts {
        is_application,
        can_age: system.can_have_snapshots() && can_age(workload),
        default_recovery_ms: (!is_application && system.recovery_ms().is_none()).then_some(RECOVERY_MS),
        monitors: ServerSystem::nodes(system) - servers,
        roles: system.roles(),
        reports_leader: system.reports_leader(),
        actions,
        restartable: system.restartable(),
        may_be_down: system.may_be_down(),
        has_cluster_file: true,
        tasks: system.maintenance(),
        // An application's setup function must finish before the first fault.
        boot_targets: if is_application { 0..0 } else { system.boot_targets() },
        has_client_programs: system.has_client_programs(),
        lease_ms,
        keeps_keys: is_application || Guarantee::from_name(workload).is_some(),
        has_no_keys: false,
        has_common_ending: RunSettings::can_sample_final_reads(workload),
        has_transactions: ["transactions", "bank"].contains(&workload),
        runs_whole_suite: system.runs_whole_suite() && is_application,
        stops_per_test: 0,
        has_tests: system.has_tests() && is_application,
    }
}

/// Returns the requested workload, or else the one in the cluster file, which is validated either way.
fn selected_workload(
    cluster: &ClusterFile,
    workload: Option<&WorkloadChoice>,
) -> Result<(&'static str, Option<ConsistencyLevel>), ProgramError> {
    let in_file =
        cluster.workload().map(|name| choose(cluster, Some(&WorkloadChoice::parse(name)))).transpose();
    let in_file = in_file.map_err(|error| match error {
        ProgramError::Workload(error) => cluster.error(format!("workload: {error}")).into(),
        other => other,
    })?;

    in_file.filter(|_| workload.is_none()).map_or_else(|| choose(cluster, workload), Ok)
}

/// Returns the selected workload and its consistency level, defaulting to the first workload that the clients support.
fn choose(
    cluster: &ClusterFile,
    choice: Option<&WorkloadChoice>,
) -> Result<(&'static str, Option<ConsistencyLevel>), ProgramError> {
    let mut all = cluster.client_workloads();
    all.extend(cluster.test_commands().map(|_| ("commands", Vec::new())));
    all.extend(cluster.shows_health().then(|| (HEALTH, Vec::new())));
    let possible: Vec<_> =
        all.iter().filter(|(_, lacking)| lacking.is_empty()).map(|(name, _)| *name).collect();
    let asked = choice.map_or(possible[0], |choice| &choice.name);
    if let Some(level) = choice.and_then(WorkloadChoice::unknown_level) {
        let known: Vec<_> = ConsistencyLevel::all().map(ConsistencyLevel::name).collect();
        return Err(UnknownName::new("level", level, &known).into());
    }
    let Some((name, lacking)) = all.iter().find(|(name, _)| *name == asked) else {
        if asked == APPLICATION || Guarantee::from_name(asked).is_some() {
            let reason = format!("the workload {asked} needs a [client] of kind = \"command\"");
            return Err(cluster.error(reason).into());
        }
        return Err(UnknownName::new("workload of these servers", asked, &possible).into());
    };
    if !lacking.is_empty() {
        let lacking = lacking.join(" and ");
        let reason = format!(
            "[client] does not support the workload {name}; add a request for {lacking}, or use a \
             client of kind = \"command\""
        );
        return Err(cluster.error(reason).into());
    }
    Ok((name, choice.and_then(|choice| choice.settings.level)))
}

/// Returns a workload's default settings, and a runner that applies it to the servers.
fn usual<W: Workload + Clone + Send>(
    system: &ServerSystem,
    workload: W,
) -> (RunSettings, Arc<dyn WorkloadRunner>)
where
    ServerSystem: SystemUnderTest<W>,
{
    let config = config(systems::SERVERS.mode(), ServerSystem::nodes(system), &workload);
    let recovery_ms = system.recovery_ms().unwrap_or(config.recovery_ms.max(system.start_period_ms()));
    let timeout_ms = system.timeout_ms().unwrap_or(config.timeout_ms);
    let (config, system) = (
        RunSettings { recovery_ms, timeout_ms, names: system.names(), survives: system.survives(), ..config },
        Arc::new(system.clone()),
    );
    (config, Arc::new(TrialSubject { system, workload, bugs: Vec::new(), rules: Default::default() }))
}
