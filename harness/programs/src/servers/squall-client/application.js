// The functions that a client declares for the application workload.
"use strict";

const { inspect } = require("node:util");

const { checkOptions, place } = require("./errors.js");
const { stringify } = require("./json.js");

/** The options of each kind of function, with their defaults. */
const DEFAULTS = {
  setup: {},
  operation: { weight: 3, readOnly: false, args: {} },
  invariant: { weight: 1 },
  final_check: { withinS: 30 },
};

class DeclaredFunction {
  /**
   * @param {keyof typeof DEFAULTS} kind
   * @param {string} name
   * @param {any[]} rest The options, if there are any, and the body.
   */
  constructor(kind, name, rest) {
    const [options, body] = rest.length > 1 ? rest : [{}, rest[0]];
    if (typeof name !== "string" || typeof body !== "function") {
      throw new TypeError("expected a name, optionally an object of options, and a function");
    }
    checkOptions(options, Object.keys(DEFAULTS[kind]));
    const { weight, readOnly, withinS, args } = { ...DEFAULTS[kind], ...options };
    this.name = name;
    this.kind = kind;
    /** @type {(argument: unknown) => unknown} */
    this.body = body;
    this.place = place(new Error());
    this.declaration = { f: name, kind, weight, read_only: readOnly, within_s: withinS, args: args && generatorsOf(args) };
  }

  /**
   * Returns the response for a call that has returned.
   * @param {unknown} result
   */
  responseFor(result) {
    if (this.kind === "setup") return { type: "ok", value: null };
    // A check that returns false instead of asserting would always pass.
    if (this.kind !== "operation" && result !== undefined) {
      return this.#mistake(`returned ${inspect(result).slice(0, 80)}, but a check must use assert and return nothing`);
    }
    try {
      stringify(result);
    } catch (error) {
      return this.#mistake(`returned a value that is not JSON: ${error}`);
    }
    return { type: "ok", value: result ?? null };
  }

  /** @param {string} problem */
  #mistake(problem) {
    return { type: "mistake", error: `${this.place}${this.name} ${problem}` };
  }
}

/** @param {Record<string, import("./index").Generator<unknown>>} args */
function generatorsOf(args) {
  const entries = Object.entries(args).map(([name, generator]) => {
    if (generator?.declaration === undefined) {
      throw new TypeError(`${name} must be unique(), choice(…), integer(…), resultOf(…) or argumentOf(…)`);
    }
    return [name, generator.declaration];
  });
  return Object.fromEntries(entries);
}

module.exports = { DeclaredFunction };
