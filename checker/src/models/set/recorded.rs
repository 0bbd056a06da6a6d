//! Parses recorded set operations.

use super::{Set, SetAction, SetOp, SetRet};
use crate::format::{InvalidOperation, RawOperation, RecordedSpec};
use crate::history::Completion;
use crate::model::{ModelDefinition, read_linearizable};
use crate::models::KeyedAction;
use crate::models::recorded::{check_insertion, inserted_element, returned_list, unknown_operation};
use crate::value::Value;

pub(crate) const SET: ModelDefinition = ModelDefinition {
    name: "set",
    aliases: &[],
    description: "add and read: no lost, stale or phantom elements",
    functions: &["add", "read"],
    recognizes: |usage| {
        let shows_lists = usage
            .recording
            .operations()
            .any(|raw| raw.function.as_ref() == "read" && matches!(raw.output, Some(Value::List(_))));
        usage.functions.contains_key("add") && shows_lists
    },
    read: |recorded, _| read_linearizable(recorded, |_| Set),
};

impl RecordedSpec for Set {
    fn read(raw: &RawOperation) -> Result<(SetOp, Completion<SetRet>), InvalidOperation> {
        let action = match raw.function.as_ref() {
            "add" => SetAction::Add { element: inserted_element(raw)? },
            "read" => SetAction::Read,
            _ => return Err(unknown_operation(raw, "add or read")),
        };
        let completion = raw.completed(|| match &action {
            SetAction::Add { element } => check_insertion(raw, element).map(|()| SetRet::Done),
            SetAction::Read => {
                returned_list(raw, "a set read must return its elements").map(SetRet::Elements)
            }
        })?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}
