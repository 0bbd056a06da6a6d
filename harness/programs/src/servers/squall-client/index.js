// The client library for JavaScript and TypeScript, which Squall provides to every client program. See index.d.ts.
"use strict";

const { Client } = require("./client.js");
const { Fail, Illegal } = require("./errors.js");
const { HttpClient, HttpError } = require("./http.js");

function unique() {
  return { declaration: "unique" };
}

/** @param {Iterable<unknown>} values */
function choice(values) {
  return { declaration: { choice: [...values] } };
}

/**
 * @param {number} min
 * @param {number} max
 */
function integer(min, max) {
  return { declaration: { integer: [min, max] } };
}

/** @param {string} operation */
function resultOf(operation) {
  return { declaration: { result_of: operation } };
}

/**
 * @param {string} operation
 * @param {string} argument
 */
function argumentOf(operation, argument) {
  return { declaration: { argument_of: [operation, argument] } };
}

module.exports = { Client, Fail, HttpClient, HttpError, Illegal, argumentOf, choice, integer, resultOf, unique };
