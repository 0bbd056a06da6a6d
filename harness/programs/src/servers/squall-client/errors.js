// Distinguishes failed assertions, mistakes in the user's files and errors of the application, and describes them.
"use strict";

const { readFileSync } = require("node:fs");
const { basename } = require("node:path");
const { fileURLToPath } = require("node:url");
const { inspect } = require("node:util");

/** The engine throws these by itself for faulty code. A SyntaxError usually comes from a truncated response. */
const MISTAKES = [RangeError, ReferenceError, TypeError];
const VALUE_CHARS_MAX = 200;

class Fail extends Error {
  name = "Fail";
}

class Illegal extends Error {
  name = "Illegal";
}

/** @typedef {{file: string, line: number}} Frame */

/**
 * Returns the calls that led to an error, innermost first.
 * @param {any} error
 * @returns {Frame[]}
 */
function frames(error) {
  const matches = String(error?.stack).matchAll(/^ +at (?:.*? \(|async )??((?:\/|file:|node:).*):(\d+):\d+\)?$/gm);
  return Array.from(matches, ([, file, line]) => ({
    file: file.startsWith("file:") ? fileURLToPath(file) : file,
    line: Number(line),
  }));
}

/**
 * Returns true for the user's code: anything but this package, Node.js and installed libraries.
 * @param {Frame} frame
 */
function isOwn({ file }) {
  return !file.startsWith("node:") && !file.startsWith(`${__dirname}/`) && !file.includes("/node_modules/");
}

/**
 * Returns true for an assertion of the user or of a test library, but not for a library's internal one.
 * @param {any} error
 */
function isAssertion(error) {
  if (error?.code !== "ERR_ASSERTION") return error?.name === "AssertionError" || error?.matcherResult !== undefined;
  const caller = frames(error).find(({ file }) => !/^node:(assert|internal\/(assert|process))/.test(file));
  return caller === undefined || isOwn(caller) || caller.file.startsWith(`${__dirname}/`);
}

/** @param {any} error */
function isMistake(error) {
  const [frame] = frames(error);
  // fetch reports an outage as a TypeError with a cause.
  const isProgrammingError = MISTAKES.includes(error?.constructor) && error.cause === undefined;
  return isProgrammingError && frame !== undefined && (isOwn(frame) || frame.file.startsWith(`${__dirname}/`));
}

/**
 * Returns the last line of the user's files that ran, as a prefix for a message.
 * @param {unknown} error
 */
function place(error) {
  const frame = frames(error).find(isOwn);
  return frame ? `${basename(frame.file)}:${frame.line}: ` : "";
}

/** @param {unknown} error */
function describeError(error) {
  return place(error) + shorten(error instanceof Error ? `${error.name}: ${error.message}` : inspect(error));
}

/**
 * Returns an assertion's place and source, followed by its message or else by the values that it compared.
 * @param {any} error
 */
function describeAssertion(error) {
  const frame = frames(error).find(isOwn);
  const show = (/** @type {unknown} */ value) => shorten(inspect(value, { depth: 4 }));
  const details = error.generatedMessage
    ? `actual = ${show(error.actual)}, expected = ${show(error.expected)}`
    : shorten(String(error.message));
  return `${place(error)}${frame ? sourceOf(frame) : error.name} (${details})`;
}

/** @param {Frame} frame */
function sourceOf({ file, line }) {
  try {
    return shorten(readFileSync(file, "utf8").split("\n")[line - 1]).replace(/;$/, "");
  } catch {
    // A source map may name a file that is not on this machine.
    return "an assertion";
  }
}

/** @param {string} text */
function shorten(text) {
  // Squall cannot read half of a surrogate pair.
  const letters = [...text.trim().replace(/\s+/g, " ").replace(/\p{Surrogate}/gu, "?")];
  return letters.slice(0, VALUE_CHARS_MAX).join("") + (letters.length > VALUE_CHARS_MAX ? "…" : "");
}

/**
 * Throws if there is an option besides the known ones. A misspelled one would silently change the test.
 * @param {object} options
 * @param {string[]} known
 */
function checkOptions(options, known) {
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown) throw new TypeError(`there is no option ${unknown}, only ${known.join(", ")}`);
}

module.exports = { Fail, Illegal, checkOptions, describeAssertion, describeError, isAssertion, isMistake, place };
