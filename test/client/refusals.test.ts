/**
 * Tests how `connect` handles servers that refuse it. A foreign server belongs to another cluster. Its
 * refusal must not stop the client from trying its other addresses.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { expect, onTestFinished, test, vi } from 'vitest'
import { discoverCluster } from '../../cli/connection/discover-cluster.ts'
import { resolveClusterTarget } from '../../cli/connection/target.ts'
import { connect } from '../../client/index.ts'
import { createLinkAuthentication } from '../../runtime/security/link-authentication.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import { certificatesOfClusterCa } from '../../runtime/security/tls.ts'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import { ScramCredentials } from '../../transport/node-scram.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { useCountedTime } from '../support/counted-time.ts'
import { FakeCluster, fakeChain, fakeMap } from '../support/fake-server.ts'

useCountedTime()

const HOST = '127.0.0.1'
const OUR_SECRET = new ClusterSecret(Buffer.from('the secret of this cluster'))
const FOREIGN_SECRET = new ClusterSecret(Buffer.from('the secret of another cluster'))
/** Logs in over TLS as the user `member`, whose password is derived from our secret. */
const login = { ...createLinkAuthentication(OUR_SECRET, null).credentials, tls: {} }
/** Longer than a test may take, so a test fails if `connect` waits for its timeout. */
const NEVER_MS = 1_800_000

interface ServerOptions {
  readonly secret?: ClusterSecret
  readonly port?: number
  readonly hasTls?: boolean
  readonly hasLogin?: boolean
  readonly version?: number
}

/** Starts a fake server. If `version` is given, it is the only protocol version that it supports. */
async function openServer({
  secret = OUR_SECRET,
  port = 0,
  hasTls = true,
  hasLogin = true,
  version,
}: ServerOptions = {}) {
  const secure = await certificatesOfClusterCa(secret, HOST, pino({ level: 'silent' }))
  const cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
  const server = await cluster.listen('n1', (events) =>
    openTcpServerTransport({
      self: 'n1',
      cluster: 'catenary',
      host: HOST,
      port,
      events,
      ...(hasTls && { secure }),
      ...(hasLogin && {
        authenticator: { ...createLinkAuthentication(secret, null).authenticator, refusalMs: 0 },
      }),
      ...(version !== undefined && { versions: { oldest: version, newest: version } }),
    }),
  )
  cluster.map = {
    ...cluster.map,
    clusterId: secret === OUR_SECRET ? 'ours' : 'foreign',
    addresses: { [server.self]: { host: HOST, port: server.address.port, zone: 'z' } },
  }
  onTestFinished(() => server.close().then(() => secure.close()))
  return {
    address: `${HOST}:${server.address.port}`,
    fingerprint: clusterCaFingerprint(secure.ca ?? '') ?? '',
  }
}

/** Returns a port on which nobody listens yet. */
async function closedPort() {
  const [port = 0] = await findFreePorts(1)
  return { port, address: `${HOST}:${port}` }
}

/** Time for the foreign servers to refuse the client, before our server starts. */
const HEAD_START_MS = 1500

test.for([
  ['another secret', {}],
  ['no TLS', { hasTls: false }],
  ['no logins', { hasLogin: false }],
  ['an unknown protocol version', { version: 200 }],
] as const)('connect waits for our server beside two foreign servers with %s', async ([, kind]) => {
  const foreignServers = await Promise.all([1, 2].map(() => openServer({ secret: FOREIGN_SECRET, ...kind })))
  const ours = await closedPort()
  const servers = [...foreignServers, ours].map(({ address }) => address)
  const connecting = connect({ servers, ...login, connectTimeoutMs: NEVER_MS })
  expect(await Promise.race([connecting, sleep(HEAD_START_MS, 'still trying')])).toBe('still trying')

  await openServer({ port: ours.port })
  await using client = await connecting
  expect(client.clusterId).toBe('ours')
})

test('a wrong password ends connect if all servers refuse it, or one with the pinned CA', async () => {
  const [one, two, closed] = await Promise.all([openServer(), openServer(), closedPort()])
  const wrongLogin = { ...login, password: 'wrong', connectTimeoutMs: NEVER_MS }
  const error = { code: 'UNAUTHENTICATED', message: 'connect: as user "member": wrong user name or password' }
  await expect(connect({ ...wrongLogin, servers: [one.address, two.address] })).rejects.toMatchObject(error)
  // The pinned CA proves that `one` is our server, so the client need not wait for the closed port.
  const pinned = { ...wrongLogin, tls: { fingerprint: one.fingerprint } }
  await expect(connect({ ...pinned, servers: [closed.address, one.address] })).rejects.toMatchObject(error)
})

test('a client that has not waited fails its calls for a wrong password, or for two clusters', async () => {
  const closed = await closedPort()
  const late = { waitForServers: false, timeoutMs: NEVER_MS }
  await using client = await connect({ ...late, ...login, password: 'wrong', servers: [closed.address] })
  const put = client.put('k', 'v').catch((error: unknown) => error)
  await openServer({ port: closed.port })
  const message = expect.stringContaining('wrong user name or password')
  expect(await put).toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'definite', message })

  const open = (secret: ClusterSecret) => openServer({ secret, hasTls: false, hasLogin: false })
  const servers = (await Promise.all([OUR_SECRET, FOREIGN_SECRET].map(open))).map(({ address }) => address)
  await using confused = await connect({ ...late, servers })
  await expect(confused.put('k', 'v')).rejects.toMatchObject({ code: 'OTHER_CLUSTER' })
})

test('connect and the CLI report the refusal of a foreign server only at their timeout', async () => {
  const [foreign, closed] = await Promise.all([openServer({ secret: FOREIGN_SECRET }), closedPort()])
  const servers = [closed.address, foreign.address]
  await expect(connect({ servers, ...login, connectTimeoutMs: 3000 })).rejects.toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining(`${foreign.address}: as user "member": wrong user name or password`),
  })
  const target = resolveClusterTarget({ url: `catenarys://${servers}`, timeout: '2s' })
  const { whyNoServerAnswered } = await discoverCluster({ ...target, user: login })
  expect(whyNoServerAnswered).toContain('wrong user name or password')
})

test('connect derives the key from its password once, although it logs in several times', async () => {
  const servers = [(await openServer()).address, (await openServer()).address]
  const salted = vi.spyOn(ScramCredentials.prototype, 'salted')
  onTestFinished(() => salted.mockRestore())
  await using client = await connect({ servers, ...login, connectTimeoutMs: NEVER_MS })
  await client.get('k', { timeoutMs: NEVER_MS })
  expect(salted.mock.calls.length).toBeGreaterThan(1)
  // All calls return the same object, so only the first has derived a key.
  expect(new Set(salted.mock.results.map(({ value }) => value)).size).toBe(1)
})
