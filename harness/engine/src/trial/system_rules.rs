//! The rules of a plan, grouped by the part of the simulation that follows them. In a plan file they form one object.

use std::num::{NonZeroU32, NonZeroU64};

use serde::{Deserialize, Serialize};
use squall_model::machine::RuntimeOptions;

use super::flattened::serde_with_flattened;

/// The options of a plan beyond its sizes and durations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, remote = "Self")]
pub struct SystemRules {
    /// True if a Rust system's disks provide only the durability that POSIX guarantees.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub strict_disks: bool,
    /// True if the scenario of a Rust test issues the operations and injects the faults. The duration is its time limit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub scripted: bool,
    /// True if the servers are the nodes of a Rust test, which run as processes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rust_nodes: bool,
    /// The rules for the boot.
    #[serde(flatten, skip_deserializing)]
    pub boot: BootRules,
    /// The rules for the servers' machines.
    #[serde(flatten, skip_deserializing)]
    pub machines: MachineRules,
    /// The rules for the clients.
    #[serde(flatten, skip_deserializing)]
    pub clients: ClientRules,
    /// The rules for the checks.
    #[serde(flatten, skip_deserializing)]
    pub checks: CheckRules,
    /// The options for the servers' language runtimes.
    #[serde(flatten, skip_deserializing)]
    pub runtimes: RuntimeOptions,
}

serde_with_flattened!(
    SystemRules,
    boot: BootRules,
    machines: MachineRules,
    clients: ClientRules,
    checks: CheckRules,
    runtimes: RuntimeOptions
);

/// How the servers boot, and how much of that a plan shares with others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BootRules {
    /// True if fault injection and client operations start during the servers' first boot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub from_boot: bool,
    /// The randomness key used until the servers and one client per server are up. Plans with the same key boot
    /// identically, so their runs can share a snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_boot: Option<u64>,
    /// How far the shared boot extends into the chaos phase, in milliseconds. Plans whose operations and faults are the
    /// same until then share a snapshot of the aged servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aging_ms: Option<NonZeroU64>,
    /// True if server disks are flushed when the cluster first becomes available, as if it had booted long ago.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub durable_boot: bool,
}

impl BootRules {
    const FIELDS: &[&str] = &["from_boot", "shared_boot", "aging_ms", "durable_boot"];
}

/// How the disks, threads, connections and services of the servers' machines behave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MachineRules {
    /// True if a machine counts its file operations from zero after the shared boot and whenever a program starts on it,
    /// so that earlier work does not use up its crash points.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub recounts_crash_points: bool,
    /// True if a disk error affects every fsync, or every new byte, until its fault ends. Otherwise each fault draws a variant.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lasting_disk_errors: bool,
    /// True if only `failed-sync-restart` restarts a server without a reboot. Otherwise `failed-sync` may do so too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub named_restarts: bool,
    /// True if a fault may stall server threads at any kind of system call.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stalls_anywhere: bool,
    /// True if a fault stalls the threads of native servers at function entries instead of system calls.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stalls_at_functions: bool,
    /// True if one in four connections between servers is reset when it loses data, as a firewall may do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resetting_partitions: bool,
    /// True if an operator's command that an outage has interrupted is retried only after its machine has restarted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub defers_retries: bool,
}

impl MachineRules {
    const FIELDS: &[&str] = &[
        "recounts_crash_points",
        "lasting_disk_errors",
        "named_restarts",
        "stalls_anywhere",
        "stalls_at_functions",
        "resetting_partitions",
        "defers_retries",
        // Stored plans have these two, which now always apply.
        "supervised_services",
        "distinct_clocks",
    ];
}

/// Which servers and keys the clients use, and how long they wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientRules {
    /// True if client programs outlive a crash of their server.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lasting_clients: bool,
    /// True if a call waits for a busy client program instead of starting another one at once, and if a call of an
    /// application may continue long after its timeout.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pooled_clients: bool,
    /// True if client programs stall between system calls, so that their transactions overlap.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub slow_clients: bool,
    /// How many times per second each active key is replaced by a new one. `None` means once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys_per_second: Option<std::num::NonZeroU8>,
    /// How long each key stays active, in simulated milliseconds. `None` means one second. If set, the recovery
    /// operations use fresh keys, so that they cannot overwrite the evidence of a lost write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_life_ms: Option<NonZeroU32>,
    /// The number of clients, counted from the first, that send their whole script to their home server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sticky_clients: Option<NonZeroU32>,
    /// True if the clients that are not sticky send each scripted operation to the server that accepted the latest write.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub clients_follow_leader: bool,
    /// The timeout for scripted operations, in simulated milliseconds. `None` selects the run's timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script_timeout_ms: Option<NonZeroU32>,
    /// True if most scripted reads ask for the latest acknowledged write, or for a write that a fault has put at risk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub targeted_reads: bool,
}

impl ClientRules {
    const FIELDS: &[&str] = &[
        "lasting_clients",
        "pooled_clients",
        "slow_clients",
        "keys_per_second",
        "key_life_ms",
        "sticky_clients",
        "clients_follow_leader",
        "script_timeout_ms",
        "targeted_reads",
    ];
}

/// The time limits and checks by which a run is judged. `None` selects the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckRules {
    /// The time limit for the system's first response, in simulated milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_ms: Option<u64>,
    /// The time limit for the final reads, in simulated milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_reads_ms: Option<u64>,
    /// If set, the final reads cover each key through one server, and a sample of the keys at risk through all of them.
    /// The sample is drawn with this key. Faults may then wait for the steps of the ending.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_reads_sample: Option<u64>,
    /// True if a read after the chaos phase is retried on the same server, so that each server must answer. Otherwise it
    /// moves on to the next one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub every_server_answers: bool,
    /// The time after the faults, in simulated milliseconds, after which all services must be healthy and an
    /// application's checks must still hold. `None` ends the run after the final reads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quiet_ms: Option<u64>,
    /// The length of the warm-up, in simulated milliseconds. A run is vacuous if no later operation succeeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warm_up_ms: Option<u64>,
    /// The maximum number of messages that a server may receive from one peer between restarts. More are a message
    /// storm, which can take hours to simulate, so the faults end. If that does not help, the verdict is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_messages_max: Option<u64>,
    /// True if it is also a storm when a peer sends far more messages than heartbeats and the operations so far explain.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub limits_repeats: bool,
    /// True if a storm is only a suspicion and does not end the faults, as in calibration, or if the run without faults has one too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tolerates_storms: bool,
    /// Says if plans like this one can end with the outage of a server. `None` if that does not apply to the system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_outage: Option<FinalOutage>,
    /// The outages of the chaos phase during which a write must succeed, unless another fault is active too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tolerated_outages: Option<ToleratedOutages>,
}

/// The outages in spite of which a cluster accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ToleratedOutages {
    /// The servers that may be down, as one bit for each index.
    pub servers: u64,
    /// How many of them may be down at once.
    pub count: u32,
    /// True if an outage may follow another fault at once.
    pub has_quorums: bool,
    /// How long writes may fail before the outage is prolonged, in simulated milliseconds.
    pub patience_ms: u64,
}

impl ToleratedOutages {
    pub(crate) fn includes(self, server: u32) -> bool {
        self.servers.checked_shr(server).is_some_and(|rest| rest & 1 == 1)
    }
}

/// Says if generated plans require a write while a server is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FinalOutage {
    /// Some seeds do.
    Possible,
    /// None does, because the cluster has not shown in calibration that it accepts one.
    NotCalibrated,
    /// None does, because the check of transactions allows no write after the final reads.
    NotWithTransactions,
}

impl CheckRules {
    const FIELDS: &[&str] = &[
        "start_ms",
        "final_reads_ms",
        "final_reads_sample",
        "every_server_answers",
        "quiet_ms",
        "warm_up_ms",
        "peer_messages_max",
        "limits_repeats",
        "tolerates_storms",
        "final_outage",
        "tolerated_outages",
    ];
}

impl SystemRules {
    /// The default time limit for the first response, in milliseconds.
    pub const START_MS: u64 = 10_000;
    /// The default time limit for the final reads, in milliseconds.
    pub const FINAL_READS_MS: u64 = 20_000;

    /// Returns true if all rules have their default values.
    pub(crate) fn is_usual(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the time limit for the first response, in milliseconds.
    pub fn start_ms(&self) -> u64 {
        self.checks.start_ms.unwrap_or(Self::START_MS)
    }

    /// Returns the time limit for the final reads, in milliseconds.
    pub fn final_reads_ms(&self) -> u64 {
        self.checks.final_reads_ms.unwrap_or(Self::FINAL_READS_MS)
    }

    /// Returns these rules, falling back to `other` for those left at their defaults.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            strict_disks: self.strict_disks || other.strict_disks,
            rust_nodes: self.rust_nodes || other.rust_nodes,
            checks: CheckRules {
                start_ms: self.checks.start_ms.or(other.checks.start_ms),
                final_reads_ms: self.checks.final_reads_ms.or(other.checks.final_reads_ms),
                ..self.checks
            },
            ..self
        }
    }

    /// Returns the shared boot's randomness key. Always `None` if faults start during boot.
    pub fn boot_key(&self) -> Option<u64> {
        if self.boot.from_boot { None } else { self.boot.shared_boot }
    }

    /// Returns the time within the chaos phase at which the shared boot ends, if it includes the aging of the servers.
    pub fn aged_at_ms(&self) -> Option<u64> {
        self.boot_key().and(self.boot.aging_ms).map(NonZeroU64::get)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_group_reads_its_rules_from_one_object() {
        let text = r#"{"scripted":true,"from_boot":true,"named_restarts":true,"key_life_ms":5,"quiet_ms":7}"#;
        let rules: SystemRules = serde_json::from_str(text).unwrap();
        assert!(rules.boot.from_boot && rules.machines.named_restarts);
        assert_eq!(serde_json::to_string(&rules).unwrap(), text);
        let error = serde_json::from_str::<SystemRules>(r#"{"from_bot":true}"#).unwrap_err().to_string();
        assert!(error.contains("`from_bot`") && error.contains("`from_boot`"), "{error}");
    }
}
