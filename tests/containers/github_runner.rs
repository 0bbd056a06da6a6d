//! A stand-in for GitHub's runners, which runs every step of a workflow that `squall job github` has written.
//!
//! Each job starts on an empty machine at the same paths, and sees other jobs only through artifacts. As on GitHub, an
//! artifact loses hidden files and file modes.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_yaml_ng::Value;
use tempfile::TempDir;

use super::project::printed;
use crate::common::command::{PATH, build_of_squall, directory};

/// Leaves the kernel alone, and installs programs into the job's own machine.
const SUDO: &str = r#"#!/bin/sh
case "$1 $3" in
    "sysctl ") ;;
    "install /usr/local/bin") exec install -D "$2" "$HOME/.local/bin/${2##*/}" ;;
    *) echo "unexpected: sudo $*" >&2; exit 1 ;;
esac
"#;
/// Installs the tested binary, whichever wheel it is given.
const PIPX: &str = "#!/bin/sh\nexec install -D \"$TESTED_SQUALL\" \"$HOME/.local/bin/squall\"\n";
/// Copies the files that match the pattern `$2` below the directory `$1` to the directory `$3`.
const UPLOAD: &str = r#"
mkdir "$3" && cd "$1"
find ./$2 -type f ! -path '*/.[!/]*' -exec cp --parents --no-preserve=mode -t "$3" {} +
[ -n "$(ls "$3")" ] && [ -z "$(cd "$3" && find . -name '*["<>|*?:]*')" ]
"#;
/// Copies the artifacts that match the pattern `$2` from the directory `$1` to the directory `$3`.
const DOWNLOAD: &str = r#"mkdir -p "$3" && for artifact in "$1"/$2; do cp -R "$artifact/." "$3"; done"#;

pub(super) struct Runner {
    workflow: Value,
    repository: PathBuf,
    files: TempDir,
}

impl Runner {
    /// Prepares a run of `workflow`, whose checkout copies the directory `repository`.
    pub(super) fn new(workflow: &str, repository: &Path) -> Self {
        let workflow = serde_yaml_ng::from_str(workflow).unwrap();
        let runner = Self { workflow, repository: repository.to_owned(), files: directory() };
        fs::create_dir(runner.path("artifacts")).unwrap();
        runner.add_program("sudo", SUDO);
        runner.add_program("pipx", PIPX);
        runner
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    /// Gives every machine this script.
    pub(super) fn add_program(&self, name: &str, script: &str) {
        let path = self.path("programs").join(name);
        fs::create_dir_all(self.path("programs")).unwrap();
        fs::write(&path, script).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Runs all jobs, each step of which must succeed, and returns what they print. Only the first job gets `variables`.
    pub(super) fn run(&self, variables: &[(&str, OsString)]) -> String {
        let mut text = self.run_job("install", "", variables);
        for shard in self.workflow["jobs"]["shard"]["strategy"]["matrix"]["shard"].as_sequence().unwrap() {
            text += &self.run_job("shard", &shard.as_u64().unwrap().to_string(), &[]);
        }
        text + &self.run_job("merge", "", &[])
    }

    fn run_job(&self, job: &str, shard: &str, variables: &[(&str, OsString)]) -> String {
        for name in ["machine/project", "machine/home", "machine/temp"] {
            fs::create_dir_all(self.path(name)).unwrap();
        }
        let expand = |value: &Value| {
            let text = value.as_str().unwrap().replace("${{ matrix.shard }}", shard);
            let text = text.replace("${{ secrets.SQUALL_IMAGES_KEY }}", "key");
            text.replace("${{ runner.temp }}", &self.path("machine/temp").to_string_lossy())
        };
        let mut text = String::new();
        for step in self.workflow["jobs"][job]["steps"].as_sequence().unwrap() {
            let (mut shell, with) = (self.shell(), &step["with"]);
            shell.envs(variables.iter().cloned());
            for (name, value) in step["env"].as_mapping().into_iter().flatten() {
                shell.env(name.as_str().unwrap(), expand(value));
            }
            match step["uses"].as_str() {
                None => shell.arg(step["run"].as_str().unwrap()),
                Some("actions/checkout@v7") => {
                    shell.args(["cp -R \"$1/.\" .", "checkout"]).arg(&self.repository)
                }
                Some("actions/upload-artifact@v7") => {
                    let path = expand(&with["path"]);
                    let (top, pattern) = path.split_at(path.find('*').unwrap_or(path.len()));
                    shell
                        .args([UPLOAD, "upload", top, pattern])
                        .arg(self.path("artifacts").join(expand(&with["name"])))
                }
                Some("actions/download-artifact@v8") => {
                    let pattern = expand(with.get("name").unwrap_or(&with["pattern"]));
                    shell
                        .args([DOWNLOAD, "download"])
                        .arg(self.path("artifacts"))
                        .args([pattern, expand(&with["path"])])
                }
                Some(action) => panic!("unknown action {action}"),
            };
            text += &printed(0, &mut shell);
        }
        // An unpacked image may have read-only directories.
        printed(0, Command::new("chmod").args(["-R", "u+rwX"]).arg(self.path("machine")));
        fs::remove_dir_all(self.path("machine")).unwrap();
        text
    }

    /// Returns GitHub's `bash`, whose next argument is the script. It reaches no Docker engine.
    fn shell(&self) -> Command {
        let mut shell = build_of_squall(Path::new("bash"), &self.path("machine/project"), "-eo pipefail -c");
        let first = [self.path("machine/home/.local/bin"), self.path("programs")];
        shell.env(
            "PATH",
            std::env::join_paths(first.into_iter().chain(std::env::split_paths(&*PATH))).unwrap(),
        );
        shell.env("HOME", self.path("machine/home")).env("RUNNER_TEMP", self.path("machine/temp"));
        shell.env("GITHUB_RUN_NUMBER", "7").env("TESTED_SQUALL", env!("CARGO_BIN_EXE_squall"));
        shell.env("DOCKER_HOST", format!("unix://{}", self.path("no-engine").display()));
        for name in ["SQUALL_CACHE", "SQUALL_IMAGES", "XDG_CACHE_HOME"] {
            shell.env_remove(name);
        }
        shell
    }
}
