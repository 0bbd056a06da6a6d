//! Tests `--model-command` with the adapters in `examples/models`, failing model programs and server runs. Also covers
//! report directories from etcd's robustness tests.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::common::command::{directory, squall, stderr};
use crate::common::needs::{can_simulate_programs, has_program};

const MODELS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/models");

/// Two puts with the same version. `SECOND` is a placeholder for the second put's result.
const PUTS: &str = r#"[
{"ClientId":0,"Input":{"Op":1,"Key":"k","Value":"on","Version":0},"Call":0,"Output":{"Err":"OK"},"Return":4},
{"ClientId":1,"Input":{"Op":1,"Key":"k","Value":"off","Version":0},"Call":5,"Output":{"Err":"SECOND"},"Return":9}
]"#;

/// Runs `squall` with the model program `model`, and returns its exit code and messages.
fn judged(directory: &Path, arguments: &str, model: &str) -> (i32, String) {
    let mut command = squall(directory, arguments);
    command.env("PYTHONDONTWRITEBYTECODE", "1").args(["--model-command", model]);
    let output = command.output().expect("it runs");
    (output.status.code().expect("an exit code"), stderr(&output))
}

/// Checks a history with a model program.
fn check(history: &str, flags: &str, model: &str) -> (i32, String) {
    let directory = directory();
    fs::write(directory.path().join("history"), history).expect("a file");
    judged(directory.path(), &format!("check history {flags}"), model)
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_model_in_python_judges_and_explains() {
    if !has_program("python3") {
        return;
    }
    let model = format!("python3 '{MODELS}/versioned_register.py'");
    let (code, text) = check(&PUTS.replace("SECOND", "ErrVersion"), "--verify", &model);
    assert!(code == 0 && text.contains("model program"), "{text}");
    let (code, text) =
        check(&PUTS.replace("SECOND", "OK"), "--verify --explain --report report.html", &model);
    assert!(code == 1 && text.contains("this put must return ErrVersion (lines 2, 3)"), "{text}");
    let stale = "0\t0\t10\tw\tx\t1\n0\t11\t15\tw\tx\t2\n1\t20\t30\tr\tx\t1\n";
    let model = format!("python3 '{MODELS}/cas_register.py'");
    assert_eq!(
        (check(stale, "", &model).0, check(&stale.replace("w\tx\t2", "w\ty\t2"), "", &model).0),
        (1, 0)
    );
}

#[test]
fn a_model_program_gets_the_fields_of_a_rust_enum() {
    if !has_program("python3") {
        return;
    }
    let model = format!("python3 '{MODELS}/lease.py'");
    let claim = |owner: &str, start: u32| {
        let op = serde_json::json!({"Claim": {"key": "gate", "owner": owner, "ttl": 30}});
        serde_json::json!({"op": op, "result": {"Ok": true}, "start": start, "end": start + 4})
    };
    for (start, expected) in [(20, 1), (40, 0)] {
        let (code, text) = check(&format!("{}\n{}\n", claim("north", 0), claim("south", start)), "", &model);
        assert_eq!(code, expected, "{text}");
    }
}

#[test]
fn a_lease_expires_by_the_recorded_times() {
    if !has_program("python3") {
        return;
    }
    let model = format!("python3 '{MODELS}/lease.py'");
    let claims = "op,key,owner,ttl,result,start,end\nclaim,gate,north,30,true,0,4\nclaim,gate,south,30,true,";
    assert_eq!(check(&format!("{claims}28,31"), "--verify", &model).0, 0);
    let (code, text) = check(&format!("{claims}20,24"), "--verify", &model);
    assert!(code == 1 && text.contains("north holds the lease until 30"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_program_that_fails_gets_an_error_or_an_unknown_verdict() {
    if !has_program("sh") {
        return;
    }
    for (flags, model, expected_code, expected) in [
        ("", "no-such-model", 2, "cannot start the model program no-such-model"),
        ("", "'unclosed", 2, "expected a command such as"),
        ("", "sh -c 'echo oops >&2; exit 7'", 2, "exited without responding (exit status: 7)"),
        ("", "sh -c 'read line; echo hello'", 2, "answered `hello`"),
        ("--timeout 300ms", "sleep 1000", 3, "unknown"),
        ("--timeout 300ms", "sh -c 'while printf .; do sleep 0.01; done'", 3, "unknown"),
        ("--level sequential", "sh", 2, "cannot be used with"),
    ] {
        let (code, text) = check(PUTS, flags, model);
        assert!(code == expected_code && text.contains(expected), "{model}: {code}, {text}");
    }
}

#[test]
#[ignore = "slow: .ci/long models"]
fn a_program_that_hangs_gets_an_error() {
    let (code, text) = check(PUTS, "", r#"sh -c 'read line; echo {\"states\":[0]}; exec sleep 1000'"#);
    assert!(
        code == 2 && text.contains("did not respond within 10s") && text.contains(r#"was {"key":"#),
        "{text}"
    );
}

#[test]
#[ignore = "slow: .ci/long models"]
fn a_model_of_porcupine_judges_through_the_adapter() {
    let directory = directory();
    let program = directory.path().join("kv-model");
    // Nothing is downloaded: the adapter needs only Porcupine's types. `SQUALL_PORCUPINE` names a checkout to use instead.
    let porcupine =
        std::env::var("SQUALL_PORCUPINE").unwrap_or(format!("{MODELS}/../../tests/porcupine_types"));
    let module = fs::read_to_string(format!("{MODELS}/go/go.mod")).expect("the module")
        + &format!("replace github.com/anishathalye/porcupine => {porcupine}\n");
    let file = directory.path().join("go.mod");
    fs::write(&file, module).expect("a file");
    let mut build = Command::new("go");
    build.env("GOPROXY", "off");
    build.current_dir(format!("{MODELS}/go")).args(["build", "-mod=mod", "-modfile"]).arg(file);
    assert!(build.arg("-o").arg(&program).arg("./kv").status().expect("Go is installed").success());
    let history = r#"{"Input":{"Op":"store","Key":"a","Value":"1"},"Call":0,"Output":null,"Return":1}
        {"Input":{"Op":"load","Key":"b"},"Call":2,"Output":{},"Return":3}
        {"Input":{"Op":"load-and-delete","Key":"a"},"Call":4,"Output":{"Value":"1","Found":true},"Return":5}
        {"Input":{"Op":"load","Key":"a"},"Call":6,"Output":LAST,"Return":7}"#;
    let check = |last: &str| check(&history.replace("LAST", last), "--verify", &program.to_string_lossy());
    assert_eq!((check("{}").0, check(r#"{"Value":"1","Found":true}"#).0), (0, 1));
    assert!(check(r#"{"Error":"timeout"}"#).1.contains("unknown field"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_model_program_judges_runs_of_servers() {
    if !has_program("python3") || !can_simulate_programs() {
        return;
    }
    let (directory, examples) = (directory(), crate::common::command::examples());
    let cluster = fs::read_to_string(format!("{MODELS}/../servers/register.toml")).expect("the example");
    let cluster = cluster.replace("../../target/debug/examples", &examples.to_string_lossy());
    fs::write(directory.path().join("cluster.toml"), cluster).expect("a file");
    // In this model, a write has no effect.
    let model = fs::read_to_string(format!("{MODELS}/cas_register.py")).expect("the example");
    fs::write(directory.path().join("forgetful.py"), model.replace("yield value", "yield state"))
        .expect("a file");
    fs::copy(format!("{MODELS}/squall_model.py"), directory.path().join("squall_model.py"))
        .expect("the adapter");
    let run = |model: &str| {
        judged(
            directory.path(),
            "run --programs cluster.toml --nemesis none --duration 2s --shrink 0s",
            model,
        )
    };
    let (code, text) = run(&format!("python3 '{MODELS}/cas_register.py'"));
    assert_eq!(code, 0, "{text}");
    let (code, text) = run("python3 forgetful.py");
    assert!(code == 1 && text.contains("--model-command 'python3 forgetful.py'"), "{text}");
    let (code, text) = run("python3 -c pass");
    assert!(code == 2 && text.contains("exited without responding"), "{text}");
}

#[test]
fn the_files_of_a_report_of_etcd_are_one_history() {
    let directory = directory();
    let put = r#"{"Input":{"Type":"txn","LeaseGrant":null,"Txn":{"OperationsOnSuccess":[{"Type":"put-operation",
        "Put":{"Key":"k","Value":{"Value":"a"}}}]}},"Call":1,"Output":{"Txn":{"Results":[{}]},"Revision":2},"Return":2}"#;
    let get = r#"{"Input":{"Type":"range","LeaseGrant":null,"Txn":null,"Range":{"Start":"k"}},"Call":3,
        "Output":{"Range":{"KVs":[{"Key":"k","Value":{"Value":"a"},"ModRevision":2}],"Count":1},"Revision":2},"Return":4}"#;
    for (client, operation) in [("client-1", put), ("client-2", get)] {
        let client = directory.path().join("results/test").join(client);
        fs::create_dir_all(&client).expect("a directory");
        fs::write(client.join("operations.json"), operation).expect("a file");
        fs::write(client.join("watch.json"), "{}").expect("a file");
    }
    let check = |path: &str| squall(directory.path(), &format!("check {path}")).output().expect("it runs");
    let whole = check("results");
    assert!(whole.status.success() && stderr(&whole).contains("2 operations"), "{}", stderr(&whole));
    assert!(
        stderr(&check("results/test/client-2/operations.json")).contains("pass the whole report directory")
    );
}
