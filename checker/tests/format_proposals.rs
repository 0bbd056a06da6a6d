//! A rejection points at the line that matters and has a remedy. It proposes only flags that the file supports.

use crate::format_interpretations::{attempt, table};

fn rejection(header: &str, rows: &[&str]) -> String {
    attempt(&table(header, rows), "").unwrap_err()
}

#[test]
fn a_meaning_is_proposed_if_name_and_shape_agree() {
    for (row, map) in [
        ("kv_put,1,", "write=kv_put"),
        ("SetValue,1,", "write=setvalue"),
        ("getItem,,1", "read=getitem"),
        ("read-set-members,,[1]", "read=read-set-members"),
        ("delete_key,,", "delete=delete_key"),
    ] {
        let message = rejection("op,value,result", &[row]);
        assert!(message.ends_with(map) && message.contains("--model-command"), "{message}");
    }
}

#[test]
fn any_other_operation_gets_a_template() {
    for rows in [
        &["enqueue,1,", "inspect,9,"][..],
        &["put-if-absent,1,"],
        &["get-and-set,1,2"],
        &["getset,1,"],
        &["set-size,1,"],
        &["target,,1"],
        &["kv_put,,1"],
        &["kv_get,1,2"],
        &["write-item,1,", "read-set-members,,[1]"],
    ] {
        let message = rejection("op,value,result", rows);
        assert!(message.contains("=NAME") && message.contains("--model-command"), "{message}");
        assert!(!message.contains("add --map"), "{message}");
    }
}

#[test]
fn a_rejection_names_the_obstacle_behind_an_unknown_field() {
    for (last, obstacle) in [("look,y", "`look`"), ("write,x", "do not determine the model")] {
        let text =
            format!("p,type,f,k,v\na,invoke,incr,x,1\na,ok,incr,x,1\nb,invoke,{last},1\nb,ok,{last},1\n");
        let message = attempt(&text, "").unwrap_err();
        assert!(message.contains(obstacle) && message.contains("--model-command"), "{message}");
    }
}

#[test]
fn a_rejection_points_at_the_outcome_on_which_the_verdict_depends() {
    let (put, cas) = ("put,2,false", "cas,7:3,false");
    for ([first, second], place) in [([cas, put], "h:4:1"), ([put, cas], "h:3:1")] {
        let message = rejection("op,value,ok", &["put,1,true", first, second, "get,2,true"]);
        assert!(message.starts_with(&format!("{place}: `put ok=false`")), "{message}");
    }
    let rows = ["get,,no rows", "get,,cache-miss", "get,,404", "put,1,", "get,1,", "get,,cache-miss"];
    let message = rejection("op,value,error", &rows);
    assert!(message.starts_with("h:7:1: `cache-miss`"), "{message}");
}
