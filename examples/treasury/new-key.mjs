// Makes a signing key in a node's directory, and prints its address. Run it as the node's user.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { Wallet } from 'xrpl'

const dir = process.argv[2]
if (dir === undefined || !existsSync(`${dir}/cfg`)) {
  console.error('usage: node new-key.mjs NODE_DIRECTORY')
  process.exit(2)
}
const { address, seed } = Wallet.generate()
mkdirSync(`${dir}/signer`, { recursive: true, mode: 0o700 })
writeFileSync(`${dir}/signer/${address}.seed`, `${seed}\n`, { mode: 0o600, flag: 'wx', flush: true })
console.log(address)
