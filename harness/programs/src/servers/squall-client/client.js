// The base class of all clients, which speaks the line protocol and classifies errors.
"use strict";

const { createInterface } = require("node:readline");

const { DeclaredFunction } = require("./application.js");
const { Fail, describeAssertion, describeError, isAssertion, isMistake } = require("./errors.js");
const { History } = require("./history.js");
const { parse, stringify } = require("./json.js");
const { ModelServer } = require("./model.js");

const READS = ["read", "read_list", "read_set", "read_counter", "read_balances", "poll", "get", "watch", "poll_watch"];
const CONDITIONAL = ["cas", "transfer", "remove", "renew"];
const WITH_SEVERAL_ARGUMENTS = ["cas", "transfer", "acquire", "renew"];
const WITH_RESULT = [...CONDITIONAL, "send", "txn", "put", "acquire", "dequeue", "defer", "ack_deferred"];

/** @typedef {Record<string, any>} Message */

class Client {
  /** @type {any} */
  connection;
  /** @type {InstanceType<typeof DeclaredFunction>[]} */
  #declared = [];
  #isConnected = false;

  /** @returns {unknown} */
  connect() {
    return undefined;
  }

  close() {
    const method = ["destroy", "disconnect", "close", "end"].find((name) => this.connection?.[name]);
    return method && this.connection[method]();
  }

  /** @type {(error: unknown) => boolean} */
  isRejection() {
    return false;
  }

  /** @param {() => unknown} body */
  setup(body) {
    this.#declared.push(new DeclaredFunction("setup", "setup", [body]));
  }

  /**
   * @param {string} name
   * @param {unknown[]} rest
   */
  operation(name, ...rest) {
    this.#declared.push(new DeclaredFunction("operation", name, rest));
  }

  /**
   * @param {string} name
   * @param {unknown[]} rest
   */
  invariant(name, ...rest) {
    this.#declared.push(new DeclaredFunction("invariant", name, rest));
  }

  /**
   * @param {string} name
   * @param {unknown[]} rest
   */
  finalCheck(name, ...rest) {
    this.#declared.push(new DeclaredFunction("final_check", name, rest));
  }

  /** @param {import("./index").Model<unknown>} [model] */
  async serve(model) {
    const respond = process.stdout.write.bind(process.stdout);
    process.stdout.write = process.stderr.write.bind(process.stderr);
    const readOnly = this.#declared.filter((it) => it.declaration.read_only).map((it) => it.name);
    const modelServer = model && new ModelServer(model, readOnly);
    // An assertion in a promise that is never awaited must not go unnoticed.
    /** @type {unknown[]} */
    const unawaited = [];
    process.on("unhandledRejection", (error) => {
      if (isAssertion(error) || isMistake(error)) unawaited.push(error);
      console.error("unhandled rejection:", describeError(error));
    });
    for await (const line of createInterface({ input: process.stdin })) {
      let response;
      try {
        response = stringify(await this.#answer(parse(line), modelServer));
        await new Promise(setImmediate);
        if (unawaited.length) throw new TypeError(`an await is missing for ${describeError(unawaited.pop())}`);
      } catch (error) {
        response = stringify({ type: "mistake", error: describeError(error) });
      }
      respond(`${response}\n`);
    }
  }

  /**
   * Runs the body of one call.
   * @param {() => unknown} body
   */
  async _call(body) {
    return await body();
  }

  /** @type {(error: unknown) => boolean} */
  _mayHaveTakenEffect() {
    return true;
  }

  /** Returns true if no connection outlasts an error, so that Squall need not replace the program after a crash. */
  _reconnects() {
    return this.connect !== Client.prototype.connect;
  }

  /**
   * @param {Message} request
   * @param {InstanceType<typeof ModelServer>} [model]
   */
  #answer(request, model) {
    if (request.type === undefined) return model?.answer(request);
    if (request.type === "ping") return this.#attempt(() => null);
    if (request.type !== "declare") return "args" in request ? this.#invoke(request) : this.#invokeBuiltIn(request);
    model?.answer({ init: true });
    return { type: "ok", value: { functions: this.#declared.map((it) => it.declaration), model: Boolean(model) } };
  }

  /** @param {Message} request */
  async #invoke({ f, args, history }) {
    const [declared] = this.#declared.filter((it) => it.name === f);
    const operations = this.#declared.filter((it) => it.kind === "operation").map((it) => it.name);
    const response = await this.#attempt(() => declared.body(history ? new History(history, operations) : args));
    return response.type === "ok" ? declared.responseFor(response.value) : response;
  }

  /** @param {Message} request */
  async #invokeBuiltIn({ f, key, value }) {
    const method = Reflect.get(this, String(f).replace(/_(.)/g, (_, letter) => letter.toUpperCase()));
    if (typeof method !== "function") {
      if (!this.#declared.length) return { type: "unsupported" };
      return { type: "mistake", error: 'its own operations need workload = "application" in the cluster file' };
    }
    const args = key === null ? [] : [key];
    if (value !== null) args.push(...(WITH_SEVERAL_ARGUMENTS.includes(f) ? value : [value]));
    const isRead = READS.includes(f) || (f === "txn" && value.every((/** @type {unknown[]} */ step) => step[0] === "r"));
    const response = await this.#attempt(() => method.apply(this, args));
    if (response.type !== "ok") {
      return { ...response, type: isRead || ["fail", "rejected"].includes(response.type) ? "fail" : "info" };
    }
    const result = response.value ?? null;
    const hasRevision = f === "remove" && Array.isArray(result);
    if (CONDITIONAL.includes(f) && !hasRevision && typeof result !== "boolean") {
      throw new TypeError(`${f} must return true or false, not ${result}`);
    }
    return { type: "ok", value: isRead || result === false || WITH_RESULT.includes(f) ? result : null };
  }

  /**
   * Connects if necessary, runs a call, and classifies its outcome. Throws for a mistake in the user's code.
   * @param {() => unknown} body
   * @returns {Promise<Message>}
   */
  async #attempt(body) {
    try {
      if (!this.#isConnected) this.connection = await this.connect();
      this.#isConnected = true;
    } catch (error) {
      if (isMistake(error)) throw error;
      return { type: "fail", error: describeError(error), reconnects: true };
    }
    try {
      return { type: "ok", value: await this._call(body) };
    } catch (error) {
      if (isAssertion(error)) return { type: "violation", error: describeAssertion(error) };
      if (error instanceof Fail || this.isRejection(error)) return { type: "rejected", error: describeError(error) };
      if (isMistake(error)) throw error;
      const type = this._mayHaveTakenEffect(error) ? "info" : "fail";
      await this.#disconnect();
      return { type, error: describeError(error), reconnects: this._reconnects() };
    }
  }

  async #disconnect() {
    this.#isConnected = false;
    try {
      await this.close();
    } catch {
      // The connection is broken already.
    }
  }
}

module.exports = { Client };
