//! Words the way past a group of failures: a workaround that reruns have borne out, or else a line for `--known`.

use squall_engine::trial::shell_quote;
use squall_pipeline::experiment::ExperimentConfig;
use squall_pipeline::invocation::Invocation;
use squall_report::pluralize;

use super::config::SoakConfig;
use super::known_causes::KnownCauses;
use super::seeds::Shard;
use super::workaround::{TriedWorkaround, Workaround, excluding};

/// The file that is suggested for `--known` if the soak has none.
const KNOWN_FILE: &str = "known-causes.txt";

/// Advice on how to reach the next bug.
#[derive(Clone, Debug)]
pub struct NextStep {
    /// A sentence about the remedy. It ends with a colon.
    pub text: String,
    /// The shell command that precedes the subcommand, with its `&&`.
    preparation: String,
    /// The subcommand to run, with its flags.
    pub(super) words: String,
}

impl NextStep {
    /// Returns the advice to use a workaround, or `None` if it does not fit the soak.
    pub(super) fn with_workaround(
        config: &SoakConfig,
        known: &KnownCauses,
        tried: &TriedWorkaround,
    ) -> Option<Self> {
        let soak = |requested: &ExperimentConfig| soak_words(config, requested, known.path.as_deref());
        let same = soak(&config.requested);
        let (advice, words) = match &tried.workaround {
            Workaround::AssumeSynced(patterns) => {
                let flag = |pattern: &String| format!(" --assume-synced={}", shell_quote(pattern));
                let flags: String = patterns.iter().map(flag).collect();
                (" as if the missing fsync were there".into(), same + &flags)
            }
            Workaround::SpareFirstBoot => (", add `boot_faults = false` to the cluster file".into(), same),
            Workaround::ExcludeFromRole { role, fault } => {
                (format!(", add {fault:?} to `roles.{role}.exclude_faults` in the cluster file"), same)
            }
            Workaround::Exclude(fault) => {
                (format!(" without faults of the kind {fault}"), soak(&excluding(&config.requested, fault)?))
            }
        };
        let text = format!("To look for other bugs{advice} (tried on {}):", pluralize(tried.seeds, "seed"));
        Some(Self { text, preparation: String::new(), words })
    }

    /// Returns the advice to add `line` to the file of `--known`.
    pub(super) fn as_known(config: &SoakConfig, known: &KnownCauses, line: &str, has_faults: bool) -> Self {
        let path = known.path.as_deref().unwrap_or(KNOWN_FILE);
        // The last line of the user's file may lack its line break.
        let format = if known.path.is_some() { r"\n%s\n" } else { r"%s\n" };
        let reason = if has_faults { "" } else { "This failure needs no fault. " };
        Self {
            text: format!("{reason}To look for other bugs, list this one as known:"),
            preparation: format!("printf '{format}' {} >> {} && ", shell_quote(line), shell_quote(path)),
            words: soak_words(config, &config.requested, Some(path)),
        }
    }

    /// Returns the shell command to run.
    pub fn command(&self, invocation: &Invocation) -> String {
        format!("{}{}", self.preparation, invocation.command(&self.words))
    }
}

/// Returns the subcommand for the seeds of `config` with other settings.
fn soak_words(config: &SoakConfig, requested: &ExperimentConfig, known: Option<&str>) -> String {
    let (range, shard) = (&config.seeds.range, config.seeds.shard);
    let flags = [
        (!config.seeds.is_endless()).then(|| format!(" --seeds {}..{}", range.start, range.end)),
        (shard != Shard::WHOLE).then(|| format!(" --shard {}/{}", shard.index, shard.count)),
        config.guided.then(|| " --guided".into()),
        config.check_determinism.then(|| " --check-determinism".into()),
        known.map(|path| format!(" --known={}", shell_quote(path))),
    ];
    format!("soak{}{}", requested.flags(), flags.into_iter().flatten().collect::<String>())
}
