// Reads and writes JSON without losing information. An integer beyond 2^53 is a bigint.
"use strict";

const { inspect } = require("node:util");

/**
 * @param {string} text
 * @returns {any}
 */
function parse(text) {
  return JSON.parse(text, (_, value, /** @type {{ source?: string }} */ { source = "" } = {}) =>
    /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? BigInt(source) : value,
  );
}

/**
 * Throws for a value that JSON.stringify would silently turn into null or {}.
 * @param {any} value
 * @returns {string}
 */
function stringify(value) {
  if (value === undefined || value === null) return "null";
  if (typeof value === "bigint" || typeof value === "boolean") return String(value);
  if (typeof value === "string") return JSON.stringify(value);
  if (Object.is(value, -0)) return "-0.0";
  // Without an exponent, a large float would come back as a bigint.
  if (Number.isFinite(value)) return Math.abs(value) > Number.MAX_SAFE_INTEGER ? value.toExponential() : String(value);
  if (value instanceof Uint8Array) return JSON.stringify(new TextDecoder("utf-8", { fatal: true }).decode(value));
  if (typeof value.toJSON === "function") return stringify(value.toJSON());
  if (Array.isArray(value) || value instanceof Set) return `[${Array.from(value, stringify).join(",")}]`;
  if (Object.prototype.toString.call(value) !== "[object Object]") {
    throw new TypeError(`${inspect(value).slice(0, 80)} is not JSON`);
  }
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${stringify(field)}`).join(",")}}`;
}

module.exports = { parse, stringify };
