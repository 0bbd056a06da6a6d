//! Tests `squall check --verify` and `squall verify`, which check each verdict's proof with an independent verifier.

use std::path::Path;

use crate::common::command::{directory, done, stderr};

const VALID: &str = "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t1\n";
const INVALID: &str = "0\t0\t10\tw\tx\t1\n1\t20\t30\tr\tx\t2\n";
/// Two concurrent writes to one register, followed by sequential reads that return both values.
const TWO_READS: &str = "0\t0\t10\tp\tx\ta\n1\t0\t10\tp\tx\tb\n2\t40\t50\tg\tx\tb\n2\t60\t70\tg\tx\ta\n";

fn put(directory: &Path, name: &str, text: &str) {
    std::fs::write(directory.join(name), text).expect("written");
}

/// Returns the exit code and stderr of a command.
fn result(directory: &Path, arguments: &str) -> String {
    let output = done(directory, arguments);
    format!("{}exit {}", stderr(&output), output.status.code().expect("a code"))
}

#[test]
fn a_violation_without_a_cycle_of_transactions_has_a_proof() {
    let directory = directory();
    put(directory.path(), "h.tsv", TWO_READS);
    let text = result(directory.path(), "check h.tsv --model rw-register --verify");
    assert!(text.contains("  verified:  1 proof about 4 operations\nexit 1"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_certificate_is_verified_or_refused() {
    let directory = directory();
    let directory = directory.path();
    for (history, flags, verdict) in
        [(VALID, "", "valid"), (INVALID, "", "invalid"), (TWO_READS, "--model rw-register", "invalid")]
    {
        put(directory, "h.tsv", history);
        done(directory, &format!("check h.tsv --certificate c.json {flags}"));
        let text = result(directory, "verify h.tsv c.json");
        assert!(
            text.starts_with(&format!("proven: h.tsv is {verdict} ")) && text.ends_with("exit 0"),
            "{text}"
        );
    }
    put(directory, "h.tsv", VALID);
    done(directory, "check h.tsv --certificate c.json");
    let honest = std::fs::read_to_string(directory.join("c.json")).expect("written");
    let changes = [
        ("[0,1]", "[1,0]", "#1 is not allowed in the state nil", 1),
        ("[0,1]", "[0]", "linearization is missing #1, although it completed", 1),
        (
            r#""verdict":"valid""#,
            r#""verdict":"invalid""#,
            "does not follow from the certificate's per-key verdicts",
            1,
        ),
        (
            r#""verdict":"valid""#,
            r#""verdict":"unknown""#,
            "there is no certificate: the verdict is unknown",
            3,
        ),
        ("register", "regster", "unknown model `regster`", 2),
        (&*honest, "{}", "c.json is not a certificate; pass the file", 2),
    ];
    for (from, to, reason, code) in changes {
        put(directory, "c.json", &honest.replace(from, to));
        let text = result(directory, "verify h.tsv c.json");
        assert!(text.contains(reason) && text.ends_with(&format!("exit {code}")), "{text}");
    }
}

/// Writes `history` and a violation proof that uses no reductions, so that the proof includes every operation.
fn put_with_unreduced_proof(directory: &Path, history: &str) {
    put(directory, "h.tsv", history);
    done(directory, "check h.tsv --certificate c.json");
    let honest = std::fs::read_to_string(directory.join("c.json")).expect("written");
    let (before, _) = honest.split_once(r#"{"reductions":["#).expect("a proof");
    put(directory, "c.json", &format!("{before}{{\"reductions\":[]}}}}]}}"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_proof_that_is_too_large_names_the_bound() {
    let directory = directory();
    let writes = (0..30).map(|process| format!("{process}\t0\t10\tw\tx\t{process}\n"));
    put_with_unreduced_proof(directory.path(), &(writes.collect::<String>() + "30\t20\t30\tr\tx\t31\n"));
    let text = result(directory.path(), "verify h.tsv c.json");
    assert!(
        text.contains("31 operations takes more than 1000000 steps") && text.ends_with("exit 3"),
        "{text}"
    );
    let text = result(directory.path(), "verify h.tsv c.json --timeout 0s");
    assert!(text.contains("a time or memory limit was reached") && text.ends_with("exit 3"), "{text}");
}

#[test]
fn a_proof_with_long_strings_reports_the_memory_limit() {
    let directory = directory();
    let append = |process: u32| format!("{process}\t0\t10\ta\tx\t{}\n", format!("{process},").repeat(10_000));
    put_with_unreduced_proof(
        directory.path(),
        &((0..12).map(append).collect::<String>() + "30\t20\t30\tg\tx\t31\n"),
    );
    let text = result(directory.path(), "verify h.tsv c.json");
    assert!(
        text.contains("13 operations take more than 268435456 bytes") && text.ends_with("exit 3"),
        "{text}"
    );
}

#[test]
fn transactions_that_only_read_registers_are_judged() {
    let directory = directory();
    let event = |kind: &str, value: &str| {
        format!(
            "{{\"process\":0,\"type\":\"{kind}\",\"f\":\"txn\",\"value\":[[\"r\",\"x\",{value}],[\"r\",\"y\",{value}]]}}\n"
        )
    };
    put(directory.path(), "h.jsonl", &(event("invoke", "null") + &event("ok", "1")));
    let text = result(directory.path(), "check h.jsonl");
    assert!(text.contains("model rw-register, guessed") && text.ends_with("exit 1"), "{text}");
}

#[test]
fn write_skew_is_proven_at_snapshot_isolation_and_unknown_at_a_bracketed_level() {
    let directory = directory();
    let event = |process: u8, kind: &str| {
        let (read, written) = if process == 0 { ("x", "y") } else { ("y", "x") };
        format!(
            "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":[[\"r\",\"{read}\",null],[\"w\",\"{written}\",1]]}}\n"
        )
    };
    let history = [event(0, "invoke"), event(1, "invoke"), event(0, "ok"), event(1, "ok")].concat();
    put(directory.path(), "h.jsonl", &history);
    let text = result(directory.path(), "check h.jsonl --level update-serializable");
    assert!(text.ends_with("check read-committed or serializable\nexit 3"), "{text}");
    for level in ["snapshot-isolation", "strong-session-snapshot-isolation"] {
        let text =
            result(directory.path(), &format!("check h.jsonl --level {level} --certificate {level}.json"));
        assert!(text.ends_with("exit 0"), "{text}");
        let text = result(directory.path(), &format!("verify h.jsonl {level}.json"));
        assert!(text.ends_with("exit 0"), "{text}");
    }
}
