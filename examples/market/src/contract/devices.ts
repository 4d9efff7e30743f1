/** An account has several keys, one for each device. Nodes prove which key has signed, and this maps it to the account. */
import { type Database, Refusal } from 'hp-p2p/contract'
import { type Account, type Device, LIMITS } from '../types.ts'

export class Devices {
  readonly #db: Database

  constructor(db: Database) {
    this.#db = db
  }

  accountOf(key: string): Account | undefined {
    const sql = 'SELECT account.* FROM device JOIN account ON name = account WHERE device.key = ? AND isLinked'
    return this.#db.prepare<Account>(sql).get(key)
  }

  of({ name }: Account): Device[] {
    return this.#db.prepare<Device>('SELECT * FROM device WHERE account = ? ORDER BY rowid').all(name)
  }

  /** The key can do nothing until it has asked for `link` itself. Otherwise anybody could capture a stranger's key. */
  invite(account: Account, key: string, label: string): void {
    const devices = this.of(account)
    if (devices.some((device) => device.key === key)) throw new Refusal('You have added this device already')
    if (devices.length >= LIMITS.devices) throw new Refusal(`An account can have ${LIMITS.devices} devices`)
    this.#db.prepare('INSERT INTO device VALUES (?, ?, ?, 0)').run(key, account.name, label)
  }

  link(account: Account, key: string): void {
    if (!this.of(account).some((device) => device.key === key))
      throw new Refusal(`Add this device's key on a device of ${account.name} first`)
    this.#db.prepare('UPDATE device SET isLinked = 1 WHERE key = ? AND account = ?').run(key, account.name)
  }

  revoke(account: Account, key: string, ownKey: string): void {
    if (key === ownKey) throw new Refusal('Revoke this device from another one, so that you keep the account')
    if (!this.of(account).some((device) => device.key === key)) throw new Refusal('You have no such device')
    // Open invitations go too, because a thief may have made them.
    this.#db.prepare('DELETE FROM device WHERE account = ? AND (key = ? OR NOT isLinked)').run(account.name, key)
  }
}
