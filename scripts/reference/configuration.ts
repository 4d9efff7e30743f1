import { contractKeys } from '../../src/config/contract-keys.ts'
import { COMPATIBILITY_KEYS, EVERYDAY_KEYS } from '../../src/config/key-groups.ts'
import { CONFIG_KEY_NAMES, CONFIG_KEYS, type ConfigKey } from '../../src/config/keys.ts'
import { readKeys } from '../../src/config/read-keys.ts'
import { blocks, showDefault, table } from './markdown.ts'

const FURTHER = ['Node and peers', 'Users', 'Contract'] as const
const CONTRACT_KEYS = Object.keys({ ...contractKeys, ...readKeys })

function sectionOf(name: ConfigKey): 'Agreed' | (typeof FURTHER)[number] | null {
  if (EVERYDAY_KEYS.includes(name) || COMPATIBILITY_KEYS.includes(name)) return null
  if (CONFIG_KEYS[name].scope === 'network') return 'Agreed'
  if (/^(bin|contract|sandbox)/.test(name) || CONTRACT_KEYS.includes(name)) return 'Contract'
  return name.startsWith('pub') && name !== 'pubkey' ? 'Users' : 'Node and peers'
}

function listKeys(names: readonly ConfigKey[]): string {
  const rows = names.map((name) => [`\`${name}\``, showDefault(CONFIG_KEYS[name].fallback), CONFIG_KEYS[name].doc])
  return table(['Key', 'Default', 'Meaning'], rows)
}

const listSection = (section: string): string =>
  listKeys(CONFIG_KEY_NAMES.filter((name) => sectionOf(name) === section))

export function describeConfiguration(): string {
  return `# hp.cfg

A node's settings are in \`cfg/hp.cfg\` in its directory, a JSON file that \`new\` and \`join\` write. To change one, edit the file and [restart the node](../operation.md#restart-or-move-a-node).
A node's own settings can also [come from the environment](../reference/environment.md), and its secret key from a file of its own.

\`hp-p2p config ls mynode\` lists the values of a running node, and \`hp-p2p doctor mynode\` checks the file of a stopped one.
[cfg/](../../cfg) has a JSON schema for your editor, and sample files, to which \`hp-p2p rekey\` adds a key pair.

## Everyday settings

${listKeys(EVERYDAY_KEYS)}

## Agreed by the network

All nodes share these settings, and the file holds only the values with which the network began. In a running network, operators change the numbers with
[\`config set\`](../operation.md#change-an-agreed-setting), and the validators with [\`unl\`](../operation.md#add-and-remove-validators).

${listSection('Agreed')}

## Rarely changed

${blocks(...FURTHER.flatMap((section) => [`### ${section}`, listSection(section)]))}

## For HotPocket and earlier releases

${listKeys(COMPATIBILITY_KEYS)}

## Addresses

\`peers\`, \`announce\` and \`relays\` take addresses in these forms:

| Address | Leads to |
|---|---|
| \`example.org:22860\` | A node's WebSocket port (\`peerport\`) |
| \`/ip4/10.0.0.2/tcp/22861\` | A node's TCP port (\`tcpport\`) |
| \`/dns4/example.org/tcp/443/wss\` | A node behind a TLS proxy |
| \`/dnsaddr/example.org\` | The addresses in that name's DNS records |
| \`/ip4/10.0.0.2/tcp/22861/p2p/ID\` | Only the node with this peer id, which \`hp-p2p id\` prints |
| \`/ip4/10.0.0.2/tcp/22861/p2p/RELAY/p2p-circuit/p2p/ID\` | The node ID, through the relay at this address |

## User limits

In the limits on users, an address is one IPv4 address or one IPv6 /64. \`pubmaxcpm\` counts all of a user's connections, and allows a minute's messages in one burst. The protocol has [the fixed limits](../../protocols/users.md#limits).

\`pubproxies\` applies to \`pubport\` and \`hpport\`, and not to the port for peers. The node reads neither \`Forwarded\` nor the PROXY protocol.

## Open files

Each connection needs open files, so a low \`ulimit -n\` lowers the limits above. With 1,024 files, a node takes only 205 connections of users and 64 of peers.
`
}
