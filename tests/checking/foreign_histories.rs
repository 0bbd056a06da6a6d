//! Tests histories that other tools record, and that no verdict rests on a guess or on too little evidence.

use crate::common::command::{directory, done, stderr};

/// Writes events in EDN, each given as `process type f value`.
fn edn(events: &[&str]) -> String {
    let map = |line: &&str| {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        format!("{{:process {} :type :{} :f :{} :value {}}}\n", words[0], words[1], words[2], words[3])
    };
    events.iter().map(map).collect()
}

/// Writes operations one after another in EDN, each given as its function, its argument and its result.
fn serial(operations: &[(&str, &str, &str)]) -> String {
    let events = |(f, input, output): &(&str, &str, &str)| {
        edn(&[&format!("0 invoke {f} {input}"), &format!("0 ok {f} {output}")])
    };
    operations.iter().map(events).collect()
}

#[track_caller]
fn expect(files: &[(&str, &str)], arguments: &str, code: i32, words: &str) {
    let directory = directory();
    for (name, text) in files {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let output = done(directory.path(), &format!("check {arguments}"));
    let text = stderr(&output);
    assert!(output.status.code() == Some(code) && text.contains(words), "{:?}: {text}", output.status);
}

#[test]
fn an_index_that_repeats_may_be_the_key() {
    let table = |indexes: [u8; 4]| {
        let rows = ["write,7,0,5", "write,8,6,9", "read,7,10,15", "read,8,30,35"].iter().zip(indexes);
        rows.fold("op,value,start,end,index\n".to_owned(), |text, (row, index)| {
            format!("{text}{row},{index}\n")
        })
    };
    expect(&[("h.csv", &table([0, 1, 0, 1]))], "h.csv", 2, "with --map key=index the history is valid");
    expect(&[("h.csv", &table([3, 0, 2, 1]))], "h.csv", 1, "not linearizable");
}

#[test]
fn a_history_that_could_not_show_a_lost_write_is_vacuous() {
    let unread = serial(&[
        ("read", "[1 nil]", "[1 nil]"),
        ("write", "[1 5]", "[1 5]"),
        ("read", "[2 nil]", "[2 nil]"),
    ]);
    expect(&[("h.edn", &unread)], "h.edn", 4, "no key is read after a write to it");
    let read = unread + &serial(&[("read", "[1 nil]", "[1 5]")]);
    expect(&[("h.edn", &read)], "h.edn", 0, "valid");
    let starved = read + &edn(&["1 invoke read [1 nil]", "1 fail read [1 nil]"]).repeat(60);
    expect(&[("h.edn", &starved)], "h.edn", 4, "only 4 of 64 operations succeeded");
}

#[test]
fn jepsens_completions_keys_and_levels_are_understood() {
    for (read, code) in [("3", 0), ("1", 1)] {
        let history = serial(&[("write", "1", "1"), ("write", "nil", "3"), ("read", "nil", read)]);
        expect(&[("h.edn", &history)], "h.edn", code, "register");
        let keyed = [("write", "[[:a 1] 3]"), ("write", "[[:a 2] 1]")].map(|(f, value)| (f, value, value));
        let history = serial(&keyed) + &serial(&[("read", "[[:a 1] nil]", &format!("[[:a 1] {read}]"))]);
        expect(&[("h.edn", &history)], "h.edn", code, "2 keys");
    }
    let history = serial(&[("append", "1", "1"), ("read", "nil", "[1]")]);
    for level in ["PRAM", "1SR", "session-serializable"] {
        expect(&[("h.edn", &history)], &format!("h.edn --level {level}"), 0, "valid");
    }
}

#[test]
fn a_result_that_was_not_recorded_is_never_empty() {
    let sent = [("send", "[[:send 1 7]]", "[[:send 1 [0 7]]]"), ("assign", "[1]", "[1]")];
    let [bare, whole] = ["[[:poll]]", "[[:poll {1 [[0 7]]}]]"]
        .map(|result| serial(&sent) + &serial(&[("poll", "[[:poll]]", result)]));
    expect(&[("kafka/1/history.edn", &bare)], "kafka/1", 3, "are not recorded");
    expect(&[("kafka/1/history.edn", &bare), ("kafka/1/history.txt", &whole)], "kafka/1", 0, "history.txt");
    let transactions =
        serial(&[("txn", "[[:w 1 1] [:w 2 1]]", "[[:w 1 1] [:w 2 1]]"), ("txn", "[[:r 1]]", "[[:r 1]]")]);
    expect(&[("h.edn", &transactions)], "h.edn", 2, "has no recorded result");
}

#[test]
fn each_key_may_have_its_own_model() {
    for (counted, code) in [("[:n 2]", 0), ("[:n 1]", 1)] {
        let updates =
            [("increment", "[:n 2]"), ("append", "[:l 5]"), ("write", "[:r 8]"), ("enqueue", "[:q 1]")];
        let reads = [
            ("read", "[:l nil]", "[:l [5]]"),
            ("dequeue", "[:q nil]", "[:q 1]"),
            ("read", "[:n nil]", counted),
        ];
        let history = serial(&updates.map(|(f, value)| (f, value, value))) + &serial(&reads);
        expect(
            &[("h.edn", &history)],
            "h.edn --verify --report r.html",
            code,
            "4 keys, format edn, model per-key",
        );
    }
}

#[test]
fn results_of_appends_releases_and_echoes_are_checked() {
    for (list, token, echo, code) in [("[1 2]", 9, "a", 0), ("[2]", 2, "b", 1)] {
        let appends = serial(&[("append", "1", "[1]"), ("append", "2", list)]);
        let (second, reply) =
            (format!("{{:owner 2 :token {token}}}"), format!("{{:type \"echo_ok\" :echo \"{echo}\"}}"));
        let locks = serial(&[
            ("acquire", "nil", "{:owner 1 :token 5}"),
            ("release", "nil", "{:owner 1}"),
            ("acquire", "nil", &second),
        ]);
        for history in [appends, locks, serial(&[("echo", "\"a\"", &reply)])] {
            expect(&[("h.edn", &history)], "h.edn --verify", code, "valid");
        }
    }
    let strings = serial(&[("broadcast", "3", "3"), ("read", "nil", "[\"3\"]")]);
    expect(&[("broadcast/1/history.edn", &strings)], "broadcast/1", 1, "invalid");
}

#[test]
fn a_cut_event_is_left_out_and_an_unknown_client_field_is_proposed() {
    let history = serial(&[("write", "1", "1"), ("read", "nil", "1")]);
    expect(&[("h.edn", &format!("{history}{{:process 0 :ty"))], "h.edn", 0, "line 5, which is cut off");
    expect(&[("h.edn", &format!("{{:process 0 :ty\n{history}"))], "h.edn", 2, "error");
    let overlapping = edn(&["1 invoke write 1", "2 invoke read nil", "1 ok write 1", "2 ok read 1"])
        .replace(":process", ":p");
    expect(&[("h.edn", &overlapping)], "h.edn", 2, "--map process=p");
}

#[test]
fn a_shape_that_only_resembles_a_known_one_gives_no_wrong_verdict() {
    let complete = serial(&[("write", "1", "1")])
        + &edn(&["0 invoke read nil"])
        + "{:process 0 :type :ok :f :read :value 9}]";
    let swaps = serial(&[
        ("write", "1", "nil"),
        ("write", "2", "1"),
        ("write", "3", "2"),
        ("write", "nil", "3"),
        ("read", "nil", "nil"),
    ]);
    let offsets = serial(&[("append", "7", "[0 7]"), ("append", "8", "[1 8]"), ("read", "nil", "[7 8]")]);
    let queues = serial(&[
        ("enqueue", "[[:a] 1]", "[[:a] 1]"),
        ("enqueue", "[[:b] 2]", "[[:b] 2]"),
        ("dequeue", "[[:b] nil]", "[[:b] 2]"),
    ]);
    let unread = serial(&[
        ("txn", "[[:r 1 nil] [:r 2 nil]]", "[[:r 1 nil] [:r 2 nil]]"),
        ("txn", "[[:append 1 1]]", "[[:append 1 1]]"),
    ]);
    let from_zero = serial(&[
        ("increment", "[:n 1]", "[:n 1]"),
        ("read", "[:r nil]", "[:r 0]"),
        ("write", "[:r 1]", "[:r 1]"),
    ]);
    for (history, code, words) in [
        (complete, 2, "error"),
        (swaps, 0, "valid"),
        (offsets, 2, "no built-in model checks"),
        (queues, 0, "2 keys"),
        (unread, 4, "no key is read after"),
        (from_zero, 2, "--initial=0"),
    ] {
        expect(&[("h.edn", &history)], "h.edn", code, words);
    }
}
