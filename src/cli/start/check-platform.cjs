/**
 * Names an unsupported system or Node.js before the errors that it causes. It only warns, because some commands work
 * there all the same. It runs before the build too, so it is plain JavaScript that Node.js 12 can parse.
 */
const [major, minor] = process.versions.node.split('.').map(Number)

if (process.platform === 'win32')
  console.error(
    'hp-p2p: nodes do not run on native Windows: use WSL2 (`wsl --install`), with a Node.js installed in it'
  )
else if (major < 20 || (major === 20 && minor < 19))
  console.error(`hp-p2p: Node.js ${process.versions.node} is too old: install Node.js 26 (at least 20.19)`)
