/** Certificates instead of a secret: they identify processes of the cluster, and users by name. */
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { createServer } from 'node:tls'
import { Redis } from 'ioredis'
import { pino } from 'pino'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { Client } from '../../../client/client.ts'
import { connect } from '../../../client/connect.ts'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { asKey } from '../../../protocol/ids.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../../protocol/scram.ts'
import { createAccessControl } from '../../../runtime/security/access-control.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'
import { ProcessTlsCertificates } from '../../../runtime/security/tls.ts'
import { userToJson } from '../../../runtime/security/user-znode.ts'
import { CERTIFICATE_AUTH_AND_ACL } from '../../../runtime/security/znode-access.ts'
import { type DevStore, startDevStore } from '../../../server/node/local/dev-store.ts'
import { LOOPBACK_ADDRESS } from '../../../server/node/local/forwarder.ts'
import { httpGet } from '../../../transport/http-get.ts'
import type { TlsOptions } from '../../../transport/tls-options.ts'
import { type Certificate, CertificateAuthority, pemOf } from '../../support/certificates.ts'

const authority = new CertificateAuthority()
/** The organizational unit (OU) `member` marks the certificate of a process of the cluster. */
const MEMBER = authority.sign('/O=shop/OU=member/CN=n1')
/** Ann is a user. Her OU only begins like that of a member. */
const ANN = authority.sign('/OU=members of staff/CN=ann')
/** Bob is a user until the test of the Redis listener removes him. */
const BOB = authority.sign('/CN=bob')
/** Eve has a valid certificate, but is not a user. */
const EVE = authority.sign('/CN=eve')
const silent = pino({ level: 'silent' })
const tlsFilesFor = (certificate: Certificate) => ({ ...certificate, ca: authority.cert, mutual: true })
const tlsOptionsFor = (certificate: Certificate) =>
  ({ ca: authority.pem, ...pemOf(certificate) }) satisfies TlsOptions

let cluster: DevStore
let operator: CoordinatorClient
const clients: Client[] = []

beforeAll(async () => {
  cluster = await startDevStore({
    directory: join(authority.directory, 'store'),
    secret: null,
    tls: tlsFilesFor(MEMBER),
    logger: silent,
  })
  operator = openCoordinatorSession(MEMBER)
  await operator.ensurePath('/catenary/users')
  for (const name of ['ann', 'bob']) await addUser(name)
}, 30_000)

afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()))
  await operator?.close()
  await cluster?.stop()
  authority.remove()
})

/** Adds a user who may read and write only the keys under `users/`. */
async function addUser(name: string): Promise<void> {
  const grants = [{ role: 'write', prefix: asKey('users/') } as const]
  const record = await newPasswordRecord('unused', PBKDF2_ITERATIONS_MIN)
  await operator.create(`/catenary/users/${name}`, userToJson({ grants, record }))
}

const openCoordinatorSession = (certificate: Certificate) =>
  coordinator({
    servers: `${LOOPBACK_ADDRESS}:${cluster.ports.coordinator}`,
    tls: tlsOptionsFor(certificate),
    ...CERTIFICATE_AUTH_AND_ACL,
  })

async function connectAs(certificate: Certificate, connectTimeoutMs = 10_000): Promise<Client> {
  const servers = [`${LOOPBACK_ADDRESS}:${cluster.ports.native}`]
  const client = await connect({ servers, tls: tlsOptionsFor(certificate), connectTimeoutMs })
  clients.push(client)
  return client
}

function httpStatus(certificate: Certificate, path: string): Promise<number | undefined> {
  const requestOptions = {
    host: LOOPBACK_ADDRESS,
    port: cluster.ports.http,
    path,
    tls: tlsOptionsFor(certificate),
    authorization: null,
  }
  return new Promise((resolve, reject) => {
    httpGet(requestOptions, (response) => resolve(response.resume().statusCode)).on('error', reject)
  })
}

test('a member’s certificate needs no grant, and a user’s allows only that user’s grants', async () => {
  const [member, ann] = [await connectAs(MEMBER), await connectAs(ANN)]
  await member.put('stock/1', '7')
  await ann.put('users/1', 'ann')
  expect((await member.get('users/1'))?.text()).toBe('ann')
  await expect(ann.get('stock/1')).rejects.toThrow(/user ann may not read/)
})

test('a valid certificate of somebody who is not a user cannot connect', async () => {
  // Eve gets no connection, so `connect` tries until its timeout.
  const connectTimeoutMs = 500
  await expect(connectAs(EVE, connectTimeoutMs)).rejects.toMatchObject({ code: 'TIMEOUT' })
})

test('only members may read the cluster’s znodes', async () => {
  const { acl } = await operator.getAcl('/catenary/users/ann')
  expect(acl).toEqual(CERTIFICATE_AUTH_AND_ACL.acl)
  const ann = openCoordinatorSession(ANN)
  await expect(ann.getChildren('/catenary')).rejects.toMatchObject({ code: 'NO_AUTH' })
  await ann.close()
})

test('the http listeners allow each path according to the client’s certificate', async () => {
  const statusesFor = async (certificate: Certificate) => ({
    health: await httpStatus(certificate, '/healthz'),
    status: await httpStatus(certificate, '/status'),
    backup: await httpStatus(certificate, '/backup?chain=c0&format=3'),
  })
  expect(await statusesFor(MEMBER)).toEqual({ health: 200, status: 200, backup: 200 })
  expect(await statusesFor(ANN)).toEqual({ health: 200, status: 200, backup: 403 })
  expect(await statusesFor(EVE)).toEqual({ health: 200, status: 403, backup: 403 })
})

test('the Redis listener accepts a user’s certificate, and disconnects a user who is removed', async () => {
  const connectRedisAs = async (certificate: Certificate) => {
    const client = new Redis(cluster.ports.redis, LOOPBACK_ADDRESS, {
      tls: tlsOptionsFor(certificate),
      retryStrategy: () => null,
      lazyConnect: true,
      enableReadyCheck: false,
    })
    // Ignore error events, because the commands are rejected with the same error.
    client.on('error', () => {})
    await client.connect()
    return client
  }
  const bob = await connectRedisAs(BOB)
  expect(await bob.call('acl', 'whoami')).toBe('bob')
  await bob.set('users/2', 'x')
  await expect(bob.set('stock/2', 'x')).rejects.toThrow(/NOPERM/)
  // The server answers the client's HELLO with the error NOAUTH, and the client then closes the connection.
  await expect(connectRedisAs(EVE)).rejects.toThrow(/NOAUTH|Connection is closed/)
  expect(bob.status).toBe('ready')
  // The test times out unless the server closes Bob's connection.
  const ended = new Promise((resolve) => bob.once('end', resolve))
  await operator.delete('/catenary/users/bob')
  await ended
})

test('a client refuses a server that shows a user’s certificate instead of a member’s', async () => {
  const server = createServer({ ...pemOf(ANN) }, (socket) => socket.on('error', () => {}))
  await new Promise<void>((resolve) => server.listen(0, LOOPBACK_ADDRESS, resolve))
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  const tls = { ...tlsOptionsFor(MEMBER), unit: 'member' }
  const options = { servers: [`${LOOPBACK_ADDRESS}:${port}`], tls, connectTimeoutMs: 5000 }
  await expect(connect(options)).rejects.toThrow(/not that of a process of the cluster/)
})

test('a process whose certificate is not a member’s does not start', () => {
  const tls = new ProcessTlsCertificates(tlsFilesFor(ANN), silent)
  expect(() => createAccessControl({ secret: null, tls, logger: silent })).toThrow(/must have OU=member/)
  tls.close()
})
