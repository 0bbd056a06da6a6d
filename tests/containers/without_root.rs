//! Tests containers for an ordinary user. The tests need root, to leave files as Docker does and to become that user.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::project::{Project, printed, service, service_with};
use crate::common::command::{build_of_squall, wrapped};
use crate::common::needs::skip;
use crate::common::replicas::assert_in_order;
use crate::common::signals::signalled;

/// An ordinary user, and `nobody`, whose ID the kernel also shows for the owners that a namespace does not map.
const USERS: [u32; 2] = [4_321, 65_534];
const RUN: &str = "run compose.json --duration 2s --shrink 0s --check-determinism --plan faults";

/// A project that belongs to a user without root.
struct UsersProject {
    project: Project,
    user: u32,
}

impl UsersProject {
    fn new(services: Value, user: u32) -> Option<Self> {
        let own = Self { project: Project::new(services, Vec::new())?, user };
        if printed(0, Command::new("id").arg("-u")).trim() != "0" {
            skip("only root can become another user");
            return None;
        }
        own.project.write("faults", "at 100ms: crash a losing unsynced for 100ms");
        let binary = env!("CARGO_BIN_EXE_squall");
        own.as_root(&format!(
            "mkdir bin tmp; chown -R $ID:$ID .; ln '{binary}' . 2>/dev/null || cp '{binary}' ."
        ));
        Some(own)
    }

    /// Runs a script in the project's directory. `$ID` is the user.
    fn as_root(&self, script: &str) {
        let mut command = Command::new("sh");
        command.args(["-ec", &format!("umask 022; {script}")]).env("ID", self.user.to_string());
        printed(0, command.current_dir(self.project.path("")));
    }

    /// Returns a command that runs Squall as the user, whose only container engines are those in `bin`.
    fn command(&self, arguments: &str) -> Command {
        let path = |name| self.project.path(name);
        let mut own = build_of_squall(&path("squall"), &path(""), arguments);
        own.env("SQUALL_CACHE", path("cache")).env("HOME", path("")).env("TMPDIR", path("tmp"));
        own.env_remove("SQUALL_IMAGES").env_remove("PYTHONUSERBASE");
        let (user, group) = (format!("--reuid={}", self.user), format!("--regid={}", self.user));
        let search_path = format!("PATH={}", path("bin").display());
        wrapped(&["setpriv", &user, &group, "--clear-groups", "env", &search_path], &own)
    }

    #[track_caller]
    fn squall(&self, code: i32, arguments: &str) -> String {
        let text = printed(code, &mut self.command(arguments));
        assert_eq!(fs::read_dir(self.project.path("tmp")).unwrap().count(), 0, "no copy is left");
        text
    }

    /// Installs a `podman` that has the project's image and, like rootless Podman, fails in another user namespace.
    fn install_podman(&self, save: &str) {
        let script = format!(
            "#!/bin/sh\nread _ _ count </proc/self/uid_map; [ $count != 1 ] || {{ echo cannot setresgid >&2; exit 125; }}
            [ $1 = save ] || exec /bin/echo id\n{save}"
        );
        self.project.write("bin/podman", script);
        self.as_root("chmod 755 bin/podman; mv images.tar stored.tar");
    }
}

fn lasting(volumes: &str, script: &str) -> Value {
    service_with(volumes, &format!("set -e; {script}\nsleep 1000"), json!({}))
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_container_changes_the_bound_files_of_other_owners_but_not_on_the_host() {
    let script = "for file in /data/log /data/db/deep/table /data/grouped /data/own /zone /shared/f; do echo a >>$file; done
        rm -f /data/link /data/pipe /data/db/stale; mkdir -p /data/db/new /fixed/inner/new
        echo $(cat /data/log /data/db/deep/table /data/grouped /zone /fixed/f) $(stat -c '%a %Y' /data/db/old) /data/db/*";
    let volumes = "./data:/data ./zone:/zone ./shared:/shared ./fixed:/fixed:ro :/fixed/inner :/data/private";
    let services =
        json!({"a": lasting(volumes, script), "b": lasting("./shared:/shared", "echo b >>/shared/f")});
    for user in USERS {
        let Some(own) = UsersProject::new(services.clone(), user) else { return };
        own.as_root(
            "mkdir -p data/db/deep data/private shared fixed/inner; chmod 700 data/private; mkfifo data/pipe; ln -s log data/link
            cd data; for file in log db/deep/table db/stale db/old grouped own ../zone ../shared/f ../fixed/f; do echo host >$file; done
            chmod 604 db/old; touch -d @5 db/old; chown -R 999:999 db; chown $ID:50 grouped; chown $ID:$ID own",
        );
        own.squall(0, RUN);
        let line = |added| {
            format!(
                "host {added} host {added} host {added} host {added} host 604 5 /data/db/deep /data/db/new /data/db/old"
            )
        };
        assert_eq!(own.project.output("a"), [line("a"), line("a a")]);
        assert_eq!(fs::read_to_string(own.project.path("data/log")).unwrap(), "host\n");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_bind_source_may_contain_another_mount() {
    let services = json!({"a": lasting("./data:/data ./data/f:/f", "echo a >>/f; cat /data/mounted/f")});
    let Some(own) = UsersProject::new(services, USERS[0]) else { return };
    own.as_root("mkdir -p data/mounted other; echo inner >other/f; : >data/f; chown -R $ID:$ID data other");
    let mount = "mount --bind other data/mounted; exec \"$@\"";
    printed(0, &mut wrapped(&["unshare", "--mount", "sh", "-ec", mount, "sh"], &own.command(RUN)));
    assert_eq!(own.project.output("a"), ["inner"; 2]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_unreadable_bound_file_is_named_and_never_blamed_on_the_service() {
    let Some(own) = UsersProject::new(json!({}), USERS[0]) else { return };
    own.as_root("mkdir -m 700 pgdata; mkdir logs; echo >logs/log; echo >key; chmod 600 logs/log key");
    // The temporary directory of the user is inside the project, as that of the host may be.
    let cases = [
        ("./pgdata:/data", "", 2, "cannot read the bind source"),
        ("./key:/key:ro", "", 2, "cannot read the bind source"),
        ("./pgdata/inner:/data", "", 2, "cannot reach"),
        (
            "./logs:/logs",
            "",
            2,
            "logs/log, which is in a bind source; if `docker compose up` has left it, run `sudo chown",
        ),
        ("./logs:/logs:ro", "", 0, "logs/log, which is in a bind source"),
        (".:/app", "", 0, "which is in a bind source"),
        (".:/app", "mkdir /once || echo >>/app/key", 3, "run `sudo chown"),
    ];
    for (volumes, script, code, words) in cases {
        own.project.set_services(json!({"a": lasting(volumes, script)}));
        assert_in_order(&own.squall(code, RUN), &[words]);
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_command_takes_images_from_rootless_podman() {
    let services = json!({"a": service("mkdir /lock || exit 7; sleep 1000", json!({}))});
    let Some(own) = UsersProject::new(services, USERS[0]) else { return };
    own.install_podman("exec /bin/cp stored.tar $3");
    assert_in_order(&own.squall(1, RUN), &["images from podman"]);
    own.as_root("cp -RL results/latest failure");
    own.squall(1, "replay failure compose.json");
    own.squall(1, "replay failure --program compose.json");
    own.squall(0, "soak compose.json --seeds 0..1 --nemesis none --duration 1s");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_signal_or_a_timeout_stops_rootless_podman() {
    let Some(own) = UsersProject::new(json!({}), USERS[0]) else { return };
    own.install_podman("echo part >$3; : >saving; exec /bin/sleep 600");
    for arguments in ["soak compose.json", "run compose.json"] {
        let is_saving = || fs::remove_file(own.project.path("saving")).is_ok();
        let output = signalled(&mut own.command(arguments), "TERM", is_saving);
        let left = fs::read_dir(own.project.path("cache/images-2")).unwrap().count();
        assert_eq!((output.status.code(), left), (Some(143), 0), "{output:?}");
    }
    assert_in_order(&own.squall(3, "soak compose.json --timeout 1s"), &["timed out"]);
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_test_command_finds_the_python_packages_in_the_users_home() {
    let keys = json!({"ports": [{"target": 80, "published": "8080"}]});
    let server = "exec python3 -S -c 'import socket; server = socket.create_server((str(), 80))\nwhile True: server.accept()'";
    let Some(own) = UsersProject::new(json!({"a": service_with("", server, keys)}), USERS[0]) else { return };
    own.project.write("test.py", "import socket, installed\nsocket.create_connection(('localhost', 8080))");
    own.as_root(
        "packages=$(HOME=$PWD /usr/bin/python3 -c 'import site; print(site.getusersitepackages())')
        mkdir -p $packages; : >$packages/installed.py; ln -s /bin/sh /usr/bin/python3 bin; chown -R $ID:$ID .local",
    );
    let mut command = own.command("run compose.json --nemesis none --duration 1s --shrink 0s --tests");
    printed(0, command.arg("python3 test.py"));
}

#[test]
fn a_machine_without_user_namespaces_gets_the_advice_of_the_doctor() {
    let Some(project) = Project::new(json!({}), Vec::new()) else { return };
    // The limit holds only in the new namespace.
    let forbid =
        "echo 0 >/proc/sys/user/max_user_namespaces; exec setpriv --bounding-set=-all --inh-caps=-all \"$@\"";
    let confined = |arguments| {
        let mut command =
            wrapped(&["unshare", "-Ur", "sh", "-ec", forbid, "sh"], &project.command(arguments));
        printed(2, command.env_remove("SQUALL_IMAGES"))
    };
    for arguments in ["run compose.json", "soak compose.json"] {
        let text = confined(arguments);
        assert_in_order(
            &text,
            &["apparmor_restrict_unprivileged_userns", "max_user_namespaces", "squall doctor"],
        );
        assert!(!text.contains("--real-time"), "{text}");
    }
    assert_in_order(&confined("run compose.json --real-time"), &["squall doctor"]);
}
