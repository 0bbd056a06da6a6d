// Answers the checker's queries from a sequential model.
"use strict";

const { inspect, isDeepStrictEqual, types } = require("node:util");

const { Illegal } = require("./errors.js");
const { Operation } = require("./history.js");

/** Keeps the states of one check. The checker knows each by its printed form, which it also shows to the user. */
class ModelServer {
  /** @type {Map<string, unknown>} */
  #states = new Map();
  #model;
  #readOnly;

  /**
   * @param {import("./index").Model<unknown>} model
   * @param {string[]} readOnly The names of the read-only operations.
   */
  constructor(model, readOnly) {
    if (typeof model?.initial !== "function" || typeof model.step !== "function") {
      throw new TypeError("the model must be an object with the methods `initial` and `step`");
    }
    this.#model = model;
    this.#readOnly = readOnly;
  }

  /** @param {Record<string, any>} query */
  answer(query) {
    if ("init" in query) return { states: [this.#name(this.#model.initial())], ignores: ["times"] };
    if ("key" in query) {
      const operation = operationOf(query.key);
      const isReadOnly = this.#model.isReadOnly?.(operation) ?? this.#readOnly.includes(operation.function);
      return { key: this.#model.partition?.(operation) ?? null, read_only: Boolean(isReadOnly) };
    }
    const states = [];
    try {
      const following = this.#model.step(structuredClone(this.#states.get(query.state)), operationOf(query));
      if (!types.isGeneratorObject(following)) {
        throw new TypeError("`step` must be a generator function; it must `yield` the next state, or nothing");
      }
      for (const state of following) states.push(this.#name(state));
    } catch (error) {
      if (!(error instanceof Illegal)) throw error;
      return { states, why: error.message };
    }
    return { states };
  }

  /** @param {unknown} state */
  #name(state) {
    let name = inspect(state, { depth: null, sorted: true, breakLength: Infinity, compact: true, maxArrayLength: null });
    const copy = structuredClone(state);
    if (!isDeepStrictEqual(copy, state)) throw new TypeError(`the state ${name} cannot be copied; use plain values`);
    // Different states may print alike.
    while (this.#states.has(name) && !isDeepStrictEqual(this.#states.get(name), state)) name += "'";
    this.#states.set(name, copy);
    return name;
  }
}

/** @param {Record<string, any>} query */
function operationOf({ input, output, process }) {
  return new Operation({ f: input.f, args: input.value, outcome: output ? "ok" : "info", result: output?.value, process });
}

module.exports = { ModelServer };
