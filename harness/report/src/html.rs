//! Renders the report of a run as one HTML file with embedded style, script and data.
//!
//! The content security policy allows only the embedded script and style, identified by hash, and blocks all requests.
//! The template defines the page structure, and the scripts in `page/` populate it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use base64::Engine as _;
use hmac_sha256::Hash;
use miniz_oxide::deflate::{CompressionLevel, compress_to_vec_zlib};
use serde::Serialize;
use squall_checker::Violation;

use super::columns::{Columns, columns, line_columns};
use super::data::{FaultSpan, Meta, NodeMark, Picture, SCHEMA, Statistics};
use super::header::{Header, header};
use super::witness::{Witness, witness};
use super::words;
use crate::events::RoleMark;
use crate::explanation::Explanation;
use crate::page_data::{Clock, Notes, PageData, TimeOrigin};
use crate::write_path::WritePath;

/// The stylesheet shared by all pages: colours, the header and tables.
pub const STYLE: &str = include_str!("page/report.css");

/// The page's JavaScript modules. Their top-level names are unique, so that they can be joined into one script.
const MODULES: [&str; 23] = [
    include_str!("page/data.js"),
    include_str!("page/formats.js"),
    include_str!("page/elements.js"),
    include_str!("page/cuts.js"),
    include_str!("page/run.js"),
    include_str!("page/steps.js"),
    include_str!("page/selection.js"),
    include_str!("page/header.js"),
    include_str!("page/scale.js"),
    include_str!("page/rows.js"),
    include_str!("page/sheet.js"),
    include_str!("page/overview.js"),
    include_str!("page/draw_operations.js"),
    include_str!("page/draw_servers.js"),
    include_str!("page/draw_plots.js"),
    include_str!("page/draw_proof.js"),
    include_str!("page/diagram.js"),
    include_str!("page/tab_moment.js"),
    include_str!("page/search.js"),
    include_str!("page/tab_lists.js"),
    include_str!("page/tab_failure.js"),
    include_str!("page/tab_details.js"),
    include_str!("page/main.js"),
];

/// The page's script: all modules without their imports, each of which takes one line.
static SCRIPT: LazyLock<String> = LazyLock::new(|| {
    let lines = MODULES.iter().flat_map(|module| module.split_inclusive('\n'));
    lines.filter(|line| !line.starts_with("import ")).collect()
});

/// The JSON embedded in the page: a [`PageData`] whose large parts are compressed.
#[derive(Serialize)]
struct EmbeddedData<'a> {
    meta: &'a Meta,
    #[serde(flatten)]
    header: Header,
    clock: Clock,
    origin: &'a TimeOrigin,
    /// The [`LargeParts`] as zlib-compressed, base64-encoded JSON.
    packed: String,
    nodes: &'a [String],
    #[serde(rename = "story")]
    explanation: Option<&'a Explanation>,
    statistics: &'a Statistics,
}

/// The report data whose size grows with the length of the run.
#[derive(Serialize)]
struct LargeParts<'a> {
    operations: Columns<'a>,
    /// The lines of the operations' invocations, each as its distance from the previous one, and the distances from
    /// those to the lines of their completions.
    lines: [Vec<i128>; 2],
    plan: Option<&'a str>,
    node_events: &'a [NodeMark],
    faults: &'a [FaultSpan],
    violations: Vec<Violation>,
    witness: Witness<'a>,
    picture: Option<&'a Picture>,
    observations: ProtocolData<'a>,
    /// Descriptions and annotations supplied by a Python or Go test.
    #[serde(skip_serializing_if = "Option::is_none")]
    notes: Option<&'a Notes>,
}

/// The data about the servers' protocol, which the page's scripts expect as one object.
#[derive(Serialize)]
struct ProtocolData<'a> {
    roles: Option<&'a [RoleMark]>,
    has_connections: bool,
    labels: &'a BTreeMap<usize, String>,
    write_path: Option<&'a WritePath>,
}

/// Compresses the large parts of a report. The browser decompresses them.
fn packed(data: &PageData) -> String {
    let unworded = if data.words.is_empty() { &data.operations[..] } else { &[] };
    let from_fields: Vec<String> = unworded.iter().map(words::from_fields).collect();
    let parts = LargeParts {
        operations: columns(&data.operations, if data.words.is_empty() { &from_fields } else { &data.words }),
        lines: line_columns(&data.lines),
        plan: data.plan.as_deref(),
        node_events: &data.node_events,
        faults: &data.faults,
        violations: data.violations.iter().map(Violation::without_wrong_operation).collect(),
        witness: witness(data),
        picture: data.picture.as_ref(),
        observations: ProtocolData {
            roles: data.roles.as_deref(),
            has_connections: data.has_connections,
            labels: &data.labels,
            write_path: data.write_path.as_ref(),
        },
        notes: data.notes.as_ref(),
    };
    let json = serde_json::to_vec(&parts).expect("plain data");
    // The default level makes a page a quarter smaller, but takes several times as long.
    let bytes = compress_to_vec_zlib(&json, CompressionLevel::BestSpeed as u8);
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

/// Renders a report as one HTML file. Panics if the data is inconsistent.
pub fn render_page(data: &PageData) -> String {
    assert_eq!(data.meta.schema, SCHEMA, "this build renders schema {SCHEMA}");
    for violation in &data.violations {
        let ends = violation.edges.iter().flat_map(|edge| [edge.from, edge.to]);
        for id in violation.operations.iter().copied().chain(ends) {
            assert!(id.index() < data.operations.len(), "the violation names {id}, which is not there");
        }
    }
    let embedded = EmbeddedData {
        meta: &data.meta,
        header: header(data),
        clock: data.clock,
        origin: &data.origin,
        packed: packed(data),
        nodes: &data.nodes,
        explanation: data.explanation.as_ref(),
        statistics: &data.statistics,
    };
    let style = [STYLE, include_str!("page/screen.css"), include_str!("page/diagram.css")].concat();
    // Every test binary links this code, so it avoids a template engine. The only user-controlled text is `data`, which
    // is escaped.
    let page = format!(
        include_str!("page/report.html"),
        verdict = data.meta.verdict,
        script_hash = hash(&SCRIPT),
        style_hash = hash(&style),
        style = style,
        script = *SCRIPT,
        data = json_block(&embedded),
        plots = data.plots.as_deref().unwrap_or_default(),
    );
    page.trim_end().into()
}

/// Patches a rendered report to mention its shrunk run. The original is stored before shrinking, so that nothing is
/// lost if the process is killed.
pub fn link_to_shrunk_run(page: &str) -> String {
    page.replacen("\"has_shrunk_run\":false", "\"has_shrunk_run\":true", 1)
}

/// Returns the base64 SHA-256 hash of an inline script or style, for the content security policy.
pub fn hash(text: &str) -> String {
    base64::engine::general_purpose::STANDARD.encode(Hash::hash(text.as_bytes()))
}

/// Serializes a value as JSON that is safe to embed in a script element.
///
/// Every `<` is escaped: `</script>` would end the block, and `<!--<script>` would swallow the rest of the page. U+2028 and
/// U+2029 are escaped because old JavaScript engines treat them as line breaks.
fn json_block(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).expect("plain data serialises");
    let block = json.replace('<', "\\u003c").replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029");
    assert!(!block.contains('<'), "every < is escaped");
    block
}
