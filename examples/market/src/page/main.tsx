import { render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { View } from '../types.ts'
import { Feed } from './activity.tsx'
import { type Connection, connect, follow } from './connection.ts'
import { Join, messageOf, Pay, Sell } from './forms.tsx'
import { DeviceList, LinkDevice, YourKey } from './keys.tsx'
import { ACTIVITY, CLOSED_LOTS, ListEnd, OPEN_LOTS, useList } from './lists.tsx'
import { LotCard } from './lots.tsx'
import { useOrders } from './orders.tsx'
import { Receipts, useReceipts } from './receipts.tsx'

const Brand = () => (
  <h1>
    <img src="icon.svg" alt="" width="30" height="30" /> Pocket Market
  </h1>
)

function Status({ client }: Connection) {
  const [url, setUrl] = useState(client.url)
  useEffect(() => {
    client.on('open', (opened) => setUrl(opened.url))
    client.on('close', () => setUrl(null))
    setUrl(client.url)
  }, [client])
  return (
    <p role="status" class={url === null ? 'status' : 'status live'}>
      {url === null ? 'Reconnecting…' : `Live from ${new URL(url).host}`}
      {client.isVerifying && ' (another node, verified)'}
    </p>
  )
}

function Market({ connection, view }: { connection: Connection; view: View }) {
  const { client, keyPair, network, now } = connection
  const [receipts, addReceipt] = useReceipts(network)
  const me = view.accounts.find(({ name }) => name === view.devices[0]?.account)
  const { send, progress } = useOrders(client, addReceipt)
  const activity = useList(client, ACTIVITY)
  const open = useList(client, OPEN_LOTS)
  const closed = useList(client, CLOSED_LOTS)
  // A lot that closes can be in both lists for a moment.
  const lots = [...new Map([...(open.rows ?? []), ...(closed.rows ?? [])].map((lot) => [lot.id, lot])).values()]
  return (
    <>
      <header>
        <Brand />
        <Status {...connection} />
        {me !== undefined && (
          <p class="wallet">
            <bdi>{me.name}</bdi>
            <output class="coins" aria-label="Your coins">
              {me.coins.toLocaleString('en')}
            </output>
          </p>
        )}
      </header>
      {progress}
      <main>
        <div class="column">
          {me === undefined && <Join send={send} />}
          <section aria-label="Auctions" class="lots">
            {open.rows && closed.rows && lots.length === 0 && (
              <p class="empty quiet">No auctions yet. Be the first to sell something.</p>
            )}
            {lots.map((lot) => (
              <LotCard key={lot.id} lot={lot} me={me?.name} now={now} send={send} />
            ))}
          </section>
          <ListEnd {...closed} error={open.error ?? closed.error} />
          {me !== undefined && (
            <div class="pair">
              <Sell send={send} />
              <Pay send={send} others={view.accounts.filter((account) => account !== me)} />
            </div>
          )}
          <div class="pair">
            {me === undefined ? (
              <LinkDevice publicKey={client.publicKey} send={send} />
            ) : (
              <DeviceList devices={view.devices} publicKey={client.publicKey} send={send} />
            )}
            <YourKey keyPair={keyPair} />
          </div>
        </div>
        <div class="column">
          <Receipts receipts={receipts} network={network} />
          <Feed activity={activity} />
        </div>
      </main>
      <footer class="quiet">
        Check a receipt without this page: <code>hp-p2p verify receipt.json --network {network}</code>
      </footer>
    </>
  )
}

function showMessage(text: string, isProblem = false): void {
  const message = (
    <header>
      <Brand />
      <p role={isProblem ? 'alert' : 'status'}>{text}</p>
    </header>
  )
  render(message, document.body)
}

try {
  showMessage('Connecting…')
  const connection = await connect()
  await follow(connection, (view) => render(<Market connection={connection} view={view} />, document.body))
} catch (error) {
  showMessage(`The market cannot be shown: ${messageOf(error)}`, true)
}
