/** The console's Users view, which lists the users who are connected to this node. */
import type { Snapshot } from '../types.js'
import { Card, Facts, formatNumber, SignInHint, Table } from './parts.js'

export function Users({ overview, details }: Snapshot) {
  const isCut = details !== null && details.userCount > details.users.length
  return (
    <Card title="Users of this node">
      <Facts
        of={{
          Address: details && (details.userUrls.join(', ') || 'none: this node takes no users, because pubport is off'),
          Users: details && formatNumber(details.userCount),
          Connections: formatNumber(overview.users),
          'Inputs waiting for a ledger': formatNumber(overview.pendingInputs)
        }}
      />
      {details === null ? (
        <SignInHint to="see who is connected" />
      ) : (
        <Table
          rows={details.users}
          keyOf={(key) => key}
          empty="No user is connected."
          columns={[
            [
              isCut ? `The first ${details.users.length} public keys` : 'Public key',
              (key) => <span class="mono">{key}</span>,
              'text'
            ]
          ]}
        />
      )}
    </Card>
  )
}
