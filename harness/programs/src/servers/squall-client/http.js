// A client for applications with an HTTP API, which knows when a request definitely had no effect.
"use strict";

const { once } = require("node:events");
const http = require("node:http");

const { Client } = require("./client.js");
const { checkOptions } = require("./errors.js");
const { parse, stringify } = require("./json.js");

/** @typedef {import("./index").RequestOptions} RequestOptions */

class Response {
  /**
   * @param {import("node:http").IncomingMessage} head
   * @param {Buffer} body
   */
  constructor(head, body) {
    this.status = Number(head.statusCode);
    this.headers = head.headers;
    this.body = body;
  }

  get text() {
    return this.body.toString();
  }

  json() {
    return parse(this.text);
  }

  toJSON() {
    throw new TypeError("return a response's status, text or json(), or nothing");
  }
}

class HttpError extends Error {
  name = "HttpError";

  /**
   * @param {string} request
   * @param {Response} response
   */
  constructor(request, response) {
    super(`${request} returned <${response.status} ${JSON.stringify(response.text.slice(0, 100))}>`);
    this.response = response;
  }
}

/**
 * Timeout and overload layers may answer 408 or 429 after the work has begun.
 * @param {number} status
 */
function isRefusal(status) {
  return status >= 400 && status < 500 && status !== 408 && status !== 429;
}

class HttpClient extends Client {
  /** The number of the current call's requests that may have changed something. */
  #writes = 0;
  /** @type {Set<unknown>} The errors of the current call's requests. */
  #errors = new Set();
  /** @type {Set<Promise<Response>>} */
  #pending = new Set();

  /**
   * @param {string} address
   * @param {Record<string, string>} headers
   */
  constructor(address, headers = {}) {
    super();
    this.address = address?.replace(/^http:\/\/|\/+$/g, "");
    if (!this.address || this.address.includes("/")) throw new TypeError(`the address must be HOST:PORT, not ${address}`);
    this.headers = { ...headers };
  }

  /**
   * @param {string} path
   * @param {RequestOptions} [options]
   */
  get(path, options) {
    return this.request("GET", path, options);
  }

  /**
   * @param {string} path
   * @param {RequestOptions} [options]
   */
  post(path, options) {
    return this.request("POST", path, options);
  }

  /**
   * @param {string} path
   * @param {RequestOptions} [options]
   */
  put(path, options) {
    return this.request("PUT", path, options);
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   */
  async request(method, path, options = {}) {
    checkOptions(options, ["json", "form", "body", "headers", "allow"]);
    const exchange = this.#exchange(method, path, options);
    this.#pending.add(exchange);
    try {
      const response = await exchange;
      if (response.status >= 300 && !options.allow?.includes(response.status)) {
        throw new HttpError(`${method} ${path}`, response);
      }
      return response;
    } catch (error) {
      this.#errors.add(error);
      throw error;
    } finally {
      this.#pending.delete(exchange);
    }
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {RequestOptions} options
   */
  async #exchange(method, path, options) {
    const { body, type } = contentOf(options);
    const headers = { ...(type && { "Content-Type": type }), ...this.headers, ...options.headers };
    const request = http.request(`http://${this.address}`, { method, path, headers, agent: false });
    if (body !== undefined) request.setHeader("Content-Length", Buffer.byteLength(body));
    const writes = ["GET", "HEAD"].includes(method) ? 0 : 1;
    request.on("socket", (socket) => socket.once("connect", () => (this.#writes += writes)));
    // An error after the head also ends the body, and is reported there.
    request.on("error", () => {});
    const [head] = await once(request.end(body), "response");
    const response = new Response(head, Buffer.concat(await head.toArray()));
    if (isRefusal(response.status) || [307, 308].includes(response.status)) this.#writes -= writes;
    return response;
  }

  /** @param {unknown} error */
  isRejection(error) {
    return error instanceof HttpError && isRefusal(error.response.status) && !this._mayHaveTakenEffect(error);
  }

  /** @param {() => unknown} body */
  async _call(body) {
    this.#writes = 0;
    this.#errors.clear();
    try {
      const result = await body();
      if (this.#pending.size) throw new TypeError("an await is missing: a function returned before its request had ended");
      return result;
    } finally {
      // Promise.all throws at the first error, but the outcome depends on all requests.
      while (this.#pending.size) {
        await Promise.allSettled(this.#pending);
        await new Promise(setImmediate);
      }
    }
  }

  /** @param {unknown} error */
  _mayHaveTakenEffect(error) {
    return this.#writes > 0 || !this.#errors.has(error);
  }

  _reconnects() {
    return true;
  }
}

/** @param {RequestOptions} options */
function contentOf({ json, form, body }) {
  if (json !== undefined) return { body: stringify(json), type: "application/json" };
  if (form !== undefined) return { body: String(new URLSearchParams(form)), type: "application/x-www-form-urlencoded" };
  return { body };
}

module.exports = { HttpClient, HttpError };
