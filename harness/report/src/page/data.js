// The data that `html.rs` embeds in the page, and how it is decoded. Whatever a value holds, it is only ever text.

/**
 * @typedef {{ at_us: number, text: string }} ExplanationStep
 * @typedef {{ text: string, plan: string }} Need
 * @typedef {{ event: string, at_ms: number, from_ms: number, to_ms: number, earlier: ?string, later: ?string }} FailingWindow
 * @typedef {{ is_added: boolean, at_us: number, node: string, text: string, arrival?: [string, number] }} DifferentEvent
 * @typedef {{ at_us: number, common: number, different: number, events: DifferentEvent[] }} Difference
 * @typedef {{ change: string, plan: string, difference: Difference }} NearestRun
 * @typedef {{ runs: number, messages_sent: number, messages_tried: number, messages: Need[], windows: FailingWindow[],
 *   nearest: ?NearestRun }} Variations
 * @typedef {{ steps: ExplanationStep[], needs?: Need[], variations?: Variations }} Explanation
 */

/**
 * @typedef {{ check: string, kind: string, message: string, operations: number[], steps: string[] }} Violation
 * @typedef {{ from: number, to: number, kind: string, reason: string, parts: ?[number, number], label: string }} Arrow
 * @typedef {{ id: number, name: string, parts: string[] }} WitnessOperation
 * @typedef {{ operations: WitnessOperation[], omitted: number, wrong: number[], is_cycle_wrong: boolean, arrows: Arrow[],
 *   legal_order: { operation: number, state: string }[] }} Witness
 */

/**
 * @typedef {{ id: number, at_us: number, type: string, node: string, peer: ?string, kind: string, text: string,
 *   content: string, operations: number[], arrivals: number[], sent_by: ?number, faults: number[],
 *   shows: ?[string, string] }} RunEvent
 * @typedef {{ kind: "left-out" | "untraced" | "unlogged", start_us: number, end_us: number, events: ?number }} Cut
 * @typedef {{ node_events: number[], roles: number[], faults: [number, number][] }} EventOrder
 * @typedef {{ events: RunEvent[], cuts: Cut[], order: EventOrder, limits: string[], operations: number[] }} Picture
 * @typedef {{ kind: "start" } | { kind: "date", unix_ms: number, assumed_unit: ?string }
 *   | { kind: "number", digits: string, decimals: number }} TimeOrigin
 * @typedef {{ at: { time_us: number }, node: string, kind: string, detail: string }} NodeMark
 * @typedef {{ at_us: number, node: string, kind: string, text: string, label: string }} RoleMark
 * @typedef {{ id: number, kind: string, description: string, start_us: number, end_us: ?number, targets: string[],
 *   effective: number, withheld: ?string }} Fault
 * @typedef {{ operation: string, notes: string[],
 *   nodes: { node: string, events: { at_us: number, stage: string, detail: string }[] }[] }} WritePath
 * @typedef {{ tag: string, start: number, end: number, text: string, details: string, text_color: string,
 *   background_color: string }} Annotation
 */

/**
 * @typedef {object} Meta
 * @property {string} version
 * @property {string} verdict
 * @property {?string} seed
 * @property {?string} plan_digest
 * @property {?string} trace_digest
 * @property {?string} replay
 * @property {?string} mode
 * @property {string} workload
 * @property {?string} nemesis
 * @property {string[]} bugs
 * @property {{ name: string, verdict: string, reason: ?string }[]} checks
 * @property {number} simulated_us
 * @property {{ ok: number, fail: number, info: number }} counts
 * @property {?{ nodes: number, clients: number, operations: number, faults: number }} shrunk_from
 * @property {boolean} has_shrunk_run
 * @property {{ name: string, start_us: number, end_us: number }[]} phases
 */

/**
 * @typedef {Record<"client" | "function" | "key" | "node" | "attempts" | "error" | "outcome" | "invoke_us"
 *   | "invoke_sequence" | "complete_us" | "complete_sequence" | "text_shared", number[]>
 *   & Record<"words" | "process" | "text_rest", string[]>} Columns
 */

/**
 * @typedef {object} Report
 * @property {Meta} meta
 * @property {string} heading
 * @property {string} title
 * @property {string} subject
 * @property {string} evidence
 * @property {?string} cause
 * @property {[string, string][]} notation
 * @property {"timed" | "unitless" | "ordered" | "one-event" | "per-process"} clock
 * @property {TimeOrigin} origin
 * @property {[number[], number[]]} lines
 * @property {string[]} nodes
 * @property {?Explanation} story
 * @property {{ messages: { kind: string, sent: number, dropped: number, delayed: number, duplicated: number }[] }} statistics
 * @property {Columns} operations
 * @property {NodeMark[]} node_events
 * @property {Fault[]} faults
 * @property {Violation[]} violations
 * @property {Witness} witness
 * @property {?Picture} picture
 * @property {{ roles: ?RoleMark[], has_connections: boolean, labels: Record<number, string>, write_path: ?WritePath }} observations
 * @property {{ details: (?string)[], annotations: Annotation[] }} [notes]
 */

/**
 * @typedef {object} Operation
 * @property {number} id
 * @property {number} client
 * @property {string} process
 * @property {string} name The function, such as `read`.
 * @property {string} text
 * @property {string} outcome
 * @property {?string} node
 * @property {?string} attempts
 * @property {?string} error
 * @property {number} start
 * @property {number} end The completion or, without one, the client's next invocation or the end of the run.
 * @property {string} place Its lines in the file of a history, such as `line 7`. Empty for a run.
 * @property {?number} latency In microseconds; `null` if the operation never completed.
 */

const OUTCOMES = ["ok", "fail", "info"];

/**
 * Reads the embedded data, and decompresses its large parts.
 * @returns {Promise<Report>}
 */
export async function loadReport() {
  const small = JSON.parse(document.getElementById("data")?.textContent ?? "");
  const letters = atob(small.packed);
  const bytes = new Uint8Array(letters.length);
  for (let index = 0; index < bytes.length; index += 1) bytes[index] = letters.charCodeAt(index);
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate"));
  return { ...small, ...(await new Response(stream).json()) };
}

/**
 * Undoes `columns.rs`. An operation that is its client's last and never completed ends at infinity.
 * @param {Report} report
 * @param {number} tieBreak The share of a microsecond that is added per event, to keep the order of equal times.
 * @returns {Operation[]}
 */
export function decodeOperations({ operations: columns, lines: [lineSteps, lineSpans] }, tieBreak) {
  const word = (/** @type {number} */ index) => (index < 0 ? null : columns.words[index]);
  /** @type {Map<number, string>} */
  const previousText = new Map();
  /** @type {Map<number, Operation>} */
  const previousOfClient = new Map();
  let time = 0;
  let sequence = 0;
  let line = 0;
  return columns.client.map((client, id) => {
    time += columns.invoke_us[id];
    sequence += columns.invoke_sequence[id];
    line += lineSteps[id];
    const group = columns.function[id] * (columns.words.length + 1) + columns.key[id];
    const text = (previousText.get(group) ?? "").slice(0, columns.text_shared[id]) + columns.text_rest[id];
    previousText.set(group, text);
    const previous = previousOfClient.get(client);
    const latency = columns.complete_us[id] < 0 ? null : columns.complete_us[id];
    const start = time + sequence * tieBreak;
    if (previous?.latency === null) previous.end = Math.max(previous.start, start);
    const operation = {
      id,
      client,
      process: columns.process[id] || (previous?.process ?? ""),
      name: columns.words[columns.function[id]],
      text,
      outcome: OUTCOMES[columns.outcome[id]],
      node: word(columns.node[id]),
      attempts: word(columns.attempts[id]),
      error: word(columns.error[id]),
      start,
      end: latency === null ? Infinity : start + latency + columns.complete_sequence[id] * tieBreak,
      place: lineSteps.length === 0 ? "" : lineSpans[id] === 0 ? `line ${line}` : `lines ${line} and ${line + lineSpans[id]}`,
      latency,
    };
    previousOfClient.set(client, operation);
    return operation;
  });
}
