//! Tests Compose files: startup order, service names, health checks, and how runs are checked.

use serde_json::{Value, json};

use super::project::{Layer, Project, printed, service};
use crate::common::replicas::assert_in_order;

fn checked(test: &str) -> Value {
    json!({"healthcheck": {"test": ["CMD-SHELL", test], "interval": "1.5s"}})
}

fn after(other: &str, condition: &str) -> Value {
    json!({"depends_on": {other: {"condition": format!("service_{condition}")}}})
}

#[test]
#[ignore = "slow: .ci/run"]
fn services_start_in_their_order_and_a_job_runs_once() {
    let services = json!({
        "api": service("echo serving; sleep 1000", after("migrate", "completed_successfully")),
        "db": service("sleep 2; echo opened; echo >/up; sleep 1000", checked("test -e /up")),
        "migrate": service("echo migrating; sleep 1; echo migrated", after("db", "healthy")),
        "once": service("echo done", after("api", "started")),
    });
    let Some(project) = Project::new(services, Vec::new()) else { return };
    let text = project.run(0, "at 100ms: crash-all for 100ms");
    assert!(text.contains("no history was checked"), "{text}");
    let log = std::fs::read_to_string(project.path("results/latest/log.txt")).unwrap();
    assert_in_order(&log, &["opened", "migrating", "migrated", "serving", "done", "serving"]);
    assert_eq!([project.output("migrate").len(), project.output("once").len()], [2, 1]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_service_that_is_never_healthy_leaves_the_run_without_a_verdict() {
    let services = json!({"api": service("true", after("db", "healthy")), "db": service("sleep 1000", checked("echo no luck; false"))});
    let Some(project) = Project::new(services, Vec::new()) else { return };
    assert_in_order(
        &project.run(3, ""),
        &["api never became ready", "waits for db", "db never became ready", "no luck"],
    );
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_service_must_be_healthy_again_after_the_faults() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    let locks = "mkdir /lock || exit 7; sleep 1000";
    let cases = [
        (
            service("mkdir /lock || mkdir /ill; sleep 1000", checked("test ! -e /ill")),
            "the check of db fails",
        ),
        (service(locks, json!({})), "db exited with code 7"),
        (service(locks, json!({"restart": "always"})), "db does not stay up"),
    ];
    for (db, words) in cases {
        project.set_services(json!({"db": db}));
        project.run(0, "");
        let text = project.run(1, "at 100ms: crash db for 100ms");
        assert!(text.contains(words) && text.contains("db crashes") && !text.contains("n1"), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn all_names_of_a_service_lead_to_its_address() {
    let network = json!({"back": {"aliases": ["alias"], "ipv4_address": "10.0.1.1"}});
    let script = "for name in db box host alias linked demo-web-2 extra far; do set -- $(getent hosts $name); echo $name $1; done";
    let services = json!({
        "db": service("true", json!({"container_name": "box", "hostname": "host", "networks": network})),
        "far": service("true", json!({"networks": {"front": null}})),
        "web": service(script, json!({"scale": 2, "links": ["db:linked"], "extra_hosts": ["extra=10.9.9.9"], "networks": {"back": null}})),
    });
    let Some(project) = Project::new(services, Vec::new()) else { return };
    project.run(0, "");
    let expected = "db 10.0.1.1,box 10.0.1.1,host 10.0.1.1,alias 10.0.1.1,linked 10.0.1.1,demo-web-2 10.0.0.3,extra 10.9.9.9,far";
    assert_eq!(project.output("web-1").join(","), expected);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_test_commands_of_a_container_run_there_and_no_fault_reaches_it() {
    let tests =
        json!({"volumes": [{"type": "bind", "source": "tests", "target": "/opt/antithesis/test/v1/main"}]});
    let signal = r#"sleep 8; echo >/set-up; echo '{"antithesis_setup": {"status": "complete"}}' >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#;
    let services = json!({"client": service(&format!("echo started; {signal}; sleep 1000"), tests), "db": service("sleep 1000", json!({}))});
    let Some(project) = Project::new(services, Vec::new()) else { return };
    project.write("tests/parallel_driver_a", "#!/bin/sh\ntest -e /set-up && echo $HOSTNAME >/driven");
    project.write("tests/finally_b", "#!/bin/sh\necho driven on $(cat /driven); exit 3");
    std::process::Command::new("chmod").args(["-R", "+x"]).arg(project.path("tests")).status().unwrap();
    let text = project.run(1, "at 100ms: crash-all for 100ms");
    assert_in_order(&text, &["main/finally_b exited with code 3", "driven on client"]);
    assert_eq!(project.output("client"), ["started", "driven on client"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn test_commands_are_found_in_an_image_that_several_services_have() {
    let layer = Layer::new().file("opt/antithesis/test/v1/t/anytime_a", "#!/bin/sh\ntest $HOSTNAME != db-2");
    let Some(project) = Project::new(json!({"db": service("sleep 1000", json!({"scale": 2}))}), vec![layer])
    else {
        return;
    };
    assert!(project.run(1, "").contains("t/anytime_a exited with code 1"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_key_that_is_not_honoured_is_named() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    let cases = [
        (
            json!({"ulimits": {"nofile": 9}, "cap_add": ["X"], "logging": {"driver": "x"}}),
            0,
            "have no effect: cap_add, ulimits",
        ),
        (
            json!({"network_mode": "host", "new_key": 1}),
            2,
            "does not support `network_mode` of a, `new_key` of a",
        ),
        (
            json!({"scale": 2, "volumes": [{"type": "volume", "source": "v", "target": "/v"}]}),
            0,
            "disk faults do not affect shared volumes: /v of a",
        ),
        (
            json!({"volumes": [{"type": "bind", "source": "engine.sock", "target": "/v"}]}),
            2,
            "is not a regular file or directory",
        ),
        (json!({"tmpfs": ["/proc/x"]}), 2, "nothing can be mounted at"),
        (json!({"user": "nobody"}), 2, "service a: the image has no user \"nobody\""),
        (json!({"healthcheck": {"often": true}}), 2, "service a: unknown field `often`"),
    ];
    for (keys, code, words) in cases {
        project.set_services(json!({"a": service("true", keys)}));
        let text = project.run(code, "");
        assert!(text.contains(words), "{text}");
    }
    project.write("compose.yaml", "services: {}");
    assert!(project.squall(2, "run compose.yaml").contains("needs `docker compose` or `docker-compose`"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn init_lets_clients_ask_the_service_that_publishes_a_port() {
    let services = json!({"db": service("true", json!({})), "web.v2": service("true", json!({"ports": [{"target": 81}]}))});
    let Some(project) = Project::new(services, Vec::new()) else { return };
    project.squall(0, "init");
    let text = std::fs::read_to_string(project.path("cluster.toml")).unwrap();
    assert_in_order(
        &text,
        &["compose = \"compose.json\"", "port = 81", "\"db\".clients = false", "\"web.v2\".clients = true"],
    );
    // The cluster file is parsed before the client's executable is looked up.
    assert!(project.squall(2, "run cluster.toml").contains("cannot find the program python3"));
}

#[test]
#[ignore = "slow: .ci/run"]
fn post_start_hooks_run_once_in_order_before_dependent_services() {
    let show = json!(["sh", "-c", "sleep 1; echo $(id -un) $PWD $V"]);
    let hooks = json!([{"command": show, "user": "app", "working_dir": "/bin", "environment": {"V": "2"}}, {"command": show}]);
    let services = json!({
        "a": service("sleep 1000", json!({"post_start": hooks, "environment": {"V": "1"}})),
        "b": service("echo dependent", after("a", "started")),
    });
    let Some(project) = Project::new(services, Vec::new()) else { return };
    project.run(0, "at 100ms: crash a for 100ms");
    assert_eq!(project.output("a"), ["app /bin 2", "root / 1"]);
    let log = std::fs::read_to_string(project.path("results/latest/log.txt")).unwrap();
    assert_in_order(&log, &["root / 1", "dependent"]);
    for (script, words) in
        [("exit 9", "hook that exited with code 9"), ("sleep 1000", "hook has not finished")]
    {
        project.set_services(
            json!({"a": service("sleep 1000", json!({"post_start": [{"command": ["sh", "-c", script]}]}))}),
        );
        assert_in_order(&project.run(3, ""), &[words]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn pre_stop_hooks_run_in_order_before_the_signal_and_an_unknown_signal_is_an_error() {
    let hooks = json!([{"command": ["sh", "-c", "sleep 1; echo drained; exit 9"]}, {"command": ["sh", "-c", "echo deregistered"]}]);
    let script = "trap 'echo terminated; exit 0' TERM; sleep 1000 & wait";
    let Some(project) = Project::new(
        json!({"a": service(script, json!({"pre_stop": hooks, "restart": "always"}))}),
        Vec::new(),
    ) else {
        return;
    };
    assert_in_order(
        &project.run(0, "at 100ms: stop a for 100ms"),
        &["`pre_stop` hook that exited with code 9"],
    );
    assert_eq!(project.output("a"), ["drained", "deregistered", "terminated"]);
    project.set_services(json!({"a": service("sleep 1000", json!({"stop_signal": "SIGTREM"}))}));
    assert_in_order(&project.run(2, ""), &["its stop signal cannot be \"SIGTREM\""]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_grace_period_begins_after_the_pre_stop_hooks() {
    let script = "trap 'sleep 0.8; echo terminated; exit 0' TERM; echo up; sleep 10000 & wait";
    let with_hook = |hook: &str| {
        let keys = json!({"pre_stop": [{"command": ["sh", "-c", hook]}], "stop_grace_period": "1s"});
        json!({"a": service(script, keys)})
    };
    let Some(project) = Project::new(with_hook("sleep 90; echo drained"), Vec::new()) else { return };
    let text = project.run(0, "at 100ms: stop a for 100ms");
    assert_eq!(project.output("a"), ["up", "drained", "terminated", "up"], "{text}");
    project.set_services(with_hook("sleep 10000"));
    assert_in_order(&project.run(0, "at 100ms: stop a for 100ms"), &["hook that did not end within 600s"]);
    assert_eq!(project.output("a"), ["up", "terminated", "up"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_service_starts_without_a_failing_dependency_unless_it_is_required() {
    let dependent = |condition: &str, is_required: bool| {
        let mut keys = after("extra", condition);
        keys["depends_on"]["extra"]["required"] = json!(is_required);
        service("echo started; sleep 1000", keys)
    };
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    let cases = [
        (service("exit 4", json!({})), "completed_successfully", "exited with code 4"),
        (service("exit 5", json!({"restart": "on-failure"})), "completed_successfully", "exited with code 5"),
        (
            service("exit 5", json!({"restart": "on-failure:1"})),
            "completed_successfully",
            "no further restart",
        ),
        (service("exit 6", checked("true")), "healthy", "exited with code 6"),
        (service("exit 7", json!({"restart": "always"})), "started", "exited with code 7"),
        (service("sleep 1000", checked("false")), "healthy", "fails its health check"),
    ];
    for (extra, condition, failure) in cases {
        project.set_only_services(json!({"a": dependent(condition, false), "extra": extra}));
        let text = project.run(0, "at 100ms: crash a for 100ms");
        assert_in_order(&text, &["extra has `required: false`", failure]);
        assert!(!text.contains("finished job"), "{text}");
        assert_eq!(project.output("a"), ["started"; 2]);
    }
    let (optional, required) = (dependent("healthy", false), dependent("healthy", true));
    project.set_services(json!({"a": optional, "b": required, "extra": service("exit 4", checked("true"))}));
    project.run(3, "");
    // Once it has started, it is checked like any other service.
    let fragile = service("mkdir /lock || exit 7; sleep 1000", checked("true"));
    project.set_services(json!({"a": optional, "extra": fragile}));
    assert_in_order(&project.run(1, "at 100ms: crash extra for 100ms"), &["extra exited with code 7"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn keys_for_the_host_get_a_note_and_a_variable_without_a_value_is_unset() {
    let keys = json!({"extra_hosts": ["up=host-gateway"], "network_mode": "bridge", "ipc": "host", "runtime": "runc", "environment": {"V": null}});
    let services = json!({"a": service("echo ${V-unset} $(getent hosts up)", keys)});
    let Some(project) = Project::new(services, Vec::new()) else { return };
    project.set_image(Vec::new(), &json!({"Env": ["V=1"]}));
    assert_in_order(
        &project.run(0, ""),
        &["nothing responds at up", "no effect: ipc, network_mode, runtime"],
    );
    assert_eq!(project.output("a"), ["unset 192.0.2.1 up"]);
}

#[test]
fn all_obstacles_are_reported_at_once() {
    let sockets = ["x.sock", "y.sock"]
        .map(|name| json!({"type": "bind", "source": name, "target": format!("/{name}")}));
    let services = json!({
        "a": {"image": "missing", "pid": "service:b", "volumes": sockets, "extra_hosts": ["x=y"]},
        "b": service("true", json!({"user": "eve"})),
        "c": service("true", json!({"user": "eve"})),
    });
    let Some(project) = Project::new(services, Vec::new()) else { return };
    let expected =
        ["6 problems", "`pid` of a", "extra_hosts", "x.sock", "y.sock", "no image missing", "services b, c:"];
    assert_in_order(&project.run(2, ""), &expected);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_secret_may_come_from_a_variable_that_only_compose_knows() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    let a = service("echo $(cat /run/secrets/key); sleep 1000", json!({"secrets": [{"source": "key"}]}));
    let mut resolved = json!({"services": {"a": a}, "secrets": {"key": {"environment": "IN_DOT_ENV"}}});
    project.write("compose.yaml", resolved.to_string());
    project.write("saved.json", resolved.to_string());
    assert_in_order(&project.squall(2, "run saved.json"), &["set the environment variable IN_DOT_ENV"]);
    resolved["x-squall-variables"] = json!({"IN_DOT_ENV": "sesame"});
    project.write("expanded", resolved.to_string());
    let compose = "#!/bin/sh\ncase $(/bin/cat) in *'${IN_DOT_ENV-}'*) /bin/cat expanded;; *) /bin/cat compose.yaml;; esac";
    project.write("bin/docker-compose", compose);
    std::process::Command::new("chmod").arg("+x").arg(project.path("bin/docker-compose")).status().unwrap();
    project.squall(0, "run compose.yaml --nemesis none --duration 1s");
    assert_eq!(project.output("a"), ["******"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_graceful_restart_uses_the_signal_and_grace_period_of_the_image_or_service() {
    let script =
        "trap 'echo INT; exit' INT; trap 'echo USR1' USR1; echo up; while :; do sleep 1000 & wait; done";
    let own = json!({"stop_signal": "SIGUSR1", "stop_grace_period": "1.5s"});
    let services = json!({"a": service(script, json!({})), "b": service(script, own)});
    let Some(project) = Project::new(services, Vec::new()) else { return };
    project.set_image(Vec::new(), &json!({"StopSignal": "SIGINT"}));
    let text = project.run(0, "at 100ms: stop a for 100ms\nat 100ms: stop b for 100ms");
    assert_eq!([project.output("a"), project.output("b")], [["up", "INT", "up"], ["up", "USR1", "up"]]);
    assert!(text.contains("b did not exit within 1.5s") && !text.contains("a did not exit"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn compose_chooses_the_files_of_a_project_with_a_usual_name() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    project
        .write("bin/docker-compose", "#!/bin/sh\necho \"$@\" >arguments; /bin/cat ../compose.json; exit 0");
    std::process::Command::new("chmod").arg("+x").arg(project.path("bin/docker-compose")).status().unwrap();
    for name in
        ["one/docker-compose.yml", "two/compose.yaml", "two/compose.yml", "two/a.yaml", "two/a.override.yml"]
    {
        project.write(name, "services: {}");
    }
    for (name, files) in
        [("one/docker-compose.yml", 0), ("two/compose.yaml", 0), ("two/compose.yml", 1), ("two/a.yaml", 2)]
    {
        let mut command = project.command(&format!("run {name} --nemesis none --duration 1s"));
        let text = printed(
            0,
            command.env("PATH", project.path("bin")).env("SQUALL_IMAGES", project.path("images.tar")),
        );
        let arguments = std::fs::read_to_string(project.path(name).with_file_name("arguments")).unwrap();
        assert_eq!(arguments.matches("--file").count(), files, "{name}: {arguments}");
        assert_eq!(text.contains("merged: a.yaml, a.override.yml"), files == 2, "{text}");
    }
    let mut init = project.command("init");
    printed(0, init.current_dir(project.path("one")).env("PATH", project.path("bin")));
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_missing_health_check_gets_a_note_unless_the_cluster_file_supplies_one() {
    let services =
        json!({"api": service("sleep 1000", after("db", "healthy")), "db": service("sleep 1000", json!({}))});
    let Some(project) = Project::new(services, Vec::new()) else { return };
    assert_in_order(&project.run(0, ""), &["db has no health check", "--format docker"]);
    project.write("cluster.toml", "compose = 'compose.json'\nroles.db.ready = 'sleep 0'");
    assert!(!project.squall(0, "run cluster.toml --nemesis none --duration 1s").contains("--format docker"));
}
