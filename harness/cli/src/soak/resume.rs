//! Chooses the directory of a soak: an unfinished soak of the same configuration and system, or a new one.

use serde::Deserialize;
use squall_files::results::{Store, Timestamp};
use squall_pipeline::experiment::Experiment;
use squall_soak::soak::{Resumption, SoakConfig, SoakJournal};
use squall_soak::store::{SoakDirectory, SoakStore};

use super::SoakJob;
use super::deadline::StoppedEarly;
use super::upload::answering_store;
use crate::console::print_line;

/// The field that identifies the run in a stored line: its seed.
#[derive(Deserialize)]
struct LineHead {
    #[serde(alias = "number")]
    seed: u64,
}

impl SoakJob<'_> {
    /// Resumes an unfinished soak with this configuration, locally or from the object store, or creates a new soak.
    ///
    /// When resuming, each stored result line is passed to `recover`, which returns how many runs the line adds.
    /// `origin` returns the experiment and the seed of a line's run, given its [`LineHead`].
    pub(super) fn open<'e>(
        &self,
        store: &Store,
        config: &SoakConfig,
        origin: &dyn Fn(u64) -> (&'e Experiment, u64),
        recover: &mut dyn FnMut(&str) -> Result<u64, String>,
    ) -> anyhow::Result<(SoakDirectory, SoakJournal)> {
        let (text, stamp) = (config.text(), Timestamp::now().stamp);
        let (mut directory, is_resumed) = {
            let _lock = store.lock_choice()?;
            match self.find_unfinished(store, &text)? {
                Some(directory) => (directory, true),
                None => (store.begin_soak(&stamp, &text)?, false),
            }
        };
        if is_resumed && self.is_same_system(&directory, origin)? {
            let mut count = 0;
            let is_torn = directory.recover_lines(&mut |line| {
                count += recover(line)?;
                Ok(())
            })?;
            let path = directory.path().display();
            self.console.say(format!("resuming the soak in {path}: {count} seeds are finished"));
            if is_torn {
                self.console
                    .say("  the last line of the stored results is incomplete, so its seed runs again");
            }
        } else if is_resumed {
            directory = store.begin_soak(&stamp, &text)?;
        }
        let journal = SoakJournal::open(&directory, self.system, self.seeds.shard, self.deadline.clock)?;
        Ok((directory, journal))
    }

    fn find_unfinished(&self, store: &Store, config: &str) -> anyhow::Result<Option<SoakDirectory>> {
        if self.anew {
            return Ok(None);
        }
        let local = store.resume_soak(config)?;
        if let (None, Some(address)) = (&local, self.upload)
            && let Some(remote) = answering_store(self.console, address)?
        {
            store.download_soak(&remote, config)?;
            return Ok(store.resume_soak(config)?);
        }
        Ok(local)
    }

    /// Returns true if the finished seeds of a soak tested the system as it is now. Prints why not.
    fn is_same_system<'e>(
        &self,
        directory: &SoakDirectory,
        origin: &dyn Fn(u64) -> (&'e Experiment, u64),
    ) -> anyhow::Result<bool> {
        if !self.system.has_programs() {
            return Ok(true);
        }
        let first = directory.first_line()?.and_then(|line| serde_json::from_str::<LineHead>(&line).ok());
        let resumption = Resumption::check(directory, self.system, first.map(|head| origin(head.seed)))?;
        anyhow::ensure!(!self.deadline.must_stop(), StoppedEarly);
        match &resumption {
            Resumption::Allowed(warning) => {
                warning.iter().for_each(|text| print_line(&format!("warning: {text}")))
            }
            Resumption::Refused(reason) => print_line(&format!(
                "not resuming the soak in {}, because {reason}; its results stay there, and a new soak begins",
                directory.path().display()
            )),
        }
        Ok(matches!(resumption, Resumption::Allowed(_)))
    }
}
