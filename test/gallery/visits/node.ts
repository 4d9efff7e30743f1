import { createHash } from 'node:crypto'
import type { Browser } from '../browser.ts'
import { BASIC, PASSWORD, USER, type Visit } from '../visit.ts'

export const jsonServer: Visit = {
  name: 'json-server',
  runtime: 'Node.js',
  tools: ['npm'],
  async begin(browser) {
    browser.session.headers.authorization = BASIC
  },
  forbidden: { 'read the database': (browser) => browser.get('/db') },
  write: (browser, title) => browser.send('POST', '/posts', 201, { json: { title } }),
  list: async (browser) => (await browser.get('/posts')).text
}

const TIDDLERS = '/recipes/default/tiddlers'

export const tiddlywiki: Visit = {
  name: 'tiddlywiki',
  runtime: 'Node.js',
  tools: ['npm'],
  async begin(browser) {
    Object.assign(browser.session.headers, { authorization: BASIC, 'x-requested-with': 'TiddlyWiki' })
    await browser.get('/status')
  },
  write: (browser, note) => browser.send('PUT', `${TIDDLERS}/${note}`, 204, { json: { text: note } }),
  list: async (browser) => (await browser.get(`${TIDDLERS}.json`)).text,
  file: {
    upload: (browser, bytes) =>
      browser.send('PUT', `${TIDDLERS}/file`, 204, {
        json: { type: 'application/pdf', text: bytes.toString('base64') }
      }),
    download: async (browser) => Buffer.from((await browser.get(`${TIDDLERS}/file`)).find(/"text":"([^"]*)"/), 'base64')
  }
}

/** Sends what `npm publish` sends. */
function publish(browser: Browser, name: string, tarball: Buffer) {
  const file = `${name}-1.0.0.tgz`
  const dist = {
    shasum: createHash('sha1').update(tarball).digest('hex'),
    tarball: `${browser.origin}/${name}/-/${file}`
  }
  const json = {
    _id: name,
    name,
    'dist-tags': { latest: '1.0.0' },
    versions: { '1.0.0': { _id: `${name}@1.0.0`, name, version: '1.0.0', dist } },
    _attachments: {
      [file]: { content_type: 'application/octet-stream', data: tarball.toString('base64'), length: tarball.length }
    }
  }
  return browser.send('PUT', `/${name}`, 201, { json })
}

export const verdaccio: Visit = {
  name: 'verdaccio',
  runtime: 'Node.js',
  tools: ['npm'],
  departure: "no uplink to npm's registry",
  async begin(browser) {
    const json = { name: USER, password: PASSWORD }
    const answer = await browser.send('PUT', `/-/user/org.couchdb.user:${USER}`, 201, {
      json,
      headers: { authorization: BASIC }
    })
    browser.session.headers.authorization = `Bearer ${answer.find(/"token": ?"([^"]+)"/)}`
  },
  forbidden: {
    'sign up': (browser) =>
      browser.send('PUT', '/-/user/org.couchdb.user:eve', 201, { json: { name: 'eve', password: 'a-long-word' } })
  },
  write: (browser, note) => publish(browser, note, Buffer.from(note)),
  list: async (browser) => (await browser.get('/-/v1/search?text=note&size=250')).text,
  file: {
    upload: (browser, bytes) => publish(browser, 'file', bytes),
    download: async (browser) => (await browser.get('/file/-/file-1.0.0.tgz')).bytes
  }
}

export const nodeRed: Visit = {
  name: 'node-red',
  runtime: 'Node.js',
  tools: ['npm'],
  async begin(browser) {
    const form = { client_id: 'node-red-admin', grant_type: 'password', scope: '*', username: USER, password: PASSWORD }
    const answer = await browser.send('POST', '/auth/token', 200, { form })
    browser.session.headers.authorization = `Bearer ${answer.find(/"access_token":"([^"]+)"/)}`
  },
  write: (browser, label) => browser.send('POST', '/flow', 200, { json: { label, nodes: [] } }),
  list: async (browser) => (await browser.get('/flows')).text
}

export const express: Visit = {
  name: 'express',
  runtime: 'Node.js',
  tools: ['npm'],
  loggedOutStatus: 401,
  async begin(browser) {
    await browser.send('POST', '/login', 302, { form: { name: USER, password: PASSWORD } })
  },
  write: (browser, text) => browser.send('POST', '/notes', 201, { form: { text } }),
  list: async (browser) => (await browser.get('/notes')).text,
  file: {
    upload: (browser, body) =>
      browser.send('PUT', '/file', 204, { body, headers: { 'content-type': 'application/octet-stream' } }),
    download: async (browser) => (await browser.get('/file')).bytes
  }
}
