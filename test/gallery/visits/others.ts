import { type Answer, formWith } from '../browser.js'
import { PASSWORD, USER, type Visit } from '../visit.js'

const fieldOf = (page: Answer, name: string): string => page.find(new RegExp(`name="${name}" value="([^"]*)"`))

export const dokuwiki: Visit = {
  name: 'dokuwiki',
  runtime: 'PHP',
  tools: ['php', 'apt-get'],
  async begin(browser) {
    await browser.get('/doku.php?id=start&do=login')
    await browser.send('POST', '/doku.php', 302, { form: { id: 'start', do: 'login', u: USER, p: PASSWORD } })
  },
  async write(browser, id) {
    const page = await browser.get(`/doku.php?id=${id}&do=edit`)
    const hidden = { sectok: fieldOf(page, 'sectok'), changecheck: fieldOf(page, 'changecheck') }
    await browser.send('POST', '/doku.php', 302, { form: { ...hidden, id, wikitext: id, 'do[save]': '1' } })
  },
  // The rest of the page names the pages that the visitor has seen.
  list: async (browser) =>
    (await browser.get('/doku.php?id=start&do=index')).find(/id="index__tree"(.*?)<!-- wikipage stop/s),
  file: {
    async upload(browser, bytes) {
      const sectok = fieldOf(await browser.get('/lib/exe/mediamanager.php'), 'sectok')
      const body = formWith('upload', 'file.zip', bytes, { sectok, ns: '' })
      const page = await browser.send('POST', '/lib/exe/mediamanager.php', 200, { body })
      page.find(/(Upload successful)/)
    },
    download: async (browser) => (await browser.get('/lib/exe/fetch.php?media=file.zip')).bytes
  }
}

export const fossil: Visit = {
  name: 'fossil',
  runtime: 'C',
  tools: ['apt-get'],
  async begin(browser) {
    await browser.send('POST', '/login', 302, { form: { u: USER, p: PASSWORD, in: 'Login' } })
  },
  async write(browser, page) {
    const form = { page, content: page, mimetype: 'text/plain', isnew: '1' }
    await browser.send('POST', '/wikiajax/save', 200, { form })
  },
  list: async (browser) => (await browser.get('/wikiajax/list')).text,
  file: {
    async upload(browser, bytes) {
      await browser.send('POST', '/attachadd', 302, {
        body: formWith('f', 'file.bin', bytes, { page: 'note-01', ok: 'Add' })
      })
    },
    download: async (browser) => (await browser.get('/attachdownload?page=note-01&file=file.bin')).bytes
  }
}

export const wiremock: Visit = {
  name: 'wiremock',
  runtime: 'Java',
  tools: ['java', 'mvn'],
  write: (browser, note) =>
    browser.send('POST', '/__admin/mappings', 201, {
      json: { persistent: true, request: { url: `/${note}` }, response: { body: note } }
    }),
  list: async (browser) => (await browser.get('/__admin/mappings')).text,
  file: {
    upload: (browser, body) => browser.send('PUT', '/__admin/files/file.bin', 200, { body }),
    download: async (browser) => (await browser.get('/file.bin')).bytes
  }
}
