// Finds the `holdfast` program.

const { accessSync, constants, existsSync, readFileSync, realpathSync, statSync } = require("node:fs");
const { delimiter, join, resolve, sep } = require("node:path");

const PACKAGE_ROOT = join(__dirname, "..", "..");
const PLATFORM = `${process.platform}-${process.arch}`;
/** Whether this folder comes from a clone of the repository, and so has no binary. Packing removes `private` from the manifest. */
const IS_CLONE = "private" in JSON.parse(readFileSync(join(PACKAGE_ROOT, "package.json"), "utf8"));
/** The Cargo profiles whose builds the manual describes. */
const PROFILES = ["release", "quick"];

const REMEDY = IS_CLONE
  ? "run cargo build --release in the clone, or put holdfast on PATH"
  : "install holdfast-queue from its file for this platform, or without --omit=optional";
const MISSING = `cannot find the holdfast program for ${PLATFORM} (try: ${REMEDY})`;

/** Returns the path of the binary that belongs to this package. For a clone, that is the installed binary, else the one built in the clone. */
function ownProgram() {
  if (!IS_CLONE) return packagedProgram();

  const builds = PROFILES.map((profile) => join(PACKAGE_ROOT, "..", "..", "target", profile, "holdfast"));
  return programOnPath() ?? builds.find((file) => existsSync(file));
}

/** Returns the path of the binary inside this package, else of the binary in the package for this platform. */
function packagedProgram() {
  const inside = join(PACKAGE_ROOT, "bin", "holdfast");
  if (existsSync(inside)) return inside;
  try {
    return join(require.resolve(`holdfast-queue-${PLATFORM}/package.json`), "..", "bin", "holdfast");
  } catch {
    return undefined;
  }
}

/** Returns the binary on PATH. Skips launchers in `node_modules`, which would only search for the packaged binary again. */
function programOnPath() {
  const candidates = (process.env.PATH ?? "").split(delimiter).filter(Boolean).map((folder) => resolve(folder, "holdfast"));
  return candidates.find((file) => {
    try {
      accessSync(file, constants.X_OK);
      return statSync(file).isFile() && !realpathSync(file).startsWith(join(PACKAGE_ROOT, sep)) && !file.includes(`${sep}.bin${sep}`);
    } catch {
      return false;
    }
  });
}

module.exports = { MISSING, ownProgram, programOnPath };
