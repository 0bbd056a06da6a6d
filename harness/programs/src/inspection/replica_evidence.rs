//! Decides whether the replicas' answers reflect their data. Equal error messages would otherwise pass as equal data.

use std::collections::BTreeMap;

use serde_json::Value as Json;
use squall_clients::calls::{Call, shortened};

/// A replica's answer, or the reason why it gave none.
pub(crate) type Answer = Result<String, String>;

/// The reason why answers that agree prove nothing.
#[derive(Debug)]
pub(super) struct Blindness {
    pub(super) reason: String,
    /// True if the clients have read data, which the answers should have shown.
    pub(super) is_mistake: bool,
}

/// The facts of a run against which the replicas' answers are tested.
#[derive(Debug, Default)]
pub(super) struct ReplicaEvidence {
    /// The data that the clients' latest read of each name has returned, unless a write has begun since.
    read_by_clients: BTreeMap<String, String>,
    /// The first answer to the digest, and the number of writes that have been acknowledged since.
    first_digest: Option<(Answer, u64)>,
}

impl ReplicaEvidence {
    pub(super) fn note_read(&mut self, name: String, call: &Call, value: &Json) {
        if has_data(call, value) {
            self.read_by_clients.insert(name, text_of(call, value.clone()));
        } else {
            self.read_by_clients.remove(&name);
        }
    }

    pub(super) fn forget_read(&mut self, name: &str) {
        self.read_by_clients.remove(name);
    }

    pub(super) fn note_write(&mut self) {
        self.first_digest.iter_mut().for_each(|(_, writes)| *writes += 1);
    }

    pub(super) fn has_first_digest(&self) -> bool {
        self.first_digest.is_some()
    }

    pub(super) fn note_first_digest(&mut self, answer: Answer) {
        self.first_digest.get_or_insert((answer, 0));
    }

    /// Tests the digest on which the replicas agree.
    pub(super) fn test_digest(&self, digest: &str) -> Result<(), Blindness> {
        match &self.first_digest {
            Some((Ok(first), writes)) if first == digest => Err(Blindness {
                reason: format!("`digest` printed {} both before and after the workload", shortened(digest)),
                is_mistake: *writes > 0 && !self.read_by_clients.is_empty(),
            }),
            _ => Ok(()),
        }
    }

    /// Tests the local reads on which the replicas agree, by name. One of them must return what the clients have read.
    pub(super) fn test_reads(&self, local: &BTreeMap<String, String>) -> Result<(), Blindness> {
        let mut pairs =
            local.iter().filter_map(|(name, own)| Some((name, own, self.read_by_clients.get(name)?)));
        let Some((name, own, of_clients)) = pairs.clone().next() else {
            return Err(Blindness {
                reason: "the clients have read no data at the end".into(),
                is_mistake: false,
            });
        };
        if pairs.any(|(_, own, of_clients)| own == of_clients) {
            return Ok(());
        }
        let [own, of_clients] = [own, of_clients].map(|text| shortened(text));
        let reason = format!(
            "no local read returns what the clients read: {name} returns {own} instead of {of_clients}"
        );
        Err(Blindness { reason, is_mistake: true })
    }
}

/// Formats the result of a read so that equal data gives equal text.
pub(crate) fn text_of(call: &Call, mut value: Json) -> String {
    if let (Call::ReadSet(_), Json::Array(elements)) = (call, &mut value) {
        elements.sort_by_cached_key(Json::to_string);
    }
    value.to_string()
}

/// Returns true if the result of a read differs from that of an empty store.
fn has_data(call: &Call, value: &Json) -> bool {
    let is_data =
        |value: &Json| !(value.is_null() || *value == 0 || value.as_array().is_some_and(Vec::is_empty));
    match (call, value) {
        (Call::Txn(_), Json::Array(steps)) => steps.iter().any(|step| is_data(step.get(2).unwrap_or(step))),
        _ => is_data(value),
    }
}
