/**
 * A whole cluster with a secret and mutual TLS, in this process: every port uses TLS, and no output contains
 * a secret.
 */

import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Writable } from 'node:stream'
import { inspect, promisify } from 'node:util'
import { Redis } from 'ioredis'
import { pino } from 'pino'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { resolveClusterTarget } from '../../../cli/connection/target.ts'
import { collectClusterState } from '../../../cli/health/collect-state.ts'
import { connect } from '../../../client/connect.ts'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { asKey } from '../../../protocol/ids.ts'
import { packageVersion } from '../../../runtime/package-version.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'
import { type ClusterSecret, readSecretFile } from '../../../runtime/security/secret.ts'
import { userToJson } from '../../../runtime/security/user-znode.ts'
import { deriveZnodeAuthAndAcl } from '../../../runtime/security/znode-access.ts'
import { type DevStore, startDevStore } from '../../../server/node/local/dev-store.ts'
import { LOOPBACK_ADDRESS } from '../../../server/node/local/forwarder.ts'
import { buildClusterMemberAuthHeader } from '../../../transport/basic-authorization.ts'
import { httpGet } from '../../../transport/http-get.ts'
import type { TlsOptions } from '../../../transport/tls-options.ts'
import { CertificateAuthority, pemOf } from '../../support/certificates.ts'

const SECRET = 'a secret that nobody should ever print'
const PASSWORD = 'the-password-of-ann'
const authority = new CertificateAuthority()
/** The files of the one certificate that all processes and clients of this test use. */
const certificate = authority.sign('/OU=member/CN=all')
const tls = { ca: authority.pem, ...pemOf(certificate) } satisfies TlsOptions

/** Everything that the cluster has logged. */
let printed = ''
const logger = pino(
  { level: 'trace', base: null },
  new Writable({
    write(chunk, _, done) {
      printed += chunk
      done()
    },
  }),
)

let secret: ClusterSecret
let cluster: DevStore
let ports: DevStore['ports']
let operator: CoordinatorClient

beforeAll(async () => {
  const { directory } = authority
  writeFileSync(join(directory, 'secret'), `${SECRET}\n`, { mode: 0o600 })
  secret = readSecretFile(join(directory, 'secret'))
  cluster = await startDevStore({
    directory: join(directory, 'store'),
    secret,
    tls: { ...certificate, ca: authority.cert, mutual: true },
    logger,
  })
  ports = cluster.ports
  operator = coordinator({
    servers: `${LOOPBACK_ADDRESS}:${ports.coordinator}`,
    tls,
    ...deriveZnodeAuthAndAcl(secret),
  })
  const json = userToJson({
    grants: [{ role: 'admin', prefix: asKey('') }],
    record: await newPasswordRecord(PASSWORD),
  })
  await operator.ensurePath('/catenary/users')
  await operator.create('/catenary/users/ann', json)
}, 30_000)

afterAll(async () => {
  await operator?.close()
  await cluster?.stop()
  authority.remove()
})

/** Fetches a page over TLS, with the login of the cluster's processes, unless `overrides` says otherwise. */
function getText(port: number, path: string, overrides: object = {}): Promise<string> {
  const requestOptions = {
    host: LOOPBACK_ADDRESS,
    port,
    path,
    tls,
    authorization: buildClusterMemberAuthHeader(secret),
    ...overrides,
  }
  return new Promise((resolve, reject) => {
    const request = httpGet(requestOptions, (response) => {
      let text = ''
      response.on('data', (chunk) => {
        text += chunk
      })
      response.on('end', () => resolve(text))
    })
    request.on('error', reject)
  })
}

test('the native listener accepts a password over TLS, and refuses a client without a certificate or without TLS', async () => {
  const options = { servers: [`${LOOPBACK_ADDRESS}:${ports.native}`], user: 'ann', password: PASSWORD, tls }
  // Retry, because the server may learn of the new user a moment after it was created.
  const client = await vi.waitFor(() => connect(options), { timeout: 60_000 })
  await client.put('greeting', 'hello')
  expect((await client.get('greeting'))?.text()).toBe('hello')
  await client.close()
  // These options differ from the accepted ones only in the missing client certificate.
  const withoutCertificate = { ...options, tls: { ca: authority.pem } }
  await expect(connect({ ...withoutCertificate, connectTimeoutMs: 1000 })).rejects.toThrow(/^connect: /)
  const { tls: _, ...plain } = options
  await expect(connect({ ...plain, connectTimeoutMs: 1000 })).rejects.toThrow(/speaks TLS: .* give --tls-ca/)
})

test('a client connects by a URL that has a password and names the TLS files', async () => {
  const files = `ca=${authority.cert}&cert=${certificate.cert}&key=${certificate.key}`
  const url = `catenarys://ann:${PASSWORD}@${LOOPBACK_ADDRESS}:${ports.native}?${files}`
  await using client = await vi.waitFor(() => connect(url), { timeout: 60_000 })
  expect(await client.get('absent')).toBeNull()
  expect(inspect(client, { depth: null, showHidden: true })).not.toContain(PASSWORD)
  // The option replaces the user of the URL, and there is no user bob.
  const refusal = await connect(url, { user: 'bob' }).catch((error: unknown) => error)
  expect(refusal).toMatchObject({ code: 'UNAUTHENTICATED' })
  expect(inspect(refusal)).not.toContain(PASSWORD)
})

test('the Redis listener serves ioredis and redis-cli over TLS', async () => {
  const client = new Redis(ports.redis, LOOPBACK_ADDRESS, {
    tls,
    username: 'ann',
    password: PASSWORD,
    retryStrategy: () => null,
    lazyConnect: true,
  })
  await client.connect()
  const valueBytes = 300_000 // many TLS records
  await client.set('greeting', 'x'.repeat(valueBytes))
  expect((await client.get('greeting'))?.length).toBe(valueBytes)
  client.disconnect()
  const files = ['--tls', '--cacert', authority.cert, '--cert', certificate.cert, '--key', certificate.key]
  const { stdout } = await promisify(execFile)(
    'redis-cli',
    ['-h', LOOPBACK_ADDRESS, '-p', String(ports.redis), ...files, '--user', 'ann', 'strlen', 'greeting'],
    { env: { ...process.env, REDISCLI_AUTH: PASSWORD } },
  )
  expect(stdout.trim()).toBe(String(valueBytes))
})

test('the ZooKeeper listener serves an operator over TLS', async () => {
  await operator.create('/greeting', 'hello')
  expect(Buffer.from((await operator.getData('/greeting')).data).toString()).toBe('hello')
})

test('a client without the secret may not change the ensemble, even from the same machine', async () => {
  const unauthenticated = coordinator({ servers: `${LOOPBACK_ADDRESS}:${ports.coordinator}`, tls })
  // This line of a ZooKeeper configuration would add coordinator 2 as an observer.
  const newCoordinator = `server.2=${LOOPBACK_ADDRESS}:1:1:observer;${LOOPBACK_ADDRESS}:1`
  await expect(unauthenticated.reconfig({ joining: newCoordinator })).rejects.toMatchObject({
    code: 'NO_AUTH',
  })
  // The operator may change the ensemble. Coordinator 2 does not exist, so this succeeds at once.
  await expect(operator.reconfig({ leaving: '2' })).resolves.toBeDefined()
  await unauthenticated.close()
})

test('catenary health sees every process, and how long its certificate lasts', async () => {
  const args = {
    servers: `${LOOPBACK_ADDRESS}:${ports.native}`,
    timeout: '20s',
    'secret-file': join(authority.directory, 'secret'),
    'tls-ca': authority.cert,
    'tls-cert': certificate.cert,
    'tls-key': certificate.key,
  }
  const { certificates, coordinators } = await collectClusterState(resolveClusterTarget(args))
  expect(coordinators).toMatchObject([{ serves: true, version: packageVersion() }])
  expect([...certificates.keys()]).toEqual([`coordinator ${LOOPBACK_ADDRESS}:${ports.coordinator}`, 'n1'])
  // The test's CA expires in two days.
  for (const days of certificates.values()) {
    expect(days).toBeGreaterThanOrEqual(0)
    expect(days).toBeLessThanOrEqual(2)
  }
})

test('certificates are loaded again at SIGHUP, once by each process', () => {
  const processCount = 2 // the coordinator and the data server
  expect(printed).not.toContain('certificates reloaded')
  process.emit('SIGHUP')
  expect(printed.match(/certificates reloaded/g)).toHaveLength(processCount)
})

test('the http listeners need TLS except for health checks, and TLS needs a client certificate', async () => {
  expect(cluster.httpPorts.size).toBeGreaterThan(0)
  for (const port of cluster.httpPorts.values()) {
    expect(await getText(port, '/healthz', { authorization: null })).toBe('ok\n')
    expect(await getText(port, '/healthz', { tls: null, authorization: null })).toBe('ok\n')
    expect(await getText(port, '/status', { tls: null })).toContain('this port speaks TLS')
    // The client sees either the TLS alert or only the closed socket, whichever comes first.
    await expect(getText(port, '/healthz', { tls: { ca: authority.pem } })).rejects.toThrow(
      /certificate required|socket hang up|ECONNRESET/,
    )
  }
})

// This test comes last, so that it also checks what the other tests have caused to be logged.
test('no log line, status or metric contains a secret', async () => {
  for (const port of cluster.httpPorts.values()) {
    printed += await getText(port, '/status')
    printed += await getText(port, '/metrics')
  }
  expect(printed).toContain('catenary_') // the prefix of the metrics, so they were really served
  const lineOfPrivateKey =
    readFileSync(certificate.key, 'utf8').split('\n')[1] ?? expect.fail('the key is empty')
  const { coordinatorPassword, httpPassword, linkKey } = secret
  const derived = [coordinatorPassword, httpPassword, Buffer.from(linkKey).toString('base64')]
  for (const text of [SECRET, PASSWORD, lineOfPrivateKey, ...derived])
    expect(printed.includes(text), text).toBe(false)
})
