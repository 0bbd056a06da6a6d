//! A soak looks behind a bug that is listed in `--known` or assumed to be fixed.

use std::fs;

use serde_json::Value;
use squall_soak::soak::KnownCauses;

use crate::common::command::done;
use crate::common::replicas::Replicas;

const SHORT: &str = "--duration 2s --clients 2 --shrink 0s --jobs 1";

fn soak_knowing(server: &Replicas, known: &str, options: &str) -> (i32, String) {
    fs::write(server.0.path().join("known"), known).expect("a file");
    server.squall(&format!("soak {SHORT} --known known {options}"))
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_known_message_does_not_hide_another_exit() {
    let Some(server) = Replicas::aging("exits", "") else { return };
    let known = r#"servers exit message "Fatal: table #0" # reported"#;
    let (code, text) = soak_knowing(&server, known, "--nemesis none --seeds 0..8");
    assert!(code == 1 && !text.contains("warning"), "{text}");
    let summary: Value = serde_json::from_str(&server.file("summary.json")).expect("JSON");
    let groups = summary["groups"].as_array().unwrap();
    assert_eq!(groups.len(), 2, "{text}");
    for group in groups {
        assert_eq!(group["is_known"] == true, group["example"]["message"].as_str().unwrap().contains("#0"));
    }

    let both = format!("{known}\r\nknown cause  servers exit message \"table #1\": 3 seeds");
    let (code, text) = soak_knowing(&server, &both, "--nemesis none --seeds 0..8 --fail-fast");
    assert!(code == 0 && text.contains("invalid: 8 seeds"), "{text}");
    let merge = done(server.0.path(), "merge results/latest --into merged --known known");
    assert_eq!(merge.status.code(), Some(0));

    assert_eq!(soak_knowing(&server, known, "--nemesis none --seeds 0..500 --fail-fast").0, 1);
    assert!(server.file("seeds.jsonl").lines().count() < 100);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_missing_fsync_can_be_known_by_its_file_or_assumed_fixed() {
    let Some(server) = Replicas::aging("unsynced-log.1", "") else { return };
    // The first fault outlasts the counterfactual runs, whose plan must still be readable.
    fs::write(
        server.0.path().join("faults"),
        "at 0ms: slow-sync n1 by 1ms for 2s\nat 200ms: crash n1 losing unsynced for 10ms",
    )
    .unwrap();
    let options = "--plan faults --seed 0";
    for (file, expected) in [("log.*", 0), ("table", 1)] {
        let known = format!("servers missed-write file {file:?}");
        assert_eq!(soak_knowing(&server, &known, options).0, expected);
        let (code, text) = soak_knowing(&server, &known, &format!("{options} --shrink 300runs"));
        assert_eq!(code, expected, "{text}");
        assert!(code == 0 || text.contains("--assume-synced='log.*'"), "{text}");
        let (code, text) = server.squall(&format!("soak {SHORT} {options} --assume-synced {file}"));
        assert!(code == expected && text.contains(&format!("always synced: {file}")), "{text}");
    }
    let (code, text) = server.squall("replay results/latest/failures/servers-0x0");
    assert!(
        code == 1 && text.contains("same run as stored") && text.contains("always synced: table"),
        "{text}"
    );
}

#[test]
fn a_malformed_condition_is_refused_with_its_line() {
    for line in [r#"a b message "open"#, r#"a b file """#, r#"a b message "x" file "y""#, r#"a message "x""#]
    {
        let error = format!("# a \"comment\n{line}").parse::<KnownCauses>().expect_err(line);
        assert!(error.starts_with("line 2 "), "{error}");
    }
}
