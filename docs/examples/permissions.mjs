// @ts-check
// A whole web service on one client: a permission, a flag, a rate limit, and a job that runs in one instance.
// It starts before the cluster does, and ends cleanly on SIGTERM. Permissions and flags are checked in its own
// memory, and no check is stale: once a change has been acknowledged, every instance obeys it.
// Its login needs the grants read+cache:role:, read+cache:flags/, write:hits: and write:jobs/.
// With the package catenary-client, import from that instead of catenary.
//
//   npm install @openfeature/server-sdk @openfeature/flagd-core
//   CATENARY_URL=catenarys://checker:PASSWORD@10.0.0.1,10.0.0.2,10.0.0.3 PORT=8080 node permissions.mjs
//   catenary put role:ann '{"may":["read","edit"]}'
//   catenary put flags/new-editor '{"state":"ENABLED","variants":{"on":true,"off":false},"defaultVariant":"on"}'
//   curl 'localhost:8080/check?user=ann&action=edit'
//   curl 'localhost:8080/edit?user=ann'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { OpenFeature } from '@openfeature/server-sdk'
import { connect } from 'catenary'
import { CatenaryProvider } from 'catenary/openfeature'

/** @typedef {{ may: string[] }} Role */
/** @typedef {{ editors: number, token: number }} Report */

const EDITS_PER_MINUTE = 10
const REPORT_INTERVAL_MS = 10_000

const stopping = new AbortController()
process.once('SIGTERM', () => stopping.abort())

// Neither an outage nor a wrong password stops the start. Requests get 503 until the cluster serves them.
const client = await connect({ waitForServers: false })
/** @type {import('catenary').View<Role>} */
const roleView = client.view('role:')
/** @type {import('catenary').View<Report>} */
const reports = client.view('jobs/')
const [roles] = await Promise.all([
  roleView.mirror(),
  // If this fails, the provider keeps trying, and flags have their defaults meanwhile.
  OpenFeature.setProviderAndWait(new CatenaryProvider(client.view('flags/'))).catch(logError),
])
const flags = OpenFeature.getClient()

// The mirror survives outages by itself. It ends only if another cluster has taken the addresses.
roles.on('close', (error) => {
  if (error.code !== 'CLOSED') throw error
})

/**
 * @param {string} url
 * @returns {Promise<[status: number, body: object]>}
 */
async function answer(url) {
  const { pathname, searchParams } = new URL(url, 'http://localhost')
  if (pathname === '/stats') return [200, roles.stats]
  const user = searchParams.get('user')
  const action = pathname === '/edit' ? 'edit' : pathname === '/check' && searchParams.get('action')
  if (!user || !action) return [400, { error: 'use /check?user=NAME&action=NAME, or /edit?user=NAME' }]

  const role = await roles.get(user)
  const isAllowed = role?.may.includes(action) ?? false
  if (pathname === '/check' || !isAllowed) return [isAllowed ? 200 : 403, { isAllowed, role }]

  // All instances share this counter. Its minute begins with the first edit.
  const edits = await client.increment(`hits:${user}`, 1, { expiresInMs: 60_000 })
  if (edits > EDITS_PER_MINUTE) return [429, { error: 'too many edits; try again in a minute' }]

  const isNew = await flags.getBooleanValue('new-editor', false, { targetingKey: user })
  return [200, { editor: isNew ? 'new' : 'old' }]
}

/** Waits for the job's lock, and writes reports until the lock is lost or the service stops. */
async function reportWhileLocked() {
  const lock = await client.lock('jobs/lock', { signal: stopping.signal })
  try {
    const { token } = lock
    const signal = AbortSignal.any([lock.signal, stopping.signal])
    console.log(`running the job with token ${token}`)
    for (;;) {
      const editors = (await roles.entries({ signal })).filter(([, role]) => role.may.includes('edit')).length
      // An instance that was paused may have lost the lock unawares. The token keeps it from writing late.
      await reports.update(
        'report',
        (last) => (last && last.token > token ? undefined : { editors, token }),
        { signal },
      )
      await sleep(REPORT_INTERVAL_MS, null, { signal })
    }
  } finally {
    await lock.release() // `await using lock` would do this too
  }
}

/** @param {Error} error */
function logError(error) {
  if (!stopping.signal.aborted) console.error(error.message)
}

const server = createServer(async (request, response) => {
  const [status, body] = await answer(request.url ?? '/').catch(
    (error) => /** @type {const} */ ([503, { error: error.message }]),
  )
  if (stopping.signal.aborted) response.setHeader('connection', 'close')
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
})
await once(server.listen(Number(process.env.PORT ?? 8080), '127.0.0.1'), 'listening')
console.log(`listening on port ${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`)

while (!stopping.signal.aborted) {
  await reportWhileLocked().catch(logError)
  await sleep(1000, null, { signal: stopping.signal }).catch(() => {})
}

// Answer the running requests first. Writes wait up to a second for an instance that has died, but not for
// one that has closed its client.
await once(server.close(), 'close')
await OpenFeature.close()
await client.close()
