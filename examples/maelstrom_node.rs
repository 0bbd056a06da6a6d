//! An example node for Maelstrom's workloads, for trying out `squall maelstrom`:
//!
//! ```text
//! cargo build --example maelstrom_node
//! squall maelstrom --workload g-set --nemesis partition --seeds 0..20 -- target/debug/examples/maelstrom_node g-set
//! squall maelstrom --workload g-set --nemesis partition -- target/debug/examples/maelstrom_node g-set no-retransmission
//! ```
//!
//! The last command finds a planted bug. [`Mistake`] lists all planted bugs. Like many simple servers, the node spawns
//! a thread per message. It does not depend on Squall.

#![expect(clippy::disallowed_methods, reason = "a program under test reads wall clocks")]

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

/// The interval at which nodes retransmit unacknowledged data.
const ROUND: Duration = Duration::from_millis(200);
/// The timeout for requests to other nodes and to services.
const TIMEOUT: Duration = Duration::from_millis(500);

/// A planted bug, modelled on a common mistake in these exercises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    /// Echo: truncates the message.
    CutText,
    /// Ids: every node counts up from 1, so different nodes generate the same ids.
    IdsWithoutNode,
    /// Ids: uses the current time, although two requests can arrive simultaneously.
    IdsFromTime,
    /// Broadcast and sets: never retransmits, so elements sent during a partition are lost.
    NoRetransmission,
    /// Broadcast and sets: overwrites the local set with a neighbour's list instead of merging.
    ReplacesInsteadOfMerging,
    /// Counters: adds the sums that peers report every time they arrive.
    CountsTwice,
    /// Counters: updates the shared counter with a non-atomic read and write, losing concurrent additions.
    LostUpdate,
    /// Logs: each node assigns offsets independently.
    OwnOffsets,
    /// Logs: acknowledges a record before it is stored in the log.
    EarlyAnswer,
    /// Transactions: applies a transaction's steps individually instead of atomically.
    PartByPart,
    /// Registers: serves reads from the last value that this node has seen.
    StaleReads,
    /// Registers: performs compare-and-set in two non-atomic steps.
    CasInTwoSteps,
}

const MISTAKES: [(&str, Mistake); 12] = [
    ("cut-text", Mistake::CutText),
    ("ids-without-node", Mistake::IdsWithoutNode),
    ("ids-from-time", Mistake::IdsFromTime),
    ("no-retransmission", Mistake::NoRetransmission),
    ("replaces-instead-of-merging", Mistake::ReplacesInsteadOfMerging),
    ("counts-twice", Mistake::CountsTwice),
    ("lost-update", Mistake::LostUpdate),
    ("own-offsets", Mistake::OwnOffsets),
    ("early-answer", Mistake::EarlyAnswer),
    ("part-by-part", Mistake::PartByPart),
    ("stale-reads", Mistake::StaleReads),
    ("cas-in-two-steps", Mistake::CasInTwoSteps),
];

/// A node's mutable state.
#[derive(Default)]
struct State {
    elements: BTreeSet<i64>,
    /// The elements that each neighbour has acknowledged.
    confirmed: BTreeMap<String, BTreeSet<i64>>,
    /// The total amount added to the counter at each node.
    sums: BTreeMap<String, i64>,
    /// The most recent value that this node has seen for each key.
    cache: BTreeMap<String, Value>,
    ids: u64,
}

struct Node {
    /// The name of the Maelstrom workload that this node implements.
    exercise: String,
    id: String,
    others: Vec<String>,
    mistake: Option<Mistake>,
    state: Mutex<State>,
    /// Channels to the threads that are waiting for a reply, keyed by request ID.
    waiting: Mutex<BTreeMap<u64, Sender<Value>>>,
    requests: AtomicU64,
}

fn main() {
    let mut arguments = std::env::args().skip(1);
    let exercise = arguments.next().expect("the name of an exercise");
    let mistake = arguments.next().map(|name| {
        let known = MISTAKES.iter().find(|(known, _)| *known == name);
        known.unwrap_or_else(|| panic!("unknown mistake {name}; use one of {MISTAKES:?}")).1
    });
    let mut node: Option<Arc<Node>> = None;
    for line in std::io::stdin().lock().lines() {
        let message: Value = serde_json::from_str(&line.expect("a UTF-8 line")).expect("a message");
        let node = node.get_or_insert_with(|| Node::new(&exercise, &message["body"], mistake));
        let answered = message["body"]["in_reply_to"].as_u64();
        match answered.and_then(|id| node.waiting.lock().expect("no panic").remove(&id)) {
            // The thread may have timed out.
            Some(waiting) => drop(waiting.send(message["body"].clone())),
            None if answered.is_none() => {
                let node = Arc::clone(node);
                thread::spawn(move || node.handle(&message));
            }
            None => {}
        }
    }
}

impl Node {
    fn new(exercise: &str, init: &Value, mistake: Option<Mistake>) -> Arc<Self> {
        let id = init["node_id"].as_str().expect("a name").to_owned();
        let all = init["node_ids"].as_array().expect("names").iter().filter_map(Value::as_str);
        let others = all.filter(|other| **other != *id).map(str::to_owned).collect();
        let (state, waiting) = (Mutex::default(), Mutex::default());
        let exercise = exercise.to_owned();
        let node =
            Arc::new(Self { exercise, id, others, mistake, state, waiting, requests: AtomicU64::new(0) });
        let repeating = Arc::clone(&node);
        thread::spawn(move || {
            loop {
                thread::sleep(ROUND);
                repeating.spread();
            }
        });
        node
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic")
    }

    fn send(&self, to: &str, body: Value) {
        println!("{}", json!({"src": self.id, "dest": to, "body": body}));
    }

    /// Sends a request and waits for the reply. Returns `None` on timeout.
    fn ask(&self, to: &str, mut body: Value) -> Option<Value> {
        let id = self.requests.fetch_add(1, Ordering::Relaxed) + 1;
        let (sender, receiver) = channel();
        self.waiting.lock().expect("no panic").insert(id, sender);
        body["msg_id"] = json!(id);
        self.send(to, body);
        receiver.recv_timeout(TIMEOUT).ok()
    }

    fn handle(&self, message: &Value) {
        let (client, body) = (message["src"].as_str().expect("a name"), &message["body"]);
        let kind = body["type"].as_str().expect("a type");
        let Some(mut answer) = self.answer(kind, client, body) else { return };
        answer["in_reply_to"] = body["msg_id"].clone();
        if answer["type"].is_null() {
            answer["type"] = json!(format!("{kind}_ok"));
        }
        self.send(client, answer);
    }

    /// Returns the reply to a request, or `None` if there is no reply or the outcome is unknown.
    fn answer(&self, kind: &str, client: &str, body: &Value) -> Option<Value> {
        match kind {
            "echo" if self.has(Mistake::CutText) => Some(json!({"echo": "please"})),
            "echo" => Some(json!({"echo": body["echo"]})),
            "generate" => Some(json!({"id": self.new_id()})),
            "broadcast" => Some(self.add_element(&body["message"])),
            "add" if !body["element"].is_null() => Some(self.add_element(&body["element"])),
            "add" => self.add_amount(body["delta"].as_i64()?),
            "gossip" => {
                self.merge(client, body);
                None
            }
            "read" if !body["key"].is_null() => self.read_register(body),
            "read" => Some(self.read_all()),
            "write" | "cas" => self.change_register(kind, body),
            "txn" => self.execute_transaction(&body["txn"]),
            "send" => self.append_record(body["key"].as_str()?, &body["msg"]),
            "poll" => self.poll(body["offsets"].as_object()?),
            "commit_offsets" => Some(json!({})),
            "list_committed_offsets" => Some(json!({"offsets": {}})),
            "init" | "topology" => Some(json!({})),
            _ => None,
        }
    }

    fn new_id(&self) -> Value {
        if self.has(Mistake::IdsFromTime) {
            let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
            return json!(now.expect("a time after 1970").as_secs_f64());
        }
        let mut state = self.state();
        state.ids += 1;
        if self.has(Mistake::IdsWithoutNode) {
            json!(state.ids)
        } else {
            json!(format!("{}-{}", self.id, state.ids))
        }
    }

    fn add_element(&self, element: &Value) -> Value {
        self.state().elements.extend(element.as_i64());
        if self.has(Mistake::NoRetransmission) {
            for other in &self.others {
                self.send(other, json!({"type": "gossip", "elements": [element]}));
            }
        }
        json!({})
    }

    /// Adds to this node's sum, which is gossiped in the next round. With `LostUpdate`, all nodes share one sum.
    fn add_amount(&self, amount: i64) -> Option<Value> {
        if !self.has(Mistake::LostUpdate) {
            *self.state().sums.entry(self.id.clone()).or_default() += amount;
            return Some(json!({}));
        }
        let sum = self.ask("lin-kv", json!({"type": "read", "key": "sum"}))?["value"].as_i64().unwrap_or(0);
        self.ask("lin-kv", json!({"type": "write", "key": "sum", "value": sum + amount}))?;
        Some(json!({}))
    }

    /// Sends each peer the data that it has not acknowledged.
    fn spread(&self) {
        if self.has(Mistake::NoRetransmission) {
            return;
        }
        for other in &self.others {
            let (elements, sum) = {
                let state = self.state();
                let confirmed = state.confirmed.get(other).cloned().unwrap_or_default();
                let elements: Vec<i64> = state.elements.difference(&confirmed).copied().collect();
                (elements, state.sums.get(&self.id).copied())
            };
            if !elements.is_empty() || sum.is_some() {
                // Send only the local sum, because copies of other nodes' sums may be stale.
                self.send(other, json!({"type": "gossip", "elements": elements, "sum": sum}));
            }
        }
    }

    /// Merges a peer's gossip into the local state and acknowledges the elements.
    fn merge(&self, from: &str, body: &Value) {
        let elements: Vec<i64> =
            body["elements"].as_array().into_iter().flatten().filter_map(Value::as_i64).collect();
        let mut state = self.state();
        if self.has(Mistake::ReplacesInsteadOfMerging) && !elements.is_empty() {
            state.elements.clear();
        }
        state.elements.extend(&elements);
        if body["confirms"] == true {
            state.confirmed.entry(from.to_owned()).or_default().extend(&elements);
            return;
        }
        if let Some(sum) = body["sum"].as_i64() {
            let known = state.sums.entry(from.to_owned()).or_default();
            *known = if self.has(Mistake::CountsTwice) { *known + sum } else { sum };
        }
        drop(state);
        if !elements.is_empty() {
            self.send(from, json!({"type": "gossip", "elements": elements, "confirms": true}));
        }
    }

    fn read_all(&self) -> Value {
        if self.has(Mistake::LostUpdate) {
            let sum = self.ask("lin-kv", json!({"type": "read", "key": "sum"}));
            return json!({"value": sum.map_or(0, |sum| sum["value"].as_i64().unwrap_or(0))});
        }
        let state = self.state();
        match self.exercise.as_str() {
            "broadcast" => json!({"messages": state.elements}),
            "g-set" => json!({"value": state.elements}),
            _ => json!({"value": state.sums.values().sum::<i64>()}),
        }
    }

    fn read_register(&self, body: &Value) -> Option<Value> {
        let key = body["key"].to_string();
        if self.has(Mistake::StaleReads)
            && let Some(value) = self.state().cache.get(&key)
        {
            return Some(json!({"value": value}));
        }
        let answer = self.ask("lin-kv", json!({"type": "read", "key": key}))?;
        self.state().cache.insert(key, answer["value"].clone());
        Some(answer)
    }

    fn change_register(&self, kind: &str, body: &Value) -> Option<Value> {
        let mut request = body.clone();
        request["key"] = json!(body["key"].to_string());
        if kind == "cas" && self.has(Mistake::CasInTwoSteps) {
            let found = self.ask("lin-kv", json!({"type": "read", "key": request["key"]}))?;
            if found["value"] != body["from"] {
                return Some(json!({"type": "error", "code": 22, "text": "another value"}));
            }
            self.ask("lin-kv", json!({"type": "write", "key": request["key"], "value": body["to"]}))?;
            return Some(json!({}));
        }
        self.ask("lin-kv", request)
    }

    /// Applies `change` to a value in the `lin-kv` service, retrying on concurrent modification.
    fn update<R>(&self, key: &str, change: impl Fn(&mut Value) -> R) -> Option<R> {
        loop {
            let before = self.ask("lin-kv", json!({"type": "read", "key": key}))?["value"].clone();
            let mut after = before.clone();
            let result = change(&mut after);
            if before == after {
                return Some(result);
            }
            let cas =
                json!({"type": "cas", "key": key, "from": before, "to": after, "create_if_not_exists": true});
            if self.ask("lin-kv", cas)?["type"] == "cas_ok" {
                return Some(result);
            }
        }
    }

    /// Executes a transaction against the database, which is stored as a single value containing all keys.
    fn execute_transaction(&self, transaction: &Value) -> Option<Value> {
        let parts = transaction.as_array()?;
        let execute = |store: &mut Value, part: &Value| {
            let (function, key, argument) = (&part[0], part[1].to_string(), &part[2]);
            if function == "r" {
                return json!([function, part[1], store[&key]]);
            }
            if function == "w" {
                store[&key] = argument.clone();
            } else if let Some(list) = store[&key].as_array_mut() {
                list.push(argument.clone());
            } else {
                store[&key] = json!([argument]);
            }
            part.clone()
        };
        let done: Vec<Value> = if self.has(Mistake::PartByPart) {
            parts
                .iter()
                .map(|part| self.update("store", |store| execute(store, part)))
                .collect::<Option<_>>()?
        } else {
            self.update("store", |store| parts.iter().map(|part| execute(store, part)).collect())?
        };
        Some(json!({"txn": done}))
    }

    fn append_record(&self, key: &str, record: &Value) -> Option<Value> {
        let append = |log: &mut Value| match log.as_array_mut() {
            Some(records) => {
                records.push(record.clone());
                records.len() - 1
            }
            None => {
                *log = json!([record]);
                0
            }
        };
        if self.has(Mistake::OwnOffsets) {
            return Some(json!({"offset": append(self.state().cache.entry(key.to_owned()).or_default())}));
        }
        if self.has(Mistake::EarlyAnswer) {
            let log = self.ask("lin-kv", json!({"type": "read", "key": key}))?;
            let offset = log["value"].as_array().map_or(0, Vec::len);
            self.update(key, append);
            return Some(json!({"offset": offset}));
        }
        Some(json!({"offset": self.update(key, append)?}))
    }

    fn poll(&self, offsets: &serde_json::Map<String, Value>) -> Option<Value> {
        let mut found = json!({});
        for (key, from) in offsets {
            let log = if self.has(Mistake::OwnOffsets) {
                self.state().cache.get(key).cloned().unwrap_or_default()
            } else {
                self.ask("lin-kv", json!({"type": "read", "key": key}))?["value"].clone()
            };
            let records = log.as_array().into_iter().flatten().enumerate();
            let from = usize::try_from(from.as_u64()?).ok()?;
            found[key] = records.skip(from).map(|record| json!(record)).collect();
        }
        Some(json!({"msgs": found}))
    }
}
