//! Histories produced by third-party tools must parse and get the correct verdict.

use insta::assert_snapshot;
use squall_checker::format::{Format, Limits, read, read_with_columns};
use squall_checker::judge::{JudgeOptions, Model};
use squall_checker::transactions::IsolationLevel;
use squall_checker::{Bounds, Verdict};

use crate::common::judged as verified;

/// Returns the format, the model, the verdict and the first violation, or the error.
fn summary(name: &str, text: &str) -> String {
    match verified::judged(name, text, &JudgeOptions::default(), &Bounds::default()) {
        Err(error) => error.to_string(),
        Ok((recorded, judged)) => {
            let violation = judged.outcome.violations.first().map(|first| format!(": {}", first.message));
            let (format, model, verdict) = (recorded.format(), judged.model, judged.outcome.verdict);
            format!("{format}, {model}, {verdict}{}", violation.unwrap_or_default())
        }
    }
}

#[test]
fn a_read_of_a_transaction_may_lack_its_nil() {
    let transaction = |process: u8, invoked: &str, completed: &str| {
        let event = |kind: &str, steps: &str| {
            format!("{{:process {process} :type :{kind} :f :txn :value [{steps}]}}\n")
        };
        event("invoke", invoked) + &event("ok", completed)
    };
    let appends = "[:append :a 4] [:append :b 4]";
    let text =
        transaction(0, appends, appends) + &transaction(1, "[:r :a] [:r :b]", "[:r :a nil] [:r :b []]");
    for (level, expected) in [
        (IsolationLevel::Serializable, Verdict::Valid),
        (IsolationLevel::StrictSerializable, Verdict::Invalid),
    ] {
        let options = JudgeOptions { level, ..JudgeOptions::default() };
        let (_, judged) = verified::judged("h.edn", &text, &options, &Bounds::default()).unwrap();
        assert_eq!(judged.outcome.verdict, expected, "{level}");
    }
}

#[test]
fn events_may_lack_processes_or_invocations() {
    let pairs = "{:type :invoke :value [[:append 7 1]]}\n{:type :ok :value [[:append 7 1]]}\n{:type :invoke :value [[:r 7]]}\n{:type :ok :value [[:r 7 [1]]]}\n";
    assert_snapshot!(summary("h.edn", pairs), @"edn, append, valid");
    assert_snapshot!(summary("h.edn", &pairs.replace("[1]", "nil")));
    let completions = "{:type :ok :process 0 :f :write :value 1}\n{:type :ok :process 1 :f :read :value 2}\n{:type :ok :process 0 :f :write :value 2}\n";
    assert_snapshot!(summary("h.edn", completions), @"edn, register, valid");
    let later = completions.to_owned() + "{:type :ok :process 0 :f :read :value 1}\n";
    assert_snapshot!(summary("h.edn", &later));
    let overlapping = "{:type :invoke :f :read}\n{:type :invoke :f :read}\n";
    assert_snapshot!(summary("h.edn", overlapping));
}

#[test]
fn processes_may_have_names() {
    let event = |process: &str, kind: &str, f: &str, value: &str| {
        format!(r#"{{"process":"{process}","type":"{kind}","f":"{f}","value":{value}}}"#) + "\n"
    };
    let text = [
        event("client-4", "invoke", "set", "true"),
        event("monitor-1", "info", "kill", "{}"),
        event("client-2", "invoke", "get", "null"),
        event("client-4", "ok", "set", "true"),
        event("client-2", "ok", "get", "2.5"),
    ]
    .concat();
    assert_snapshot!(summary("h.jsonl", &text));
    let recorded = read("h.jsonl", text.as_bytes(), None, Limits::default()).unwrap();
    let words: Vec<String> = recorded.operations().map(|raw| format!("{} {raw}", raw.process)).collect();
    assert_eq!((words, recorded.fault_events()), (vec!["4 write true".to_owned(), "2 get".to_owned()], 1));
}

#[test]
fn operations_may_have_other_names() {
    let lock = "{:process 0 :type :invoke :f :lock}\n{:process 0 :type :ok :f :lock}\n{:process 1 :type :invoke :f :lock}\n{:process 1 :type :ok :f :lock}\n";
    assert_snapshot!(summary("h.edn", lock));
    let swap = "process,type,f,value\n0,invoke,CompareAndSet,nil->1\n0,ok,CompareAndSet,\n1,invoke,Get,\n1,ok,Get,1\n";
    assert_snapshot!(summary("h.csv", swap), @"csv, cas-register, valid");
    let reads = "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value {:a 5 :b 5}}\n{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value {:a 5 :b 6}}\n";
    assert_snapshot!(summary("h.edn", reads));
    let account = "process,type,f,value\n0,invoke,credit,50\n0,ok,credit,50\n0,invoke,debit,20\n0,ok,debit,20\n1,invoke,read,\n1,ok,read,";
    assert_snapshot!(summary("h.csv", &format!("{account}30\n")), @"csv, counter, valid");
    assert_snapshot!(summary("h.csv", &format!("{account}50\n")));
}

#[test]
fn the_nearest_operation_is_named_with_an_example() {
    let event = |f: &str| format!("{{:process 0, :type :invoke, :f :{f}, :value 1}}");
    assert_snapshot!(summary("h.edn", &event("enque")));
    assert_snapshot!(summary("h.edn", &event("frobnicate")));
}

#[test]
fn log_messages_may_have_several_lines() {
    let header = "2024-12-18 01:01:02,049{GMT}\tINFO\t[jepsen worker 0] jepsen.";
    let log = format!(
        "{header}core: Results:\n{{:ok-count 3,\n :first :ok :read}}\n\n{header}util: 0\t:invoke\t:read\tnil\n{header}util: 0\t:ok\t:read\tnil\n"
    );
    assert_snapshot!(summary("jepsen.log", &log), @"jepsen-log, register, valid");
    // A truncated line is not a log message.
    assert_snapshot!(summary("jepsen.log", &(log.clone() + "0\t:ok\t:re")));
    assert_snapshot!(summary("h.log", "0\t:invoke\t:read\tnil\n0\t:fail\t:read\tnil\n0\t:invo\n"));
}

#[test]
fn tables_have_a_header() {
    let events = "time,client,event,op,key,value\n1,0,invoke,put,x,1\n2,1,invoke,get,x,\n3,1,ok,get,x,1\n4,0,ok,put,x,1\n";
    assert_snapshot!(summary("h.csv", events), @"csv, register, valid");
    let operations = "op;key;value;output;start;end\nput;x;a;;0.5;1\nget;x;;\"a\";1.25;1.5\nget;x;;;2;3\n";
    assert_snapshot!(summary("h.csv", operations));
    let odd = "who,what,t0,t1,arg\n0,write,0,5,1\n1,read,6,9,1\n";
    let columns = "process=who,f=what,start=t0,end=t1".parse().unwrap();
    let recorded = read_with_columns("odd", odd.as_bytes(), None, Limits::default(), &columns).unwrap();
    assert_eq!((recorded.format(), recorded.len()), (Format::CSV, 2));
    let error = |text: &str| read("h.csv", text.as_bytes(), None, Limits::default()).unwrap_err().to_string();
    assert_snapshot!(error(odd));
    assert_snapshot!(error("process,type,f\n0,begun,read\n"));
    let unknown = "process=client".parse().unwrap();
    let error = read_with_columns("h.csv", odd.as_bytes(), None, Limits::default(), &unknown).unwrap_err();
    assert_snapshot!(error);
}

#[test]
fn objects_may_have_other_fields() {
    let text = r#"{"client":0,"op":"SET","key":"x","value":"a","start":0,"end":5}
{"client":1,"op":"GET","key":"x","result":"a","start":3,"end":null}
{"client":1,"op":"GET","key":"x","result":"b","start":6,"end":7}"#;
    assert_snapshot!(summary("h.json", text));
    let array = format!("[{}]", text.replace('\n', ",\n").replace("\"b\"", "\"a\""));
    assert_snapshot!(summary("h.json", &array), @"json-table, register, valid");
}

#[test]
fn operations_of_porcupine_are_read() {
    let operation = |client: u8, op: u8, value: &str, times: [u8; 2], output: &str| {
        let [call, end] = times;
        format!(
            r#"{{"ClientId":{client},"Input":{{"Op":{op},"Key":"x","Value":"{value}"}},"Call":{call},"Output":{{"Value":"{output}"}},"Return":{end},"Metadata":null}}"#
        )
    };
    let all = [
        operation(0, 1, "a", [0, 5], ""),
        operation(1, 2, "b", [6, 9], ""),
        operation(0, 0, "", [10, 20], "ab"),
        operation(0, 0, "", [11, 12], "ab"),
    ];
    assert_snapshot!(summary("h.json", &format!("[{}]", all.join(",\n"))), @"porcupine-json, kv, valid");
    assert_snapshot!(summary("h.json", &all.join("\n").replace("\"ab\"", "\"a\"")));
    // The example in Porcupine's documentation, as events.
    let events = r#"{"ClientId":0,"Kind":false,"Value":{"Op":false,"Value":100},"Id":0}
{"ClientId":1,"Kind":false,"Value":{"Op":true,"Value":0},"Id":1}
{"ClientId":1,"Kind":true,"Value":100,"Id":1}
{"ClientId":0,"Kind":true,"Value":0,"Id":0}"#;
    assert_snapshot!(summary("events.json", events), @"porcupine-json, register, valid");
}

#[test]
fn transactions_by_session_have_no_times() {
    let text = "w(1,5,0,0)\nw(2,6,0,1)\nr(2,6,1,2)\nr(1,0,1,2)\n";
    assert_snapshot!(summary("hist.txt", text));
    assert_snapshot!(summary("hist.txt", &text.replace("r(1,0", "r(1,5")), @"session-text, rw-register, valid");
    let dbcop = r#"{"params":{"id":0,"n_variable":2},"info":"","data":[[
 {"events":[{"Write":{"variable":0,"version":1}},{"Write":{"variable":1,"version":2}}],"committed":true}],
 [{"events":[{"Read":{"variable":0,"version":1}},{"Read":{"variable":1,"version":null}}],"committed":true}]]}"#;
    assert_snapshot!(summary("history.json", dbcop));
    let old = r#"[[{"events":[{"write":true,"variable":0,"value":1,"success":true}],"success":true}],
 [{"events":[{"write":false,"variable":0,"value":0,"success":true}],"success":true}]]"#;
    let options = JudgeOptions { model: Some(Model::RW_REGISTER), ..JudgeOptions::default() };
    let (recorded, judged) = verified::judged("old.json", old, &options, &Bounds::default()).unwrap();
    assert_eq!((recorded.format(), judged.outcome.verdict), (Format::DBCOP, Verdict::Valid));
}

#[test]
fn the_nearest_format_is_named_with_an_example() {
    let error =
        |text: &str| read("history", text.as_bytes(), None, Limits::default()).unwrap_err().to_string();
    assert_snapshot!(error("client,what\n1,read\n"));
    assert_snapshot!(error("client 1 reads x\n"));
}
