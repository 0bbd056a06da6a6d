//! Compares `CERTIFICATES.md` with the code: its example, its fields and its reductions.

use serde_json::Value;
use squall_checker::certificate::Reduction;
use squall_checker::judge::{CertifiedVerdict, JudgeOptions, judge};
use squall_checker::transactions::IsolationLevel;
use squall_checker::{Bounds, OpId};

const PAGE: &str = include_str!("../CERTIFICATES.md");

/// Returns the page's first code block in the given language.
fn block(language: &str) -> &'static str {
    let (_, rest) = PAGE.split_once(&format!("```{language}\n")).expect("a block");
    rest.split_once("```").expect("its end").0
}

/// Returns the names of all fields of a JSON value.
fn fields(value: &Value) -> Vec<String> {
    match value {
        Value::Object(map) => {
            map.iter().flat_map(|(name, value)| [vec![name.clone()], fields(value)].concat()).collect()
        }
        Value::Array(items) => items.iter().flat_map(fields).collect(),
        _ => Vec::new(),
    }
}

#[test]
fn the_example_is_what_the_checker_writes() {
    let (options, bounds) = (JudgeOptions::default(), Bounds { certificates: true, ..Bounds::default() });
    let (recorded, judged) = judge("example.tsv", block("tsv").as_bytes(), &options, &bounds).unwrap();
    let written = serde_json::to_value(CertifiedVerdict::new(&recorded, &options, &judged)).unwrap();
    assert_eq!(serde_json::from_str::<Value>(block("json")).unwrap(), written, "{written}");
    let certified: CertifiedVerdict = serde_json::from_str(block("json")).unwrap();
    assert_eq!(certified.verify(&recorded, judged.model, &Bounds::default()).unwrap(), Ok(()));
}

#[test]
fn the_example_of_an_anomaly_is_what_the_checker_writes() {
    let event = |process: u32, kind: &str, value: &str| {
        format!(r#"{{"process":{process},"type":"{kind}","f":"txn","value":{value}}}"#)
    };
    let (one, other) = (r#"[["w","x",1],["r","y",2]]"#, r#"[["w","y",2],["r","x",1]]"#);
    let asked = [one, other]
        .map(|value| value.replace(r#""y",2]]"#, r#""y",null]]"#).replace(r#""x",1]]"#, r#""x",null]]"#));
    let lines = [
        event(0, "invoke", &asked[0]),
        event(1, "invoke", &asked[1]),
        event(0, "ok", one),
        event(1, "ok", other),
    ];
    let options = JudgeOptions { level: IsolationLevel::ReadCommitted, ..JudgeOptions::default() };
    let (text, bounds) = (lines.join("\n"), Bounds { certificates: true, ..Bounds::default() });
    let (recorded, judged) = judge("anomaly.jsonl", text.as_bytes(), &options, &bounds).unwrap();
    let written = serde_json::to_value(CertifiedVerdict::new(&recorded, &options, &judged)).unwrap();
    let (_, block) = PAGE.rsplit_once("```json\n").expect("a block");
    let described: Value = serde_json::from_str(block.split_once("```").expect("its end").0).unwrap();
    assert_eq!(written["certificates"][0]["proof"], described, "{written}");
    for field in fields(&described) {
        assert!(PAGE.contains(&format!("`{field}`")) || PAGE.contains(&format!("\"{field}\"")), "{field}");
    }
}

#[test]
fn the_example_of_a_refutation_is_what_the_checker_writes() {
    let rows = "client,op,value,result,start,end\n0,add,4,,0,9\n1,read,,4,1,2\n1,add,3,,3,4\n1,read,,5,5,6\n";
    let (options, bounds) = (JudgeOptions::default(), Bounds { certificates: true, ..Bounds::default() });
    let (recorded, judged) = judge("counter.csv", rows.as_bytes(), &options, &bounds).unwrap();
    let certified = CertifiedVerdict::new(&recorded, &options, &judged);
    let line = PAGE.lines().find(|line| line.starts_with(r#"{"refutation""#)).expect("an example");
    let written = serde_json::to_value(&certified).unwrap();
    assert_eq!(written["certificates"][0]["proof"], serde_json::from_str::<Value>(line).unwrap());
    assert_eq!(certified.verify(&recorded, judged.model, &Bounds::default()).unwrap(), Ok(()));
}

#[test]
fn every_field_and_every_reduction_is_described() {
    let (kept, units) = (vec![OpId(0)], Vec::new());
    let reductions = [
        Reduction::Until { stamp: 0 },
        Reduction::ReadOnly { kept: kept.clone() },
        Reduction::Blind { kept: kept.clone() },
        Reduction::Overwritten,
        Reduction::Unseen { kept: kept.clone() },
        Reduction::Transactions { kept },
        Reduction::Only { units },
    ];
    for reduction in &reductions {
        let written = serde_json::to_value(reduction).unwrap();
        let name = written["reduction"].as_str().unwrap();
        assert!(PAGE.contains(&format!("\n| `{name}` |")), "{name}");
        assert!(fields(&written).iter().all(|field| PAGE.contains(&format!("`{field}`"))), "{written}");
    }
    for field in fields(&serde_json::from_str(block("json")).unwrap()) {
        assert!(PAGE.contains(&format!("`{field}`")), "{field}");
    }
}
