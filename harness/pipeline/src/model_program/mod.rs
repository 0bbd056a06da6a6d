//! Starts model programs (`--model-command`) to check recorded histories and server runs.
//!
//! Each history gets its own process. The checker sends the queries; see [`squall_checker::model_program`].

#[cfg_attr(not(unix), path = "other_platforms.rs")]
mod process;

use std::borrow::Cow;
use std::str::FromStr;
use std::time::Duration;

use anyhow::Context;
use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::model_program::{Ask, check_key_value};
use squall_checker::{Bounds, Check, CheckOutcome, History, Verdict};
use squall_workloads::key_value::CheckFactory;

pub(crate) use process::ModelProcess;

/// The command that starts a model program. It is split using shell quoting rules, but not run through a shell.
#[derive(Clone, Debug)]
pub struct ModelCommand {
    text: String,
    words: Vec<String>,
}

impl FromStr for ModelCommand {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let words = shlex::split(text).filter(|words| !words.is_empty());
        Ok(Self {
            text: text.to_owned(),
            words: words.ok_or("expected a command such as 'python3 model.py'")?,
        })
    }
}

impl ModelCommand {
    /// Starts the program, which is terminated when the returned value is dropped. Queries fail once `timeout` has
    /// elapsed.
    pub fn start(&self, timeout: Option<Duration>) -> anyhow::Result<Ask> {
        let mut process = ModelProcess::start(&self.words, timeout).with_context(|| {
            format!(
                "cannot start the model program {}; pass a command such as 'python3 model.py'",
                self.words[0]
            )
        })?;
        Ok(Box::new(move |question| process.ask(question)))
    }

    /// Starts the program and sends a first query, so that a broken model is reported before any run.
    pub fn try_out(&self) -> anyhow::Result<()> {
        check_key_value(&History::from_intervals(Vec::new())?, &Bounds::default(), self.start(None)?)?;
        Ok(())
    }

    /// Returns the command as the user wrote it.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }
}

impl CheckFactory for ModelCommand {
    fn create(&self) -> Box<dyn Check<KvSpec>> {
        Box::new(ProgramCheck(self.clone()))
    }
}

/// Checks a run with a model program. If the program fails, the verdict is unknown.
struct ProgramCheck(ModelCommand);

impl Check<KvSpec> for ProgramCheck {
    fn name(&self) -> Cow<'static, str> {
        Cow::Borrowed("linearizable")
    }

    fn check(&self, _: &KvSpec, history: &History<KvOp, KvRet>, bounds: &Bounds<'_>) -> CheckOutcome {
        let outcome = self.0.start(None).and_then(|ask| Ok(check_key_value(history, bounds, ask)?));
        outcome.unwrap_or_else(|error| CheckOutcome {
            check: self.name().into_owned(),
            verdict: Verdict::Unknown,
            violations: Vec::new(),
            reason: Some(format!("{error:#}")),
            partitions: Vec::new(),
        })
    }
}
