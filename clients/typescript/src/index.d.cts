// The types for `require`.

// eslint-disable-next-line @typescript-eslint/ban-ts-comment -- Only some settings give the error, so it cannot be expected.
// @ts-ignore: `module: node16` does not know that Node.js can require an ES module.
export * from "./index.js";
