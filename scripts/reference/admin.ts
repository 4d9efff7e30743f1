import { OPERATIONS } from '../../src/admin/requests.js'
import { READS } from '../../src/admin/routes.js'

export function describeAdminRoutes(): string {
  const reads = [...READS].map(([path, { doc }]) => `| \`${path}\` | ${doc} |`)
  const operations = [...OPERATIONS].map(([path, { doc, fields }]) => {
    const names = Object.entries(fields).map(([name, { type }]) => `\`${name}${type === 'optional' ? '?' : ''}\``)
    return `| \`${path}\` | ${names.join(', ')} | ${doc} |`
  })
  return `# Admin routes

A running node answers HTTP with JSON on a Unix socket, which only the owner of its directory and root can open. The commands use these routes:

    curl --unix-socket mynode/hist/admin.sock http://node/v1/status

In Node.js, \`adminRequest\` of the package [does the same](../operation.md#embed-a-node), and its types describe each answer.
An error has the status 400, 404, 409 (refused) or 503 (not ready). The optional \`adminport\` serves only
[health checks, metrics and the console](../monitoring.md).

## GET

| Path | Answer |
|---|---|
${reads.join('\n')}

## POST

The body is a JSON object. Fields with \`?\` may be left out.

| Path | Fields | Effect |
|---|---|---|
${operations.join('\n')}
`
}
