//! A plan that failed the check exactly-once (duplicated), shrunk to its minimum.

#[test]
fn append_exactly_once_paxos_0x4() {
    squall::replay::assert_valid(PLAN);
}

const PLAN: &str = r###"{
  "schema": 1,
  "seed": 4,
  "key": 9338976100489705282,
  "config": {
    "mode": "paxos",
    "workload": "append",
    "nemesis": "all",
    "nodes": 3,
    "clients": 2,
    "keys": 1,
    "duration_ms": 207,
    "timeout_ms": 1000,
    "recovery_ms": 2000,
    "gap_max_ms": 0,
    "latency_min_ms": 1,
    "latency_max_ms": 1,
    "sync_min_ms": 1,
    "sync_max_ms": 1,
    "reads": "log",
    "compaction_slots": 100,
    "batch_entries": 256,
    "in_flight": 128,
    "bugs": [
      "no-deduplication"
    ]
  },
  "minima": null,
  "limits": {"mode":"paxos","may_leave":false},
  "faults": [
    {"id":1,"at_ms":0,"for_ms":207,"fault":{"deaf":{"target":"leader","clients":"reach-all"}}}
  ],
  "script": [
    [
      {"id":12,"pause_ms":13,"step":{"f":"append","slot":0}}
    ],
    [
      {"id":13,"pause_ms":2,"step":{"f":"append","slot":0}}
    ]
  ]
}
"###;
