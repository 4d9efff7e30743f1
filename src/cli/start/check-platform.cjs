/**
 * Names an unsupported system or Node.js before the errors that it causes. It runs before the build too, so it is plain
 * JavaScript that Node.js 12 can parse.
 */
if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(`hp-p2p needs Node.js 26 or later, and this is ${process.versions.node}: install it from nodejs.org`)
  process.exit(1)
}
// The commands for users work there all the same.
if (process.platform === 'win32')
  console.error(
    'hp-p2p: nodes do not run on native Windows: use WSL2 (`wsl --install`), with a Node.js installed in it'
  )
