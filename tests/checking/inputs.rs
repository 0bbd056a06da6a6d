//! Tests what `squall check` reports besides the verdict: initial values, columns, third-party logs and proofs.

use std::path::Path;

use crate::common::command::{directory, done, stderr};

fn put(directory: &Path, name: &str, bytes: impl AsRef<[u8]>) {
    let path = directory.join(name);
    std::fs::create_dir_all(path.parent().expect("a directory")).expect("made");
    std::fs::write(path, bytes).expect("written");
}

/// Returns stderr and the exit code of a command.
fn result(directory: &Path, arguments: &str) -> String {
    let output = done(directory, arguments);
    format!("{}exit {}", stderr(&output), output.status.code().expect("a code"))
}

/// A history in which register `x` is initially 0.
const FROM_ZERO: &str = "0\t0\t100\tw\tx\t100\n1\t25\t75\tr\tx\t100\n2\t30\t60\tr\tx\t0\n";

#[test]
fn an_initial_value_that_decides_the_verdict_is_asked_for() {
    let directory = directory();
    let directory = directory.path();
    put(directory, "h.tsv", FROM_ZERO);
    put(directory, "seven.tsv", FROM_ZERO.replace("\t0\n", "\t7\n"));
    put(directory, "first.json", r#"{"x":7}"#);
    insta::assert_snapshot!(result(directory, "check h.tsv"));
    insta::assert_snapshot!(result(directory, "check h.tsv --initial nil"));
    insta::assert_snapshot!(result(directory, "check seven.tsv"));
    assert!(result(directory, "check seven.tsv --initial 7").ends_with("exit 0"));
    assert!(result(directory, "check seven.tsv --initial @first.json").ends_with("exit 0"));
    done(directory, "check h.tsv --initial 0 --certificate c.json");
    assert!(result(directory, "verify h.tsv c.json").ends_with("exit 0"));
}

#[test]
fn the_columns_of_a_table_can_be_named() {
    let directory = directory();
    let directory = directory.path();
    put(directory, "h.csv", "who,what,from,until,arg\na,write,0,5,1\nb,read,6,9,1\n");
    insta::assert_snapshot!(result(directory, "check h.csv"));
    let map = "--map f=what,start=from,end=until";
    insta::assert_snapshot!(result(directory, &format!("check h.csv {map} --certificate c.json")));
    assert!(result(directory, "verify h.csv c.json").ends_with("exit 0"));
}

#[test]
fn a_column_of_return_codes_is_not_ignored() {
    let directory = directory();
    let rows = "client,op,value,start,end,rc\n1,write,1,0,10,0\n1,write,2,20,30,-110\n2,read,1,40,50,0\n";
    put(directory.path(), "h.csv", rows);
    let text = result(directory.path(), "check h.csv");
    assert!(text.contains("--map status=rc") && text.ends_with("exit 2"), "{text}");
}

#[test]
fn a_table_in_utf16_is_read_and_its_unused_fields_are_named() {
    let directory = directory();
    let directory = directory.path();
    let text =
        "\u{feff}op\tkey\tvalue\tstart\tend\tregion\rwrite\tx\t1\t0\t5\tnorth\rread\tx\t1\t6\t9\tsouth\r";
    put(directory, "h.txt", text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>());
    assert!(result(directory, "check h.txt").ends_with("  unused fields: region\nexit 0"));
    let json: serde_json::Value =
        serde_json::from_slice(&done(directory, "check h.txt --json").stdout).expect("JSON");
    assert_eq!(json["unused_fields"], serde_json::json!(["region"]));
    done(directory, "check h.txt --map ignore=region --certificate c.json");
    assert!(result(directory, "verify h.txt c.json").ends_with("exit 0"));
}

#[test]
fn the_logs_of_cobra_are_one_history() {
    let directory = directory();
    let directory = directory.path();
    let record = |letter: u8, numbers: &[u64]| -> Vec<u8> {
        [letter].into_iter().chain(numbers.iter().flat_map(|number| number.to_be_bytes())).collect()
    };
    let writes = [record(b'S', &[1]), record(b'W', &[11, 4, 9]), record(b'C', &[1])].concat();
    let reads = [record(b'S', &[2]), record(b'R', &[1, 11, 4, 9]), record(b'C', &[2])].concat();
    put(directory, "cobra/T1.log", writes);
    put(directory, "cobra/T2.log", reads);
    insta::assert_snapshot!(result(directory, "check cobra"));
}

#[test]
fn an_unknown_verdict_has_no_proof() {
    let directory = directory();
    let directory = directory.path();
    put(
        directory,
        "h.edn",
        "{:process 0 :type :ok :f :send :value [x 1]}\n".repeat(2)
            + "{:process 1 :type :ok :f :poll :value {x [[0 1]]}}\n",
    );
    insta::assert_snapshot!(result(directory, "check h.edn --verify"));
}
