/**
 * Recognises common mistakes, such as a missing package, in the end of a contract's standard error, and returns a hint
 * for its log. Matched names are repeated in that log, so the patterns accept only harmless characters.
 */

const NPM_PACKAGE = /Cannot find (?:package|module) '((?:@[\w.-]{1,100}\/)?\w[\w.-]{0,99})(?:\/[^']*)?'/
const PYTHON_MODULE = /No module named '(\w{1,100})[\w.]*'/
const FOREIGN_ADDON = /NODE_MODULE_VERSION \d+|Could not locate the bindings file|\.node: (invalid ELF|wrong ELF)/
/** V8 maps the space for compiled code as writable, so all of it counts against RLIMIT_DATA. */
const NO_CODE_RANGE = /Failed to reserve virtual memory for CodeRange/
/** SQLite's drivers give no reason, and some no path. */
const NO_DATABASE = /unable to open database file|Could not open the database/
const WRITE_IN_BIN = /(?:Read-only file system|EROFS).{0,300}\bbin\//i
const NO_SERVER = /\[adapter\] (The start fails: )?the server ended with 0 before/
const FLASK_DEBUGGER = /\* Debugger is active!/
/** A library says this when it does not understand its standard input. */
const NO_LIBRARY = /a node must start this contract/

const SHOWN_MAX = 12
/** Blank lines and the frames of a Node.js stack trace, which would push the error's message out of the shown lines. */
const IS_NOISE = /^\s*$|^\s+at .*:\d+\)?( \{)?$|^\s+at .*\((<anonymous>|index \d+)\)$|^Node\.js v\d/

/** Selects the lines that best say why a program has failed. */
export function selectLastWords(printed: readonly string[]): string[] {
  return printed.filter((line) => !IS_NOISE.test(line)).slice(-SHOWN_MAX)
}

/** Returns a sentence for the program's author, or null. */
export function explainProgram(stderr: string): string | null {
  const npmName = NPM_PACKAGE.exec(stderr)?.[1]
  if (npmName !== undefined)
    return `Nodes get only bin/, and ${npmName} is not there: bundle it, or run \`npm install --prefix bin ${npmName}\` in the project.`
  const pythonName = PYTHON_MODULE.exec(stderr)?.[1]
  if (pythonName !== undefined)
    return `Nodes get only bin/. If ${pythonName} belongs to a package, run \`pip install --target bin <package>\` in the project, for this node's version of Python.`
  if (FOREIGN_ADDON.test(stderr))
    return "A package's compiled part is missing, or was built for another system or version of Node.js: install it with those of the nodes."
  if (NO_CODE_RANGE.test(stderr))
    return 'Node.js could not start within the memory limit. Version 24 reserves about 600 MiB, although it uses far less: set contractmemory in hp.cfg to 1073741824.'
  if (NO_LIBRARY.test(stderr))
    return 'The library does not support this start mode. Those for Rust and C cannot be resident: remove "resident" from contract.json.'
  if (NO_DATABASE.test(stderr) || WRITE_IN_BIN.test(stderr))
    return 'If the program keeps data beside its own files, as with __dirname or __file__: those are read-only. Under an adapter, name those paths in "data" of contract.json. Otherwise keep data in state/.'
  if (NO_SERVER.test(stderr))
    return 'The command must start a server and stay in the foreground. A Flask application without app.run() needs "binargs": ["-m", "flask", "--app", "app", "run"].'
  if (FLASK_DEBUGGER.test(stderr))
    return "Turn Flask's debug mode off. Its error pages differ between nodes, which makes ledgers void, and its console runs users' code."
  return null
}
