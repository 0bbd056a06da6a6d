// ESLint's recommended rules. Undefined names are left to the type checker, which knows the browser globals.
module.exports = [require("@eslint/js").configs.recommended, { rules: { "no-undef": "off" } }];
