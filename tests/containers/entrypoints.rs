//! Tests what entrypoint scripts expect of a container: PID 1, a fresh start, and root's privileges.

use serde_json::json;

use super::project::{Layer, Project, service_with};

#[test]
fn each_start_has_empty_memory_and_the_same_pid() {
    let script = "echo $$ $(cat /pid) /run/* /run/secrets/* /dev/shm/* /dev/lo[g] $(cat /run/secrets/key) $(ipcs | grep -c ^0x)
        echo $$ >/pid; sync /pid; mkdir -p /run/lock/a; touch /run/secrets/x /dev/shm/x /dev/log; ipcmk -Q -M 1 -S 1 >&2
        mkdir /once && exit 1
        sync; sleep 1000";
    let keys = json!({"tmpfs": ["/run"], "secrets": [{"source": "key"}], "restart": "always"});
    let Some(project) = Project::new(json!({"a": service_with("", script, keys)}), Vec::new()) else {
        return;
    };
    project.run_with_boot_faults(0, "at 100ms: crash a for 100ms\nat 1s: crash a losing unsynced for 100ms");
    let expected = ["3", "3 3", "3 3", "3 3"]
        .map(|pids| format!("{pids} /run/secrets /run/secrets/key /dev/shm/* /dev/lo[g] ****** 0"));
    assert_eq!(project.output("a"), expected);
}

#[test]
#[ignore = "slow: .ci/run"]
fn process_one_stands_for_the_service() {
    let script = "trap 'echo reloaded' HUP
        (echo $(cat /proc/1/comm) $(grep -z ^V= /proc/1/environ) >/proc/1/fd/1) >/dev/null
        kill -KILL 1; kill -HUP 1
        while true; do sleep 1000 & wait; done";
    let check = "if mkdir /once; then echo checked >/proc/1/fd/1; kill -HUP 1; fi";
    let keys =
        json!({"environment": {"V": "1"}, "healthcheck": {"test": ["CMD-SHELL", check], "interval": "1s"}});
    let Some(project) = Project::new(json!({"a": service_with("", script, keys)}), Vec::new()) else {
        return;
    };
    project.run(0, "at 1s: crash a for 100ms");
    assert_eq!(project.output("a"), ["sh V=1", "reloaded", "checked", "reloaded", "sh V=1", "reloaded"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn root_can_change_its_root_and_the_disk_follows_the_files() {
    let jailed = "import os
def write(name):
    file = os.open(name, os.O_WRONLY | os.O_CREAT)
    os.write(file, b'synced '); os.fsync(file); os.write(file, b'lost ')
os.chroot('/jail'); write('outside'); write('/absolute')
print(os.path.samefile('.', '../../..'))
os.chdir('/'); write('draft'); os.rename('draft', '/relative'); write('last')";
    let script = "if mkdir /jail; then
            chroot --userspec=app / sh -c 'id -un; chroot / true || echo refused'; python3 -S /jailed.py
        else echo $(cat /outside /jail/absolute /jail/relative); fi
        sleep 1000";
    let layer = Layer::new().file("jailed.py", jailed);
    let Some(project) = Project::new(json!({"a": service_with("", script, json!({}))}), vec![layer]) else {
        return;
    };
    project.run_with_boot_faults(0, "at 100ms: crash a losing unsynced for 100ms");
    assert_eq!(project.output("a"), ["app", "refused", "True", "synced synced synced"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_script_can_raise_its_limits_and_ping_another_service() {
    let ping = "import socket
own = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
own.setsockopt(socket.SOL_SOCKET, 29, 1)  # SO_TIMESTAMP
own.sendto(bytes.fromhex('0800f7fe00000001'), ('b', 0))
reply, times, _, _ = own.recvmsg(99, 99)
print(own.fileno(), reply[20:].hex(), times)";
    let script =
        "ulimit -n 1048576 && ulimit -c unlimited && echo raised; ulimit -n unlimited || echo refused
        sleep 1; python3 -S /ping.py; sleep 1000";
    let services =
        json!({"a": service_with("", script, json!({})), "b": service_with("", "sleep 1000", json!({}))});
    let Some(project) = Project::new(services, vec![Layer::new().file("ping.py", ping)]) else { return };
    project.run(0, "");
    assert_eq!(project.output("a"), ["raised", "refused", "3 0000fffe00000001 []"]);
}
