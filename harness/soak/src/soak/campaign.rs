//! The experiments in a soak: either a single one, or one per combination of mode and workload.
//!
//! The seed alone selects the experiment, so shards, resumed soaks and `squall run --seed` all agree.

use squall_engine::built_in::built_in_workloads;
use squall_engine::trial::RunSpec;
use squall_pipeline::experiment::{Experiment, ExperimentConfig, ExperimentError, MODES, TestedSystem};
use squall_workloads::Decide;

/// The wildcard name that selects every mode or every workload.
pub const ALL: &str = "all";

/// An experiment of a soak, and the command-line flags that select it.
#[derive(Clone, Debug)]
pub struct CampaignExperiment {
    /// The flags of `squall run` that select the experiment.
    pub flags: String,
    /// The experiment that generates and runs the plans.
    pub experiment: Experiment,
}

/// The experiments of a soak. Each seed runs one of them.
#[derive(Clone, Debug)]
pub struct Campaign {
    experiments: Vec<CampaignExperiment>,
    /// The source of the plans of a guided soak.
    pub(super) guide: Option<Guide>,
}

/// Returns a seed's plan, and true if that differs from the ordinary one.
type Guide = fn(&Experiment, u64) -> (RunSpec, bool);

impl Campaign {
    /// Creates the requested experiments. `all` expands to every mode or workload, skipping invalid combinations.
    ///
    /// # Errors
    ///
    /// Returns the first error if no combination of mode and workload can run.
    pub fn new(requested: &ExperimentConfig) -> Result<Self, ExperimentError> {
        Self::on(&TestedSystem::built_in(), requested)
    }

    /// Like [`Self::new`], but for the given system.
    pub fn on(system: &TestedSystem, requested: &ExperimentConfig) -> Result<Self, ExperimentError> {
        let experiment = |requested: &ExperimentConfig| {
            let experiment = system.experiment(requested);
            experiment.map(|experiment| CampaignExperiment { flags: requested.flags(), experiment })
        };
        let names = |name: &Option<String>, all: Vec<&str>| -> Vec<Option<String>> {
            if name.as_deref() == Some(ALL) {
                all.into_iter().map(|name| Some(name.to_owned())).collect()
            } else {
                vec![name.clone()]
            }
        };
        let modes = names(&requested.mode, MODES.iter().map(|(_, name, _)| *name).collect());
        let workloads =
            names(&requested.workload, built_in_workloads().iter().map(|(_, name, _)| *name).collect());
        let is_single = modes.len() * workloads.len() == 1;
        let mut experiments = Vec::new();
        let mut first_error = None;
        for mode in &modes {
            for workload in &workloads {
                let requested =
                    ExperimentConfig { mode: mode.clone(), workload: workload.clone(), ..requested.clone() };
                let result = experiment(&requested).or_else(|error| {
                    // A server count that is valid in one mode may be invalid in another.
                    let default_size = ExperimentConfig { nodes: None, ..requested };
                    if is_single { Err(error) } else { experiment(&default_size).map_err(|_| error) }
                });
                match result {
                    Ok(experiment) => experiments.push(experiment),
                    Err(error) => first_error = first_error.or(Some(error)),
                }
            }
        }
        match first_error {
            Some(error) if experiments.is_empty() => Err(error),
            _ => Ok(Self { experiments, guide: None }),
        }
    }

    /// Takes the plans from `guide`.
    #[must_use]
    pub fn guided_by(self, guide: Guide) -> Self {
        Self { guide: Some(guide), ..self }
    }

    /// Returns a campaign with the same source of plans but another system or other flags, or `None` if those cannot run.
    pub(super) fn changed(&self, system: &TestedSystem, requested: &ExperimentConfig) -> Option<Self> {
        Some(Self { guide: self.guide, ..Self::on(system, requested).ok()? })
    }

    /// Returns a seed's plan in an experiment, and true if guidance has changed it.
    pub(super) fn plan(&self, experiment: &Experiment, seed: u64) -> (RunSpec, bool) {
        self.guide.map_or_else(|| (experiment.spec(seed), false), |guide| guide(experiment, seed))
    }

    /// Returns the experiment that a seed runs. All experiments are equally probable.
    pub fn experiment_for(&self, seed: u64) -> &CampaignExperiment {
        Decide::new(seed).at("soak.member", &[]).pick(&self.experiments)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_experiments::requested;

    fn campaign(flags: &str) -> Result<Campaign, ExperimentError> {
        Campaign::new(&requested(&format!("--workload all --nodes 3 {flags}")))
    }

    #[test]
    fn a_soak_over_everything_runs_every_mode_and_workload() {
        let campaign = campaign("--mode all").expect("possible");
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..1_000 {
            let config = campaign.experiment_for(seed).experiment.settings();
            seen.insert((config.mode.to_string(), config.workload.clone()));
        }
        for (_, mode, _) in MODES {
            assert!(seen.iter().any(|(known, _)| known == mode), "{mode} is never drawn");
        }
        for (_, workload, _) in built_in_workloads() {
            assert!(seen.iter().any(|(_, known)| known == workload), "{workload} is never drawn");
        }
        assert_eq!(seen.len(), campaign.experiments.len());
    }

    #[test]
    fn impossible_combinations_are_left_out_and_impossible_requests_are_refused() {
        let paxos_only = campaign("--mode all --bug quorum-of-half").expect("possible");
        assert!(paxos_only.experiments.iter().all(|one| one.experiment.settings().mode.name() == "paxos"));
        let error = campaign("--mode all --clients 0").expect_err("no clients").to_string();
        assert!(error.contains("clients is 0"), "{error}");
        assert!(campaign("--mode nowhere").is_err());
    }
}
