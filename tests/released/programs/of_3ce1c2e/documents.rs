//! The Rust code in the documents of this release, each block as a function.

fn checker_readme_1() {
    use squall_checker::{Bounds, Check, Completion, History, Linearizable, Operation, ProcessId, Spec, Verdict};

    /// A counter. An operation adds a number and returns the new sum.
    struct Counter;

    impl Spec for Counter {
        type Op = i64;
        type Ret = i64;
        type State = i64;

        fn init(&self) -> i64 {
            0
        }

        fn step(&self, sum: &i64, add: &i64, returned: Option<&i64>) -> Option<i64> {
            let sum = sum + add;
            returned.is_none_or(|returned| *returned == sum).then_some(sum)
        }
    }

    let operation = |process, add, invoked, returned, sum| {
        let (process, completion) = (ProcessId(process), Completion::Ok(sum));
        (0, Operation { process, op: add, invoked, returned: Some(returned), completion })
    };
    // The second operation was invoked after the first had returned, but did not see its effect.
    let history = History::from_intervals(vec![operation(1, 5, 0, 1, 5), operation(2, 7, 2, 3, 7)]).unwrap();
    let outcome = Linearizable.check(&Counter, &history, &Bounds::default());
    assert_eq!(outcome.verdict, Verdict::Invalid);
    println!("{}", outcome.violations[0].render(&Counter, &history));
}

fn checker_readme_2() {
    use squall_checker::judge::{JudgeOptions, judge};
    use squall_checker::{Bounds, Verdict};

    let rows = "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t7\n"; // client, call, return, kind, key, value
    let (_, judged) = judge("history.tsv", rows.as_bytes(), &JudgeOptions::default(), &Bounds::default()).unwrap();
    assert_eq!(judged.outcome.verdict, Verdict::Invalid);
    println!("{}", judged.history.render(&judged.outcome.violations[0]));
}

fn checker_format_columns_1() {
    use squall_checker::format::Columns;
    let columns: Columns = "process=user,start=t0".parse().unwrap();
    assert_eq!(columns.to_string(), "process=user,start=t0");
}

fn checker_format_convert_1() {
    use squall_checker::format::{Format, Limits, read};
    let row = b"0\t3\t5\tw\tx\t1\n";
    let recorded = read("history.tsv", row, None, Limits::default()).unwrap();
    let text = recorded.converted(Format::JEPSEN_EDN).unwrap();
    assert_eq!(text.lines().next().unwrap(), r#"{:index 0, :process 0, :type :invoke, :f :write, :key "x", :value 1}"#);
}

fn checker_format_1() {
    use squall_checker::format::{Limits, read};
    let text = br#"{"process":1,"type":"invoke","f":"enqueue","value":17}
    {"process":1,"type":"ok","f":"enqueue","value":17}"#;
    let recorded = read("history.jsonl", text, None, Limits::default()).unwrap();
    assert_eq!(recorded.operations().next().unwrap().to_string(), "enqueue 17");
}

fn checker_judge_1() {
    use squall_checker::judge::{JudgeOptions, judge};
    use squall_checker::{Bounds, Verdict};
    let text = b"0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t2\n";
    let (_, judged) = judge("phantom.tsv", text, &JudgeOptions::default(), &Bounds::default()).unwrap();
    assert_eq!(judged.outcome.verdict, Verdict::Invalid);
}

fn checker_kv_1() {
    use squall_checker::Value;
    use squall_checker::kv::{KvOp, KvRet};

    let mut value = Value::Nil;
    let append = KvOp::Append { key: "k".into(), value: Value::Int(7) };
    assert_eq!(append.execute(&mut value), KvRet::Done);
    assert_eq!(value, Value::list([7]));
}

fn checker_kv_2() {
    use squall_checker::kv::InitialValues;
    let initial = InitialValues { keys: [("x".into(), 7.into())].into(), ..InitialValues::from(0) };
    assert_eq!((initial.get("x"), initial.get("y")), (&7.into(), &0.into()));
}

fn checker_models_kv_exactly_once_ledger_1() {
    use squall_checker::exactly_once::{AppendStatus, Ledger};
    use squall_checker::judge::{JudgeOptions, judge};
    use squall_checker::Bounds;
    let text = b"0\t0\t10\ta\tx\t1\n1\t0\t-1\ta\tx\t2\n2\t20\t30\tg\tx\t2\n";
    let (recorded, _) = judge("lost.tsv", text, &JudgeOptions::default(), &Bounds::default()).unwrap();
    let ledger = Ledger::new(&*recorded.key_value().unwrap());
    let status: Vec<AppendStatus> = ledger.entries().iter().map(|entry| entry.status).collect();
    assert_eq!(status, [AppendStatus::Missing, AppendStatus::Applied]);
    assert_eq!(ledger.to_string(), "2 appends: 1 indeterminate, applied; 1 missing");
}

fn checker_models_queue_1() {
    use squall_checker::models::{Queue, QueueAction, QueueRet};
    use squall_checker::Spec;
    let queue = Queue::fifo();
    let mut state = queue.init();
    for value in [4, 7] {
        let enqueue = QueueAction::Insert { value: value.into() };
        assert!(queue.advance(&mut state, &enqueue.into(), Some(&QueueRet::Done)));
    }
    // 4 is in front of 7.
    assert!(!queue.advance(&mut state, &QueueAction::Remove.into(), Some(&QueueRet::Taken(7.into()))));
    assert!(queue.advance(&mut state, &QueueAction::Remove.into(), Some(&QueueRet::Taken(4.into()))));
}

fn checker_transactions_history_1() -> Result<(), impl std::fmt::Debug> {
    use squall_checker::transactions::{Datatype, MicroOperation, Transaction, TransactionHistory};
    use squall_checker::{Completion, ProcessId};
    let mut builder = TransactionHistory::builder(Datatype::ListAppend);
    builder.push(&Transaction {
        process: ProcessId(0),
        micro_operations: vec![MicroOperation::append("x", 1)],
        invoked: 0,
        returned: Some(1),
        completion: Completion::Ok(()),
    })?;
    assert_eq!(builder.build()?.len(), 1);
    Ok::<(), squall_checker::transactions::TransactionHistoryError>(())
}

fn checker_transactions_1() -> Result<(), impl std::fmt::Debug> {
    use squall_checker::transactions::{self, Datatype, IsolationLevel, MicroOperation, Transaction, TransactionHistory};
    use squall_checker::{Bounds, Completion, ProcessId, Value, Verdict};

    let committed = |process, invoked, returned, micro_operations| Transaction {
        process: ProcessId(process),
        micro_operations,
        invoked,
        returned: Some(returned),
        completion: Completion::Ok(()),
    };
    // Two transactions read x while it was empty, and both append to it.
    let read = || MicroOperation::read("x", Value::list([]));
    let mut history = TransactionHistory::builder(Datatype::ListAppend);
    history.push(&committed(0, 0, 10, vec![read(), MicroOperation::append("x", 1)]))?;
    history.push(&committed(1, 5, 15, vec![read(), MicroOperation::append("x", 2)]))?;
    let checked = transactions::check(&history.build()?, IsolationLevel::StrictSerializable, &Bounds::default());

    assert_eq!(checked.outcome.verdict, Verdict::Invalid);
    assert_eq!(checked.outcome.violations[0].kind, "lost-update");
    assert_eq!(checked.levels.strongest_held(), [IsolationLevel::ReadAtomic]);
    Ok::<(), transactions::TransactionHistoryError>(())
}

fn harness_conductor_lib_1() -> Result<(), impl std::fmt::Debug> {
    use squall_conductor::{Command, Program};

    if squall_conductor::self_check().is_err() { return Ok(()) }
    let command = Command::new("date").arg("+%s").env("PATH", "/usr/bin:/bin");
    let mut program = Program::launch(&command, 7, 0)?;
    program.run(0);
    assert_eq!(program.take_output(), b"1700000000\n");
    Ok::<(), squall_conductor::LaunchError>(())
}

fn harness_lib_1() {
    squall::trial(squall::paxos(3), squall::workloads::append(3))
        .nemesis("partition,process")
        .seeds(6..8)
        .duration_ms(1_000)
        .assert_valid();
}

fn harness_lib_2() {
    use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};
    use squall::checker::kv::{KvOp, KvRet, KvSpec};
    use squall::checker::{ProcessId, Value};
    use squall::workloads::{Client, OpError};
    use squall::{NodeContext, NodeName, System};

    type Data = Rc<RefCell<BTreeMap<String, Vec<i64>>>>;

    #[derive(Default)]
    struct MyStore {
        data: Data,
    }

    impl System for MyStore {
        type Client = Connection;

        fn nodes(&self) -> Vec<NodeName> {
            NodeName::numbered(1)
        }

        async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
            std::future::pending().await // the main loop of your server
        }

        async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Connection, OpError> {
            Ok(Connection(self.data.clone()))
        }
    }

    struct Connection(Data);

    impl Client<KvSpec> for Connection {
        async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
            tokio::time::sleep(Duration::from_millis(5)).await;
            let mut data = self.0.borrow_mut();
            match op {
                KvOp::Get { key } => Ok(KvRet::Value(data.get(&*key).map_or(Value::Nil, |list| Value::list(list.clone())))),
                KvOp::Append { key, value: Value::Int(element) } => {
                    data.entry(key.to_string()).or_default().push(element);
                    Ok(KvRet::Done)
                }
                _ => Err(OpError::Definite("not supported".into())),
            }
        }
    }

    let outcome = squall::trial(MyStore::default, squall::workloads::append(1))
        .nemesis("none")
        .clients(2)
        .operations_per_client(2)
        .duration_ms(600)
        .run();
    assert!(outcome.violations.is_empty());
    assert!(outcome.history_text().contains("append k"));
}

fn harness_lib_3() {
    use std::collections::BTreeMap;
    use squall::checker::Value;
    use squall::checker::kv::{KvOp, KvRet, KvSpec};
    use squall::driven::{Boot, DrivenNode, Io, RequestId};

    /// Node 1 has the data. The other nodes send clients to it.
    struct Store {
        node: u64,
        data: BTreeMap<String, Value>,
    }

    impl Store {
        fn new(boot: Boot<KvOp>) -> Self {
            let mut store = Store { node: boot.node, data: BTreeMap::new() };
            for operation in boot.records() {
                store.execute(&operation);
            }
            store
        }

        fn execute(&mut self, operation: &KvOp) -> KvRet {
            operation.execute(self.data.entry(operation.key().to_string()).or_insert(Value::Nil))
        }
    }

    impl DrivenNode for Store {
        type Spec = KvSpec;
        type Message = (); // These nodes do not talk to each other.
        type Record = KvOp;

        fn tick(&mut self, _: &mut Io<Self>) {}

        fn receive(&mut self, _: u64, _: (), _: &mut Io<Self>) {}

        fn request(&mut self, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
            if self.node != 1 {
                return io.redirect(id, Some(1));
            }
            let result = self.execute(&operation);
            io.write(operation);
            io.sync(); // Without this line, Squall finds appends that are lost in a crash.
            io.reply(id, Ok(result));
        }

        fn is_leader(&self) -> bool {
            self.node == 1
        }
    }

    squall::trial(squall::driven(3, Store::new), squall::workloads::append(3))
        .seeds(0..4)
        .duration_ms(4_000)
        .assert_valid();
}

fn harness_report_html_1() {
    use squall::report::{ReportData, data::{Meta, SCHEMA, Statistics}, render};
    use squall::trial::OperationCounts;
    use squall_checker::Verdict;

    let page = render(&ReportData {
        meta: Meta {
            schema: SCHEMA, version: "0.1.0".into(), verdict: Verdict::Vacuous, seed: None, plan_digest: None,
            trace_digest: None, replay: None, mode: None, workload: "register".into(), nemesis: None,
            bugs: vec![], checks: vec![], simulated_us: 0, counts: OperationCounts::default(), messages: None,
            shrunk_from: None, has_shrunk_run: false, phases: vec![],
        },
        operations: vec![], faults: vec![], node_events: vec![], nodes: vec![], violations: vec![], story: None,
        picture: None, statistics: Statistics::default(),
    });
    assert!(page.starts_with("<!doctype html>"));
}

fn harness_testing_1() {
    squall::trial(squall::paxos(3), squall::workloads::register(2))
        .nemesis("partition,process")
        .seeds(6..8)
        .duration_ms(1_000)
        .assert_valid();
}

fn harness_still_lib_1() {
    use std::time::{Duration, SystemTime, UNIX_EPOCH};

    let run = |seed| {
        // A fresh thread for every run: see below.
        let thread = std::thread::spawn(move || {
            let _run = squall_still::Run::enter(seed);
            squall_still::set_time(Duration::from_secs(60), 0);
            (rand::random::<u64>(), SystemTime::now())
        });
        thread.join().unwrap()
    };
    if squall_still::self_check().is_err() { return }
    assert_eq!(run(7), run(7));
    assert_ne!(run(7).0, run(8).0);
    assert_eq!(run(7).1.duration_since(UNIX_EPOCH).unwrap().as_secs(), squall_still::EPOCH_S + 60);
}

fn workloads_decide_1() {
    let decide = squall_workloads::decide::Decide::new(7);
    let mut draw = decide.at("network.delay", &[1, 2, 1_500, 0]);
    let delay_ms = draw.range(1..=5);
    assert_eq!(delay_ms, decide.at("network.delay", &[1, 2, 1_500, 0]).range(1..=5));
}

pub fn main() {
    checker_readme_1();
    checker_readme_2();
    checker_format_columns_1();
    checker_format_convert_1();
    checker_format_1();
    checker_judge_1();
    checker_kv_1();
    checker_kv_2();
    checker_models_kv_exactly_once_ledger_1();
    checker_models_queue_1();
    checker_transactions_history_1().unwrap();
    checker_transactions_1().unwrap();
    harness_conductor_lib_1().unwrap();
    harness_lib_1();
    harness_lib_2();
    harness_lib_3();
    harness_report_html_1();
    harness_testing_1();
    harness_still_lib_1();
    workloads_decide_1();
    println!("20 blocks");
}
