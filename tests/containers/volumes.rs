//! Tests nested, read-only and shared volumes.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tar::EntryType;

use super::project::{Layer, Project, printed, service_with};
use super::real_images::as_nobody;
use crate::common::needs::can_take_snapshots;
use crate::common::replicas::assert_in_order;

const POWER_LOSS: &str = "at 100ms: crash a losing unsynced for 100ms";

/// Returns a service that stays up after its script.
fn lasting(volumes: &str, script: &str) -> Value {
    service_with(volumes, &format!("{script}\nsleep 1000"), json!({}))
}

fn programs() -> Vec<Layer> {
    let layer = Layer::new().file("run/empty", "").link(EntryType::Symlink, "state/run", "/run");
    vec![layer.file("shared_files.py", include_str!("shared_files.py"))]
}

#[test]
fn a_volume_inside_another_mount_starts_from_the_image_and_is_on_the_disk() {
    let script = "for place in /app/v /fixed/v /memory/v /missing; do
            echo $place $(cat $place/f); echo synced >>$place/f; sync $place/f; echo lost >>$place/f
        done
        echo >/frozen/f || cat /frozen/f";
    let mut service = lasting(
        "./src:/app :/app/v ./other:/fixed:ro :/fixed/v :/memory/v ./none:/missing v:/frozen:ro",
        script,
    );
    service["tmpfs"] = json!(["/memory"]);
    let files = ["app/v/f", "memory/v/f", "missing/f", "frozen/f"];
    let layer = files.iter().fold(Layer::new(), |layer, name| layer.file(name, "image\n"));
    let Some(project) = Project::new(json!({"a": service}), vec![layer]) else { return };
    project.write("src/v/f", "host\n");
    project.write("other/v/f", "host\n");
    project.run_with_boot_faults(0, POWER_LOSS);
    let first = ["/app/v image", "/fixed/v", "/memory/v image", "/missing", "image"];
    let second =
        ["/app/v image synced", "/fixed/v synced", "/memory/v image synced", "/missing synced", "image"];
    assert_eq!(project.output("a"), [first, second].concat());
    assert!(!project.path("none").exists());
}

#[test]
#[ignore = "slow: .ci/run"]
fn containers_see_the_same_contents_owners_times_and_locks_in_a_shared_volume() {
    let writer =
        "echo key >/static/new; chown app /static/new; mv /static/new /static/key; touch -d @5 /static/key
        flock /static/key sh -c 'sleep 2; echo unlocked >>/static/key; touch -d @5 /static/key'";
    let reader = "sleep 1; echo /www/* $(stat -c '%U %Y' /www/key) $(stat -c %G /www/css) $(flock /www/key cat /www/key)
        echo >/www/f || echo read-only";
    let mut services = json!({"a": lasting("v:/www:ro", reader), "b": lasting("v:/static", writer)});
    services["a"]["depends_on"] = json!({"b": {"condition": "service_started"}});
    let layer = Layer::new()
        .file("www/index", "")
        .entry(EntryType::Regular, "static/css", b"", |header| header.set_gid(72));
    let Some(project) = Project::new(services, vec![layer]) else { return };
    let text = project.run(0, POWER_LOSS);
    assert_eq!(project.output("a"), ["/www/css /www/key app 5 keys key unlocked", "read-only"].repeat(2));
    assert!(text.contains("disk faults do not affect shared volumes: /static of b"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn bind_mounts_are_shared_between_containers_but_not_with_the_host() {
    let services = json!({
        "a": lasting("./src:/app :/app/own ./file:/file", "for f in /app/f /app/own/f /app/www/f /file; do echo a >>$f; done"),
        "b": lasting("./src:/code ./file:/same", "sleep 1; echo $(cat /code/f /same) /code/own/*"),
        "c": lasting("./src/www:/www:ro", "sleep 1; echo $(cat /www/f)"),
        "db": lasting("./src/data:/data", ""),
    });
    let Some(project) = Project::new(services, Vec::new()) else { return };
    let files = ["src/f", "src/www/f", "file"];
    for name in files {
        project.write(name, "host\n");
    }
    let text = project.run(0, "");
    assert_eq!([project.output("b"), project.output("c")], [["host a host a /code/own/*"], ["host a"]]);
    assert!(text.contains("do not see each other's changes: /app of a and /data of db"), "{text}");
    assert_eq!(files.map(|name| fs::read_to_string(project.path(name)).unwrap()), ["host\n"; 3]);
    assert!(!project.path("src/own").exists());
}

#[test]
#[ignore = "slow: .ci/run"]
fn sockets_and_futexes_in_a_shared_volume_wake_another_container_and_a_named_pipe_is_reported() {
    let service = |mode| lasting("v:/shared", &format!("exec python3 -S /shared_files.py {mode}"));
    let Some(project) = Project::new(json!({"a": service("wait"), "b": service("wake")}), programs()) else {
        return;
    };
    project.run(0, "");
    assert_eq!(project.output("b"), ["7"]);
    project.set_services(json!({"a": lasting("v:/v", "mkfifo /v/pipe"), "b": lasting("v:/v", "")}));
    let text = project.run(3, "");
    assert!(text.contains("a named pipe in a shared volume"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_link_in_a_shared_volume_does_not_lead_a_mount_to_the_host() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    project.write("outside/kept", "");
    let script = format!("sleep 1; mv /v/way /v/old; ln -s {} /v/way", project.path("outside").display());
    project.set_services(json!({"a": lasting("v:/v :/v/way/inner", ""), "b": lasting("v:/v", &script)}));
    let text = project.run(3, POWER_LOSS);
    assert!(text.contains("which is a link"), "{text}");
    assert!(!project.path("outside/inner").exists());
}

/// Soaks replicas that share their files, and compares a run from a snapshot with its run from boot.
fn check_snapshot(squall: fn(&Project, &str) -> Command) {
    let service = service_with(
        "v:/shared ./src:/bound :/bound/own",
        "exec python3 -S /shared_files.py registers",
        json!({"scale": 2}),
    );
    let Some(project) = Project::new(json!({"a": service}), programs()).filter(|_| can_take_snapshots())
    else {
        return;
    };
    project.write("src/log", "host");
    let cluster = r#"compose = "compose.json"
        port = 7000
        roles.a.clients = true
        client = { kind = "http", read = { get = "/{key}", missing = { status = 404 } }, write = { put = "/{key}/{value}" } }"#;
    project.write("cluster.toml", cluster);
    project.write("faults", "at 100ms: crash a-1 losing unsynced for 50ms\nat 200ms: crash a-2 for 50ms");
    let options =
        "--seeds 0..2 --jobs 1 --plan faults --clients 4 --duration 1s --shrink 0s --check-determinism";
    let text =
        printed(4, squall(&project, &format!("soak cluster.toml {options}")).env_remove("SQUALL_IMAGES"));
    assert_in_order(&text, &["2 valid", "no seed tested the durability of /shared of a"]);
    let seeds = fs::read_to_string(project.path("results/latest/seeds.jsonl")).unwrap();
    assert!(seeds.contains(r#""has_resumed":true"#) && !seeds.contains("differed"), "{seeds}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn driver_options_make_a_volume_a_bind_mount_or_a_tmpfs() {
    let service =
        lasting("bound:/bound memory:/memory", "echo $(cat /bound/f /memory/f); echo kept >/memory/f; sync");
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    let volumes = json!({
        "bound": {"driver_opts": {"type": "none", "o": "bind", "device": "./config"}},
        "memory": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}},
    });
    project.write("compose.json", json!({"services": {"a": service}, "volumes": volumes}).to_string());
    project.write("config/f", "host");
    assert!(!project.run(0, POWER_LOSS).contains("driver_opts"));
    assert_eq!(project.output("a"), ["host", "host"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_snapshot_keeps_volumes_shared() {
    check_snapshot(Project::command);
}

#[test]
#[ignore = "slow: .ci/long containers"]
fn a_snapshot_keeps_modified_files_unchanged_for_an_unprivileged_user() {
    check_snapshot(|project, arguments| {
        printed(0, Command::new("chown").args(["-R", "65534:65534"]).arg(project.path("src")));
        as_nobody(project, arguments)
    });
}

#[test]
fn every_volume_is_a_file_system_of_its_own() {
    let script = "echo >/own; for place in /named /declared /filled /anonymous; do
            python3 -S -c \"import os; os.rename('/own', '$place/f'); os.rename('$place/f', '/own')\" 2>/dev/null && echo renamed
            mountpoint -q $place && [ $(stat -c %d $place) != $(stat -c %d /) ] || echo plain
            mv $place /moved 2>/dev/null && mv /moved $place && echo moved
        done
        echo $(cat /filled/image) $(stat -c %U /filled/image)";
    let service = lasting("v:/named w:/filled :/anonymous", script);
    let Some(project) = Project::new(json!({"a": service}), Vec::new()) else { return };
    let layer = Layer::new().entry(EntryType::Regular, "filled/image", b"kept", |header| header.set_uid(70));
    project.set_image(vec![layer], &json!({"Volumes": {"/declared": {}}}));
    project.run(0, "");
    assert_eq!(project.output("a"), ["kept app"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_missing_bind_source_is_named() {
    let services = json!({
        "a": lasting("./data:/data /elsewhere/shop/initdb:/initdb:ro ./both:/both", ""),
        "b": lasting("./both:/both", ""),
    });
    let Some(project) = Project::new(services, Vec::new()) else { return };
    let expected = [
        "source data does not exist, so /data of a",
        "/elsewhere/shop/initdb does not exist",
        "--no-path-resolution",
        "so /both of a",
        "so /both of b",
    ];
    let text = project.run(0, "");
    assert_in_order(&text, &expected);
    assert_in_order(&text, &["bind sources were missing: /elsewhere/shop/initdb, both, data"]);
    assert_in_order(
        &project.squall(0, "soak compose.json --seeds 0..1 --nemesis none --duration 1s"),
        &expected,
    );
    let cases = [
        (
            json!({"type": "bind", "source": "none", "target": "/v", "bind": {"create_host_path": false}}),
            "none does not exist",
        ),
        (
            json!({"type": "image", "source": "app", "target": "/v"}),
            "does not support the type of the mount at /v",
        ),
    ];
    for (volume, words) in cases {
        project.set_services(json!({"a": {"image": "app", "command": ["true"], "volumes": [volume]}}));
        assert_in_order(&project.run(2, ""), &[words]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_bind_source_may_start_with_the_home_directory() {
    let mut service = lasting("./any:/notes", "cat /notes/f");
    service["volumes"][0]["source"] = json!("~/notes");
    let Some(project) = Project::new(json!({"a": service}), Vec::new()) else { return };
    project.write("home/notes/f", "at home\n");
    let mut command = project.command("run compose.json --nemesis none --duration 1s");
    printed(0, command.env("HOME", project.path("home")).env_remove("SQUALL_IMAGES"));
    assert_eq!(project.output("a"), ["at home"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_tmpfs_has_the_owner_and_mode_of_its_options() {
    let mut service =
        lasting("driven:/driven", "stat -c '%n %u:%g %a' /plain /given /long /driven /of-image /dev/shm");
    service["tmpfs"] = json!(["/plain", "/given:size=1m,uid=70,gid=72,mode=750,noexec", "/of-image"]);
    let long = json!({"type": "tmpfs", "target": "/long", "tmpfs": {"size": "1024", "mode": 0o1770}});
    service["volumes"].as_array_mut().unwrap().push(long);
    let Some(project) = Project::new(json!({}), vec![Layer::new().file("of-image/f", "")]) else { return };
    let volumes =
        json!({"driven": {"driver_opts": {"type": "tmpfs", "device": "tmpfs", "o": "uid=70,mode=700"}}});
    project.write("compose.json", json!({"services": {"a": service}, "volumes": volumes}).to_string());
    project.run(0, POWER_LOSS);
    let expected = [
        "/plain 0:0 1777",
        "/given 70:72 750",
        "/long 0:0 1770",
        "/driven 70:0 700",
        "/of-image 0:0 755",
        "/dev/shm 0:0 1777",
    ];
    assert_eq!(project.output("a"), expected.repeat(2));
    project.set_services(json!({"a": {"image": "app", "command": ["true"], "tmpfs": ["/t:uid=app"]}}));
    assert_in_order(&project.run(2, ""), &["the `uid` of a mount cannot be \"app\""]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_soak_is_vacuous_if_its_power_losses_cannot_reach_a_declared_volume() {
    for (backup, code) in [("v:/data:ro", 4), ("other:/data:ro", 0)] {
        let services = json!({"a": lasting("v:/data", ""), "backup": lasting(backup, "")});
        let Some(project) = Project::new(services, Vec::new()) else { return };
        project.set_image(Vec::new(), &json!({"Volumes": {"/data": {}}}));
        project.write("faults", POWER_LOSS);
        let text = project.squall(code, "soak compose.json --plan faults --duration 1s --seeds 0..1");
        assert_eq!(text.contains("no seed tested the durability of /data of a"), code == 4, "{text}");
    }
}

#[test]
fn an_inline_secret_has_its_mode_and_owner() {
    let mut service = lasting("", "stat -c '%a %u %g' /run/secrets/key");
    service["secrets"] = json!([{"source": "key", "mode": "0550", "uid": "70", "gid": "72"}]);
    let Some(project) = Project::new(json!({"a": service}), Vec::new()) else { return };
    project.run(0, "");
    assert_eq!(project.output("a"), ["550 70 72"]);
}
