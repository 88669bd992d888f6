/**
 * Tests that clients without the cluster's login cannot lock a data server out of a coordinator. They try to
 * end its session's connection, to use up the connections allowed for its address, and to lock its znodes.
 */
import { connect, type Socket } from 'node:net'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { startManager } from '../../../coordinator/manager-process/start-manager.ts'
import { aclDigestId } from '../../../protocol/zookeeper/digest.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { ACL_PERMISSION_BITS } from '../../../protocol/zookeeper/ops.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { deriveZnodeAuthAndAcl } from '../../../runtime/security/znode-access.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { expectGuarded } from '../../support/quota-guard.ts'
import { Ensemble, eventually } from './ensemble.ts'
import { Disconnected, Expired, RawClient } from './raw-client.ts'

useCountedTime()

/** How many connections one address may have. All clients here have the same address. */
const CONNECTION_SLOTS = 5
/** A long session timeout, because these clients send no pings. */
const LONG_SESSION = { timeoutMs: 40_000 }
const CLUSTER_LOGIN = { scheme: 'digest', auth: 'catenary:secret' }

let ensemble: Ensemble
/** The address of the only coordinator, as `host:port`. */
let servers: string
const clients: CoordinatorClient[] = []

beforeAll(async () => {
  const trusted = [{ scheme: 'digest', id: aclDigestId(CLUSTER_LOGIN.auth) }]
  ensemble = await Ensemble.start(1, { maxClientConnections: CONNECTION_SLOTS, trusted })
  const { host, port } = ensemble.addressOf(1)
  servers = `${host}:${port}`
})
afterAll(async () => {
  for (const client of clients) await client.close()
  await ensemble.stop()
})

function clusterClient(): CoordinatorClient {
  const client = coordinator({
    servers,
    // The cluster's login must count even if it is not the client's first.
    auth: [{ scheme: 'digest', auth: 'a:b' }, CLUSTER_LOGIN],
  })
  clients.push(client)
  return client
}

test('a client with a session’s id but not its password cannot end that session’s connection', async () => {
  const client = await ensemble.connect(1, LONG_SESSION)
  const { id } = client.session
  const allZeros = new Uint8Array(16)
  const empty = new Uint8Array(0)
  const inverted = client.session.password.map((byte) => ~byte)
  for (const password of [allZeros, empty, inverted])
    await expect(ensemble.connect(1, { session: { id, password } })).rejects.toThrow(Expired)
  expect((await client.ping()).err).toBe(ZK_ERRORS.Ok)
  await client.close()
})

test('the cluster’s processes get in even if unauthenticated clients hold all connection slots', async () => {
  const earlyClusterClient = clusterClient()
  await earlyClusterClient.create('/before', null, { ephemeral: true })

  const rawClients: RawClient[] = []
  // An authenticated process of the cluster uses no connection slot, so all slots are still free.
  while (rawClients.length < CONNECTION_SLOTS) rawClients.push(await ensemble.connect(1, LONG_SESSION))
  await expect(RawClient.connect(ensemble.addressOf(1))).rejects.toThrow(Disconnected)

  // Even more connections, which send nothing, keep out neither a new process of the cluster nor an old one.
  const silent: Socket[] = Array.from({ length: 50 }, () => {
    const { host, port } = ensemble.addressOf(1)
    return connect(port, host).on('error', () => {})
  })
  const lateClusterClient = clusterClient()
  await lateClusterClient.create('/after', null, { ephemeral: true })
  expect(await lateClusterClient.whoAmI()).toContainEqual({ scheme: 'digest', user: 'catenary' })
  await earlyClusterClient.setData('/before', 'still there')

  // A wrong password does not get past the limit.
  const guesser = coordinator({ servers, auth: [{ scheme: 'digest', auth: 'catenary:guess' }] })
  await expect(guesser.exists('/')).rejects.toMatchObject({ code: 'CONNECTION_LOSS' })
  await guesser.close()
  await eventually('the silent connections are closed', () => silent.every(({ destroyed }) => destroyed))

  // Once the slots are free, unauthenticated clients are served again.
  for (const rawClient of rawClients) await rawClient.hangUp()
  await (await ensemble.connect(1)).close()
})

test('the manager takes /catenary and its quota away from another user who has locked them', async () => {
  const eve = coordinator({ servers, auth: [{ scheme: 'digest', auth: 'eve:x' }] })
  clients.push(eve)
  // Eve keeps all permissions for herself, and sets a hard quota of one znode on /catenary. The odd `=;`
  // is part of ZooKeeper's quota format.
  const acl = [{ perms: ACL_PERMISSION_BITS.all, id: { scheme: 'auth', id: '' } }]
  const quota = '/zookeeper/quota/catenary'
  await eve.create('/catenary', 'of Eve', { acl })
  await eve.create(quota, null, { acl })
  await eve.create(`${quota}/zookeeper_limits`, 'count=-1,bytes=-1=;countHardLimit=1', { acl })
  await eve.create(`${quota}/zookeeper_stats`, null, { acl })

  // The password is that of `CLUSTER_LOGIN`.
  const access = deriveZnodeAuthAndAcl({ coordinatorPassword: 'secret' })
  const options = { chainCount: 1, replicationFactor: 1, durability: 'memory', replication: 'craq' } as const
  const manager = startManager({
    coordinator: servers,
    name: 'first',
    options: { ...options, sessionTimeoutMs: 2000 },
    access,
    logger: SILENT_LOGGER,
  })
  await eventually('the manager leads', () => manager.status().leads)

  const operator = coordinator({ servers, ...access })
  clients.push(operator)
  await eventually('Eve may no longer read /catenary', () =>
    eve.getData('/catenary').then(
      () => false,
      ({ code }) => code === 'NO_AUTH',
    ),
  )
  // Eve cannot set a quota again, and the operator can create znodes.
  await expectGuarded(eve, operator)
  await manager.stop()
})
