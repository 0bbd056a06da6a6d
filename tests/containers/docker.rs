//! Tests on real Docker engines, as a user without root. `.ci/docker.sh` starts the engines and a registry, and runs them.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde_json::json;

use super::github_runner::Runner;
use super::project::{Project, printed};
use crate::common::command::{PATH, build_of_squall, directory};
use crate::common::replicas::assert_in_order;
use crate::project::manual::{blocks, page, run_commands_of};
use crate::project::tidy::root;

const TUTORIAL: &str = "docs/application-tutorial.md";

/// Returns the setting that selects the engine with this image store. The default is `containerd`.
fn engine(store: &str) -> [(&'static str, OsString); 1] {
    let engines = std::env::var("SQUALL_ENGINES").expect("`.ci/long docker` sets this");
    [("DOCKER_HOST", format!("unix://{engines}/{store}/docker.sock").into())]
}

/// Runs a script in the project, and returns its output.
fn shell(project: &Project, store: &str, script: &str) -> String {
    assert_ne!(project.path("").metadata().unwrap().uid(), 0, "these tests must not run as root");
    let programs = Path::new(env!("CARGO_BIN_EXE_squall")).parent().unwrap().to_owned();
    let path = std::env::join_paths(std::env::split_paths(&*PATH).chain([programs])).unwrap();
    let mut shell = build_of_squall(Path::new("sh"), project.0.path(), "-ec");
    printed(0, shell.arg(script).env("PATH", path).envs(engine(store)))
}

/// Follows the first step of the tutorial.
fn shop() -> Project {
    let project = Project(directory());
    for name in ["compose.yaml", "Dockerfile", "shop.py", "test_shop.py"] {
        fs::copy(root().join("examples/payments").join(name), project.path(name)).unwrap();
    }
    shell(&project, "containerd", blocks(&page(TUTORIAL), "sh").next().unwrap());
    project
}

fn run_workflow(project: &Project, workflow: &str, store: &str) -> String {
    let workflow = fs::read_to_string(project.path(workflow)).unwrap();
    Runner::new(&workflow, project.0.path()).run(&engine(store))
}

#[test]
#[ignore = "slow: .ci/long docker"]
fn with_docker_the_tutorial_finds_the_double_payment_and_its_fix_passes() {
    run_commands_of(TUTORIAL, &page(TUTORIAL), shop().0.path());
}

/// The workflow's engine has none of the shop's images before, and the shards have no engine at all.
#[test]
#[ignore = "slow: .ci/long docker"]
fn with_docker_two_shards_of_the_workflow_in_the_manual_merge() {
    let (project, manual) = (shop(), page("docs/ci.md"));
    let example = blocks(&manual, "sh").find(|block| block.contains("squall job github")).unwrap();
    assert!(example.contains("--budget 30m"), "{example}");
    let example =
        example.replace("--budget 30m", "--seeds 0..2").replace("job github", "job github --shards 2");
    shell(&project, "containerd", &example);
    let text = run_workflow(&project, ".github/workflows/soak.yaml", "classic");
    let images = "images.tar: payments, postgres:15, redis:7";
    assert_in_order(&text, &["valid: 1 seed", images, "valid: 1 seed", images, "valid: 2 seeds"]);
}

#[test]
#[ignore = "slow: .ci/long docker"]
fn with_docker_a_workflow_shares_built_and_pinned_images_from_both_stores() {
    let project = Project(directory());
    let mut services = json!({"built": {"build": "built", "command": "sleep 1000"}});
    for name in ["one", "two"] {
        project.set_image(Vec::new(), &json!({"Env": ["PATH=/bin", format!("NAME={name}")]}));
        let push = "docker load --input images.tar; rm images.tar; pushed=127.0.0.1:5000/library/small; docker tag app $pushed; \
                    docker push $pushed; docker rmi app $pushed";
        let text = shell(&project, "classic", push);
        let digest = text.split_whitespace().skip_while(|word| *word != "digest:").nth(1).unwrap();
        let script = format!("[ $$NAME = {name} ] && sleep 1000 || exit 1");
        services[name] = json!({"image": format!("small@{digest}"), "command": ["sh", "-c", script]});
    }
    project.write("built/Dockerfile", "FROM small\nRUN cat /proc/sys/kernel/random/uuid >/build\n");
    project.write("compose.yaml", json!({"name": "pins", "services": services}).to_string());
    let write = "docker compose pull --ignore-buildable; docker compose build; \
                 squall job github --shards 2 --install pipx -- compose.yaml --nemesis none --seeds 0..2 >soak.yaml; \
                 docker rmi $(docker compose config --images)";
    for store in ["classic", "containerd"] {
        shell(&project, store, write);
        let text = run_workflow(&project, "soak.yaml", store);
        assert_in_order(&text, &["valid: 1 seed", "valid: 1 seed", "valid: 2 seeds"]);
    }
}
