//! Runs the jobs that `squall job` writes for containers, with stand-ins for Docker and Compose, and merges their shards.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use super::github_runner::Runner;
use super::project::{ARCHITECTURE, Layer, Project, base, printed, service, sha256};
use crate::common::command::{build_of_squall, directory, stderr, stdout};
use crate::common::replicas::assert_in_order;

const SOAK: &str = "--nemesis none --duration 1s --seeds 0..2 --jobs 1";
/// A directory whose name a shell, YAML or GitHub would interpret.
const ODD: &str = "-it's $(a) ${{ b }} c";

/// An engine in the machine's home, in which no two builds are the same. It logs its commands next to itself.
const DOCKER: &str = r#"#!/bin/sh -e
case $* in *\ build) [ ! -e "$0.fails-once" ] || { rm "$0.fails-once"; exit 1; } ;; esac
echo "$*" >>"$0.log"
case $* in
    compose*\ build) [ -f compose.json ]; cp "$0.$(grep -c ' build$' "$0.log").tar" "$HOME/app.tar" ;;
    compose*\ --images) echo app; echo app ;;
    "image inspect "*\ app) cksum <"$HOME/app.tar" ;;
    "pull --quiet -- app") cp "$0.1.tar" "$HOME/app.tar" ;;
    "save --output "*\ app) cp "$HOME/app.tar" "$3" ;;
    *) exit 1 ;;
esac
"#;

fn install(project: &Project, name: &str, script: &str) {
    project.write(name, script);
    fs::set_permissions(project.path(name), fs::Permissions::from_mode(0o755)).unwrap();
}

fn idle() -> Option<Project> {
    Project::new(json!({}), Vec::new())
}

/// Returns a runner for the project's workflow, whose engine can build the image `app` three times.
fn runner(project: &Project, options: &[&str]) -> Runner {
    let mut job = project.command("job github --shards 2 --install pipx");
    let output = job.env_remove("SQUALL_IMAGES").args(options).args(SOAK.split(' ')).output().unwrap();
    assert!(output.status.success(), "{}", stderr(&output));
    let runner = Runner::new(&stdout(&output), project.0.path());
    runner.add_program("docker", DOCKER);
    for build in 1..=3 {
        project.set_image(Vec::new(), &json!({"Env": [format!("BUILD={build}")]}));
        fs::copy(project.path("images.tar"), runner.path(&format!("programs/docker.{build}.tar"))).unwrap();
    }
    fs::remove_file(project.path("images.tar")).unwrap();
    runner
}

#[test]
#[ignore = "slow: .ci/run"]
fn shards_that_build_their_own_image_still_test_that_of_the_first_job() {
    let Some(project) = idle() else { return };
    project.set_only_services(json!({"a": service("sleep 1000", json!({"build": {"context": "."}}))}));
    let runner = runner(
        &project,
        &["--setup", "[ ! -d $RUNNER_TEMP/images ] || docker compose build", "--", "compose.json"],
    );
    assert_in_order(&runner.run(&[]), &["valid: 1 seed", "valid: 1 seed", "valid: 2 seeds"]);
    assert_eq!(
        fs::read_to_string(runner.path("programs/docker.log")).unwrap().matches(" build\n").count(),
        3
    );
    assert!(runner.path("artifacts/merged/index.html").is_file());
    let shared: Vec<_> = fs::read_dir(runner.path("artifacts/images"))
        .unwrap()
        .map(|file| fs::read(file.unwrap().path()).unwrap())
        .collect();
    assert!(matches!(&shared[..], [only] if only.starts_with(b"Salted__")), "the images are encrypted");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_workflow_gets_the_images_of_roles_and_of_a_compose_file_in_another_directory() {
    let roles = "[roles.a]\nimage = 'app'\ncommand = 'sleep 1000'\nnodes = 1";
    let compose = format!("compose = \"{ODD}/compose.json\"");
    for (cluster, command) in [(roles, "pull --quiet -- app\n"), (&compose, " build\n")] {
        let Some(project) = idle() else { return };
        project.write("cluster.toml", cluster);
        project.write(&format!("{ODD}/compose.json"), fs::read(project.path("compose.json")).unwrap());
        fs::remove_file(project.path("compose.json")).unwrap();
        symlink("../images.tar", project.path(ODD).join("images.tar")).unwrap();
        let runner = runner(&project, &["--", "cluster.toml"]);
        runner.add_program("docker.fails-once", "");
        assert!(runner.run(&[]).contains("valid: 2 seeds"));
        let log = fs::read_to_string(runner.path("programs/docker.log")).unwrap();
        assert_eq!((log.matches(command).count(), log.matches("save ").count()), (1, 1), "{log}");
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_refused_merge_names_the_image_file_service_or_option_that_differs() {
    let Some(project) = idle() else { return };
    let secret = json!({"environment": "KEY"});
    let mounts = json!({"volumes": [{"type": "bind", "source": "a.conf", "target": "/a.conf"}], "secrets": [{"source": "key"}]});
    let services = json!({"web": service("sleep 1000", mounts), "other": service("sleep 1000", json!({}))});
    project.write("compose.json", json!({"services": services, "secrets": {"key": secret}}).to_string());
    project.write("a.conf", "1");
    let soak = |results: &str, key: &str, options: &str| {
        let soak = format!("soak compose.json {SOAK} --shard 0/2 --results {results} {options}");
        printed(0, project.command(&soak).env("KEY", key).env_remove("SQUALL_IMAGES"));
    };
    let refusal = |key: &str, options: &str| {
        soak("other", key, options);
        let text = project.squall(2, "merge first/latest other/latest");
        text.split_once("they differ in ").unwrap_or_else(|| panic!("{text}")).1.to_owned()
    };
    soak("first", "1", "");
    for (key, options, named) in [
        ("2", "", "the settings or variables of the service web; run all shards with the same"),
        ("1", "--assume-synced log", "--assume-synced; "),
        (
            "1",
            "--recovery 70s",
            "mode, workload, faults or sizes: one has `--nemesis none --duration 1000ms`, and the",
        ),
    ] {
        let text = refusal(key, options);
        assert!(text.starts_with(named), "{text}");
    }
    project.write("a.conf", "2");
    project.set_image(vec![Layer::new().file("new", "")], &json!({}));
    let text = refusal("1", "");
    assert!(
        text.starts_with("the image app, and in the file a.conf; two builds of an image differ"),
        "{text}"
    );
}

/// Runs a pod of the manifest in `work`, with only the files of its ConfigMap and its Secret, and without Compose.
fn run_pod(code: i32, manifest: &str, work: &Path, index: u32) -> String {
    let documents = serde_yaml_ng::Deserializer::from_str(manifest);
    let documents: Vec<Value> = documents.map(|one| Value::deserialize(one).unwrap()).collect();
    let mounted = Project(directory());
    let volumes = &documents[1]["spec"]["template"]["spec"]["volumes"];
    for (directory, items, data) in [
        ("squall", &volumes[1]["configMap"]["items"], &documents[0]["data"]),
        ("squall-secret", &volumes[2]["secret"]["items"], &documents[3]["stringData"]),
    ] {
        for item in items.as_array().unwrap() {
            let text = data[item["key"].as_str().unwrap()].as_str().unwrap();
            mounted.write(&format!("{directory}/{}", item["path"].as_str().unwrap()), text);
        }
    }
    for name in ["docker", "docker-compose"] {
        install(&mounted, &format!("bin/{name}"), "#!/bin/sh\nexit 127\n");
    }
    symlink(env!("CARGO_BIN_EXE_squall"), mounted.path("bin/squall")).unwrap();
    let mut shell = build_of_squall(Path::new("sh"), work, "");
    shell.env("PATH", format!("{}:/usr/bin:/bin", mounted.path("bin").display())).env_remove("SQUALL_IMAGES");
    shell.env("JOB_UID", "07-ab").env("JOB_COMPLETION_INDEX", index.to_string());
    printed(code, shell.arg(mounted.path("squall/pod.sh")))
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_pod_runs_a_compose_project_without_compose_and_with_its_bound_files() {
    let Some(project) = idle() else { return };
    // Like Compose, the stand-in writes absolute paths.
    let bind = |name: &str, target: &str| json!({"type": "bind", "source": project.path(name).to_string_lossy().replace('$', "$$"), "target": target});
    let volumes =
        [bind(ODD, "/init"), bind("stack/link", "/a.conf"), bind("empty", "/empty"), bind("big", "/big")];
    let script =
        "[ \"$(cat /init/sql/1 /a.conf /run/secrets/key)\" = 'one$$two$$three' ] && sleep 1000 || exit 1";
    let services = json!({"a": service(script, json!({"volumes": volumes, "secrets": [{"source": "key"}]}))});
    project.write(
        "bin/docker.json",
        json!({"services": services, "secrets": {"key": {"environment": "KEY"}}}).to_string(),
    );
    install(&project, "bin/docker", "#!/bin/sh\nexec /bin/cat \"$0.json\"\n");
    project.write("stack/compose.yaml", "services: {}");
    project.write("cluster.toml", "compose = 'stack/compose.yaml'");
    project.write(&format!("{ODD}/sql/1"), "one");
    project.write("a.conf", "$$two");
    project.write("big/data", [0xff]);
    fs::create_dir(project.path("empty")).unwrap();
    symlink("../a.conf", project.path("stack/link")).unwrap();
    fs::rename(project.path("images.tar"), project.path("stack/images.tar")).unwrap();
    let locally = |arguments: &str| {
        let mut command = project.command(arguments);
        command.env("PATH", project.path("bin")).env("KEY", "$$three").env_remove("SQUALL_IMAGES");
        command
    };
    let [output, secret] = ["", "--secret"].map(|flag| {
        locally(&format!("job kubernetes {flag} --shards 1 --image i --claim c -- cluster.toml {SOAK}"))
            .output()
            .unwrap()
    });
    assert!(!stdout(&output).contains("three"), "{}", stdout(&output));
    let (manifest, notes) = (format!("{}---\n{}", stdout(&output), stdout(&secret)), stderr(&output));
    let listed = format!(
        "included in the job: cluster.toml\n\
         included in the Secret: {ODD}/sql/1, a.conf, stack/compose.yaml\n\
         needed in the image, with relative paths below /work: big\n\
         needed in the image, in an images.tar next to the file that names them: app\n\
         create the Secret before the job: squall job kubernetes --secret THE-SAME-ARGUMENTS | kubectl create -f -\n"
    );
    assert!(notes.ends_with(&listed), "{notes}");
    assert!(!manifest.contains(&*project.0.path().to_string_lossy()), "{manifest}");

    let image = Project(directory());
    image.write("stack/images.tar", fs::read(project.path("stack/images.tar")).unwrap());
    assert!(run_pod(2, &manifest, image.0.path(), 0).contains("a container mounts big, which the image"));
    image.write("big/data", [0xff]);
    run_pod(0, &manifest, image.0.path(), 0);
    assert!(run_pod(0, &manifest, image.0.path(), 1).contains("valid: 2 seeds"));
    // The pod has tested the same system as this machine does.
    printed(0, &mut locally(&format!("soak cluster.toml {SOAK}")));
    printed(0, locally("merge results/latest").arg(image.path("results/07-ab/merged")));
}

#[test]
#[ignore = "slow: .ci/run"]
fn two_pinned_images_that_docker_has_saved_need_the_tags_that_the_error_names() {
    let Some(project) = idle() else { return };
    let save = |tags: [Value; 2]| {
        let (layer, mut archive, mut manifest) = (base().bytes(), Layer::new(), Vec::new());
        let digest = format!("sha256:{}", sha256(&layer));
        for (name, tags) in ["one", "two"].into_iter().zip(tags) {
            let settings = json!({"Cmd": ["sh", "-c", format!("echo {name}; sleep 1000")]});
            let configuration = json!({"os": "linux", "architecture": ARCHITECTURE, "config": settings, "rootfs": {"diff_ids": [digest]}});
            archive = archive.file(name, configuration.to_string());
            manifest.push(json!({"Config": name, "RepoTags": tags, "Layers": ["layer.tar"]}));
        }
        project.write(
            "images.tar",
            archive.file("layer.tar", layer).file("manifest.json", json!(manifest).to_string()).bytes(),
        );
    };
    project.set_only_services(json!({"a": {"image": "app:1@sha256:a1"}, "b": {"image": "app:1@sha256:b2"}}));
    save([Value::Null, Value::Null]);
    let advice = ["`docker tag app:1@sha256:a1 pinned:a1`", "`docker tag app:1@sha256:b2 pinned:b2`"];
    assert_in_order(&project.run(2, ""), &advice);
    save([json!(["pinned:b2"]), json!(["pinned:a1"])]);
    assert!(project.run(0, "").contains("whose pinned digests cannot be verified"));
    assert_eq!([project.output("a"), project.output("b")], [["two"], ["one"]]);
}

#[test]
fn the_advice_for_a_machine_without_compose_keeps_paths_relative() {
    let project = Project(directory());
    project.write("compose.yaml", "services: {}");
    project.write("compose.json", "{}");
    for file in ["compose.yaml", "compose.json"] {
        let text = project.squall(2, &format!("job slurm -- {file}"));
        assert!(text.contains("`docker compose config --format json --no-path-resolution"), "{text}");
    }
}
