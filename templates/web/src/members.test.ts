import assert from 'node:assert/strict'
import { test } from 'node:test'
import { webKeyTools } from 'hp-p2p/client'
import { makeLink, parseLink, signLink, signNewKey } from './links.ts'
import type { Role } from './roles.ts'
import { startWith } from './testing.ts'

const PAGE = 'https://example.com/'

async function start() {
  const { network, as } = await startWith({ ada: ['North', 'admin'], al: ['North', 'admin'], sam: ['South', 'admin'] })
  const sign = (address: string, name: string) => signLink(parseLink(address), network.user(name).key)
  return {
    network,
    as,
    sign,
    join: async (name: string, address: string) => as(name).request('join', await sign(address, name)),
    me: async (name: string) => (await as(name).read('session')).me,
    async invite(admin: string, role: Role = 'editor') {
      const { address, key } = await makeLink(PAGE)
      return { address, id: await as(admin).request('invite', { name: 'Cleo', role, link: key }) }
    }
  }
}

test('a link works once, and for seven days', async () => {
  const { network, invite, join, me } = await start()
  const [first, second] = [await invite('ada'), await invite('ada')]
  await network.advance(7 * 86_400)
  await join('cleo', first.address)
  assert.equal((await me('cleo'))?.id, first.id)
  await assert.rejects(join('eve', first.address), /has been used/)
  await network.advance(1)
  await assert.rejects(join('eve', second.address), /has expired/)
})

test('whoever sees a request to join cannot use it', async () => {
  const { as, invite, sign } = await start()
  const seen = await sign((await invite('ada')).address, 'cleo')
  await assert.rejects(as('node').request('join', seen), /damaged/)
  await as('cleo').request('join', seen)
})

test('a new link leads to the same account, and revokes the old key for good', async () => {
  const { as, invite, join, me } = await start()
  const { id, address } = await invite('ada')
  await join('lost phone', address)
  const link = await makeLink(PAGE)
  await as('ada').request('newLink', { id, link: link.key })
  assert.equal((await as('lost phone').read('session')).isRevoked, true)
  assert.equal(await me('lost phone'), null)
  await assert.rejects(join('lost phone', link.address), /used before/)
  await assert.rejects(join('sam', link.address), /used before/)
  await join('new phone', link.address)
  assert.equal((await me('new phone'))?.id, id)
})

test('administrators manage only their colleagues', async () => {
  const { as, invite, join, me } = await start()
  const { id, address } = await invite('ada')
  await join('cleo', address)
  const { key: link } = await makeLink(PAGE)
  await assert.rejects(invite('cleo'), /role Administrator/)
  await assert.rejects(as('cleo').read('members'), /role Administrator/)
  await assert.rejects(as('sam').request('newLink', { id, link }), /no such member/)
  await assert.rejects(as('ada').request('removeMember', (await me('ada'))!.id), /another administrator/)
  await as('ada').request('removeMember', id)
  assert.equal(await me('cleo'), null)
})

test("an administrator's links end with the role, the key or the account", async () => {
  for (const end of ['role', 'key', 'account']) {
    const { as, invite, join, me } = await start()
    const { address } = await invite('al', 'admin')
    const { id } = (await me('al'))!
    if (end === 'role') await as('ada').request('changeMember', { id, name: 'Al', role: 'editor' })
    if (end === 'key') await as('ada').request('newLink', { id, link: (await makeLink(PAGE)).key })
    if (end === 'account') await as('ada').request('removeMember', id)
    await assert.rejects(join('al again', address), /used or replaced/)
  }
})

test('a sole administrator replaces their own key, but only with a key that agrees', async () => {
  const { network, as, invite, join, me } = await start()
  const { address } = await invite('sam')
  const next = await webKeyTools.createKeyPair()
  const input = await signNewKey(next, network.user('sam').key)
  await assert.rejects(as('ada').request('replaceKey', input), /has not signed/)
  await as('sam').request('replaceKey', input)
  assert.equal(await me('sam'), null)
  assert.equal((await as('sam').read('session')).replacedBy, next.publicKey)
  await assert.rejects(as('sam').request('replaceKey', input), /Only members/)
  await assert.rejects(as('ada').request('replaceKey', await signNewKey(next, network.user('ada').key)), /used before/)
  await assert.rejects(join('thief', address), /used or replaced/)
})

test('a program has the role that an administrator gives it, until it is removed', async () => {
  const { network, as, me } = await start()
  const program = { name: 'Back office', role: 'editor', key: network.user('office').key } as const
  await assert.rejects(as('office').request('addProgram', program), /Only members/)
  const id = await as('ada').request('addProgram', program)
  assert.deepEqual(await me('office'), { ...program, id, organization: 'North', link: null, isProgram: true })
  await assert.rejects(as('office').request('addProgram', program), /role Administrator/)
  await assert.rejects(as('ada').request('addProgram', program), /another account/)
  await assert.rejects(as('ada').request('newLink', { id, link: (await makeLink(PAGE)).key }), /needs no link/)
  await as('ada').request('removeMember', id)
  assert.equal(await me('office'), null)
  await assert.rejects(as('sam').request('addProgram', program), /another account/)
  await as('ada').request('addProgram', { ...program, role: 'viewer' })
  assert.equal((await me('office'))?.role, 'viewer')
})

test("naming a person's key as a program takes nothing from that person", async () => {
  const { network, as, invite, join, me } = await start()
  const add = (name: string) => as('sam').request('addProgram', { name, role: 'admin', key: network.user(name).key })
  await assert.rejects(add('ada'), /another account/)
  await add('cleo')
  const { id, address } = await invite('ada')
  await join('cleo', address)
  assert.equal((await me('cleo'))?.id, id)
  await as('ada').request('removeMember', id)
  assert.equal(await me('cleo'), null)
})

test('the members of a removed organization have no access', async () => {
  const { as } = await startWith({ ada: ['North', 'admin'], sam: ['South', 'admin'] }, ['North'])
  assert.equal((await as('ada').read('members')).length, 1)
  await assert.rejects(as('sam').read('members'), /Only members/)
  assert.equal((await as('sam').read('session')).isRevoked, true)
})
