//! Maelstrom's built-in services: key-value stores with different consistency levels, and a timestamp oracle.

use std::collections::{BTreeMap, VecDeque};

use serde_json::{Value as Json, json};
use squall_workloads::decide::Draw;

/// The number of past states from which `seq-kv` may serve stale responses.
const STATES_MAX: usize = 32;
/// The number of replicas of `lww-kv`.
const REPLICAS: usize = 3;

type Store = BTreeMap<String, Json>;

/// The state of all Maelstrom services in one run.
#[derive(Debug, Default)]
pub(crate) struct Services {
    /// The number of requests so far.
    requests: u64,
    linearizable: Store,
    sequential: SequentialStore,
    replicas: [Replica; REPLICAS],
    timestamps: u64,
}

/// A sequentially consistent store. It may serve a node any state at least as recent as the last one that node saw.
#[derive(Debug, Default)]
struct SequentialStore {
    latest: Store,
    /// An undo log of recent changes, oldest first: each entry is a key and its previous value.
    changes: VecDeque<(String, Option<Json>)>,
    /// The number of older changes that were dropped.
    dropped: usize,
    /// The last version that each node has seen, expressed as a change count.
    seen: BTreeMap<String, usize>,
}

/// One replica of the last-write-wins store.
#[derive(Debug, Default)]
struct Replica {
    /// The value of each key, with the number of the request that wrote it.
    values: BTreeMap<String, (u64, Json)>,
    /// The modified keys, in modification order.
    changed: Vec<String>,
    /// The number of changes that this replica has merged from each other replica.
    taken: [usize; REPLICAS],
}

impl Replica {
    fn write(&mut self, key: String, at: u64, value: Json) {
        if self.values.get(&key).is_none_or(|(known, _)| at > *known) {
            self.changed.push(key.clone());
            self.values.insert(key, (at, value));
        }
    }
}

impl Services {
    /// Returns true if `name` is one of Maelstrom's built-in services.
    pub(crate) fn has(name: &str) -> bool {
        ["lin-kv", "seq-kv", "lww-kv", "lin-tso"].contains(&name)
    }

    /// Handles a node's request and returns the reply body. `draw` determines how stale the reply is.
    pub(crate) fn handle(&mut self, service: &str, node: &str, body: &Json, draw: &mut Draw) -> Json {
        self.requests += 1;
        let key = body["key"].to_string();
        match service {
            "lin-tso" => {
                self.timestamps += 1;
                json!({"type": "ts_ok", "ts": self.timestamps - 1})
            }
            "seq-kv" => self.sequential.handle(node, key, body, draw),
            "lww-kv" => self.handle_on_replica(key, body, draw),
            _ => {
                let (answer, new) = execute(self.linearizable.get(&key), body);
                self.linearizable.extend(new.map(|new| (key, new)));
                answer
            }
        }
    }

    /// Serves an `lww-kv` request from one of several replicas, which occasionally exchange their writes.
    fn handle_on_replica(&mut self, key: String, body: &Json, draw: &mut Draw) -> Json {
        let (from, to) = (index(draw, REPLICAS), index(draw, REPLICAS));
        let count = self.replicas[from].changed.len();
        for nth in std::mem::replace(&mut self.replicas[to].taken[from], count)..count {
            let key = self.replicas[from].changed[nth].clone();
            let (at, value) = self.replicas[from].values[&key].clone();
            self.replicas[to].write(key, at, value);
        }
        let replica = &mut self.replicas[to];
        let (answer, new) = execute(replica.values.get(&key).map(|(_, value)| value), body);
        if let Some(new) = new {
            replica.write(key, self.requests, new);
        }
        answer
    }
}

impl SequentialStore {
    /// Serves a request from a stale state if it would not modify that state. A compare-and-set can therefore fail, or
    /// succeed as a no-op, long after the value has changed.
    fn handle(&mut self, node: &str, key: String, body: &Json, draw: &mut Draw) -> Json {
        let first = self.seen.get(node).map_or(0, |seen| seen.saturating_sub(self.dropped));
        let chosen = first + index(draw, self.changes.len() + 1 - first);
        let next_change = self.changes.range(chosen..).find(|(changed, _)| *changed == key);
        let old = next_change.map_or(self.latest.get(&key), |(_, before)| before.as_ref());
        if let (answer, None) = execute(old, body) {
            self.seen.insert(node.into(), chosen + self.dropped);
            return answer;
        }
        let before = self.latest.get(&key).cloned();
        let (answer, new) = execute(before.as_ref(), body);
        self.latest.extend(new.map(|new| (key.clone(), new)));
        self.changes.push_back((key, before));
        if self.changes.len() == STATES_MAX {
            self.changes.pop_front();
            self.dropped += 1;
        }
        self.seen.insert(node.into(), self.changes.len() + self.dropped);
        answer
    }
}

/// Returns a random index below `count`.
fn index(draw: &mut Draw, count: usize) -> usize {
    usize::try_from(draw.below(count as u64)).expect("below a count")
}

/// Applies a request to its key's current value. Returns the reply, and the new value if it changed.
fn execute(value: Option<&Json>, body: &Json) -> (Json, Option<Json>) {
    let error = |code: u64, text: &str| (json!({"type": "error", "code": code, "text": text}), None);
    let write = |kind: &str, new: &Json| (json!({"type": kind}), (value != Some(new)).then(|| new.clone()));
    match (body["type"].as_str().unwrap_or_default(), value) {
        ("read", Some(value)) => (json!({"type": "read_ok", "value": value}), None),
        ("write", _) => write("write_ok", &body["value"]),
        ("cas", Some(value)) if *value != body["from"] => {
            error(22, &format!("expected {}, but had {value}", body["from"]))
        }
        ("cas", _) if value.is_some() || body["create_if_not_exists"] == true => write("cas_ok", &body["to"]),
        ("read" | "cas", _) => error(20, "key does not exist"),
        (other, _) => error(10, &format!("this service has no request of the type {other:?}")),
    }
}

#[cfg(test)]
mod tests {
    use squall_workloads::Decide;

    use super::*;

    /// Handles a request with fresh randomness.
    fn handle(services: &mut Services, service: &str, node: &str, body: &Json) -> Json {
        let mut draw = Decide::new(1).at("request", &[services.requests]);
        services.handle(service, node, body, &mut draw)
    }

    fn read(services: &mut Services, service: &str, node: &str) -> Json {
        handle(services, service, node, &json!({"type": "read", "key": "x"}))["value"].clone()
    }

    #[test]
    fn a_linearizable_store_answers_with_the_last_write() {
        let mut services = Services::default();
        let cas = |from: i64, to: i64| json!({"type": "cas", "key": "x", "from": from, "to": to, "create_if_not_exists": true});
        assert_eq!(handle(&mut services, "lin-kv", "n1", &cas(0, 1))["type"], "cas_ok");
        assert_eq!(handle(&mut services, "lin-kv", "n2", &cas(0, 2))["code"], 22);
        assert_eq!(read(&mut services, "lin-kv", "n3"), 1);
        assert_eq!(handle(&mut services, "lin-tso", "n1", &json!({"type": "ts"}))["ts"], 0);
        assert_eq!(handle(&mut services, "lin-tso", "n2", &json!({"type": "ts"}))["ts"], 1);
    }

    #[test]
    fn a_sequential_store_answers_with_old_values_but_never_goes_back() {
        let mut services = Services::default();
        for value in 1..=20 {
            handle(&mut services, "seq-kv", "n1", &json!({"type": "write", "key": "x", "value": value}));
            assert_eq!(read(&mut services, "seq-kv", "n1"), value, "a node sees its own writes");
        }
        let mut has_old_values = false;
        for node in ["n2", "n3", "n4", "n5"] {
            let seen: Vec<i64> =
                (0..20).filter_map(|_| read(&mut services, "seq-kv", node).as_i64()).collect();
            assert!(seen.is_sorted(), "{seen:?}");
            has_old_values |= seen[0] < 20;
        }
        assert!(has_old_values);
        // After a write, the node must see the latest state.
        handle(&mut services, "seq-kv", "n2", &json!({"type": "write", "key": "y", "value": 1}));
        assert_eq!(read(&mut services, "seq-kv", "n2"), 20);
    }

    #[test]
    fn the_last_write_reaches_all_replicas() {
        let mut services = Services::default();
        handle(&mut services, "lww-kv", "n1", &json!({"type": "write", "key": "x", "value": 1}));
        handle(&mut services, "lww-kv", "n1", &json!({"type": "write", "key": "x", "value": 2}));
        let seen: Vec<Json> = (0..200).map(|_| read(&mut services, "lww-kv", "n2")).collect();
        assert!(seen[150..].iter().all(|value| *value == 2), "{seen:?}");
    }
}
