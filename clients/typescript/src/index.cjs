// The entry point for `require`. It loads the ES module, so that a program that uses both forms has one copy of each class.

try {
  module.exports = require("./index.js");
} catch (error) {
  if (/** @type {NodeJS.ErrnoException} */ (error).code !== "ERR_REQUIRE_ESM") throw error;
  const message = `Node.js ${process.versions.node} cannot require Holdfast's ES module (try: await import())`;
  throw Object.assign(new Error(message), { code: "ERR_REQUIRE_ESM" });
}
