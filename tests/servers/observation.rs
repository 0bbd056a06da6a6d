//! What Squall sees inside servers: log rules, the comparison of replicas, suspicions, and the steps of a run's ending.

use std::fs;

use serde_json::Value;

use super::ledger::{DELAY, ENTRY_RULE, LOCAL_READS, ledger, soak, soak_with};
use crate::common::command::squall;
use crate::common::replicas::assert_in_order;

#[test]
#[ignore = "slow: .ci/run"]
fn a_line_binds_its_server_across_a_crash_only_if_its_rule_says_so() {
    let crash = "on sync-begun nth 9: crash n1 losing unsynced for 50ms";
    let Some(correct) = ledger(1, "correct", ENTRY_RULE) else { return };
    let (code, text) = correct.run(crash, "");
    assert_eq!(code, 0, "{text}");

    let strict =
        ledger(1, "correct", &format!("{ENTRY_RULE}\nlog_rules.entries.after_crash = 'keep'")).unwrap();
    assert_eq!(strict.run(crash, "").0, 1, "the crash has discarded an entry that was logged");

    let flawed = ledger(1, "no-sync", ENTRY_RULE).unwrap();
    let (_, text) = flawed.run("at 500ms: crash n1 losing unsynced for 50ms", "");
    let record = flawed.file("run.json");
    assert!(record.contains("suspicion of the kind log-rule") && !record.contains("rule-entries"), "{text}");
}

#[test]
fn rules_see_whole_lines_in_the_order_of_their_writes() {
    let rule = r"log_rules.counts = { pattern = 'count (?<count>\d+)', never_decreases = 'count', after_crash = 'keep' }";
    let Some(server) = ledger(1, "two-streams", rule) else { return };
    let (code, text) = server.run("at 500ms: stop n1 for 50ms", "");
    assert!(code == 0 && !text.contains("not tested"), "{text}");
    assert_in_order(&server.file("log.txt"), &["count 12\n", "count 13\n", "count 14\n", "count 1\n"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_rule_that_has_skipped_a_line_makes_the_run_unknown() {
    let rule = r"log_rules.one = { pattern = '^(?<number>\d+)$', key = 'number', determines = 'server' }";
    let Some(server) = ledger(1, "correct", "") else { return };
    for (script, expected, words) in [
        ("seq 50000", 0, "valid"),
        ("seq 50001", 3, "only its first 50000 keys"),
        ("echo 1; printf %70000s; echo", 3, "a line of more than 64 KiB"),
    ] {
        let cluster =
            format!("workload = 'health'\n{rule}\nroles.idle.command = 'sh -c \"{script}; sleep 1000\"'");
        fs::write(server.0.path().join("cluster.toml"), cluster).unwrap();
        let (code, text) = server.squall("run --nemesis none --duration 1s");
        assert!(code == expected && text.contains(words), "{script}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_known_rule_neither_ends_the_run_nor_hides_what_follows() {
    let early =
        r"log_rules.early = { pattern = 'entry (?<index>\d+)', key = 'server', determines = 'index' }";
    let flags = "--plan faults --clients 3 --duration 1s --seeds 0..2 --known known.txt";
    for (flaw, expected) in [("correct", 0), ("no-sync", 1)] {
        let Some(server) = ledger(1, flaw, early) else { return };
        fs::write(server.0.path().join("faults"), "at 500ms: crash n1 losing unsynced for 50ms").unwrap();
        fs::write(server.0.path().join("known.txt"), "servers rule-early").unwrap();
        let (code, text, _) = soak_with(&server, flags);
        assert!(code == expected && !text.contains("the run ended early"), "{flaw}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_broken_rule_quotes_both_lines_and_is_shrunk_and_replayed() {
    let rule = r"log_rules.log-grows = { pattern = 'entry (?<index>\d+)', never_decreases = 'index', after_crash = 'keep' }";
    let Some(server) = ledger(1, "no-sync", rule) else { return };
    // The crash outlasts the keys that it loses, so no client notices before the server does.
    let plan = "at 100ms: pause n1 for 10ms\nat 990ms: crash n1 losing unsynced for 50ms";
    let (code, text) = server.run(plan, "--shrink 60runs --seed 1");
    assert_eq!(code, 1, "{text}");
    let record = server.file("run.json");
    assert_in_order(
        &record,
        &["index decreases from", "the log rule log-grows", "n1 logged", "and n1 logged", "entry 1 is"],
    );
    let shrunk: Value = serde_json::from_str(&server.file("shrunk/plan.json")).expect("a plan");
    assert_eq!(shrunk["faults"].as_array().map(Vec::len), Some(1));
    let (code, text) = server.squall("replay results/latest/shrunk");
    assert!(code == 1 && text.contains("same run as stored"), "{text}");
}

#[test]
fn a_rule_that_is_broken_before_the_cluster_is_ready_is_a_violation() {
    let rule = r"log_rules.leader = { pattern = 'term (?<term>\d+)', key = 'term', determines = 'server' }";
    let Some(servers) = ledger(2, "usurper", &format!("{rule}\nready = 'false'")) else { return };
    let (code, text) = servers.run(DELAY, "");
    assert!(code == 1 && text.contains("for term 1"), "{text}");
}

#[test]
fn a_rule_that_cannot_check_anything_is_reported() {
    let unmatched = r"log_rules.votes = { pattern = 'voted in (?<term>\d+)', never_decreases = 'term' }";
    let Some(server) = ledger(1, "correct", unmatched) else { return };
    let (code, text, _) = soak_with(&server, "--nemesis none --duration 300ms --seeds 0..1");
    assert!(code == 4 && text.contains("the log rule votes, because no line matched its pattern"), "{text}");

    let server =
        ledger(1, "correct", r"log_rules.words = { pattern = '(?<word>entry)', never_decreases = 'word' }")
            .unwrap();
    let (code, text) = server.run("at 100ms: pause n1 for 10ms", "");
    assert!(code == 3 && text.contains(r#"has captured "entry""#), "{text}");
}

#[test]
fn a_follower_that_diverges_is_seen_only_by_comparing_replicas() {
    let Some(unobserved) = ledger(3, "skips", "") else { return };
    let (code, text, _) = soak(&unobserved, DELAY);
    assert!(
        code == 0 && text.contains("the followers' own data (the cluster file has no [replicas])"),
        "{text}"
    );

    let (code, text, _) = soak(&ledger(3, "correct", LOCAL_READS).unwrap(), "at 100ms: crash n3 for 900ms");
    assert!(code == 0 && !text.contains("followers' own data"), "{text}");

    // The restart repairs the follower, so it must come after the comparison.
    let (code, text) = ledger(3, "skips", LOCAL_READS).unwrap().run("on keys-checked: crash-all for 1ms", "");
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["replicas still differ", "a local read of k", "on n1, but", "on n3"]);
}

#[test]
fn a_silent_replica_does_not_get_a_timeout_for_every_key() {
    // The recovery timeout must exceed that of a read.
    let keys = LOCAL_READS.replace("recovery_timeout_s = 2", "recovery_timeout_s = 10");
    let Some(servers) = ledger(3, "mute", &keys) else { return };
    let (code, text) = servers.run(DELAY, "");
    assert!(code == 3 && text.contains("not all replicas were compared"), "{text}");
    let record: Value = serde_json::from_str(&servers.file("run.json")).expect("a record");
    assert!(record["run"]["simulated_ms"].as_u64().expect("a time") < 60_000, "{record}");
}

#[test]
fn a_write_that_only_the_comparison_misses_is_traced_if_clients_can_miss_it_too() {
    let Some(servers) = ledger(3, "omits", LOCAL_READS) else { return };
    let (code, text) = servers.run("on keys-checked: crash-all for 1ms", "");
    assert_eq!(code, 1, "{text}");
    assert_in_order(&text, &["n3 still lacks write k", "it had the write in", "n3 receives"]);
    assert!(servers.file("run.json").contains("replicas-differ"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_digest_must_be_equal_and_must_say_something() {
    for (digest, expected, words) in [
        ("cksum log", 0, "valid"),
        ("echo {name}", 1, r#"`digest` returns "n1" on n1, but "n2" on n2"#),
        ("echo ERR not allowed", 4, "both before and after the workload"),
        ("true", 3, "`digest` failed on n1, because it printed nothing"),
        ("cat missing", 3, "No such file"),
    ] {
        let keys = format!("replicas.digest = '{digest}'\nrecovery_timeout_s = 1");
        let Some(servers) = ledger(3, "correct", &keys) else { return };
        let (code, text) = servers.run("at 100ms: crash n3 for 1900ms", "");
        assert!(code == expected && text.contains(words), "{digest}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_offers_a_rule_that_would_catch_a_second_leader() {
    let Some(correct) = ledger(3, "correct", "") else { return };
    let (_, text, results) = soak(&correct, "at 100ms: crash n1 for 10ms");
    assert!(text.contains(r"pattern = 'became leader in term (?<term>\d+)'"), "{text}");
    let summary: Value = serde_json::from_slice(&fs::read(results.join("summary.json")).unwrap()).unwrap();

    let usurped = ledger(3, "usurper", "").unwrap();
    let (code, text, results) = soak(&usurped, DELAY);
    assert!(code == 3 && text.contains("two-leaders: 2 seeds") && !text.contains("log_rules"), "{text}");
    for file in ["junit.xml", "index.html", "summary.json", "seeds.jsonl"] {
        assert!(
            fs::read_to_string(results.join(file)).unwrap().contains("two servers claim term 1"),
            "{file}"
        );
    }

    let cluster = usurped.0.path().join("cluster.toml");
    let text = format!(
        "{}\n{}",
        fs::read_to_string(&cluster).unwrap(),
        summary["offered_rule"].as_str().expect("a rule")
    );
    fs::write(cluster, text).unwrap();
    let (code, text) = usurped.run(DELAY, "");
    assert!(code == 1 && text.contains("log rule one-leader"), "{text}");
}

#[test]
fn a_logged_election_fires_its_trigger_without_the_leader_key() {
    let Some(servers) = ledger(3, "correct", "") else { return };
    let (code, text) =
        servers.run("at 100ms: crash n1 for 400ms\non leader-elected: pause leader for 20ms", "");
    assert_eq!(code, 0, "{text}");
    assert_in_order(&servers.file("history.txt"), &["crash n1", "pause n1"]);
}

#[test]
fn an_uncaught_exception_is_a_suspicion_until_the_cluster_file_forbids_it() {
    let Some(servers) = ledger(3, "raises", "restart = true") else { return };
    let (code, text, results) = soak(&servers, DELAY);
    assert_eq!(code, 3, "{text}");
    assert_in_order(&text, &["uncaught-exception LookupError in append", "2 seeds", "--seed 0"]);
    let page = fs::read_to_string(results.join("index.html")).expect("a page");
    assert_in_order(&page, &["LookupError in append", "2 seeds", "n2 exited", "no fifth entry", "--seed 0"]);

    let (code, text) =
        ledger(3, "raises", "restart = true\nfail_on = ['uncaught-exception']").unwrap().run(DELAY, "");
    assert!(code == 1 && text.contains("LookupError: no fifth entry"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_storm_without_a_fault_gets_a_note_and_does_not_hide_what_it_has_destroyed() {
    // With a limit of one message, it cannot be afforded.
    for (keys, limit, expected) in [("", None, 0), (LOCAL_READS, None, 1), ("", Some(1), 3)] {
        let Some(servers) = ledger(3, "storms", keys) else { return };
        servers.squall("run --nemesis none --clients 3 --duration 300ms");
        let mut plan: Value = serde_json::from_str(&servers.file("plan.json")).expect("a plan");
        (plan["config"]["duration_ms"], plan["minima"]) = (1_500.into(), Value::Null);
        plan["config"]["rules"]["peer_messages_max"] = limit.into();
        plan["config"]["rules"]["limits_repeats"] = true.into();
        plan["script"]
            .as_array_mut()
            .unwrap()
            .iter_mut()
            .for_each(|steps| steps.as_array_mut().unwrap().truncate(8));
        fs::write(servers.0.path().join("storm.json"), plan.to_string()).expect("a file");
        let (code, text) = servers.squall("run --plan storm.json --shrink 0s");
        assert_eq!(code, expected, "{text}");
        assert!(servers.file("run.json").contains("bursts of messages even without faults"), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn calibration_does_not_lengthen_a_partition_that_holds_back_a_storm() {
    for (flaw, partitions) in [("correct", 3), ("shouts", 1)] {
        let Some(servers) = ledger(3, flaw, "") else { return };
        let (directory, cache) = (servers.0.path(), servers.0.path().join("cache"));
        let mut command = squall(directory, "run cluster.toml --nemesis delay --shrink 0s");
        command.env("SQUALL_CACHE", &cache).output().expect("it runs");
        let files = fs::read_dir(cache.join("measurements")).expect("a cache").flatten();
        let measurements = files.map(|file| fs::read_to_string(file.path()).expect("a file"));
        assert_eq!(measurements.filter(|text| text.contains("is_flooded")).count(), partitions, "{flaw}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_storm_ends_the_faults_and_is_a_violation_if_it_goes_on() {
    let cases = [
        ("echoes", "", 1, "It went on after all faults had ended"),
        ("counts", "", 1, "a burst of more than"),
        ("murmurs", "", 0, "suspicion of the kind storm"),
        ("murmurs", "fail_on = ['storm']", 1, "which suggests a message storm"),
    ];
    let Some(correct) = ledger(3, "correct", "") else { return };
    correct.run("at 100ms: crash n3 for 50ms\nat 1900ms: pause n2 for 10ms", "");
    // A written plan has no limit on messages, unlike that of a seed.
    let mut plan: Value = serde_json::from_str(&correct.file("plan.json")).expect("a plan");
    plan["config"]["rules"]["limits_repeats"] = true.into();
    for (flaw, keys, expected, words) in cases {
        let Some(servers) = ledger(3, flaw, keys) else { return };
        fs::write(servers.0.path().join("storm.json"), plan.to_string()).expect("a file");
        let (code, text) = servers.squall("run --plan storm.json --shrink 0s");
        assert!(code == expected && servers.file("run.json").contains(words), "{flaw}: {text}");
        assert!(!servers.file("history.txt").contains("pause n2"), "{flaw}: {text}");
        let has_exchange = text.contains("n1 receives from n3") && text.contains("n3 receives from n1");
        assert_eq!(has_exchange, code == 1, "{flaw}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_storm_ends_a_run_whose_history_has_a_violation() {
    let Some(servers) = ledger(3, "forgets", "") else { return };
    let (code, text) = servers.squall("run --nemesis none --clients 3 --shrink 0s");
    assert!(code == 1 && text.contains("not linearizable"), "{text}");
    let run: Value = serde_json::from_str(&servers.file("run.json")).expect("JSON");
    assert!(run["run"]["simulated_ms"].as_u64().expect("a time") < 2_000, "{run}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn seeds_require_a_write_without_the_servers_that_calibration_could_spare() {
    let options = "soak --nemesis crash --clients 6 --seeds 0..8 --shrink 0s --jobs 1";
    let Some(correct) = ledger(3, "correct", LOCAL_READS) else { return };
    let (code, text) = correct.squall(options);
    assert!(code == 0 && text.contains("8 valid"), "the outage of the only leader is not required: {text}");

    let (code, text) = ledger(3, "needs-all", "").unwrap().squall(&format!("{options} --fail-fast"));
    assert!(code == 1 && text.contains(r#"no other fault than "crash n"#), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_replay_is_vacuous_only_if_its_trigger_names_a_file_or_a_line_that_no_longer_exists() {
    let Some(server) = ledger(1, "correct", "") else { return };
    let plan = "at 100ms: crash n1 for 10ms\non after-call /sync terms/: pause n1 for 5ms\non before-call /sync idle/: pause n1 for 5ms\non log /entry 9 is/: pause n1 for 5ms";
    assert_eq!(server.run(plan, "").0, 0);
    assert_eq!(server.squall("replay results/latest --save saved").0, 0);
    let saved = fs::read_dir(server.0.path().join("saved")).unwrap().next().expect("a plan").unwrap().path();
    let saved = fs::read_to_string(saved).unwrap();
    for (old, trigger, expected, is_named) in [
        ("sync terms", "sync terms", 0, false),
        ("sync terms", "remove terms", 0, true),
        ("sync terms", "sync epochs", 4, true),
        ("entry 9 is", "record 9 is", 4, true),
    ] {
        fs::write(server.0.path().join("edited.json"), saved.replace(old, trigger)).unwrap();
        for command in ["replay edited.json", "run --plan edited.json"] {
            let (code, text) = server.squall(command);
            assert_eq!(
                (code, text.contains("did not fire")),
                (expected, is_named),
                "{command}, {trigger}: {text}"
            );
            assert_eq!(
                server.squall("replay results/latest").0,
                expected,
                "its stored run has the same verdict"
            );
        }
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn clients_that_generated_faults_have_starved_get_time_without_faults() {
    let Some(server) = ledger(1, "correct", "") else { return };
    assert_eq!(server.run("at 10ms: crash n1 for 1990ms", "").0, 4, "the author of a plan should know");
    let mut plan: Value = serde_json::from_str(&server.file("plan.json")).expect("a plan");
    plan["config"]["nemesis"] = "crash".into();
    fs::write(server.0.path().join("generated.json"), plan.to_string()).expect("a file");
    let (code, text) = server.squall("run --plan generated.json");
    assert_eq!(code, 0, "{text}");
}
