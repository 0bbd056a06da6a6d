//! Tests the verdicts for Compose files without a client: crash loops, finished services, pages and test containers.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::project::{Layer, Project, printed, service};
use crate::common::needs::has_program;
use crate::common::replicas::assert_in_order;

const CRASH: &str = "at 100ms: crash a for 100ms";

fn project() -> Option<Project> {
    Project::new(json!({}), Vec::new())
}

/// Runs the project once, with a short recovery timeout.
#[track_caller]
fn run(project: &Project, code: i32, faults: &str) -> String {
    project.write("faults", faults);
    let faults = if faults.is_empty() { "--nemesis none" } else { "--plan faults" };
    project.squall(code, &format!("run compose.json --duration 1s --shrink 0s --recovery 15s {faults}"))
}

fn checked() -> Value {
    json!({"healthcheck": {"test": ["CMD-SHELL", "true"], "interval": "1s"}})
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_slow_crash_loop_is_invalid_but_a_single_restart_is_not() {
    let Some(project) = project() else { return };
    let cases = [
        ("sleep 7; exit 1", "", 1, "without any fault, because a does not stay up"),
        ("mkdir /1 && sleep 1000; sleep 30; exit 1", CRASH, 1, "a does not stay up"),
        ("mkdir /1 || sleep 1000; sleep 30; exit 1", "", 0, "was restarted"),
        ("mkdir /1 && sleep 1000; sleep 30", CRASH, 1, "although it keeps running without faults"),
        ("sleep 7", CRASH, 0, "was restarted"),
        ("sleep 7", "", 0, "was restarted"),
    ];
    for (script, faults, code, words) in cases {
        project.set_only_services(json!({"a": service(script, json!({"restart": "always"}))}));
        assert_in_order(&run(&project, code, faults), &[words]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_service_stays_down_once_it_has_used_up_its_restarts() {
    let Some(project) = project() else { return };
    let deployed =
        |max: u32| json!({"deploy": {"restart_policy": {"condition": "on-failure", "max_attempts": max}}});
    // The service fails twice after the crash.
    let script = "mkdir /1 && sleep 1000; mkdir /2 && exit 1; mkdir /3 && exit 1; sleep 1000";
    for (keys, code, words) in [
        (json!({"restart": "on-failure:1"}), 1, "allows no further restart"),
        (json!({"restart": "on-failure:2"}), 0, "was restarted"),
        (deployed(1), 1, "allows no further restart"),
        (deployed(0), 0, "was restarted"),
    ] {
        project.set_only_services(json!({"a": service(script, keys)}));
        assert_in_order(&run(&project, code, CRASH), &[words]);
    }
}

#[test]
fn a_project_whose_services_have_all_exited_is_not_valid() {
    let Some(project) = project() else { return };
    let cases = [
        (json!({}), 4, "none was left to test"),
        (json!({"restart": "always"}), 4, "none was left to test"),
        (json!({"ports": [{"target": 80}]}), 3, "a exited with code 0"),
    ];
    for (keys, code, words) in cases {
        project.set_only_services(json!({"a": service("echo usage", keys)}));
        assert_in_order(&run(&project, code, CRASH), &[words]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_worker_may_not_quit_after_a_fault_but_a_job_may_finish() {
    let Some(project) = project() else { return };
    for keys in [checked(), json!({}), json!({"restart": "always"})] {
        project.set_only_services(json!({"a": service("mkdir /1 && sleep 1000; true", keys)}));
        assert_in_order(&run(&project, 1, CRASH), &["keeps running without faults"]);
    }
    project.set_services(json!({"a": service("sleep 25", checked())}));
    assert_in_order(&project.run(0, CRASH), &["finished job", "only startup and recovery", "squall init"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_start_period_applies_to_each_start() {
    let keys = json!({"healthcheck": {"test": ["CMD-SHELL", "test ! -e /busy"], "start_period": "3m"}});
    let script = "mkdir /1 || { echo >/busy; sleep 70; rm /busy; }; sleep 1000";
    let Some(project) = Project::new(json!({"a": service(script, keys)}), Vec::new()) else { return };
    project.write("faults", CRASH);
    project.squall(0, "run compose.json --plan faults --duration 1s");
    project.squall(1, "run compose.json --plan faults --duration 1s --shrink 0s --recovery 61s");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_page_that_has_worked_must_work_again() {
    let Some(project) = project().filter(|_| has_program("cc")) else { return };
    project.write("serve.c", include_str!("serve.c"));
    printed(0, Command::new("cc").args(["serve.c", "-o", "serve"]).current_dir(project.path("")));
    let layer = Layer::new().file("bin/serve", fs::read(project.path("serve")).unwrap());
    project.set_image(vec![layer], &json!({}));
    let respond = |status: &str| {
        format!(
            r#"serve 'read _ path _; while read line && [ ${{#line}} -gt 1 ]; do :; done
            case $path in /) printf "HTTP/1.1 302 Found\nLocation: /a\n\n";; *) printf "HTTP/1.1 {status}\n\n";; esac'"#
        )
    };
    let (good, bad) = (respond("200 OK"), respond("503 Down"));
    let brief = format!("{good} & sleep 15; kill $!; sleep 1000");
    let cases: [(&str, &str, _, _, _); 8] = [
        (&good, &brief, "http", 1, "did not stay healthy"),
        (&good, &good, "http", 0, "http://a:80/ was checked"),
        (&good, &bad, "http", 1, "http://a:80/ worked earlier, and now responds with status 503"),
        (&good, "sleep 1000", "http", 1, "now refuses connections"),
        (&good, "serve 'sleep 1000'", "http", 1, "now does not respond"),
        (&good, &bad, "smtp", 0, "only startup and recovery"),
        (&bad, &bad, "http", 0, "not tested: the page http://a:80/, because it never worked"),
        ("serve 'echo 220 mail; sleep 1'", &bad, "http", 0, "does not respond with HTTP"),
    ];
    for (before, after, protocol, code, words) in cases {
        let mut keys = checked();
        keys["ports"] = json!([{"target": 80, "app_protocol": protocol}]);
        project.set_only_services(
            json!({"a": service(&format!("mkdir /1 && sleep 3 && {before}; {after}"), keys)}),
        );
        assert_in_order(&run(&project, code, CRASH), &[words]);
    }
    for (status, protocol, code) in
        [("500 Broken", "http", 4), ("500 Broken", "tcp", 0), ("501 No", "http", 0)]
    {
        let mut keys = checked();
        keys["ports"] = json!([{"target": 80, "app_protocol": protocol}]);
        project.set_only_services(json!({"a": service(&respond(status), keys)}));
        let text = project.squall(code, "soak compose.json --plan faults --duration 1s --seeds 0..1");
        assert_eq!(text.contains("no seed tested the page http://a:80/"), code == 4, "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn faults_spare_all_test_containers_but_not_a_server_that_has_tests() {
    let tester = |directory: &str, mut keys: Value| {
        keys["volumes"] = json!([{"type": "bind", "source": directory, "target": "/opt/antithesis/test/v1/t", "read_only": true}]);
        service("echo started; sleep 1000", keys)
    };
    let services = json!({
        "db": service("echo started; sleep 1000", json!({})),
        "load": tester("load", json!({"scale": 2})),
        "web": tester("web", json!({"ports": [{"target": 80}]})),
    });
    let Some(project) = Project::new(services, Vec::new()) else { return };
    project.write("load/parallel_driver_a", "#!/bin/sh\necho driven; test $HOSTNAME = load-1 || sleep 100");
    project.write("web/eventually_b", "#!/bin/sh\necho checked");
    printed(0, Command::new("chmod").args(["-R", "+x", "load", "web"]).current_dir(project.path("")));
    // The drivers on load-2 are still running when the test ends.
    project.run(0, "");
    assert_in_order(&project.run(0, "at 1500ms: crash-all for 100ms"), &["no fault reaches load-1, load-2"]);
    let count = |word: &str| {
        ["db", "load-1", "load-2", "web"]
            .map(|name| project.output(name).iter().filter(|line| *line == word).count())
    };
    assert_eq!((count("started"), count("checked")), ([2, 1, 1, 2], [0, 0, 0, 1]));
    assert_eq!(count("driven").map(|count| count > 0), [false, true, true, false]);
}

#[test]
fn a_container_has_the_input_and_the_shell_that_docker_gives_it() {
    let Some(project) = project() else { return };
    project.set_image(Vec::new(), &json!({"Shell": ["/bin/sh", "-fc"]}));
    let check = json!({"test": ["CMD-SHELL", "case $- in *f*) ;; *) exit 1;; esac"], "interval": "1s"});
    let reader = |is_open: bool| {
        service("read line; echo ended; sleep 1000", json!({"stdin_open": is_open, "healthcheck": check}))
    };
    project.set_only_services(json!({"a": reader(false), "b": reader(true)}));
    run(&project, 0, "");
    assert_eq!((project.output("a"), project.output("b")), (vec!["ended".to_owned()], Vec::new()));
}

#[test]
#[ignore = "slow: .ci/long containers"]
fn soaks_merge_across_directories_but_not_across_variables() {
    let soak = |seconds: u32| {
        let project = project().expect("this step needs containers");
        project.write("compose.yaml", "services: {a: {image: app, command: /bin/sleep $TIME, env_file: a.env, volumes: ['./a.env:/a']}}");
        project.write("a.env", "A=1");
        project.write(".env", format!("TIME={seconds}"));
        let soak = "soak compose.yaml --nemesis none --duration 1s --seeds 0..1";
        printed(0, project.command(soak).env_remove("SQUALL_IMAGES"));
        project
    };
    let first = soak(999);
    for (seconds, code) in [(999, 0), (998, 2)] {
        let (other, merge) = (soak(seconds), format!("merge --into {seconds} results/latest"));
        printed(code, first.command(&merge).arg(other.path("results/latest")));
    }
    let job = |flag: &str| {
        let mut job = first.command(&format!("job kubernetes {flag} --image i --claim c -- compose.yaml"));
        printed(0, job.env("TIME", "54321").env_remove("SQUALL_IMAGES"))
    };
    // The shell overrides `.env`, and only the Secret has the resolved project.
    let manifest = job("");
    assert!(manifest.contains("included in the Secret: a.env, compose.yaml\n"), "{manifest}");
    assert!(!manifest.contains("54321") && job("--secret").contains("54321"), "{manifest}");
}
