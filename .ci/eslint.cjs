// ESLint's recommended rules. The type checker finds undefined names, because it knows those of browsers.
module.exports = [require("@eslint/js").configs.recommended, { rules: { "no-undef": "off" } }];
