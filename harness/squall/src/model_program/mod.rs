//! Model programs (`--model-command`): starts them for recorded histories and for runs of servers.
//!
//! Each history gets a process of its own. The checker asks the questions; see [`squall_checker::model_program`].

#[cfg_attr(not(unix), path = "other_platforms.rs")]
mod process;

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::Context;
use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::model_program::{Ask, check_key_value};
use squall_checker::{Bounds, Check, CheckOutcome, History, Verdict};
use squall_workloads::KeyValue;

use crate::experiment::UnknownName;
use crate::trial::run_summary::shell_quote;
use process::ModelProcess;

/// The program that judges the runs of this process.
static RUN_MODEL: OnceLock<ModelCommand> = OnceLock::new();

/// The command that starts a model program. It is split into words as a shell does it, but no shell runs it.
#[derive(Clone, Debug)]
pub(crate) struct ModelCommand {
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
    /// Starts the program, which ends when the result is dropped. No answer is awaited beyond the timeout.
    pub(crate) fn start(&self, timeout: Option<Duration>) -> anyhow::Result<Ask> {
        let mut process = ModelProcess::start(&self.words, timeout).with_context(|| {
            format!(
                "cannot start the model program {}; give a command such as 'python3 model.py'",
                self.words[0]
            )
        })?;
        Ok(Box::new(move |question| process.ask(question)))
    }

    /// Lets the program judge the runs of servers in this process, once it has answered its first question.
    pub(crate) fn judge_runs(&self) -> anyhow::Result<()> {
        check_key_value(&History::from_intervals(Vec::new())?, &Bounds::default(), self.start(None)?)?;
        RUN_MODEL.get_or_init(|| self.clone());
        Ok(())
    }
}

/// Returns the workload with the model program of this process as its check, if there is one.
pub(crate) fn judged(workload: KeyValue) -> KeyValue {
    if RUN_MODEL.get().is_some() { workload.judged_by(|| Box::new(ProgramCheck)) } else { workload }
}

/// Returns an error if this process has a model program, for a workload that has no operations to show to it.
pub(crate) fn refuse(workload: &str) -> Result<(), UnknownName> {
    RUN_MODEL
        .get()
        .map_or(Ok(()), |_| Err(UnknownName::new("workload for --model-command", workload, &["register"])))
}

/// Returns the option that names the model program of this process, after a blank. Empty if there is none.
pub(crate) fn option() -> String {
    RUN_MODEL.get().map(|model| format!(" --model-command {}", shell_quote(&model.text))).unwrap_or_default()
}

/// The check of a run by the model program of this process. If the program fails, the verdict is unknown.
struct ProgramCheck;

impl Check<KvSpec> for ProgramCheck {
    fn name(&self) -> Cow<'static, str> {
        Cow::Borrowed("linearizable")
    }

    fn check(&self, _: &KvSpec, history: &History<KvOp, KvRet>, bounds: &Bounds<'_>) -> CheckOutcome {
        let model = RUN_MODEL.get().expect("the check is used only with a model program");
        let outcome = model.start(None).and_then(|ask| Ok(check_key_value(history, bounds, ask)?));
        outcome.unwrap_or_else(|error| CheckOutcome {
            check: self.name().into_owned(),
            verdict: Verdict::Unknown,
            violations: Vec::new(),
            reason: Some(format!("{error:#}")),
            partitions: Vec::new(),
        })
    }
}
