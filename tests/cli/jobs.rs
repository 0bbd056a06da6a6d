//! Runs the scripts that `squall job` writes, with small stand-ins for the schedulers. `.ci/long jobs` uses real ones.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde::Deserialize;
use serde_yaml_ng::Value;
use tempfile::TempDir;

use crate::common::command::{build_of_squall, directory, squall, stderr, stdout};
use crate::common::needs::{can_simulate_servers, has_program};

const SLURM: &str = "job slurm --shards 2";
const KUBERNETES: &str = "job kubernetes --shards 2 --image soak:1 --claim shared";
const GITHUB: &str = "job github --shards 2 --install true";
const SMALL: &str = "--mode single --duration 1s --seeds 0..4 --shrink 0s --jobs 1";

/// Names that a shell, YAML, a scheduler or a template would interpret. Only the first fits into a YAML block.
const NAMES: [&str; 2] = [
    "a 'b' \"c\" $HOME $$ $(PATH) ${{ x }} `d` %j \\ * @NAME@ #: e\n\n#SBATCH --hold\n---\n\tf",
    "-g\r\n\u{1b}\u{85}\u{2028}é",
];

/// Runs the tasks of an array one after another, except the one in `LOST`.
const SBATCH: &str = r#"#!/bin/sh
tasks=none
for option; do
    case $option in --array=0-*) tasks=$(seq 0 "${option#*0-}") ;; -*) ;; *) break ;; esac
    shift
done
for task in $tasks; do [ "$task" = "$LOST" ] || SLURM_ARRAY_JOB_ID=7 SLURM_ARRAY_TASK_ID=$task sh "$@" >/dev/null; done
[ "$tasks" = none ] || echo '7;cluster'
"#;

/// A user's project, and a directory of programs that comes first in `PATH`.
struct Project {
    files: TempDir,
    programs: TempDir,
}

fn write(path: &Path, text: &str, mode: u32) {
    fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
    fs::write(path, text).expect("a file");
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("permissions");
}

fn documents(text: &str) -> Vec<Value> {
    serde_yaml_ng::Deserializer::from_str(text).map(|one| Value::deserialize(one).expect("YAML")).collect()
}

fn string(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn pod(manifest: &[Value]) -> &Value {
    &manifest[1]["spec"]["template"]["spec"]
}

fn assert_leaves_vacuity_to_the_merge(shard: &Output) {
    assert!(matches!(shard.status.code(), Some(0 | 1)), "{:?}: {}", shard.status, stderr(shard));
}

impl Project {
    /// Creates a project in which `squall` records its arguments and then runs.
    fn new() -> Self {
        let project = Self { files: directory(), programs: directory() };
        let recorder = "#!/bin/sh\nprintf '%s\\0' \"$@\" >>\"$0.arguments\"\nexec \"$REAL_SQUALL\" \"$@\"\n";
        for (name, text) in [("sbatch", SBATCH), ("squall", recorder), ("sleep", "#!/bin/sh\n")] {
            write(&project.programs.path().join(name), text, 0o755);
        }
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    fn output(&self, arguments: &str, more: &[&str]) -> Output {
        squall(self.files.path(), arguments).args(more).output().expect("it runs")
    }

    fn job(&self, arguments: &str, more: &[&str]) -> String {
        let output = self.output(arguments, more);
        assert!(output.status.success(), "{}", stderr(&output));
        stdout(&output)
    }

    fn shell(&self, directory: &Path) -> Command {
        let mut shell = build_of_squall(Path::new("sh"), directory, "-e");
        let path = format!("{}:{}", self.programs.path().display(), std::env::var("PATH").expect("a PATH"));
        shell.env("PATH", path).env("REAL_SQUALL", env!("CARGO_BIN_EXE_squall"));
        shell
    }

    /// Returns how often the scripts have passed this argument to `squall`.
    fn count(&self, argument: &str) -> usize {
        let recorded = fs::read_to_string(self.programs.path().join("squall.arguments")).expect("a call");
        recorded.split('\0').filter(|recorded| *recorded == argument).count()
    }

    /// Writes a job and runs it without the shard `lost`. Returns the output of its last part.
    fn run(&self, scheduler: &str, soak: &str, more: &[&str], lost: Option<u64>) -> Output {
        let job = self.job(&format!("{scheduler} -- {soak}"), more);
        match scheduler.trim_end_matches(" --new-seeds") {
            SLURM => self.run_array(&job, lost),
            KUBERNETES => self.run_pods(&documents(&job), lost),
            _ => self.run_workflow(&documents(&job)[0], lost),
        }
    }

    fn run_array(&self, script: &str, lost: Option<u64>) -> Output {
        assert!(!script.contains("\r\n"), "sbatch rejects DOS line breaks");
        let header = script.lines().take_while(|line| line.starts_with('#'));
        assert_eq!(header.filter(|line| line.starts_with("#SBATCH")).count(), 7);
        write(&self.path("soak.sh"), script, 0o644);
        let lost = lost.map_or(String::new(), |lost| lost.to_string());
        self.shell(self.files.path()).arg("soak.sh").env("LOST", lost).output().expect("it runs")
    }

    /// Runs each pod in an empty directory that has only the volumes of the manifest.
    fn run_pods(&self, manifest: &[Value], lost: Option<u64>) -> Output {
        let (mounted, results) = (directory(), self.path("results"));
        fs::create_dir_all(&results).expect("a directory");
        for item in pod(manifest)["volumes"][1]["configMap"]["items"].as_sequence().expect("items") {
            let text = string(&manifest[0]["data"][string(&item["key"])]);
            let mode = item["mode"].as_u64().map_or(0o644, |mode| mode.try_into().expect("a mode"));
            write(&mounted.path().join(string(&item["path"])), text, mode);
        }
        let run = |index: u64| {
            let work = directory();
            std::os::unix::fs::symlink(&results, work.path().join("results")).expect("a link");
            let mut shell = self.shell(work.path());
            shell.env("JOB_UID", "07-ab").env("JOB_COMPLETION_INDEX", index.to_string());
            shell.arg(mounted.path().join("pod.sh")).output().expect("it runs")
        };
        let pods = 0..manifest[1]["spec"]["completions"].as_u64().expect("a number");
        let mut outputs: Vec<Output> = pods.filter(|index| Some(*index) != lost).map(run).collect();
        let merge = outputs.pop().expect("the merge");
        outputs.iter().for_each(assert_leaves_vacuity_to_the_merge);
        merge
    }

    fn run_workflow(&self, workflow: &Value, lost: Option<u64>) -> Output {
        let shards =
            workflow["jobs"]["shard"]["strategy"]["matrix"]["shard"].as_sequence().expect("a matrix");
        for shard in shards.iter().filter(|shard| shard.as_u64() != lost) {
            let shard = shard.as_u64().expect("a number").to_string();
            let output = self.step(&workflow["jobs"]["shard"], "soak").env("SHARD", shard).output();
            assert_leaves_vacuity_to_the_merge(&output.expect("it runs"));
        }
        self.step(&workflow["jobs"]["merge"], "merge").output().expect("it runs")
    }

    fn step(&self, job: &Value, name: &str) -> Command {
        let step = job["steps"].as_sequence().expect("steps").iter().find(|step| step["name"] == name);
        let script = string(&step.expect("a step")["run"]);
        assert!(!script.contains("${{"), "GitHub would expand an expression in {script}");
        let mut shell = self.shell(self.files.path());
        shell.args(["-c", script]).env("GITHUB_RUN_NUMBER", "7");
        shell
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_job_ends_with_the_verdict_of_all_shards() {
    let failing = format!("{SMALL} --bug no-deduplication --nemesis duplicate --timeout 90s");
    for scheduler in [SLURM, KUBERNETES, GITHUB] {
        let project = Project::new();
        let output = project.run(scheduler, &failing, &["--json"], None);
        assert_eq!(output.status.code(), Some(1), "{scheduler}: {}", stderr(&output));
        let summary: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!((&summary["seeds"], project.count("--timeout=1m30s")), (&4.into(), 2), "{scheduler}");
        let output = Project::new().run(
            scheduler,
            "--mode single --duration 10ms --nemesis skew --seeds 0..12",
            &[],
            None,
        );
        assert_eq!(output.status.code(), Some(4), "{scheduler}: {}", stderr(&output));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn every_job_fails_if_a_shard_is_missing() {
    let soak = "--mode single --clients 2 --duration 300ms --nemesis none --budget 50ms --jobs 1";
    for scheduler in [SLURM, KUBERNETES, GITHUB] {
        let output = Project::new().run(scheduler, soak, &["--timeout=1m"], Some(1));
        assert_eq!(output.status.code(), Some(3), "{scheduler}: {}", stderr(&output));
        assert!(stderr(&output).contains("incomplete"), "{scheduler}: {}", stderr(&output));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn file_names_reach_the_soak_and_the_merge_unchanged() {
    for (scheduler, name) in
        [SLURM, KUBERNETES, GITHUB].into_iter().flat_map(|one| NAMES.map(|name| (one, name)))
    {
        let (project, known) = (Project::new(), format!("--known={name}"));
        write(&project.path(name), "single executed-twice\n", 0o644);
        let results = format!("--results={name}.results");
        let more = if scheduler == SLURM { vec![known.as_str(), &results] } else { vec![known.as_str()] };
        let output = project.run(scheduler, &format!("{SMALL} --nemesis none"), &more, None);
        assert_eq!(output.status.code(), Some(0), "{scheduler}: {}", stderr(&output));
        assert_eq!(project.count(&known), 3, "{scheduler}");
        assert_eq!(project.path(&format!("{name}.results")).is_dir(), scheduler == SLURM);
    }
}

#[test]
fn contents_and_commands_stay_text_in_yaml() {
    let project = Project::new();
    for text in NAMES
        .iter()
        .chain(&[" indented", "blank end\n", "\0", ""])
        .flat_map(|text| [format!("{text}\n"), (*text).into()])
    {
        write(&project.path("data"), &text, 0o644);
        let manifest = documents(&project.job(KUBERNETES, &["--include", "data"]));
        assert_eq!(string(&manifest[0]["data"]["file-0"]), text);
    }
    let manifest = documents(&project.job("job kubernetes --claim no --image", &[NAMES[0]]));
    assert_eq!(string(&pod(&manifest)["containers"][0]["image"]), NAMES[0]);
    assert_eq!(string(&pod(&manifest)["volumes"][0]["persistentVolumeClaim"]["claimName"]), "no");
    let workflow = documents(&project.job("job github --install", &["echo '${{ x }}'\necho \"$((1 + 1))\""]));
    let output = project.step(&workflow[0]["jobs"]["install"], "install").output().expect("it runs");
    assert_eq!(stdout(&output), "${{ x }}\n2\n");
}

#[test]
fn a_program_and_its_arguments_come_last() {
    let project = Project::new();
    let output = project
        .output(&format!("{SLURM} -- --workload echo --budget 1h -- no-such-program --flag"), &["a b"]);
    let (script, warning) = (stdout(&output), stderr(&output));
    assert!(script.contains("/$shard\" -- no-such-program --flag 'a b'\n"), "{script}");
    assert!(script.contains(" --timeout=1h15m ") && script.contains("--time=85\n"), "{script}");
    assert!(warning.contains("options are only partly checked"), "{warning}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_pod_has_the_rights_memory_and_files_of_its_servers() {
    if !(can_simulate_servers() && has_program("python3")) {
        return;
    }
    let project = Project::new();
    let cluster = "nodes = 1\nport = 80\ncommand = '../start replicas.py big.bin'\nlimits.snapshots_mib = 100\n\
        [client]\nkind = 'http'\nread_list = { get = '/{key}' }\nappend = { put = '/{key}/{value}' }";
    write(&project.path("test/cluster.toml"), cluster, 0o644);
    write(&project.path("test/replicas.py"), include_str!("../machines/replicas.py"), 0o644);
    write(&project.path("test/big.bin"), &"x".repeat(1 << 20), 0o644);
    write(&project.path("start"), "#!/bin/sh\nexec python3 -uS \"$1\" plain n1 n1\n", 0o755);
    let soak = "test/cluster.toml --nemesis none --clients 2 --duration 300ms --seeds 0..2 --jobs 3";
    let output = project.output(&format!("{KUBERNETES} -- {soak}"), &[]);
    let listed = "included in the job: start, test/cluster.toml, test/replicas.py\n\
        needed in the image, with relative paths below /work: test/big.bin\n";
    assert_eq!(stderr(&output), listed);
    let manifest = documents(&stdout(&output));
    let container = &pod(&manifest)["containers"][0];
    assert_eq!(container["securityContext"]["privileged"], true);
    assert_eq!(container["resources"]["requests"]["memory"], "1636Mi");
    let output = project.run_pods(&manifest, None);
    assert!(output.status.success() && stderr(&output).contains("valid: 2 seeds"), "{}", stderr(&output));
    assert!(project.path("results/07-ab/merged/index.html").is_file());

    let built_in = documents(&project.job(KUBERNETES, &[]));
    assert!(pod(&built_in)["containers"][0]["securityContext"]["privileged"].is_null());
    let sysctl = "apparmor_restrict_unprivileged_userns";
    assert!(project.job(&format!("{GITHUB} -- {soak}"), &[]).contains(sysctl));
    assert!(!project.job(GITHUB, &[]).contains(sysctl));
}

#[test]
fn a_job_that_would_fail_is_not_written() {
    let project = Project::new();
    write(&project.path("wrong.toml"), "nodez = 3", 0o644);
    write(&project.path("big"), &"x".repeat(1 << 20), 0o644);
    fs::write(project.path("binary"), [0xff]).expect("a file");
    for (scheduler, arguments, reason) in [
        (SLURM, "-- --seedz 0..9", "--seedz"),
        (SLURM, "-- --nemesis krash", "krash"),
        (SLURM, "-- --workload echo --nemesis krash -- no-such-program", "krash"),
        (SLURM, "-- --clients 0", "clients is 0"),
        (SLURM, "-- wrong.toml", "nodez"),
        (SLURM, "-- --seed 7", "use --shards 1"),
        (SLURM, "-- --shard 0/2", "remove --shard"),
        (SLURM, "-- --anew", "remove --anew"),
        (SLURM, "-- --timeout 31days", "at most 30 days"),
        (SLURM, "-- --budget 1h --timeout 1h", "longer than --budget"),
        (SLURM, "--name a;b", "lowercase letters"),
        (SLURM, "--image soak:1", "--image has no effect on a slurm job"),
        ("job kubernetes", "--image soak:1", "--claim"),
        (KUBERNETES, "-- --results here", "--results has no effect"),
        (KUBERNETES, "-- ../cluster.toml", "use a relative path"),
        (KUBERNETES, "--include big", "exceed 900 KiB"),
        (KUBERNETES, "--include binary", "not UTF-8"),
        (GITHUB, "-- /cluster.toml", "use a relative path"),
        (GITHUB, "-- --budget 6h", "at most 330m"),
        ("job github --install true", "--shards 257", "at most 256"),
    ] {
        let output = project.output(&format!("{scheduler} {arguments}"), &[]);
        assert_eq!((output.status.code(), stdout(&output)), (Some(2), String::new()), "{arguments}");
        assert!(stderr(&output).contains(reason), "{arguments}: {}", stderr(&output));
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_job_can_take_its_seeds_from_its_number() {
    for (scheduler, soak, seeds) in [
        (SLURM, SMALL, "--seeds=28..32"),
        (KUBERNETES, SMALL, "--seeds=28..32"),
        (
            GITHUB,
            "--mode single --duration 1s --budget 1s --jobs 1",
            "--seeds=7000000000..18446744073709551615",
        ),
    ] {
        let project = Project::new();
        let output = project.run(&format!("{scheduler} --new-seeds"), soak, &["--nemesis=none"], None);
        assert!(output.status.success(), "{}", stderr(&output));
        assert_eq!(project.count(seeds), 2, "{scheduler}");
    }
}

#[test]
fn a_pod_gets_the_tests_that_the_command_names() {
    let project = Project::new();
    write(&project.path("cluster.toml"), "nodes = 1\nport = 80\ncommand = 'absent'", 0o644);
    for name in ["one.py", "tests/two.py", "tests/__pycache__/two.pyc", "unnamed.py"] {
        write(&project.path(name), "", 0o644);
    }
    let text = stderr(
        &project.output(&format!("{KUBERNETES} -- cluster.toml --tests"), &["pytest one.py::a tests"]),
    );
    assert!(text.contains("job: cluster.toml, one.py, tests/two.py\n"), "{text}");
}

#[test]
fn a_pod_gets_the_client_the_templates_and_the_files_below_the_project() {
    let project = Project::new();
    let cluster = "nodes = 1\nport = 80\ncommand = 'absent --config={project}/a.conf'\nfiles.b = { copy = 'b.json' }\n\
        environment.PYTHONPATH = '{project}/lib'\nclient = { kind = 'command', command = 'absent client.py' }";
    write(&project.path("cluster.toml"), cluster, 0o644);
    for name in ["a.conf", "b.json", "client.py", "lib/module.py"] {
        write(&project.path(name), "{}", 0o644);
    }
    let text = stderr(&project.output(&format!("{KUBERNETES} -- cluster.toml"), &[]));
    assert!(
        text.contains("job: a.conf, b.json, client.py, cluster.toml\n") && text.contains("absent, lib\n"),
        "{text}"
    );
}
