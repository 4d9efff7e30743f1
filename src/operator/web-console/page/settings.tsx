/** The console's Settings view: the program in force, and the consensus settings. */
import { useState } from 'preact/hooks'
import type { Overview, Snapshot } from '../types.ts'
import { useChanges } from './changes.tsx'
import { Card, Dialog, formatNumber, Prompt, Prose, SignInHint, Table } from './parts.tsx'

type Setting = Overview['settings'][number]

function SettingDialog({ setting: { name, key, doc }, onClose }: { setting: Setting; onClose: () => void }) {
  const { ask } = useChanges()
  const submit = (text: string): void => {
    onClose()
    ask({ kind: 'set', name, value: Number(text) })
  }
  return (
    <Dialog title={`Change ${key}`} onClose={onClose}>
      <p class="empty">
        <Prose text={doc} />
      </p>
      <footer>
        <Prompt label="New value" button="Review" pattern=" *[0-9]{1,15} *" onSubmit={submit} />
      </footer>
    </Dialog>
  )
}

function Program({ program, interface: kind }: Overview) {
  const name = program === null ? 'the program with which it was created' : `the deployed program \`${program}\``
  const text =
    kind === 'hotpocket'
      ? 'The network runs a HotPocket 0.6 contract, whose program is part of its state.'
      : `The network runs ${name}.`
  return (
    <Card title="Contract">
      <p class="empty text">
        <Prose text={text} />
      </p>
    </Card>
  )
}

export function Settings({ overview, details }: Snapshot) {
  const [chosen, choose] = useState<Setting | null>(null)
  const mayChange = details !== null && overview.role === 'validator'
  return (
    <>
      <Program {...overview} />
      <Card title="Settings that all nodes share">
        <Table
          rows={overview.settings}
          keyOf={({ key }) => key}
          columns={[
            ['Setting', ({ key }) => <span class="mono">{key}</span>],
            ['Value', ({ value }) => formatNumber(value), 'number'],
            ['Meaning', ({ doc }) => <Prose text={doc} />, 'text wide'],
            [
              '',
              (setting) =>
                mayChange && (
                  <button
                    type="button"
                    class="link"
                    aria-label={`Change ${setting.key}`}
                    onClick={() => choose(setting)}
                  >
                    Change
                  </button>
                ),
              'number'
            ]
          ]}
        />
        {details === null && <SignInHint to="approve a change" />}
      </Card>
      {chosen !== null && <SettingDialog setting={chosen} onClose={() => choose(null)} />}
    </>
  )
}
