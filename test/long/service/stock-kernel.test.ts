/**
 * The service on Debian's own kernel, in a virtual machine. Containers share the host's kernel and page cache, so they
 * can neither choose the version of control groups nor lose power. Each test goes on where the one before it has ended.
 */
import { beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { failAfterFailure } from '../../helpers/scenario.ts'
import { Guest, NEEDS_GUEST } from './guest.ts'
import { makeGuestDisk } from './guest-disk.ts'
import { SETUP_MS } from './setup.ts'

const MIB = 2 ** 20
const DIR = '/var/lib/hp-p2p/node'
/** On the guest's clock, where a start takes about three seconds however slow the host is. */
const READY_SECONDS = 60
const CURL = 'curl -sS http://127.0.0.1:8080/v1/request'

describe('a service on a stock kernel', { ...NEEDS_GUEST, timeout: 1_200_000 }, () => {
  let guest: Guest
  /** Each write that was answered, as its name and its row's number. This list lies outside the guest's disk. */
  const answered: string[] = []

  const showUnit = (property: string) => guest.run(`systemctl show --value -p ${property} hp-p2p@node`)
  /** Starts nothing, and fails if the unit does not run. The port is asked first, because that costs far less. */
  const waitUntilReady = () =>
    guest.run(`until ss -Hltn sport 8080 | grep -q . && sudo hp-p2p health --ready; do
      systemctl --quiet is-active hp-p2p@node; ((SECONDS < ${READY_SECONDS})); sleep 0.5
    done`)
  const readGroupLimit = async () =>
    Number(await guest.run(`cat '/sys/fs/cgroup${await showUnit('ControlGroup')}'/hp-p2p-*/memory.max`))
  const write = async (name: string = crypto.randomUUID()) => {
    answered.push(`${name} ${await guest.run(`${CURL} --fail-with-body -H 'Idempotency-Key: ${name}' -d ${name}`)}`)
  }
  const listRows = async (): Promise<string[]> => {
    const { integrity, count, rows } = JSON.parse(await guest.run(`${CURL} --fail-with-body -d list`))
    expect({ integrity, count }).toEqual({ integrity: 'ok', count: rows.length })
    return rows
  }
  const expectEachWriteOnce = async () => expect((await listRows()).sort()).toEqual(answered.toSorted())

  /** Cuts the power at an answer, when a sync that comes too late would still be missing. Returns the writes in doubt. */
  async function cutPowerUnderWriters(answers: number): Promise<string[]> {
    const inDoubt = new Set<string>()
    const others: string[] = []
    const last = answered.length + answers
    const code = await guest.watch('python3 /opt/test/writers.py', (line) => {
      const [, verb, name = '', row] = /^(sending|answered) ([\da-f-]{36})( \d+)?$/.exec(line) ?? []
      if (verb === 'sending') inDoubt.add(name)
      else if (verb === undefined) others.push(line)
      else if (inDoubt.delete(name) && answered.push(name + row) === last) void guest.cutPower()
    })
    expect({ code, others }).toEqual({ code: null, others: [] })
    expect(answered.length).toBeGreaterThanOrEqual(last)
    await guest.cutPower()
    return [...inDoubt]
  }

  beforeAll(async () => {
    guest = new Guest(await makeGuestDisk())
    return () => guest.remove()
  }, SETUP_MS)

  beforeEach((context) => {
    failAfterFailure(context)
    context.onTestFailed(() => console.error(`The end of the guest's console:\n${guest.excerpt}`))
  })

  it('boots with cgroup v2 alone, and without a network', async () => {
    await guest.boot()
    expect(await guest.run('dpkg -S /boot/vmlinuz-$(uname -r)')).toMatch(/^linux-image-.*-amd64: /)
    expect(await guest.run('findmnt -rn -t cgroup,cgroup2 -o FSTYPE,TARGET')).toBe('cgroup2 /sys/fs/cgroup')
    expect(await guest.run('cat /proc/self/cgroup')).toMatch(/^0::.*$/)
    expect(await guest.run('ls /sys/class/net')).toBe('lo')
  })

  it('installs a new project as a service, with the sandbox and a control group', async () => {
    await guest.run('hp-p2p init rows --template python; cp /opt/test/contract.py rows/bin')
    await guest.run('hp-p2p new node --binary rows')
    const printed = await guest.run('sudo hp-p2p service install node')
    expect(printed).toMatch(/^ok +sandbox +bubblewrap/m)
    expect(printed).toMatch(/^ok +processes +a control group/m)
    await write()
    await expectEachWriteOnce()
    // Twice the default of `contractmemory`, plus /tmp.
    expect(await readGroupLimit()).toBe((2 * 1024 + 64) * MIB)
  })

  it.each([10, 25, 40])('loses no answered write when the power is cut after %i more', async (answers) => {
    const inDoubt = await cutPowerUnderWriters(answers)
    expect(inDoubt).not.toEqual([])

    await guest.boot()
    await waitUntilReady()
    const rows = await listRows()
    expect(
      answered.filter((row) => !rows.includes(row)),
      'answered, but lost'
    ).toEqual([])

    // A write in doubt may have run. Sent again with its key, it has run once either way.
    for (const name of inDoubt) await write(name)
    await write()
    await expectEachWriteOnce()
    expect(await showUnit('NRestarts')).toBe('0')
  })

  it('has sound ledgers after those cuts', async () => {
    expect(await guest.run('sudo hp-p2p ledger verify')).toMatch(/^\d+ ledgers are sound/)
  })

  it('fails a request at the memory limit, also one that only the control group sees, and goes on', async () => {
    // The emulator would take too long to fill the default.
    await guest.run(`sudo sed -i '1s/{/{ "contractmemory": ${128 * MIB},/' ${DIR}/cfg/hp.cfg`)
    await guest.run('sudo systemctl restart hp-p2p@node')
    await waitUntilReady()
    const pid = await showUnit('MainPID')
    const failAndGoOn = async (request: string, cause: string) => {
      const [body = '', status] = (await guest.run(`${CURL} -d '${request}' -w ' -> %{http_code}'`)).split(' -> ')
      const reason = `the request ${cause}, and had no effect`
      expect([status, JSON.parse(body)]).toEqual(['422', { error: 'contract_error', effect: 'none', reason }])
      await write()
      await expectEachWriteOnce()
    }

    // The node's own polling acts first, where it can.
    await failAndGoOn('hold 192', 'broke a limit of the program')
    expect(await guest.run('sudo journalctl -b -u hp-p2p@node')).toContain(`memory limit of ${128 * MIB} bytes`)
    expect(await guest.run('sudo dmesg')).not.toContain('oom-kill')

    await failAndGoOn('cache 512', 'crashed the program')
    const kernelLog = await guest.run('sudo dmesg')
    expect(kernelLog).toMatch(
      /CONSTRAINT_MEMCG,.*,oom_memcg=[^,]*\/hp-p2p@node\.service\/hp-p2p-\w+,.*,task=python3\.15,/
    )
    expect(kernelLog).toMatch(new RegExp(`memory: usage \\d+kB, limit ${(2 * 128 + 64) * 1024}kB`))
    expect(await showUnit('MainPID')).toBe(pid)
  })
})
