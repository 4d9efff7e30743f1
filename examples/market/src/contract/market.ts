/** The market's rules. A Refusal undoes all that its request has done, events included, so no step needs to clean up. */
import { type Database, type Ledger, Refusal } from 'hp-p2p/contract'
import {
  type Account,
  type Activity,
  type Change,
  LIMITS,
  type Lot,
  leastBidOf,
  type Order,
  type View
} from '../types.ts'
import { Devices } from './devices.ts'
import type { Page } from './orders.ts'

type Details = Partial<Pick<Activity, 'whom' | 'coins' | 'text'>> & Pick<Change, 'devices'>

export class Market {
  readonly #ledger: Ledger
  readonly #db: Database
  readonly #devices: Devices

  constructor(ledger: Ledger) {
    this.#ledger = ledger
    this.#db = ledger.db
    this.#devices = new Devices(ledger.db)
  }

  view(user: string): View {
    const { traders } = LIMITS.shown
    const all = <Row>(sql: string, ...values: unknown[]) => this.#db.prepare<Row>(sql).all(...values)
    const own = this.#devices.accountOf(user)
    return {
      accounts: [
        ...(own === undefined ? [] : [own]),
        ...all<Account>('SELECT * FROM account WHERE key != ? ORDER BY rowid DESC LIMIT ?', own?.key ?? '', traders)
      ],
      devices: own === undefined ? [] : this.#devices.of(own)
    }
  }

  /** There are few, so their list needs no pages. */
  openLots(): Lot[] {
    return this.#db.prepare<Lot>('SELECT * FROM lot WHERE isClosed = 0 ORDER BY closes, id').all()
  }

  closedLots({ after: { closes, id }, limit }: Page): Lot[] {
    const sql = 'SELECT * FROM lot WHERE isClosed = 1 AND (closes, id) < (?, ?) ORDER BY closes DESC, id DESC LIMIT ?'
    return this.#db.prepare<Lot>(sql).all(closes, id, limit)
  }

  activity({ after, limit }: Page): Activity[] {
    return this.#db
      .prepare<Activity>('SELECT * FROM activity WHERE id < ? ORDER BY id DESC LIMIT ?')
      .all(after.id, limit)
  }

  carryOut(user: string, order: Order): Change {
    const account = this.#devices.accountOf(user)
    if (order.do === 'join' || order.do === 'link') {
      if (account !== undefined) throw new Refusal(`You have joined already, as ${account.name}`)
      return order.do === 'join' ? this.#join(user, order.name) : this.#link(user, order.name)
    }
    if (account === undefined) throw new Refusal('Join the market first')
    if (order.do === 'invite') {
      this.#devices.invite(account, order.key, order.label)
      return this.#publishDevices('invited', account)
    }
    if (order.do === 'revoke') {
      this.#devices.revoke(account, order.key, user)
      return this.#publishDevices('revoked', account)
    }
    if (order.do === 'pay') return this.#pay(account, order)
    return order.do === 'sell' ? this.#sell(account, order) : this.#bid(account, order)
  }

  /** The ledger's time decides, so all nodes close a lot in the same ledger. */
  closeDueLots(): void {
    const due = this.#db.prepare<Lot>('SELECT * FROM lot WHERE isClosed = 0 AND closes <= ? ORDER BY closes, id')
    for (const open of due.all(this.#ledger.time)) {
      const lot = this.#changeLot('UPDATE lot SET isClosed = 1 WHERE id = ?', open.id)
      const { seller, bidder, price, title } = lot
      if (bidder === null) this.#publish('unsold', seller, { text: title }, [], lot)
      else this.#publish('won', bidder, { whom: seller, coins: price, text: title }, [this.#credit(seller, price)], lot)
    }
  }

  #join(key: string, name: string): Change {
    if (this.#find(name) !== undefined) throw new Refusal(`The name ${name} is taken`)
    if (this.#db.prepare('SELECT 1 FROM account WHERE key = ?').get(key) !== undefined)
      throw new Refusal('This key has opened an account before, and was revoked')
    const account = { key, name, coins: LIMITS.firstCoins }
    this.#db.prepare('INSERT INTO account VALUES (?, ?, ?)').run(key, name, account.coins)
    this.#devices.invite(account, key, 'First device')
    this.#devices.link(account, key)
    return this.#publishDevices('joined', account)
  }

  #link(key: string, name: string): Change {
    const account = this.#find(name)
    if (account === undefined) throw new Refusal(`Nobody is called ${name}`)
    this.#devices.link(account, key)
    return this.#publishDevices('linked', account)
  }

  #pay(payer: Account, { to, coins, note }: Extract<Order, { do: 'pay' }>): Change {
    const payee = this.#find(to)
    if (payee === undefined) throw new Refusal(`Nobody is called ${to}`)
    if (payee.key === payer.key) throw new Refusal('You cannot pay yourself')
    const accounts = [this.#debit(payer.name, coins), this.#credit(payee.name, coins)]
    return this.#publish('paid', payer.name, { whom: payee.name, coins, text: note }, accounts)
  }

  #sell({ name }: Account, { title, price, seconds }: Extract<Order, { do: 'sell' }>): Change {
    const open = this.#db.prepare<Pick<Lot, 'seller'>>('SELECT seller FROM lot WHERE isClosed = 0').all()
    if (open.length >= LIMITS.openLots) throw new Refusal('The market is full until an auction closes')
    if (open.filter(({ seller }) => seller === name).length >= LIMITS.lotsOfSeller)
      throw new Refusal(`You can run ${LIMITS.lotsOfSeller} auctions at a time`)
    const insert = 'INSERT INTO lot (title, seller, price, closes) VALUES (?, ?, ?, ?)'
    const lot = this.#changeLot(insert, title, name, price, this.#ledger.time + seconds)
    return this.#publish('offered', name, { coins: price, text: title }, [], lot)
  }

  #bid({ name }: Account, { lot: id, coins }: Extract<Order, { do: 'bid' }>): Change {
    const before = this.#db.prepare<Lot>('SELECT * FROM lot WHERE id = ?').get(id)
    if (before === undefined) throw new Refusal('There is no such lot')
    // Lots close after a ledger's requests, so one that is still open may be over.
    if (before.closes <= this.#ledger.time) throw new Refusal('This auction is over')
    if (before.seller === name) throw new Refusal('You cannot bid on your own lot')
    if (coins < leastBidOf(before)) throw new Refusal(`Bid at least ${leastBidOf(before)}`)
    // The market holds the leading bid, so a winner can always pay.
    const refunded = before.bidder === null ? [] : [this.#credit(before.bidder, before.price)]
    const accounts = [this.#debit(name, coins), ...refunded.filter((account) => account.name !== name)]
    const lot = this.#changeLot('UPDATE lot SET bidder = ?, price = ?, bids = bids + 1 WHERE id = ?', name, coins, id)
    return this.#publish('bid', name, { coins, text: lot.title }, accounts, lot)
  }

  #find(name: string): Account | undefined {
    return this.#db.prepare<Account>('SELECT * FROM account WHERE name = ?').get(name)
  }

  #debit(name: string, coins: number): Account {
    const owned = this.#find(name)?.coins ?? 0
    if (owned < coins) throw new Refusal(`You have only ${owned} coins`)
    return this.#credit(name, -coins)
  }

  #credit(name: string, coins: number): Account {
    return this.#db
      .prepare<Account>('UPDATE account SET coins = coins + ? WHERE name = ? RETURNING *')
      .get(coins, name) as Account
  }

  #changeLot(sql: string, ...values: unknown[]): Lot {
    return this.#db.prepare<Lot>(`${sql} RETURNING *`).get(...values) as Lot
  }

  #publishDevices(kind: Activity['kind'], account: Account): Change {
    return this.#publish(kind, account.name, { devices: this.#devices.of(account) }, [account])
  }

  #publish(kind: Activity['kind'], who: string, details: Details, accounts: Account[], lot: Lot | null = null): Change {
    const { whom = null, coins = null, text = null, ...more } = details
    const insert = 'INSERT INTO activity (time, kind, who, whom, coins, text) VALUES (?, ?, ?, ?, ?, ?) RETURNING *'
    const activity = this.#db.prepare<Activity>(insert).get(this.#ledger.time, kind, who, whom, coins, text) as Activity
    const change = { activity, accounts, lot, ...more }
    // A live list takes each event below its name as a new or changed row.
    this.#ledger.emit('activity/added', activity)
    if (lot !== null) this.#ledger.emit('lots/changed', lot)
    this.#ledger.emit(`market/${kind}`, change)
    return change
  }
}
