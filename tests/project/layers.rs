//! Enforces module layering: within each crate, a module may import only from lower layers.
//!
//! `cargo test --test all layers:: -- --nocapture` prints the layers. Test code may import anything, and so may
//! `migrate`, which reads earlier formats.

use std::collections::BTreeMap;
use std::fs;

use crate::project::tidy::{code, complain, root, sources};

/// Each crate's layers, lowest first. Modules in the same layer must not import each other.
const LAYERS: &[(&str, &[&str])] = &[
    (
        "checker",
        &[
            "hash json_text number_column parallel quote sort value",
            "history value_numbers",
            "certificate ending kv",
            "evidence",
            "verdict",
            "cycle spec",
            "numbered operation_list",
            "check format phrases recheck search verify",
            "isolation longest_order other_keys render rounds shrink",
            "explain judged_history",
            "linearizable",
            "sequential",
            "model",
            "transactions",
            "models",
            "registry",
            "judge",
            "model_program",
            "binding",
        ],
    ),
    (
        "cluster",
        &[
            "bugs bytes kinds sorted_map",
            "view",
            "configuration event",
            "invariants key_value",
            "session",
            "message",
            "client paxos replies",
            "primary_backup replica single",
            "sharded",
            "situation",
        ],
    ),
    (
        "workloads",
        &[
            "choice client decide lost_writes planted_transactions test_call",
            "network_shape simulated_history workload",
            "script simulated_transactions",
            "application bank config counter custom guarantees key_value log maelstrom mutex none queue registers set test_commands transactions",
        ],
    ),
    (
        "harness/model",
        &[
            "breach code_coverage digest encoding machine names node rust_symbols traceable vec_map",
            "explored ids protocols running",
            "role sharding",
            "server_view",
        ],
    ),
    ("harness/libc-shim", &["confinement not_simulated simulated", "unconfined", "linux other_platforms"]),
    (
        "harness/explore",
        &[
            "allowed frontier interner model seen",
            "step_table",
            "explorer",
            "dead_messages differences trail",
            "search shrink walk",
            "hosted",
            "built_in own",
        ],
    ),
    ("harness/files", &["kind temporary text", "staged", "manifest output", "results"]),
    ("harness/secrets", &["fields names", "credentials", "known settings", "references"]),
    ("harness/host", &["disk links wakeups", "kernel process", "fs hosts net"]),
    (
        "harness/images",
        &[
            "frames interrupt origin",
            "bundle tree",
            "stored_layer",
            "eviction layer manifests",
            "image",
            "accounts cache",
            "engine",
            "search",
        ],
    ),
    (
        "harness/tracer",
        &[
            "absent_call container",
            "command hidden interruptions limits machine_faults writers",
            "linux other_platforms",
        ],
    ),
    (
        "harness/cluster-file",
        &[
            "disk_keys edits inherited machine_keys misspelling ports search_path test_directory",
            "client_protocol placeholders",
            "shutdown",
            "leader log_rules maintenance operator rust_nodes",
            "lifecycle",
            "container",
            "role",
            "members role_tables test_suite",
            "outages replicas",
            "compose description",
            "cluster_file",
            "node_commands rust_cluster secrets",
            "inputs",
        ],
    ),
    (
        "harness/clients",
        &[
            "http_response",
            "calls http_conditions http_headers workloads",
            "http_client large_values redis_client",
        ],
    ),
    ("harness/engine", &["systems", "nemesis", "facts", "sim", "system", "trial", "built_in sans_io"]),
    (
        "harness/pipeline",
        &[
            "account clocks figures observed record seed_text summary vacuous_seeds workers",
            "claims determinism invocation",
            "explanation store swarm",
            "experiment",
            "model_program",
            "explore programs repetition",
            "replay shrink",
            "report",
            "diagnosis",
        ],
    ),
    (
        "harness/report",
        &[
            "events phrases variations write_path",
            "explanation exports plan_size",
            "data",
            "columns page_data recorded_faults stored_page words",
            "header time_axis witness",
            "html",
            "history_data test_history",
            "annotated_history",
        ],
    ),
    ("harness/soak", &["store test_experiments", "code_coverage", "soak", "guided mutants", "pages"]),
    ("harness/squall", &["nodes sans_io testing", "prelude"]),
];

/// Names that any layer may import: migrations, and what a crate defines in its root.
const UNLAYERED: [&str; 6] =
    ["checksum", "create_ignored_directory", "parent", "write_new", "migrate", "workloads"];

/// Returns the names that follow `crate::` in a source file: one for `crate::kv::KvOp`, several for
/// `crate::{kv, value}`.
fn imports(text: &str) -> Vec<String> {
    let name = |text: &str| text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect::<String>();
    let code = code(text);
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let text: String = lines.flat_map(|line| [line, " "]).collect();
    let mut found = Vec::new();
    for (at, _) in text.match_indices("crate::").filter(|(at, _)| !text[..*at].ends_with('"')) {
        let rest = &text[at + "crate::".len()..];
        let Some(group) = rest.strip_prefix('{') else {
            found.push(name(rest));
            continue;
        };
        let (mut depth, mut is_first) = (1, true);
        for (at, character) in group.char_indices() {
            if is_first && depth == 1 && !character.is_whitespace() {
                found.push(name(&group[at..]));
                is_first = false;
            }
            match character {
                '{' => depth += 1,
                '}' => depth -= 1,
                ',' if depth == 1 => is_first = true,
                _ => {}
            }
            if depth == 0 {
                break;
            }
        }
    }
    found.retain(|name| !name.is_empty());
    found
}

/// Maps each name re-exported from a crate's root to its module, such as `Value` to `value`.
fn exports(crate_name: &str) -> BTreeMap<String, String> {
    let library = fs::read_to_string(root().join(crate_name).join("src/lib.rs")).expect("a library");
    let uses = library.split("pub use ").skip(1).filter_map(|rest| rest.split_once(';'));
    let mut exported = BTreeMap::new();
    for (path, _) in uses.filter(|(path, _)| !path.starts_with("squall_")) {
        let (module, names) = path.split_once("::").unwrap_or((path, ""));
        for name in names.split(|c: char| !c.is_alphanumeric() && c != '_') {
            exported.insert(name.to_owned(), module.to_owned());
        }
    }
    exported
}

/// Returns the modules that a crate's root re-exports from other crates.
fn other_crates(crate_name: &str) -> Vec<String> {
    let library = fs::read_to_string(root().join(crate_name).join("src/lib.rs")).expect("a library");
    let uses = library.split("pub use squall_").skip(1).filter_map(|rest| rest.split_once(';'));
    let names = uses.flat_map(|(path, _)| path.split(|c: char| !c.is_alphanumeric() && c != '_'));
    names.map(str::to_owned).collect()
}

/// Returns a crate's layering violations, formatted as `file imports module`.
fn upward(crate_name: &str, layers: &[&str], sources: &[(String, String)]) -> Vec<String> {
    let mut heights = BTreeMap::new();
    for (height, layer) in layers.iter().enumerate() {
        heights.extend(layer.split(' ').map(|module| (module, height)));
    }
    let (exports, others) = (exports(crate_name), other_crates(crate_name));
    let directory = format!("{crate_name}/src/");
    let mut found = Vec::new();
    for (name, text) in sources {
        let Some(path) = name.strip_prefix(&directory) else { continue };
        let module = path.split('/').next().expect("a path").trim_end_matches(".rs");
        if ["lib", "main", "migrate"].contains(&module) || path.contains("tests") {
            continue;
        }
        let Some(own) = heights.get(module) else {
            found.push(format!("{name} belongs to no layer"));
            continue;
        };
        for import in imports(text)
            .into_iter()
            .filter(|import| !UNLAYERED.contains(&&**import) && !others.contains(import))
        {
            let target = if heights.contains_key(&*import) {
                &import
            } else {
                exports.get(&import).unwrap_or(&import)
            };
            if target != module && heights.get(&**target).is_none_or(|height| height >= own) {
                found.push(format!("{name} imports {target}"));
            }
        }
    }
    found
}

#[test]
fn modules_import_only_from_layers_below() {
    let sources = sources();
    let mut wrong = Vec::new();
    for (crate_name, layers) in LAYERS {
        let upward = upward(crate_name, layers, &sources);
        println!("{crate_name}: {} layers, {} upward imports", layers.len(), upward.len());
        for (height, layer) in layers.iter().enumerate().rev() {
            println!("  {:>2}  {layer}", height + 1);
        }
        wrong.extend(upward);
    }
    complain("imports go down the layers of tests/project/layers.rs, so that there are no circles", &wrong);
}

#[test]
fn an_upward_import_is_found_however_it_is_written() {
    for line in ["use crate::high::Thing;", "use crate::{low, high::Thing};", "fn f() { crate::high::g() }"] {
        let sources = [("checker/src/low/deep.rs".to_owned(), format!("//! A file.\n{line}\n"))];
        assert_eq!(
            upward("checker", &["low", "high"], &sources),
            ["checker/src/low/deep.rs imports high"],
            "{line}"
        );
    }
    let own =
        [("checker/src/high.rs".to_owned(), "use crate::low::{self, Thing};\n// crate::other\n".to_owned())];
    assert_eq!(upward("checker", &["low", "high"], &own), [""; 0]);
}
