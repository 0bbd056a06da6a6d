//! Plants a secret in every input that can hold one, and searches everything that soaks and jobs write or print.

use std::fs;
use std::io::Read;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::json;

use super::project::{Project, printed, service};
use crate::common::command::{self, examples, stdout};

/// Every secret has this part, followed by the name of its place. The worker puts it together at run time.
const MARK: &str = "zq7x4k";

const CLUSTER: &str = r#"
compose = "compose.json"
port = 8000
inherit = ["OF_KEY"]
environment.SHARED_PASSWORD = "zq7x4k-environment"
files."db.conf" = "password = 'zq7x4k-template'"

[roles.db]
command = "SERVER {name} {client} {db.client} no-sync"
clients = true

[roles.worker]
command = "bash worker.sh --api-key zq7x4k-argument"
environment.CACHE = "redis://app:zq7x4k-url@cache"

[client]
kind = "http"
headers = { Authorization = "Bearer zq7x4k-header" }
read = { get = "/{key}", missing = 404 }
write = { put = "/{key}", json = "{value}" }
"#;
/// Logs what it was given, and sends credentials that are in no setting.
const WORKER: &str = r#"
echo "$@"; env; cat db.conf; new=zq7x; new+=4k
for _ in {1..12}; do
    sleep 0.05
    exec 3<>/dev/tcp/db/8000 || continue
    printf 'GET /jobs?token=%s HTTP/1.1\r\nAuthorization: Bearer ' "$new-query" >&3
    printf '%s\r\nCookie: s=%s\r\n\r\n' "$new-bearer" "$new-cookie" >&3
    exec 3<>/dev/tcp/db/8000 && printf '*2\r\n$4\r\nAUTH\r\n$12\r\n%s\r\n' "$new-redis" >&3
    exec 3<>/dev/tcp/db/8000 && printf '\1%s\1%s' "$SHARED_PASSWORD" "$(echo -n "$OF_KEY" | base64)" >&3
done 2>/dev/null
exec sleep 1000
"#;
/// Needs its variables, prints them, and fails if the store has lost the write of an earlier run.
const TEST: &str = r#"
env; [ "${#INLINE}" = 13 ] && [ "${#OF_FLAG}" = 11 ] || exit 7
ask() { exec 3<>/dev/tcp/localhost/8000 && printf '%s /k HTTP/1.1\r\nContent-Length: 1\r\n\r\n1' "$1" >&3 && head -1 <&3; }
[[ ! -e /tmp/written || $(ask GET) != *404* ]] || { echo "lost, with $INLINE and $OF_FLAG"; exit 1; }
[ -e /tmp/written ] || { [[ $(ask PUT) = *200* ]] && : >/tmp/written; }
"#;
const TESTS: [&str; 3] = ["--tests=INLINE=zq7x4k-inline bash test.sh", "--inherit=OF_FLAG", "--clients=2"];

fn project() -> Option<Project> {
    let project = Project::new(json!({}), Vec::new())?;
    let keys = json!({
        "environment": {"STRIPE": "zq7x4k-compose", "DB_PASS": "zq7x4k-named"},
        "secrets": [{"source": "file"}, {"source": "variable"}],
        "volumes": [{"type": "bind", "source": "bound", "target": "/bound"}],
    });
    let logger = service("echo $STRIPE $DB_PASS; cat /run/secrets/*; sleep 1000", keys);
    let secrets = json!({"file": {"file": "secret.txt"}, "variable": {"environment": "OF_COMPOSE"}});
    project.write("compose.json", json!({"services": {"logger": logger}, "secrets": secrets}).to_string());
    project.write(
        "cluster.toml",
        CLUSTER.replace("SERVER", &examples().join("register_server").to_string_lossy()),
    );
    for (name, text) in [
        ("secret.txt", "zq7x4k file\n"),
        ("bound/id", "zq7x4k bound"),
        (".env", "zq7x4k dotenv"),
        ("worker.sh", WORKER),
        ("test.sh", TEST),
        ("power.plan", "at 200ms: crash db losing unsynced for 20ms"),
    ] {
        project.write(name, text);
    }
    Some(project)
}

fn command(project: &Project, arguments: &str) -> std::process::Command {
    let mut command = project.command(arguments);
    command.envs([("OF_KEY", "zq7x4k-key"), ("OF_FLAG", "zq7x4k-flag"), ("OF_COMPOSE", "zq7x4k variable")]);
    command.env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", project.path("results/step-summary"));
    command.env_remove("SQUALL_IMAGES");
    command
}

/// Returns `bytes`, and all that can be decompressed or decoded from them.
fn decoded(bytes: &[u8], depth: u32) -> Vec<u8> {
    let mut inner = Vec::new();
    if let Ok(mut frame) = ruzstd::decoding::StreamingDecoder::new(bytes) {
        frame.read_to_end(&mut inner).unwrap();
    }
    // A report's data has one of these forms.
    let _ = flate2::read::DeflateDecoder::new(bytes).read_to_end(&mut inner);
    let _ = flate2::read::GzDecoder::new(bytes).read_to_end(&mut inner);
    let _ = flate2::read::ZlibDecoder::new(bytes).read_to_end(&mut inner);
    let words = bytes
        .split(|byte| !byte.is_ascii_alphanumeric() && !b"+/".contains(byte))
        .filter(|word| word.len() >= 12);
    let parts = words
        .flat_map(|word| STANDARD_NO_PAD.decode(word))
        .chain([inner])
        .filter(|part| depth > 0 && !part.is_empty());
    parts.flat_map(|part| decoded(&part, depth - 1)).chain(bytes.iter().copied()).collect()
}

/// Asserts that no secret is in `bytes`, and returns all their text.
#[track_caller]
fn searched(name: &str, bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy_owned(decoded(bytes, 4));
    if let Some(at) = text.find(MARK) {
        panic!(
            "{name} has a secret: {}",
            &text[text.floor_char_boundary(at.saturating_sub(200))..text.ceil_char_boundary(at + 40)]
        );
    }
    text
}

fn searched_below(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) if !path.is_symlink() => {
            entries.map(|entry| searched_below(&entry.unwrap().path())).collect()
        }
        Ok(_) => String::new(),
        Err(_) => searched(&path.to_string_lossy(), &fs::read(path).unwrap()),
    }
}

#[test]
#[ignore = "slow: .ci/run"]
fn no_output_of_a_soak_or_a_job_holds_a_secret() {
    let Some(project) = project() else { return };
    let run = |code, arguments: &str, more: &[&str]| {
        searched(arguments, printed(code, command(&project, arguments).args(more)).as_bytes())
    };
    let soak = "soak cluster.toml --seeds 0..1 --duration 1s --shrink 0s --no-coverage --json --verbose";
    run(0, &format!("{soak} --nemesis none"), &TESTS);
    let failure = run(1, &format!("{soak} --plan power.plan"), &TESTS);
    assert!(failure.contains("lost, with ************* and ***********"), "{failure}");

    // The stored command names the variables that it needs, and replays the run with them.
    let lines = fs::read_to_string(project.path("results/latest/seeds.jsonl")).unwrap();
    let line: serde_json::Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    let replay = line["replay"].as_str().unwrap().replacen("squall", env!("CARGO_BIN_EXE_squall"), 1);
    let shell = |script: &str| command::wrapped(&["sh", "-c", script], &command(&project, ""));
    assert!(printed(2, &mut shell(&replay)).contains("INLINE"));
    assert!(
        printed(2, shell(&replay).env("INLINE", "zq7x4k-inline").env_remove("OF_FLAG"))
            .contains("variable OF_FLAG")
    );
    searched("a replay", printed(1, shell(&replay).env("INLINE", "zq7x4k-inline")).as_bytes());

    run(1, &format!("{soak} --plan power.plan"), &[]);
    for arguments in
        ["explain", "export --to jsonl", "export --to perfetto", "merge results/latest --into results/merged"]
    {
        run(i32::from(arguments.starts_with("merge")), arguments, &[]);
    }
    let stored = searched_below(&project.path("results"));
    for shown in [
        "Authorization: Bearer ***",
        "AUTH ***",
        "redis://app:***",
        "--api-key ***",
        "GET /jobs?token=***",
        "9000",
    ] {
        assert!(stored.contains(shown), "{shown} is not in the results");
    }
    for file in ["report.html", "trace.jsonl.zst"] {
        let text = searched_below(&project.path("results/latest/failures/servers-0x0").join(file));
        assert!(text.contains("GET /jobs"), "the search cannot read {file}");
    }

    let kubernetes = "job kubernetes --image i --claim c --include .env";
    for job in ["job slurm", kubernetes, "job github --install true --setup PIP_TOKEN=zq7x4k-setup"] {
        let text = run(0, &format!("{job} -- cluster.toml"), &TESTS);
        assert!(text.contains("INLINE:?") && text.contains("--inherit=OF_FLAG"), "{text}");
    }
    let secret =
        command(&project, &format!("{kubernetes} --secret -- cluster.toml")).args(TESTS).output().unwrap();
    for place in
        ["-inline", "-flag", "-key", "-compose", " variable", " file", " bound", " dotenv", "-header"]
    {
        assert!(stdout(&secret).contains(&format!("{MARK}{place}")), "the Secret lacks {place}");
    }
}
