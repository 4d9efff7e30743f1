/** Ordinary HTTP clients upload with their defaults, at an observer that prunes, directly and through the manual's nginx. */
import { execFile, spawn } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { createReadStream, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it } from 'vitest'
import { PACKAGE_DIR } from '../../../src/base/util/package.ts'
import { hasTool } from '../../../src/cli/project/tools.ts'
import { adminRequest } from '../../../src/operator/admin-api/index.ts'
import { cached } from '../../helpers/cached-folder.ts'
import { callCli, callJson } from '../../helpers/call-cli.ts'
import { onCleanup } from '../../helpers/cleanup.ts'
import { Cluster, makeTempDir } from '../../helpers/cluster.ts'
import { needs } from '../../helpers/needs.ts'
import { findFreePort } from '../../helpers/ports.ts'

const tools = await Promise.all(['nginx', 'java', 'go', 'python3'].map(hasTool))
const OPTIONS = { timeout: 1_200_000, ...needs('nginx, a JDK, Go and Python', !tools.includes(false)) }
const [NAME, MESSAGE, SIZE] = ['Müller 請求書 №1 🧾.pdf', 'فاتورة + 100% & 四月', 7_000_000]
const PACKAGES = 'requests python-dateutil openapi-generator-cli==7.14.0 openapi-python-client==0.29.1'
const FILED = { name: NAME, text: MESSAGE, size: SIZE }

const CONTRACT = `import { serve } from './hp-contract.mjs'
serve(({ text, file }) => ({ text, name: file?.name, size: file?.size }), { mayUpload: ({ text }) => text !== 'no' })`

/** Each program prints one answer for each of the URLs in its arguments. */
const IN_PYTHON = `import json, os, sys
name, message, token = "${NAME}", "${MESSAGE}", os.environ["TOKEN"]
for url in sys.argv[1:]:`
const PROGRAMS = {
  'plain.py': `import requests, urllib.parse
${IN_PYTHON}
    target, auth = f"{url}/v1/upload/{urllib.parse.quote(name)}", {"Authorization": f"Bearer {token}"}
    assert requests.put(target, data=b"a", headers={**auth, "HP-Message": "März"}).json()["text"] == "März"
    assert requests.put(target, params={"message": "no"}, data=open("file", "rb"), headers=auth).status_code == 422
    print(requests.put(target, params={"message": message}, data=open("file", "rb"), headers=auth).text.strip())`,
  'generated.py': `from openapi_client import ApiClient, Configuration, DefaultApi
${IN_PYTHON}
    api = DefaultApi(ApiClient(Configuration(host=url, access_token=token)))
    print(api.upload_with_http_info(name, body=open("file", "rb").read(), message=message).raw_data.decode().strip())`,
  'typed.py': `from typed_client import AuthenticatedClient, types
from typed_client.api.default import upload
${IN_PYTHON}
    client, body = AuthenticatedClient(url, token), types.File(open("file", "rb"))
    print(upload.sync_detailed(name, client=client, body=body, message=message).content.decode().strip())`,
  'generated.ts': `import { readFileSync } from 'node:fs'
import { Configuration, DefaultApi } from './fetch-client'
for (const basePath of process.argv.slice(2))
  new DefaultApi(new Configuration({ basePath, accessToken: process.env.TOKEN }))
    .upload({ name: '${NAME}', message: '${MESSAGE}', body: new Blob([readFileSync('file')]) })
    .then((answer) => console.log(JSON.stringify(answer)))`,
  'main.go': `package main
import ("fmt"; "io"; "net/http"; "net/url"; "os")
func main() { for _, base := range os.Args[1:] {
  file, _ := os.Open("file")
  request, _ := http.NewRequest("PUT", base+"/v1/upload/"+url.PathEscape("${NAME}")+"?message="+url.QueryEscape("${MESSAGE}"), file)
  request.Header.Set("Authorization", "Bearer "+os.Getenv("TOKEN"))
  response, err := http.DefaultClient.Do(request)
  if err != nil { panic(err) }
  io.Copy(os.Stdout, response.Body); fmt.Println()
} }`,
  'Main.java': `import java.net.*; import java.net.http.*; import java.nio.file.*;
class Main { public static void main(String[] urls) throws Exception { for (var url : urls) {
  var path = new URI(null, null, "/v1/upload/${NAME}", null).toASCIIString();
  var request = HttpRequest.newBuilder(URI.create(url + path + "?message=" + URLEncoder.encode("${MESSAGE}", "UTF-8")))
    .header("Authorization", "Bearer " + System.getenv("TOKEN"));
  var client = HttpClient.newHttpClient();
  var stream = HttpRequest.BodyPublishers.ofInputStream(() -> new java.io.ByteArrayInputStream(new byte[99999]));
  var streamed = client.send(request.PUT(stream).build(), HttpResponse.BodyHandlers.ofString()).body();
  if (!streamed.contains("99999")) throw new Error(streamed);
  request.PUT(HttpRequest.BodyPublishers.ofFile(Path.of("file")));
  System.out.println(client.send(request.build(), HttpResponse.BodyHandlers.ofString()).body());
} } }`
}

describe('an upload', OPTIONS, () => {
  let [cwd, token, urls] = ['', '', ['']]
  const run = async (command: string): Promise<string> => {
    const PATH = `${cwd}/venv/bin:${PACKAGE_DIR}/node_modules/.bin:${process.env.PATH}`
    // These runs of Java are too short to gain from its optimizing compiler.
    const JDK_JAVA_OPTIONS = '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC'
    const env = { ...process.env, PATH, JDK_JAVA_OPTIONS, TOKEN: token, LC_ALL: 'C.UTF-8' }
    return (await promisify(execFile)('bash', ['-ec', command], { cwd, env })).stdout
  }

  beforeAll(async () => {
    cwd = await makeTempDir()
    for (const [name, text] of Object.entries({ ...PROGRAMS, file: randomBytes(SIZE) }))
      writeFileSync(join(cwd, name), text)
    const install = `python3 -m venv venv; venv/bin/pip install --quiet ${PACKAGES}`
    symlinkSync(
      join(await cached('upload-clients', install, await run('python3 --version')), 'venv'),
      join(cwd, 'venv')
    )
    const contract = join(cwd, 'project')
    await callCli(['init', contract, '--template', 'node'])
    writeFileSync(join(contract, 'bin/contract.mjs'), CONTRACT)
    const cluster = await Cluster.create({ nodes: 1, observers: 1, contract, config: { history: 200 } })
    const { dir, userUrl } = cluster.node(1)
    token = (await callJson<{ token: string }>(['integration', 'add', dir, 'erp'])).token
    await cluster.startAll()

    const [direct, port] = [userUrl.replace('ws', 'http'), await findFreePort()]
    urls = [direct, `http://127.0.0.1:${port}`]
    const [block = ''] =
      /large_client_header_buffers.*?\}/s.exec(readFileSync(join(PACKAGE_DIR, 'docs/operation.md'), 'utf8')) ?? []
    const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((each) => `${each}_temp_path tmp;`)
    const server = `server { listen 127.0.0.1:${port}; ${block.replace('http://127.0.0.1:8080', direct)} }`
    writeFileSync(
      join(cwd, 'nginx.conf'),
      `daemon off; master_process off; pid pid; events {} http { access_log off; ${folders.join(' ')} ${server} }`
    )
    const nginx = spawn('nginx', ['-p', cwd, '-c', 'nginx.conf', '-e', 'nginx.log'], { stdio: 'ignore' })
    onCleanup(async () => void nginx.kill('SIGKILL'))

    const isPruned = () =>
      adminRequest(dir, '/v1/ledgers/20').then(
        () => false,
        () => true
      )
    for (let count = 0; count < 100 || !(await isPruned()); count++)
      await (await fetch(`${direct}/v1/request`, { method: 'POST', body: 'ping' })).text()
    writeFileSync(join(cwd, 'api.json'), await (await fetch(`${direct}/v1/openapi.json`)).text())
  }, OPTIONS.timeout)

  it.each([
    ['requests', 'venv/bin/python plain.py'],
    ['Go', 'go run main.go'],
    ['Java', 'java Main.java'],
    [
      'openapi-generator for Python',
      'openapi-generator-cli generate -i api.json -g python -o . >&2; venv/bin/python generated.py'
    ],
    [
      'openapi-generator for TypeScript',
      'openapi-generator-cli generate -i api.json -g typescript-fetch -o fetch-client >&2; esbuild --bundle --platform=node --outfile=generated.cjs generated.ts; node generated.cjs'
    ],
    [
      'openapi-python-client',
      'openapi-python-client generate --path api.json --meta none --output-path typed_client >&2; venv/bin/python typed.py'
    ]
  ])('works from %s', async (_, command) => {
    const lines = (await run(`${command} ${urls.join(' ')}`)).trim().split(/\n+/)
    expect(lines.map((line) => JSON.parse(line))).toEqual([FILED, FILED])
  })

  it('works from fetch, with a stream and a UUID, and too many at once get 429', async () => {
    for (const url of urls) {
      const put = async (body: Buffer | AsyncIterable<Buffer>) => {
        const target = `${url}/v1/upload/${encodeURIComponent(NAME)}?${new URLSearchParams({ message: MESSAGE })}`
        const headers = { Authorization: `Bearer ${token}`, 'Idempotency-Key': randomUUID() }
        const response = await fetch(target, { method: 'PUT', headers, body, duplex: 'half' } as unknown as RequestInit)
        return { status: response.status, answer: await response.json() }
      }
      expect((await put(createReadStream(join(cwd, 'file')))).answer).toEqual(FILED)
      const many = await Promise.all(Array.from({ length: 20 }, () => put(Buffer.alloc(2_200_000))))
      expect(new Set(many.map(({ status }) => status))).toEqual(new Set([200, 429]))
    }
  })
})
