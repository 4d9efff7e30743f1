// Stands in for the four firms' rate services. /1 takes the API key `key-of-firm-1`, and so on. The fourth is far off.
import { createServer } from 'node:http'

const RATES = { 1: 1.08, 2: 1.09, 3: 1.1, 4: 99 }
const port = Number(process.argv[2] ?? 9000)

createServer((request, response) => {
  const firm = request.url.slice(1)
  const isAllowed = Object.hasOwn(RATES, firm) && request.headers['x-api-key'] === `key-of-firm-${firm}`
  console.log(`${request.url}: ${isAllowed ? RATES[firm] : 'wrong API key'}`)
  response.writeHead(isAllowed ? 200 : 401, { 'content-type': 'application/json' })
  response.end(JSON.stringify(isAllowed ? { base: 'EUR', rates: { USD: RATES[firm] } } : { error: 'wrong API key' }))
}).listen(port, '127.0.0.1', () => console.log(`listening on port ${port}`))
