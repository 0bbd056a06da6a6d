// The syntax of the search fields: whole words, "quoted phrases", a prefix*, and a minus to exclude any of them.

/** A term with its minus. The name of a client or a process is one term, although it has a space. */
const TERM = /(-(?=[^\s>]))?(?:"([^"]*)"?|((?:client|process)\s+\d+(?!\S)|\S+))/giu;
const WORD_LETTER = String.raw`[\p{L}\p{N}_]`;
/** An escaped byte of a payload, whose last letter would otherwise join the next word. */
const ESCAPED_BYTE = /\\(?:x[0-9a-f]{2}|[nrt])/g;

/**
 * Returns the test for the strings that have all terms of a query, and none of those with a minus.
 * @param {string} query
 * @returns {(text: string) => boolean}
 */
export function searchTest(query) {
  const terms = [...query.matchAll(TERM)].map(([, minus, phrase, word]) => ({ isWanted: !minus, pattern: termPattern(phrase ?? word) }));
  return (text) => {
    const words = text.replace(ESCAPED_BYTE, "$& ");
    return terms.every(({ isWanted, pattern }) => (pattern.test(words) || pattern.test(text)) === isWanted);
  };
}

/**
 * @param {string} term
 * @returns {RegExp}
 */
function termPattern(term) {
  const literal = term.trim().replace(/(?<=.)\*$/, "");
  const source = literal.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&").replace(/\s+/g, "\\s+");
  const before = new RegExp(`^${WORD_LETTER}`, "u").test(literal) ? `(?<!${WORD_LETTER})` : "";
  const after = new RegExp(`${WORD_LETTER}$`, "u").test(term.trim()) ? `(?!${WORD_LETTER})` : "";
  return new RegExp(before + source + after, "iu");
}
