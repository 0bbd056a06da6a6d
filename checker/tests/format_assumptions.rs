//! A file is rejected only if it suggests another interpretation. Otherwise the verdict states what it assumes.

use insta::assert_snapshot;
use squall_checker::Bounds;
use squall_checker::judge::JudgeOptions;

use crate::common::Random;
use crate::common::judged::judged;
use crate::format_fields::summary;
use crate::format_interpretations::{attempt, table, verdicts};

#[test]
fn an_unsuccessful_read_says_nothing_about_its_key() {
    let errors = [
        "500 Internal Server Error",
        "no route to host",
        "CLUSTERDOWN",
        "database is locked",
        "error",
        "E17",
    ];
    let endings = errors.map(|error| ("error", "", error));
    for (field, well, badly) in
        endings.into_iter().chain([("ok", "true", "false"), ("status", "ok", "failed")])
    {
        let rows = [format!("put,1,{well}"), format!("get,1,{well}"), format!("get,,{badly}")];
        let text = table(&format!("op,value,{field}"), &rows.each_ref().map(String::as_str));
        let summary = summary(&text, "");
        assert!(summary.starts_with("valid; unsuccessful reads say nothing about the key"), "{summary}");
        let map = summary.split_once("--map ").unwrap().1.trim_matches('\'');
        assert_eq!(attempt(&text, map).unwrap(), "invalid", "{map}");
    }
    assert_eq!(verdicts(&table("op,value,status", &["put,1,200", "get,1,200", "get,,500"])), "valid");
}

#[test]
fn an_unsuccessful_cas_is_not_a_mismatch() {
    for ending in [",disk full", "failed,"] {
        let text = table("op,value,status,error", &["put,1,ok,", &format!("cas,1:2,{ending}"), "get,1,ok,"]);
        assert!(summary(&text, "").starts_with("valid; unsuccessful"), "{ending}");
    }
}

#[test]
fn an_unsuccessful_write_excuses_no_stale_read_without_evidence_of_timeouts() {
    let stale = ["put,1,true", "put,1,false", "put,2,true", "get,1,true"];
    assert_snapshot!(summary(&table("op,value,success", &stale), ""), @"invalid; unsuccessful writes had no effect; to override, add a flag such as --map 'indeterminate=put success=false'");
    let observed = [&stale[..], &["put,3,false", "get,3,true"]].concat();
    assert_eq!(verdicts(&table("op,value,success", &observed)), "refused: valid invalid");
    let latest = ["put,1,true", "put,2,true", "put,1,false", "get,1,true"];
    assert_eq!(verdicts(&table("op,value,success", &latest)), "refused: valid invalid");
    let with = |error: &str| {
        let failed = format!("put,1,failed,{error}");
        verdicts(&table("op,value,status,error", &["put,1,ok,", &failed, "put,2,ok,", "get,1,ok,"]))
    };
    assert_eq!(["", "timeout"].map(with), ["invalid", "refused: valid invalid"]);
}

#[test]
fn timeouts_are_told_from_stale_reads_even_if_values_repeat() {
    for (seed, has_timeouts) in (0..40).map(|seed| (seed, seed % 2 == 0)) {
        let (mut random, mut value, mut rows) = (Random(seed), 0, vec!["put,0,true".to_owned()]);
        for _ in 0..60 {
            let (new, is_ok) = (random.below(5), !random.one_in(5));
            if is_ok || (has_timeouts && random.one_in(2)) {
                value = new;
            }
            rows.extend([format!("put,{new},{is_ok}"), format!("get,{value},true")]);
        }
        if !has_timeouts {
            rows.extend(["put,9,true".to_owned(), format!("get,{value},true")]);
        }
        let text = table("op,value,success", &rows.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!(attempt(&text, "").as_deref() == Ok("invalid"), !has_timeouts, "seed {seed}");
    }
}

#[test]
fn the_keys_of_maelstrom_are_initially_absent() {
    let with = |error: &str| {
        verdicts(&format!(
            "{{:process 0 :type :invoke :f :read :value [0 nil]}}\n{{:process 0 :type :ok :f :read :value [0 0]}}\n\
             {{:process 0 :type :invoke :f :cas :value [0 [4 1]]}}\n\
             {{:process 0 :type :fail :f :cas :value [0 [4 1]] :error {error}}}\n"
        ))
    };
    assert_eq!([r#"[:precondition-failed "no"]"#, ":precondition"].map(with), ["invalid", "refused:"]);
}

#[test]
fn a_failed_cas_is_not_named_as_a_writer() {
    let explanation = |rows: &[&str]| {
        let text = table("op,value,error", rows);
        let (_, judged) = judged("h", &text, &JudgeOptions::default(), &Bounds::default()).unwrap();
        judged.outcome.violations[0].message.clone()
    };
    let later = explanation(&["get,3,", "put,1,", "cas,1:1,", "cas,2:3,mismatch", "put,3,"]);
    assert!(later.contains("began only after") && !later.contains("cas"), "{later}");
    let never = explanation(&["get,3,", "put,1,", "cas,1:1,", "cas,2:3,mismatch"]);
    assert!(never.contains("which no operation wrote"), "{never}");
}
