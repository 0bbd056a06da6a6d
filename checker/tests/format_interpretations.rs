//! An ambiguous file gets a verdict only if all plausible interpretations agree. Otherwise it is rejected, and every
//! flag that the error suggests must make it parse.

use insta::assert_snapshot;
use squall_checker::Bounds;
use squall_checker::format::{Limits, read};
use squall_checker::judge::JudgeOptions;
use squall_checker::value::Value;

use crate::common::Random;
use crate::common::judged::judged;

/// Returns the verdict for a history under a field mapping, or the error message.
pub(crate) fn attempt(text: &str, map: &str) -> Result<String, String> {
    let options = JudgeOptions { columns: map.parse().unwrap(), ..JudgeOptions::default() };
    match judged("h", text, &options, &Bounds::default()) {
        Ok((_, judged)) => Ok(judged.outcome.verdict.to_string()),
        Err(error) => Err(error.to_string().lines().next().unwrap().to_owned()),
    }
}

/// Returns the verdict. If the file is rejected, returns `refused` and the verdict under each suggested flag.
pub(crate) fn verdicts(text: &str) -> String {
    attempt(text, "").unwrap_or_else(|message| {
        let maps = message.split("--map ").skip(1).map(|rest| match rest.strip_prefix('\'') {
            Some(quoted) => quoted.split('\'').next().unwrap(),
            None => rest.split([' ', ';']).next().unwrap(),
        });
        let verdict = |map: &str| {
            let verdict =
                attempt(text, map).unwrap_or_else(|next| panic!("{message}\nleads to {next}\n{text}"));
            let promised = message.split_once(map).unwrap().1.trim_start_matches('\'');
            assert!(
                !promised.starts_with(" the history is") || message.contains(&format!("is {verdict}")),
                "{message}"
            );
            format!(" {verdict}")
        };
        format!("refused:{}", maps.map(verdict).collect::<String>())
    })
}

/// Formats a table of sequential operations.
pub(crate) fn table(header: &str, rows: &[&str]) -> String {
    let rows = (1..).zip(rows).map(|(at, row)| format!("{at}0,{at}5,{row}\n"));
    format!("start,end,{header}\n{}", rows.collect::<String>())
}

/// Formats sequential operations as JSON objects, replacing `'` with `"`.
pub(crate) fn objects(rows: &[&str]) -> String {
    let rows = (1..).zip(rows).map(|(at, row)| format!("{{'start':{at}0,'end':{at}5,{row}}}\n"));
    rows.collect::<String>().replace('\'', "\"")
}

/// Writes events in EDN, each as `process type f value`.
fn events(lines: &[&str]) -> String {
    let map = |line: &&str| {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        format!("{{:process {} :type :{} :f :{} :value {}}}\n", words[0], words[1], words[2], words[3])
    };
    lines.iter().map(map).collect()
}

#[test]
fn an_error_that_may_mean_absent_hides_no_lost_write() {
    let after_write = |status: &str, error: &str| {
        let last = format!("get,door,,{status},{error}");
        verdicts(&table("op,key,value,status,error", &["put,door,ash,ok,", "get,door,ash,ok,", &last]))
    };
    for status in ["", "error"] {
        assert_eq!(after_write(status, "not found"), "invalid");
        for hint in [
            "key not found: door",
            "no such key: leader",
            "redis: nil",
            "code = NotFound",
            "sql: no rows in result set",
            "404",
        ] {
            assert_eq!(after_write(status, hint), "refused: invalid valid", "{hint}");
        }
        for unknown in ["Schlüssel fehlt", "E17", "leader not found"] {
            assert_eq!(after_write(status, unknown), "valid", "{unknown}");
        }
        for transient in ["timeout", "connection reset by peer", "EOF", "not the leader"] {
            assert_eq!(after_write(status, transient), "valid", "{transient}");
        }
    }
    assert_eq!(after_write("failed", "no such key"), "refused: valid invalid");
    let before_write =
        table("op,key,value,error", &["get,door,,redis: nil", "put,door,ash,", "get,door,ash,"]);
    assert_eq!(verdicts(&before_write), "valid");
    let lost =
        table("op,key,value,error", &["put,door,ash,", "get,door,ash,", "get,door,,no such row: door"]);
    assert_snapshot!(attempt(&lost, "").unwrap_err(), @"h:4:1: `no such row: *` may mean absent or indeterminate, and the verdict depends on it; with --map 'absent=no such row: *' the history is invalid (lines 2, 4); with --map 'indeterminate=no such row: *' the history is valid");
}

#[test]
fn a_word_inside_an_error_is_not_definite() {
    let after = |row: &str, last: &str| verdicts(&table("op,value,error", &["put,1,", row, last]));
    assert_eq!(after("cas,1:2,FailedPrecondition: this node does not lead", "get,1,"), "valid");
    assert_eq!(after("cas,1:2,checksum mismatch", "get,1,"), "refused: invalid valid");
    assert_eq!(after("put,2,length mismatch", "get,2,"), "refused: valid invalid");
    assert_eq!(after("cas,1:2,precondition", "get,1,"), "invalid");
}

#[test]
fn a_write_that_did_not_succeed_may_have_timed_out() {
    let seen = |header: &str, [well, badly]: [&str; 2]| {
        verdicts(&table(
            header,
            &[&format!("put,1,{well}"), &format!("put,2,{badly}"), &format!("get,2,{well}")],
        ))
    };
    assert_eq!(seen("op,value,ok", ["true", "false"]), "refused: valid invalid");
    assert_eq!(seen("op,value,status,error", ["ok,", "fail,timeout"]), "refused: valid invalid");
    assert_eq!(seen("op,value,status", ["ok", "fail"]), "invalid");
    assert_eq!(seen("op,value,status", ["ok", "NO_VOTES"]), "refused: valid invalid");
    assert_eq!(seen("op,value,status", ["200", "503"]), "valid");
}

#[test]
fn a_missing_flag_is_not_true() {
    let then = |expected: &str, [swapped, other]: [&str; 2], seen: &str| {
        verdicts(&objects(&[
            "'op':'put','input':{'value':'a'},'output':{}",
            &format!("'op':'cas','input':{{'expected':'a','value':'b'}},'output':{{{swapped}}}"),
            &format!("'op':'cas','input':{{'expected':'{expected}','value':'c'}},'output':{{{other}}}"),
            &format!("'op':'get','input':{{}},'output':{{'value':'{seen}'}}"),
        ]))
    };
    for flags in [["'swapped':true", ""], ["'ok':true,'swapped':true", "'ok':true"]] {
        assert_eq!(
            [then("a", flags, "b"), then("b", flags, "c")],
            ["valid", "refused: invalid valid"],
            "{flags:?}"
        );
    }
    assert_eq!(then("b", ["", ""], "c"), "valid", "no record has a flag");
}

#[test]
fn a_result_is_a_status_or_a_value() {
    let read =
        |written: &str, row: &str| verdicts(&table("op,value,result", &[&format!("put,{written}"), row]));
    assert_eq!(
        ["get,6,ok", "get,7,ok", "get,,ok"].map(|row| read("6,ok", row)),
        ["valid", "invalid", "invalid"]
    );
    assert_eq!([read("6,true", "get,6,true"), read("6,200", "get,6,200")], ["valid"; 2]);
    assert_eq!([read("6,", "get,,timeout"), read("6,", "get,,ErrNoKey")], ["vacuous", "invalid"]);
    assert_eq!([read("done,", "get,,done"), read("done,", "get,,pending")], ["valid", "invalid"]);
    assert_eq!(read("done,ok", "get,done,ok"), "refused: valid invalid");
}

#[test]
fn a_result_of_rust_holds_the_value() {
    let read = |result: &str| {
        verdicts(&objects(&[
            "'op':'put','value':1,'result':{'Ok':null}",
            &format!("'op':'get','result':{result}"),
        ]))
    };
    let results = ["{'Ok':1}", "{'Ok':0}", "{'Ok':null}", "{'Err':'NotFound'}", "{'Err':'Timeout'}"];
    assert_eq!(results.map(read), ["valid", "invalid", "invalid", "invalid", "vacuous"]);
}

#[test]
fn text_stays_text_and_a_number_a_number() {
    let json = |[first, second, seen]: [&str; 3], op: &str| {
        let row = |op: &str, value: &str| format!("'op':'{op}','value':{value}");
        verdicts(&objects(&[&row(op, first), &row(op, second), &row("get", seen)]))
    };
    assert_eq!(json(["'2.1'", "'2.10'", "'2.1'"], "put"), "invalid");
    assert_eq!(json(["'a'", "'none'", "null"], "put"), "invalid");
    assert_eq!(
        [json(["'4'", "'7'", "'47'"], "append"), json(["'4'", "'7'", "'74'"], "append")],
        ["valid", "invalid"]
    );
    assert_eq!(json(["4", "7", "'7'"], "put"), "refused: valid invalid");
    assert_eq!(json(["'4'", "'7'", "'11'"], "add"), "refused: valid");
    let cells = |rows: [&str; 3]| verdicts(&table("op,value", &rows));
    assert_eq!(
        [cells(["put,2.1", "put,2.10", "get,2.1"]), cells(["put,1", "put,5", "get,5.0"])],
        ["invalid", "valid"]
    );
    assert_eq!(cells(["append,4", "append,7", "get,47"]), "valid");
    assert_eq!(
        verdicts(&objects(&["'op':'put','value':'1'", "'op':'cas','value':'1:2'", "'op':'get','value':'2'"])),
        "valid"
    );
    assert_eq!(
        verdicts(&objects(&[
            "'op':'get','value':'<nil>'",
            "'op':'put','value':'a'",
            "'op':'get','value':'a'"
        ])),
        "valid"
    );
}

#[test]
fn results_of_deletes_are_checked() {
    let deletes = |column: &str, [first, second]: [&str; 2]| {
        let rows = ["put,7,", &format!("delete,,{first}"), &format!("delete,,{second}"), "get,,"];
        verdicts(&table(&format!("op,value,{column}"), &rows))
    };
    assert_eq!([["true", "false"], ["1", "0"], ["7", ""]].map(|it| deletes("result", it)), ["valid"; 3]);
    assert_eq!([["true", "true"], ["7", "7"]].map(|it| deletes("result", it)), ["refused: invalid valid"; 2]);
    assert_eq!([["true", "true"], ["false", "true"]].map(|it| deletes("existed", it)), ["invalid"; 2]);
    let both = [
        "0 invoke write 7",
        "0 ok write 7",
        "0 invoke delete nil",
        "0 ok delete true",
        "1 invoke delete nil",
    ];
    assert_eq!(
        attempt(&events(&[&both[..], &["1 ok delete true"]].concat()), "found=result-of-delete").unwrap(),
        "invalid"
    );
    assert_eq!(verdicts(&events(&[&both[..], &["1 ok delete false"]].concat())), "valid");
}

#[test]
fn versions_that_writes_return_are_checked() {
    let puts = |[first, second]: [u8; 2], between: &str| {
        let put = |value: &str, version| {
            format!("'op':'put','input':{{'value':'{value}'}},'output':{{'revision':{version}}}")
        };
        verdicts(&objects(&[
            &put("a", first),
            &format!("'op':'{between}','input':{{}},'output':{{'value':'a'}}"),
            &put("b", second),
        ]))
    };
    assert_eq!([[4, 9], [4, 4], [4, 3]].map(|it| puts(it, "get")), ["valid", "invalid", "invalid"]);
    let column = |name: &str, rows: &[&str]| verdicts(&table(&format!("op,value,{name}"), rows));
    for name in ["result", "version"] {
        assert_eq!(column(name, &["put,a,1", "put,a,1", "put,b,2", "delete,,", "put,c,1"]), "valid");
        assert_eq!(column(name, &["put,a,2", "put,b,1", "get,b,"]), "refused: invalid valid");
    }
    assert_eq!(column("result", &["put,a,", "put,b,a", "put,c,b"]), "valid");
    assert_eq!(column("result", &["put,a,", "put,b,a", "put,c,a", "get,c,"]), "refused: invalid valid");
}

/// Tries every order of some overlapping puts and deletes with their results.
#[test]
fn results_of_writes_agree_with_brute_force() {
    /// An operation's time interval and result: the version for a put, or whether the key existed for a delete.
    type Call = (u64, u64, Result<u64, bool>);
    fn has_order(calls: &[Call], version: Option<u64>) -> bool {
        calls.is_empty()
            || calls.iter().enumerate().any(|(at, (start, _, result))| {
                let is_legal =
                    result.map_or_else(|found| found == version.is_some(), |new| Some(new) > version);
                let others = [&calls[..at], &calls[at + 1..]].concat();
                is_legal && others.iter().all(|(_, end, _)| end >= start) && has_order(&others, result.ok())
            })
    }
    let mut valid = 0;
    for number in 0..150 {
        let random = &mut Random(number);
        let mut call = |at: u64| {
            let result = if random.one_in(3) { Err(random.one_in(2)) } else { Ok(1 + at + random.below(3)) };
            (2 * at, 2 * at + random.below(6), result)
        };
        let calls: Vec<Call> = (0..2 + number % 4).map(&mut call).collect();
        let row = |(start, end, result): &Call| match result {
            Ok(version) => format!("{start},{end},put,v{start},{version},\n"),
            Err(found) => format!("{start},{end},delete,,,{found}\n"),
        };
        let text = format!("start,end,op,value,rev,found\n{}", calls.iter().map(row).collect::<String>());
        let is_valid = has_order(&calls, None);
        assert_eq!(
            attempt(&text, "version=rev").unwrap(),
            if is_valid { "valid" } else { "invalid" },
            "{text}"
        );
        valid += usize::from(is_valid);
    }
    assert!((30..120).contains(&valid), "{valid}");
}

#[test]
fn an_ordinary_run_of_jepsen_needs_no_flag() {
    let failed_cas = |extra: &str| {
        let failed = format!("1 fail cas [2 3] :error :precondition {extra}");
        verdicts(&events(&[
            "0 invoke write 1",
            "0 ok write 1 :retried? false",
            "1 invoke cas [2 3]",
            &failed,
        ]))
    };
    assert_eq!([failed_cas(":current 1"), failed_cas(":current 4")], ["valid", "refused: invalid valid"]);
    let counter = |lines: [&str; 4]| verdicts(&events(&lines));
    assert_eq!(counter(["0 invoke read nil", "0 ok read nil", "1 invoke add 4", "1 ok add 4"]), "vacuous");
    assert_eq!(counter(["1 invoke add 4", "1 ok add 4", "0 invoke read nil", "0 ok read nil"]), "invalid");
    let log = "1\t:invoke\t:read\tnil\n1\t:fail\t:read\tnil\t[:no-quorum {\n  peer: 2\n}]\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\tnil\n";
    assert_eq!(verdicts(log), "valid");
    assert!(attempt(&log.replace("0\t:invoke", "0\t:invo"), "").unwrap_err().starts_with("h:5:"));
}

#[test]
fn an_operation_may_lack_its_return() {
    let calls = |id: [&str; 3]| {
        let events =
            ["'call','op':'write','value':5", "'call','op':'read'", "'return','op':'read','value':5"];
        let lines = events.iter().zip(id).map(|(event, id)| format!("{{{id}'client':1,'kind':{event}}}\n"));
        verdicts(&lines.collect::<String>().replace('\'', "\""))
    };
    assert_eq!([calls(["'id':0,", "'id':1,", "'id':1,"]), calls([""; 3])], ["valid", "refused: valid"]);
    assert_eq!(verdicts("op,value,start,end,error\nput,1,50,0,timeout\nget,1,90,94,\n"), "valid");
    let dates = "op,value,start,end\nput,1,2026-01-01T00:00:01Z,0001-01-01T00:00:00Z\nget,1,2026-01-01T00:00:02Z,2026-01-01T00:00:03Z\n";
    assert_eq!(verdicts(dates), "valid");
}

#[test]
fn each_remedy_reads_the_file() {
    let split = |seen: &str| {
        let last = format!("'op':'get','got':'{seen}'");
        verdicts(&objects(&["'op':'put','text':'a'", "'op':'cas','text':'b','want':'a'", &last]))
    };
    assert_eq!([split("b"), split("a")], ["refused: valid", "refused: invalid"]);
    let odd = "{'who':0,'what':'kv_put','arg':7,'t0':100,'t1':105}\n{'who':1,'what':'kv_get','arg':8,'t0':110,'t1':115}\n";
    assert_eq!(verdicts(&odd.replace('\'', "\"")), "refused: invalid");
    assert_eq!(verdicts(&table("op,result", &["INCR,1", "INCR,2", "GET,1"])), "invalid");
    assert_eq!(verdicts(&table("op,value,result", &["offer,3,true", "poll,,3"])), "valid");
    assert_eq!(verdicts(&table("op,value", &["put,3", "remove,", "get,3"])), "invalid");
    assert_eq!(verdicts(&table("op,value,result", &["enqueue,3,17", "dequeue,,3"])), "refused: valid");
}

#[test]
fn each_outcome_is_listed_with_its_count_and_interpretation() {
    let rows = [
        "get,a,,no such key a",
        "get,b,,no such key b",
        "put,a,1,dial 10.0.0.1: refused",
        "put,a,2,rejected",
    ];
    let text = table("op,key,value,error", &rows);
    let recorded = read("h", text.as_bytes(), None, Limits::default()).unwrap();
    let lines: Vec<_> =
        recorded.outcomes().iter().map(|it| format!("{} {} {}", it.count, it.reading, it.text)).collect();
    assert_eq!(
        lines,
        ["2 absent no such key *", "1 indeterminate dial *.*.*.*: refused", "1 failed rejected"]
    );
    // Many distinct errors are counted as one group, and a single flag still covers them all.
    let word =
        |number: usize| number.to_string().bytes().map(|digit| char::from(digit + 49)).collect::<String>();
    let rows: Vec<String> =
        (0..500).map(|number| format!("get,a,,the store has no such entry {}", word(number))).collect();
    let rows: Vec<&str> =
        ["put,a,1,", "get,a,1,"].into_iter().chain(rows.iter().map(String::as_str)).collect();
    assert_eq!(verdicts(&table("op,key,value,error", &rows)), "refused: invalid vacuous");
}

#[test]
fn late_events_may_change_how_the_first_ones_are_read() {
    let event = |process: &str, kind: &str, time: &str| {
        format!("{{:process {process} :type :{kind} :f :write :value [1 2] :time {time}}}\n")
    };
    let early: String = (0..3_000)
        .map(|at| event("\"ann\"", "invoke", &at.to_string()) + &event("\"ann\"", "ok", &at.to_string()))
        .collect();
    let text = early + "{:process 0 :type :invoke :f :write :value 3 :time 3000.5}\n";
    let recorded = read("h", text.as_bytes(), None, Limits::default()).unwrap();
    let first = recorded.operations().next().unwrap();
    assert_eq!((recorded.len(), first.key.as_deref(), first.process.0), (3_001, None, 1));
    assert_eq!(recorded.operations().nth(1).unwrap().invocation.time.unwrap().ns(), 1_000_000_000);
}

#[test]
fn an_offset_may_equal_its_value() {
    let sends =
        |second: &str| verdicts(&table("op,key,value,result", &["send,x,5,5", second, "poll,x,,[[5 5]]"]));
    assert_eq!([sends("send,x,8,6"), sends("send,x,8,5"), sends("send,x,8,")], ["valid", "invalid", "valid"]);
}

#[test]
fn several_registers_may_have_initial_values() {
    let swap = "txn [[:swap :x :y] [:r :x nil] [:r :y nil]]";
    let text = events(&[&format!("0 invoke {swap}"), "0 ok txn [[:swap :x :y] [:r :x 2] [:r :y 1]]"]);
    let with = |initial: &str| verdicts(&format!("; initial: {initial}\n{text}"));
    assert_eq!([r#"{"x":1,"y":2}"#, r#"{"x":2,"y":1}"#, "1"].map(with), ["valid", "invalid", "invalid"]);
}

#[test]
fn the_start_of_a_counter_does_not_decide_unless_it_is_given() {
    let from = |start: i64, rows: &[&str]| {
        let text = table("op,value,result", rows);
        let options = JudgeOptions { initial: Some(Value::Int(start).into()), ..JudgeOptions::default() };
        let given = judged("h", &text, &options, &Bounds::default()).unwrap().1.outcome.verdict;
        format!("{given}, or else {}", attempt(&text, "").unwrap_or_else(|message| message))
    };
    assert_snapshot!(from(100, &["add,6,106", "add,2,108"]), @"valid, or else h:2:1: the counter may have started at 100, and the verdict depends on it; with --initial=100 the history is valid; with --initial=0 the history is invalid");
    assert!(from(100, &["add,6,100", "add,2,106"]).contains("with --initial=100 the history is valid"));
    assert!(
        from(100, &["read,,100", "add,2,", "read,,102"]).starts_with("valid, or else h:2:1: the counter may")
    );
    assert_eq!(from(100, &["read,,100", "add,2,", "read,,100"]), "invalid, or else invalid");
    assert_eq!(from(6, &["add,6,12", "add,2,14"]), "valid, or else invalid");
}
