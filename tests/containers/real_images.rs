//! Tests with the real Compose tool and images built by Buildah. `.ci/images.sh` builds the images, and `SQUALL_IMAGES`
//! points to their archive.

use std::fs;
use std::process::Command;

use super::project::{Project, printed};
use crate::common::command::{directory, wrapped};

/// Returns a project containing the example's files and the image archive.
fn example() -> Project {
    let project = Project(directory());
    for name in ["compose.yaml", "cluster.toml", "lists.py", "lists_client.py"] {
        fs::copy(
            std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/compose").join(name),
            project.path(name),
        )
        .unwrap();
    }
    fs::copy(std::env::var("SQUALL_IMAGES").unwrap(), project.path("images.tar")).unwrap();
    project
}

/// Returns a command that runs Squall as an unprivileged user.
pub(super) fn as_nobody(project: &Project, arguments: &str) -> Command {
    let install = "cp -n \"$0\" \"$(command -v docker-compose)\" . ; chmod -R a+rwX .";
    printed(
        0,
        Command::new("sh").args(["-c", install, env!("CARGO_BIN_EXE_squall")]).current_dir(project.path("")),
    );
    let own = crate::common::command::build_of_squall(&project.path("squall"), project.0.path(), arguments);
    let mut command = wrapped(&["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"], &own);
    command.env("HOME", project.path("")).env("PATH", format!("{}:/usr/bin", project.0.path().display()));
    command.env_remove("SQUALL_IMAGES").env_remove("XDG_CACHE_HOME").env_remove("SQUALL_CACHE");
    command
}

#[test]
#[ignore = "slow: .ci/long containers"]
fn the_bug_of_the_compose_example_is_found_and_replays_elsewhere_for_another_user() {
    let (project, elsewhere) = (example(), example());
    // The first failure breaks two checks, and some of its control runs break only one.
    let soak = "soak cluster.toml --seeds 0..20 --fail-fast --jobs 1 --shrink 100runs";
    let text = printed(1, &mut project.command(soak));
    assert!(
        text.contains("passes if /var/tmp/tickets survives the power loss") && text.contains("sequencer"),
        "{text}"
    );
    let failure = fs::read_dir(project.path("results/latest/failures"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .min()
        .unwrap();
    printed(0, Command::new("cp").arg("-r").arg(failure).arg(elsewhere.path("failure")));
    let text = printed(1, &mut as_nobody(&elsewhere, "replay failure cluster.toml"));
    assert!(text.contains("same run as stored"), "{text}");
    printed(0, project.command("soak cluster.toml --seeds 0..20").env("FIXED", "1"));
}

#[test]
#[ignore = "slow: .ci/long containers"]
fn the_project_is_the_one_that_compose_would_run() {
    let project = example();
    let service = |keys: &str| format!("services:\n  web:\n    {keys}\n");
    let command = "command: sh -c 'echo $$MODE $$(cat /run/secrets/key); exec sleep 999'";
    let base = service(&format!("image: python:3-slim\n    secrets: [key]\n    {command}"));
    project.write("compose.yaml", base + "secrets: { key: { environment: KEY } }");
    project.write("docker-compose.override.yml", service("environment: { MODE: override }"));
    project.write("other.yaml", service("environment: { MODE: listed }"));
    for (variables, output) in
        [("", "override ******"), ("COMPOSE_FILE=compose.yaml:other.yaml", "listed ******")]
    {
        project.write(".env", format!("KEY=sesame\n{variables}"));
        printed(0, &mut project.command("run compose.yaml --nemesis none --duration 1s"));
        assert_eq!(project.output("web"), [output]);
    }
}

#[test]
#[ignore = "slow: .ci/long containers"]
fn an_image_comes_from_podman_with_its_health_check_and_stop_signal() {
    let (project, archive) = (Project(directory()), std::env::var("SQUALL_IMAGES").unwrap());
    let services = "db: { image: 'postgres:15' }, \
                    cache: { image: 'redis:7' }, \
                    last: { image: 'redis:7', depends_on: { cache: { condition: service_healthy } } }";
    project.write("compose.yaml", format!("services: {{ {services} }}"));
    project.write("faults", "at 1s: stop db for 1s");
    let mut command = project.command("run compose.yaml --plan faults");
    // Docker is asked first, and must not answer.
    command
        .env_remove("SQUALL_IMAGES")
        .env("DOCKER_HOST", format!("unix://{}", project.path("none").display()));
    let text = printed(
        0,
        command.env("CONTAINERS_STORAGE_CONF", std::path::Path::new(&archive).with_file_name("storage.conf")),
    );
    assert!(
        text.contains("images from podman: postgres:15, redis:7") && !text.contains("HEALTHCHECK"),
        "{text}"
    );
    assert!(
        fs::read_to_string(project.path("results/latest/log.txt")).unwrap().contains("fast shutdown request")
    );
}

#[test]
#[ignore = "slow: .ci/long containers"]
fn postgres_leaves_root_and_musl_needs_no_shell() {
    let project = example();
    project.write("compose.yaml", include_str!("postgres.yaml"));
    project.write("faults", "at 1s: crash db losing unsynced for 1s");
    printed(0, &mut as_nobody(&project, "run compose.yaml --plan faults --check-determinism"));
    assert_eq!(project.output("musl"), ["user 5 has reached db"]);
    assert!(fs::read_to_string(project.path("results/latest/log.txt")).unwrap().contains("redo done"));
}
