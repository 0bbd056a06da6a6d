//! The `maelstrom test` flags, and their translation into Squall flags and workload settings.

use std::path::Path;

use anyhow::{anyhow, ensure};
use clap::Args;
use squall_workloads::{MaelstromTest, MaelstromWorkload, Workload};

use crate::soak::SoakCommand;
use squall_engine::trial::limits;
use squall_pipeline::programs::maelstrom::{NODES, PARTITION, TIME_LIMIT_MS};
use squall_pipeline::programs::parse_workload;

/// The Maelstrom-specific flags.
#[derive(Args, Clone, Debug, Default, PartialEq)]
#[command(next_help_heading = "Maelstrom's flags")]
pub(super) struct MaelstromFlags {
    /// The executable that every node runs
    #[arg(long, value_name = "FILE")]
    bin: Option<String>,
    /// The number of nodes, which are named n0, n1 and so on [default: 5, named from n1]
    #[arg(long, value_name = "N")]
    node_count: Option<u32>,
    /// How long clients and faults are active, in simulated seconds [default: 60]
    #[arg(long, value_name = "SECONDS", conflicts_with = "duration")]
    time_limit: Option<u32>,
    /// The number of clients; 2n means two per node [default: 1n]
    #[arg(long, value_name = "N", conflicts_with = "clients")]
    concurrency: Option<String>,
    /// The total number of requests per second across all clients [default: 5]
    #[arg(long, value_name = "N")]
    rate: Option<String>,
    /// The mean latency between nodes, and to Maelstrom's services such as lin-kv, in milliseconds; every message takes
    /// at least 1 ms [default: 0]
    #[arg(long, value_name = "MS")]
    latency: Option<String>,
    /// The distribution of latencies: constant, uniform or exponential [default: constant]
    #[arg(long, value_name = "NAME")]
    latency_dist: Option<String>,
    /// The neighbour graph given to nodes in the broadcast workload: grid, line, total, tree2, tree3 or tree4 [default:
    /// grid]
    #[arg(long, value_name = "NAME")]
    topology: Option<String>,
    /// The mean interval between network changes under --nemesis partition [default: 10]
    #[arg(long, value_name = "SECONDS")]
    nemesis_interval: Option<String>,
    /// The isolation levels against which transactions are checked, separated by commas [default: strict-serializable]
    #[arg(long, value_name = "LEVELS")]
    consistency_models: Option<String>,
    /// The fraction of requests that must succeed, from 0 to 1. Use `total` to require that all succeed
    #[arg(long, value_name = "FRACTION")]
    availability: Option<String>,
    /// The number of keys in use at the same time [default: 10; in lin-kv, one per 10 clients]
    #[arg(long, value_name = "N", conflicts_with = "keys")]
    key_count: Option<String>,
    /// The maximum number of reads and writes in a transaction [default: 4]
    #[arg(long, value_name = "N")]
    max_txn_length: Option<String>,
    /// The number of writes after which a new key replaces an old one [default: 16]
    #[arg(long, value_name = "N")]
    max_writes_per_key: Option<String>,
    /// The number of runs, with consecutive seeds [default: 1]
    #[arg(long, value_name = "N", conflicts_with = "seeds", value_parser = clap::value_parser!(u64).range(1..))]
    test_count: Option<u64>,
    /// Print what nodes write to their standard error
    #[arg(long)]
    log_stderr: bool,
    /// Print the messages that nodes send
    #[arg(long)]
    log_net_send: bool,
    /// Print the messages that nodes receive
    #[arg(long)]
    log_net_recv: bool,
}

/// Parses `--nodes`: a number, or Maelstrom's list of names.
pub(super) fn nodes(text: &str) -> Result<u32, String> {
    let count = (1..)
        .zip(text.split(','))
        .try_fold(0, |_, (number, name)| (name.trim() == format!("n{number}")).then_some(number));
    let wrong = || "expected a number, or names as in n1,n2,n3; --node-count names nodes from n0".into();
    count.or_else(|| text.parse().ok()).ok_or_else(wrong)
}

impl MaelstromFlags {
    pub(super) fn is_any_given(&self) -> bool {
        *self != Self::default()
    }

    /// Translates these flags into the equivalent `squall soak` flags. `arguments` are passed to the program.
    pub(super) fn translate(&self, arguments: &[String], soak: &mut SoakCommand) -> anyhow::Result<()> {
        let (experiment, seeds, program) = soak.flags_mut();
        let workload = experiment.workload().map_or(Ok(MaelstromWorkload::LinKv), parse_workload)?;
        program.prepend(
            self.bin.as_deref().map(path_of).transpose()?.into_iter().chain(arguments.iter().cloned()),
        );
        ensure!(
            program.is_given(),
            "name the program, as in: squall maelstrom test -w {} --bin ./node",
            workload.name()
        );
        let nodes = self.node_count.or(experiment.nodes).unwrap_or(NODES);
        let clients = self.concurrency.as_deref().map(|text| concurrency(text, nodes)).transpose()?;
        let duration_ms = self.time_limit.map(|seconds| u64::from(seconds) * 1_000).or(experiment.duration);
        let duration_ms = duration_ms.unwrap_or(TIME_LIMIT_MS);
        let requested = experiment.requested();
        let nemesis = requested.nemesis.as_deref().unwrap_or("none");
        let test = self.test(
            workload,
            requested.keys,
            ["none", PARTITION].contains(&nemesis) && requested.plan.is_none(),
        )?;
        let operations = test.pace().map_or(0.0, |pace| pace.rate) * duration_ms as f64 / 1_000.0;
        ensure!(
            operations <= limits::OPERATIONS_MAX as f64,
            "--rate and --time-limit ask for {operations:.0} operations, but a run has at most {}: lower one of them",
            limits::OPERATIONS_MAX
        );
        // A single node cannot be partitioned.
        if requested.plan.is_none() && (nemesis == "none" || (nodes == 1 && nemesis == PARTITION)) {
            experiment.nemesis = Some("none".into());
        }
        experiment.workload = Some(test.name().into());
        experiment.nodes = Some(nodes);
        experiment.clients = clients.or(experiment.clients).or(Some(nodes));
        experiment.duration = Some(duration_ms);
        if let Some(count) = self.test_count.filter(|count| *count > 1) {
            let first = seeds.seeds(0..1).start;
            seeds.select(first..first.saturating_add(count));
        }
        Ok(())
    }

    /// Returns the workload and its settings. `spares_clients` is true if no fault can make a node unreachable for its
    /// clients.
    fn test(
        &self,
        workload: MaelstromWorkload,
        keys: Option<u32>,
        spares_clients: bool,
    ) -> anyhow::Result<MaelstromTest> {
        let switch = |is_on: bool| is_on.then(|| "1".to_owned());
        // Maelstrom's echo checker fails if any request gets no response.
        let of_echo = (workload == MaelstromWorkload::Echo && spares_clients).then(|| "total".to_owned());
        let levels = |text: &String| text.split(',').map(str::trim).collect::<Vec<_>>().join("+");
        let settings = [
            ("first-node", Some(u8::from(self.node_count.is_none()).to_string())),
            ("rate", self.rate.clone()),
            ("latency", self.latency.clone()),
            ("latency-dist", self.latency_dist.clone()),
            ("topology", self.topology.clone()),
            ("nemesis-interval", self.nemesis_interval.clone()),
            ("consistency-models", self.consistency_models.as_ref().map(levels)),
            ("availability", self.availability.clone().or(of_echo)),
            ("key-count", self.key_count.clone().or(keys.map(|keys| keys.to_string()))),
            ("max-txn-length", self.max_txn_length.clone()),
            ("max-writes-per-key", self.max_writes_per_key.clone()),
            ("log-stderr", switch(self.log_stderr)),
            ("log-net-send", switch(self.log_net_send)),
            ("log-net-recv", switch(self.log_net_recv)),
        ];
        let mut given = settings.into_iter().filter_map(|(name, value)| Some((name, value?)));
        given.try_fold(MaelstromTest::new(workload), |test, (name, value)| {
            test.with(name, &value).map_err(|error| anyhow!("--{name} {value}: {error}"))
        })
    }
}

/// Resolves `--bin` to an executable path. As in Maelstrom, a bare name refers to a file in the current directory.
fn path_of(bin: &str) -> anyhow::Result<String> {
    let Ok(file) = Path::new(bin).metadata() else { return Ok(bin.to_owned()) };
    #[cfg(unix)]
    ensure!(
        std::os::unix::fs::PermissionsExt::mode(&file.permissions()) & 0o111 != 0,
        "{bin} is not executable: use chmod +x, or name its interpreter as in --bin python3 {bin}"
    );
    Ok(if file.is_file() && !bin.contains('/') { format!("./{bin}") } else { bin.to_owned() })
}

fn concurrency(text: &str, nodes: u32) -> anyhow::Result<u32> {
    let (number, factor) = text.strip_suffix('n').map_or((text, 1), |number| (number, nodes));
    let clients = number.parse::<u32>().ok().and_then(|number| number.checked_mul(factor));
    clients.ok_or_else(|| {
        anyhow!("--concurrency {text}: expected a number of clients, or one per node as in 2n")
    })
}
