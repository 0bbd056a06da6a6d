//! The manual's table of supported faults, and a test for each of its cells.

use std::fs;

use serde_json::Value;
use squall_engine::nemesis::catalogue::{CATALOGUE, FaultKindSpec};
use squall_engine::nemesis::{Family, FaultSelection, Mode, TopologySpec};
use squall_engine::systems::{HOSTED, MAELSTROM, PAXOS, SANS_IO, SERVERS, SystemDescription, TURMOIL};
use squall_engine::trial::{RunSettings, SystemMode};

use super::effects::{Observations, example};
use super::probes;
use crate::common::command::{directory, done, stderr};
use crate::common::needs::{can_simulate_programs, can_simulate_servers, has_program};

/// A power loss tears or keeps a write at random, so an effect may take several seeds to show.
const SEEDS: u64 = 12;

fn mode(kind: &FaultKindSpec) -> &'static str {
    if kind.fault.family() == Family::Cluster { "sharded" } else { "paxos" }
}

fn cell(kind: &FaultKindSpec, system: &'static SystemDescription) -> &'static str {
    let built_in =
        RunSettings { mode: SystemMode::from_name(mode(kind)), ..RunSettings::default() }.topology();
    let topology =
        if system.is_in_squall { built_in } else { TopologySpec { system, mode: Mode::Paxos, ..built_in } };
    if FaultSelection::ALL.kinds(&topology).iter().any(|other| other.name == kind.name) {
        "all"
    } else if kind.fits(&topology) {
        "named"
    } else {
        "no"
    }
}

fn plan(kind: &FaultKindSpec) -> String {
    let (fault, _) = example(kind.name);
    if kind.name == "client-crash" {
        // One of these crashes finds an operation in flight.
        return (100..250)
            .map(|nth| format!("at {}ms: {fault} for 1ms", 2 * nth))
            .collect::<Vec<_>>()
            .join("\n");
    }
    let preparation = if kind.name == "join" { "at 0ms: reconfigure leave g2 for 1ms\n" } else { "" };
    format!("{preparation}at 200ms: {fault} for 400ms")
}

/// Checks that a probe sees the effect of every supported fault, and of none if the plan has only a harmless one.
fn check_column(system: &'static SystemDescription, observe: fn(&str, u64) -> Observations) {
    let (control, mut wrong) = (observe("at 0ms: delay 1ms between servers for 1ms", 0), Vec::new());
    for kind in CATALOGUE.iter().filter(|kind| cell(kind, system) != "no") {
        // The probes use no TCP.
        if super::resets::KINDS.contains(&kind.name) || super::streams::KINDS.contains(&kind.name) {
            continue;
        }
        let has_effect = example(kind.name).1.expect("a probe can observe this fault");
        if has_effect(&control) {
            wrong.push(format!("{} is seen without the fault", kind.name));
        } else if !(0..SEEDS).any(|seed| has_effect(&observe(&plan(kind), seed))) {
            wrong.push(format!("{} is not seen", kind.name));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_manual_has_the_table_that_is_tested() {
    let row = |kind: &FaultKindSpec| {
        let cells =
            [&PAXOS, &SANS_IO, &HOSTED, &TURMOIL, &MAELSTROM, &SERVERS].map(|system| cell(kind, system));
        format!("| `{}` | {} |\n", kind.name, cells.join(" | "))
    };
    let rows = CATALOGUE.iter().map(row).collect::<String>() + super::restarts::ROW;
    assert!(
        include_str!("../../docs/fault-names.md").contains(&format!("---|\n{rows}\n")),
        "the rows must be:\n{rows}"
    );
}

#[test]
fn sans_io_nodes_see_every_fault() {
    check_column(&SANS_IO, probes::of_sans_io_nodes);
}

#[test]
fn tokio_applications_see_every_fault() {
    check_column(&HOSTED, probes::of_application::<false>);
}

#[test]
fn turmoil_applications_see_every_fault() {
    check_column(&TURMOIL, probes::of_application::<true>);
}

#[test]
#[ignore = "slow: .ci/run"]
fn maelstrom_programs_see_every_fault() {
    if can_simulate_programs() && has_program("python3") {
        check_column(&MAELSTROM, probes::of_maelstrom_programs);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn servers_see_every_fault() {
    if can_simulate_servers() && has_program("python3") {
        check_column(&SERVERS, probes::of_servers);
    }
}

/// No probe can run in the built-in cluster, which has the same simulated world as sans-IO nodes.
#[test]
#[ignore = "slow: .ci/run"]
fn every_fault_acts_on_the_built_in_cluster() {
    let directory = directory();
    for kind in CATALOGUE.iter().filter(|kind| cell(kind, &PAXOS) != "no") {
        fs::write(directory.path().join("faults"), plan(kind)).expect("a file");
        let acts = |seed| {
            let options = format!("--mode {} --seed {seed} --duration 1s --shrink 0s --json", mode(kind));
            let output = done(directory.path(), &format!("run --plan faults {options}"));
            let run: Value =
                serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", stderr(&output)));
            // An offset changes none of the timers, which are all that the cluster counts as an effect of a clock.
            let is_offset = ["clock-jump", "clock-strobe"].contains(&kind.name);
            run["faults"][if is_offset { "injected" } else { "effective" }].as_u64()
                > Some((kind.name == "join").into())
        };
        assert!((0..SEEDS).any(acts), "{}", kind.name);
    }
}
