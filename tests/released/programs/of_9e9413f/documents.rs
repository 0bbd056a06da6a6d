//! The Rust code in the documents of this release, each block as a function.

fn checker_readme_1() {
    use squall_checker::judge::{Options, judge};
    use squall_checker::{Bounds, Verdict};

    let rows = "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t7\n"; // client, call, return, kind, key, value
    let (_, judged) = judge("history.tsv", rows.as_bytes(), &Options::default(), &Bounds::default()).unwrap();
    assert_eq!(judged.outcome.verdict, Verdict::Invalid);
    println!("{}", judged.history.render(&judged.outcome.violations[0]));
}

fn checker_exactly_once_ledger_1() {
    use squall_checker::exactly_once::{Ledger, Status};
    use squall_checker::judge::{Options, judge};
    use squall_checker::Bounds;
    let text = b"0\t0\t10\ta\tx\t1\n1\t0\t-1\ta\tx\t2\n2\t20\t30\tg\tx\t2\n";
    let (recorded, _) = judge("lost.tsv", text, &Options::default(), &Bounds::default()).unwrap();
    let ledger = Ledger::of(&*recorded.key_value().unwrap());
    let status: Vec<Status> = ledger.entries().iter().map(|entry| entry.status).collect();
    assert_eq!(status, [Status::Missing, Status::Applied]);
    assert_eq!(ledger.to_string(), "2 appends: 1 indeterminate, applied; 1 missing");
}

fn checker_format_convert_1() {
    use squall_checker::format::{Format, Limits, read};
    let row = b"0\t3\t5\tw\tx\t1\n";
    let recorded = read("history.tsv", row, None, Limits::default()).unwrap();
    let text = recorded.converted(Format::JepsenEdn).unwrap();
    assert_eq!(text.lines().next().unwrap(), r#"{:index 0, :process 0, :type :invoke, :f :write, :key "x", :value 1}"#);
}

fn checker_format_1() {
    use squall_checker::format::{Limits, read};
    let text = br#"{"process":1,"type":"invoke","f":"enqueue","value":17}
    {"process":1,"type":"ok","f":"enqueue","value":17}"#;
    let recorded = read("history.jsonl", text, None, Limits::default()).unwrap();
    assert_eq!(recorded.operations().next().unwrap().to_string(), "enqueue 17");
}

fn checker_format_2() {
    use squall_checker::format::{Limits, parse};
    let recorded = br#"{"process":1,"type":"invoke","f":"append","key":"k3","value":17}
    {"process":1,"type":"ok","f":"append","key":"k3","value":17}"#;
    let parsed = parse("history.jsonl", recorded, None, Limits::default()).unwrap();
    assert_eq!(parsed.history.len(), 1);
}

fn checker_judge_1() {
    use squall_checker::judge::{Options, judge};
    use squall_checker::{Bounds, Verdict};
    let text = b"0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t2\n";
    let (_, judged) = judge("phantom.tsv", text, &Options::default(), &Bounds::default()).unwrap();
    assert_eq!(judged.outcome.verdict, Verdict::Invalid);
}

fn checker_models_container_1() {
    use squall_checker::models::{Container, ContainerAction, ContainerRet};
    use squall_checker::Spec;
    let queue = Container::queue();
    let mut state = queue.init();
    for value in [4, 7] {
        let enqueue = ContainerAction::Insert { value: value.into() };
        assert!(queue.advance(&mut state, &enqueue.into(), Some(&ContainerRet::Done)));
    }
    // Somebody else is first.
    assert!(!queue.advance(&mut state, &ContainerAction::Remove.into(), Some(&ContainerRet::Taken(7.into()))));
    assert!(queue.advance(&mut state, &ContainerAction::Remove.into(), Some(&ContainerRet::Taken(4.into()))));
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
    Ok::<(), squall_checker::transactions::Unfit>(())
}

fn checker_transactions_1() -> Result<(), impl std::fmt::Debug> {
    use squall_checker::transactions::{self, Datatype, Level, MicroOperation, Options, Transaction, TransactionHistory};
    use squall_checker::{Bounds, Completion, ProcessId, Verdict};

    let committed = |process, invoked, returned, micro_operations| Transaction {
        process: ProcessId(process),
        micro_operations,
        invoked,
        returned: Some(returned),
        completion: Completion::Ok(()),
    };
    // Two transactions read x while it was empty, and both append to it.
    let read = || MicroOperation::Read { key: "x".into(), value: Some(squall_checker::Value::list([])) };
    let mut history = TransactionHistory::builder(Datatype::ListAppend);
    history.push(&committed(0, 0, 10, vec![read(), MicroOperation::append("x", 1)]))?;
    history.push(&committed(1, 5, 15, vec![read(), MicroOperation::append("x", 2)]))?;
    let judged = transactions::check(&history.build()?, &Options::default(), &Bounds::default());

    assert_eq!(judged.outcome.verdict, Verdict::Invalid);
    assert_eq!(judged.outcome.violations[0].kind, "lost-update");
    assert_eq!(judged.levels.strongest_held(), [Level::ReadAtomic]);
    Ok::<(), transactions::Unfit>(())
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

    #[derive(Default)]
    struct MyStore {
        data: Rc<RefCell<BTreeMap<String, Vec<i64>>>>,
    }

    impl System for MyStore {
        type Client = Connection;
        fn nodes(&self) -> Vec<NodeName> {
            NodeName::numbered(1)
        }
        async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
            std::future::pending().await // your server's main loop
        }
        async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Connection, OpError> {
            Ok(Connection(self.data.clone()))
        }
    }

    struct Connection(Rc<RefCell<BTreeMap<String, Vec<i64>>>>);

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
    // Histories are stable enough to snapshot: insta::assert_snapshot!(outcome.history_text());
    assert!(outcome.history_text().contains("append k"));
    assert!(outcome.violations.is_empty());
}

fn harness_trial_builder_1() {
    squall::trial(squall::paxos(3), squall::workloads::register(2))
        .nemesis("partition,process")
        .seeds(6..8)
        .duration_ms(1_000)
        .assert_valid();
}

fn harness_trial_outcome_1() {
    let outcome = squall::trial(squall::paxos(3), squall::workloads::append(1)).seed(1).duration_ms(300).run();
    // In a test: insta::assert_snapshot!(outcome.history_text());
    assert!(outcome.history_text().contains("append"));
}

fn workloads_decide_1() {
    let decide = squall_workloads::decide::Decide::new(7);
    let mut draw = decide.at("network.delay", &[1, 2, 1_500, 0]);
    let delay_ms = draw.range(1..=5);
    assert_eq!(delay_ms, decide.at("network.delay", &[1, 2, 1_500, 0]).range(1..=5));
}

pub fn main() {
    checker_readme_1();
    checker_exactly_once_ledger_1();
    checker_format_convert_1();
    checker_format_1();
    checker_format_2();
    checker_judge_1();
    checker_models_container_1();
    checker_transactions_history_1().unwrap();
    checker_transactions_1().unwrap();
    harness_lib_1();
    harness_lib_2();
    harness_trial_builder_1();
    harness_trial_outcome_1();
    workloads_decide_1();
    println!("14 blocks");
}
