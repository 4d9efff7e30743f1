/** Begins each file that is copied into programs. On an older Node.js than its node's, one would fail at some later call. */
export const CHECK_NODEJS = `if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(\`This program needs Node.js 26 or later, and \${process.execPath} is \${process.versions.node}\`);
  process.exit(1);
}`
