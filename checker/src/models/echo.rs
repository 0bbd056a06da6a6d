//! The model of Maelstrom's first workload: each reply repeats its request.

use crate::format::{InvalidOperation, RawOperation, RecordedSpec, key_of, pair};
use crate::history::Completion;
use crate::model::{ModelDefinition, read_linearizable};
use crate::spec::{Pruning, Spec};
use crate::value::Value;

pub(crate) const ECHO: ModelDefinition = ModelDefinition {
    name: "echo",
    aliases: &[],
    description: "echo: each reply repeats its request",
    functions: &["echo"],
    recognizes: |_| true,
    read: |recorded, _| read_linearizable(recorded, |_| Echo),
};

#[derive(Debug)]
struct Echo;

impl Spec for Echo {
    type Op = Value;
    type Ret = Value;
    type State = ();

    fn init(&self) {}

    fn step(&self, (): &(), request: &Value, reply: Option<&Value>) -> Option<()> {
        reply.is_none_or(|reply| reply == request).then_some(())
    }

    fn describe(&self, request: &Value, reply: Option<&Value>) -> String {
        reply.map_or_else(|| format!("echo {request}"), |reply| format!("echo {request} -> {reply}"))
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }
}

impl Pruning<Self> for Echo {
    fn is_read_only(&self, _: &Value, _: Option<&Value>) -> bool {
        true
    }
}

impl RecordedSpec for Echo {
    /// The reply is the completion's value, or its field `echo` if it is the whole message.
    fn read(raw: &RawOperation) -> Result<(Value, Completion<Value>), InvalidOperation> {
        let request = raw.input()?;
        let completion = raw.completed(|| {
            let reply = raw.output()?;
            let mut fields =
                reply.as_list().filter(|_| reply != request).into_iter().flatten().filter_map(pair);
            let echo = fields.find(|(name, _)| key_of(name).is_some_and(|name| &*name == "echo"));
            Ok(echo.map_or(reply, |(_, echo)| echo).clone())
        })?;
        Ok((request.clone(), completion))
    }
}
