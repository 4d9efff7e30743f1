import { formWith } from '../browser.ts'
import { BASIC, PASSWORD, USER, type Visit } from '../visit.ts'

const RECORDS = '/api/collections/notes/records'

export const pocketbase: Visit = {
  name: 'pocketbase',
  runtime: 'Go, static',
  departure: 'no log of requests',
  tools: ['go'],
  async begin(browser) {
    const json = { identity: `${USER}@example.org`, password: PASSWORD }
    const answer = await browser.send('POST', '/api/collections/_superusers/auth-with-password', 200, { json })
    browser.session.headers.authorization = answer.find(/"token":"([^"]+)"/)
    const fields = [
      { name: 'text', type: 'text' },
      { name: 'file', type: 'file' },
      { name: 'created', type: 'autodate', onCreate: true }
    ]
    await browser.send('POST', '/api/collections', 200, { json: { name: 'notes', fields } })
  },
  write: (browser, text) => browser.send('POST', RECORDS, 200, { json: { text } }),
  list: async (browser) => (await browser.get(`${RECORDS}?perPage=500`)).text,
  forbidden: {
    'sign up': (browser) => {
      const json = { email: 'eve@example.org', password: 'a stranger', passwordConfirm: 'a stranger' }
      return browser.send('POST', '/api/collections/users/records', 200, { json })
    }
  },
  file: {
    async upload(browser, bytes) {
      const answer = await browser.send('POST', RECORDS, 200, { body: formWith('file', 'file.bin', bytes) })
      browser.session.known.set('file', `${answer.find(/"id":"(\w+)"/)}/${answer.find(/"file":"([^"]+)"/)}`)
    },
    download: async (browser) => (await browser.get(`/api/files/notes/${browser.session.known.get('file')}`)).bytes
  }
}

export const rclone: Visit = {
  name: 'rclone',
  runtime: 'Go',
  tools: ['micromamba'],
  async begin(browser) {
    browser.session.headers.authorization = BASIC
    await browser.send('MKCOL', '/plans', 201)
  },
  write: (browser, note) => browser.send('PUT', `/plans/${note}.txt`, 201, { body: note }),
  list: async (browser) => (await browser.send('PROPFIND', '/plans/', 207, { headers: { depth: '1' } })).text,
  file: {
    upload: (browser, body) => browser.send('PUT', '/file.bin', 201, { body }),
    download: async (browser) => (await browser.get('/file.bin')).bytes
  }
}

const ISSUES = `/api/v1/repos/${USER}/plans/issues`

export const gitea: Visit = {
  name: 'gitea',
  runtime: 'Go',
  tools: ['micromamba', 'git'],
  departure: 'no SSH, queues, scheduled jobs or search index',
  async begin(browser) {
    const json = { name: 'visit', scopes: ['all'] }
    const answer = await browser.send('POST', `/api/v1/users/${USER}/tokens`, 201, {
      json,
      headers: { authorization: BASIC }
    })
    browser.session.headers.authorization = `token ${answer.find(/"sha1":"(\w+)"/)}`
    await browser.send('POST', '/api/v1/user/repos', 201, { json: { name: 'plans' } })
  },
  forbidden: { 'sign up': async (browser) => (await browser.get('/user/sign_up')).find(/name="(retype)"/) },
  write: (browser, title) => browser.send('POST', ISSUES, 201, { json: { title } }),
  async list(browser) {
    const pages: string[] = []
    while (pages.at(-1)?.trim() !== '[]')
      pages.push((await browser.get(`${ISSUES}?limit=50&page=${pages.length + 1}`)).text)
    return pages.join()
  },
  file: {
    async upload(browser, bytes) {
      const answer = await browser.send('POST', `${ISSUES}/1/assets`, 201, {
        body: formWith('attachment', 'file.zip', bytes)
      })
      browser.session.known.set('file', answer.find(/"uuid":"([^"]+)"/))
    },
    download: async (browser) => (await browser.get(`/attachments/${browser.session.known.get('file')}`)).bytes
  }
}
