// A web service that checks permissions in its own memory. No check is stale: once a change has been
// acknowledged, every instance obeys it. Its login needs only the grant read+cache:role:.
//
//   CATENARY_URL=catenarys://checker:PASSWORD@10.0.0.1,10.0.0.2,10.0.0.3 PORT=8080 node permissions.mjs
//   catenary put role:ann '{"may":["read","edit"]}'
//   curl 'localhost:8080/check?user=ann&action=edit'
import { createServer } from 'node:http'
import { connect } from 'catenary'

const client = await connect()
const roles = await client.view('role:').mirror()

async function answer(url) {
  const { pathname, searchParams } = new URL(url, 'http://localhost')
  if (pathname === '/stats') return [200, roles.stats]
  const [user, action] = [searchParams.get('user'), searchParams.get('action')]
  if (pathname !== '/check' || !user || !action) return [400, { error: 'use /check?user=NAME&action=NAME' }]
  const role = await roles.get(user)
  const isAllowed = role?.may.includes(action) ?? false
  return [isAllowed ? 200 : 403, { isAllowed, role }]
}

const server = createServer(async (request, response) => {
  const [status, body] = await answer(request.url).catch((error) => [503, { error: error.message }])
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
})
server.listen(Number(process.env.PORT ?? 8080), '127.0.0.1', () => {
  console.log(`listening on port ${server.address().port}`)
})

// The mirror survives outages by itself. It ends only if another cluster has taken the addresses.
roles.on('close', (error) => {
  if (error.code !== 'CLOSED') throw error
})

// Writes wait up to a second for an instance that has died, but not for one that has closed its client.
process.once('SIGTERM', () => server.close(() => client.close()))
