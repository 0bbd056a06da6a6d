//! Tests the users and files that programs see inside a container.

use serde_json::json;
use tar::EntryType;

use super::project::{Layer, Project, service, service_with};

#[test]
fn an_entry_script_gives_its_data_to_a_user_and_becomes_that_user() {
    let script = "id -un; mkdir /data; chown app /data; stat -c %U:%G /data /own /bin/sh
        chown app /none || echo missing
        exec setpriv --reuid app --regid app --init-groups --bounding-set=-all sh -c '
            id; mkdir /data/a; echo >/data/a/f; mv /data/a /data/b; stat -c %U:%G /data/b/f
            setpriv --reuid root id || chown root /data || echo refused'";
    let layer = Layer::new().entry(EntryType::Directory, "own", b"", |header| header.set_gid(72));
    let other = service(
        "id -u; echo $HOME $HOSTNAME $PWD",
        json!({"user": "app", "hostname": "h", "working_dir": "/new"}),
    );
    let Some(project) = Project::new(json!({"a": service(script, json!({})), "b": other}), vec![layer])
    else {
        return;
    };
    project.run(0, "");
    let id = "uid=70(app) gid=71(app) groups=71(app),72(keys)";
    assert_eq!(
        project.output("a"),
        ["root", "app:root", "root:keys", "root:root", "missing", id, "app:app", "refused"]
    );
    assert_eq!(project.output("b"), ["70", "/home/app h /new"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_power_loss_takes_what_was_not_synced_wherever_a_container_has_written_it() {
    let script = "files='/etc/old /etc/new /var/lib/volume/f /bound/f /var/single /memory/f'
        if [ -e /marks/started ]; then
            for file in $files; do echo $file $(cat $file); done
            echo /etc/removed* $(stat -c %U /etc/new) $(cat /run/secrets/key)
        else
            mkdir /marks; echo >/marks/started; rm /etc/removed1
            for file in $files; do echo synced >>$file; sync $file; done
            chown app /etc/new
            for file in $files; do echo lost >>$file; done
            echo >/fixed/f || echo read-only
        fi
        sleep 1000";
    let volumes = json!([
        {"type": "volume", "source": "data", "target": "/var/lib/volume"},
        {"type": "bind", "source": "folder", "target": "/bound"},
        {"type": "bind", "source": "folder", "target": "/fixed", "read_only": true},
        {"type": "bind", "source": "folder/f", "target": "/var/single"},
    ]);
    let keys = json!({"volumes": volumes, "tmpfs": ["/memory:size=1m"], "secrets": [{"source": "key"}]});
    let layer =
        Layer::new().file("etc/old", "image\n").file("etc/removed1", "").file("var/lib/volume/f", "image\n");
    let Some(project) = Project::new(json!({"db": service(script, keys)}), vec![layer]) else { return };
    project.write("folder/f", "host\n");
    project.run_with_boot_faults(
        0,
        "at 100ms: crash db losing unsynced for 100ms\nat 1s: crash db losing unsynced for 100ms",
    );
    let after = [
        "/etc/old image synced",
        "/etc/new synced",
        "/var/lib/volume/f image synced",
        "/bound/f host synced",
        "/var/single host synced",
        "/memory/f",
        "/etc/removed* app ******",
    ];
    assert_eq!(project.output("db"), [&["read-only"][..], &after, &after].concat());
    assert_eq!(std::fs::read(project.path("folder/f")).unwrap(), b"host\n");
}

#[test]
#[ignore = "slow: .ci/run"]
fn the_image_has_the_defaults_and_the_service_changes_them() {
    let services = json!({
        "a": {"image": "app"},
        "b": {"image": "app", "command": ["{own}"], "environment": {"V": "$${x}"}},
        "c": {"image": "app", "entrypoint": ["show"]},
    });
    let Some(project) = Project::new(services, Vec::new()) else { return };
    let settings = json!({"Entrypoint": ["show", "entry"], "Cmd": ["usual"], "Env": ["V=1", "PATH=/opt"]});
    project.set_image(vec![Layer::new().file("opt/show", "#!/bin/sh\necho $V $* /usr/share/*")], &settings);
    project.run(0, "");
    let expected = ["1 entry usual /usr/share/*", "${x} entry {own} /usr/share/*", "1 /usr/share/*"];
    assert_eq!(["a", "b", "c"].map(|name| project.output(name).concat()), expected);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_container_has_the_files_of_docker_and_a_setgid_directory_passes_on_its_group() {
    let script = "ls /.dockerenv; grep -q ' /usr ext4 ro ' /etc/mtab && echo mounts
        mkdir -p /made /plain /spool/inner; chown :keys /made /plain; chmod g+s /made
        for directory in /made /plain /spool/inner; do echo >$directory/f; done
        echo $(stat -c %G /made/f /plain/f /spool/inner/f); sleep 1000";
    let layer = Layer::new().entry(EntryType::Directory, "spool", b"", |header| {
        header.set_gid(71);
        header.set_mode(0o2775);
    });
    let Some(project) = Project::new(json!({"a": service_with("", script, json!({}))}), vec![layer]) else {
        return;
    };
    project.run(0, "at 100ms: crash a losing unsynced for 100ms");
    assert_eq!(project.output("a"), ["/.dockerenv", "mounts", "keys root app"].repeat(2));
}
