// The operations that final checks and models receive.
"use strict";

const { isDeepStrictEqual } = require("node:util");

class Operation {
  #result;

  /** @param {Record<string, any>} fields */
  constructor(fields) {
    this.function = fields.f;
    this.args = fields.args;
    this.outcome = fields.outcome;
    this.process = fields.process;
    this.startMs = fields.start_ms ?? null;
    this.endMs = fields.end_ms ?? null;
    this.#result = fields.result;
  }

  get result() {
    if (this.outcome !== "ok") {
      throw new TypeError(`this call of ${this.function} has no result; check its outcome first, or use returned(value)`);
    }
    return this.#result;
  }

  /** @param {unknown} value */
  returned(value) {
    return this.outcome === "info" || (this.outcome === "ok" && isDeepStrictEqual(this.#result, value ?? null));
  }
}

class History {
  #operations;
  #declared;

  /**
   * @param {Record<string, any>[]} entries
   * @param {string[]} declared The names of all operations.
   */
  constructor(entries, declared) {
    this.#operations = entries.map((entry) => new Operation(entry));
    this.#declared = declared;
    this.length = entries.length;
  }

  [Symbol.iterator]() {
    return this.#operations.values();
  }

  /** @param {string[]} names */
  ok(...names) {
    return this.#select("ok", names);
  }

  /** @param {string[]} names */
  fail(...names) {
    return this.#select("fail", names);
  }

  /** @param {string[]} names */
  info(...names) {
    return this.#select("info", names);
  }

  /**
   * @param {string} outcome
   * @param {string[]} names
   */
  #select(outcome, names) {
    // A misspelled name would select nothing, and the check would pass.
    for (const name of names) {
      if (!this.#declared.includes(name)) {
        throw new RangeError(`there is no operation '${name}', only ${this.#declared.join(", ")}`);
      }
    }
    return this.#operations.filter((call) => call.outcome === outcome && (!names.length || names.includes(call.function)));
  }
}

module.exports = { History, Operation };
