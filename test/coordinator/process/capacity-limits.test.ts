/**
 * Tests the limits on what unauthenticated clients can store. The cluster must still work when these limits
 * are reached.
 */
import { afterEach, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import type { CoordinatorOptions } from '../../../coordinator/process/options.ts'
import { OPEN_ACL } from '../../../coordinator/znodes/acl.ts'
import { aclDigestId } from '../../../protocol/zookeeper/digest.ts'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { ACL_PERMISSION_BITS } from '../../../protocol/zookeeper/ops.ts'
import { Ensemble } from './ensemble.ts'
import { Disconnected, RawClient } from './raw-client.ts'

const CLUSTER_LOGIN = { scheme: 'digest', auth: 'catenary:secret' }
const toClose: { close(): Promise<void> }[] = []
afterEach(async () => {
  for (const each of toClose.splice(0).reverse()) await each.close()
})

/** Starts one coordinator. `clientOf` opens a client of it, with the given logins. */
async function start(options: Partial<CoordinatorOptions>) {
  const ensemble = await Ensemble.start(1, {
    trusted: [{ scheme: 'digest', id: aclDigestId(CLUSTER_LOGIN.auth) }],
    ...options,
  })
  toClose.push({ close: () => ensemble.stop() })
  const { host, port } = ensemble.addressOf(1)
  const clientOf = (...auth: (typeof CLUSTER_LOGIN)[]): CoordinatorClient => {
    const client = coordinator({ servers: `${host}:${port}`, auth })
    toClose.push(client)
    return client
  }
  return { ensemble, clientOf }
}

test('a full tree accepts only the cluster’s own znodes, until something is deleted', async () => {
  const { ensemble, clientOf } = await start({ treeBytesMax: 100_000 })
  const [unauthenticated, clusterClient] = [clientOf(), clientOf(CLUSTER_LOGIN)]
  const refused = { code: 'QUOTA_EXCEEDED' }
  // The limit is checked before a write, so this one succeeds, and fills the tree.
  await unauthenticated.create('/large', 'x'.repeat(100_000))
  await expect(unauthenticated.create('/one-more', null)).rejects.toMatchObject(refused)
  await expect(unauthenticated.setData('/large', 'x'.repeat(200_000))).rejects.toMatchObject(refused)
  // A multi that creates a znode is refused too, even if it deletes more.
  const ops = [
    { type: 'delete', path: '/large' } as const,
    { type: 'create', path: '/b', data: null } as const,
  ]
  await expect(unauthenticated.multi(ops)).rejects.toMatchObject(refused)
  expect(ensemble.log.filter(({ msg }) => /has reached its memory limit/.test(msg))).toHaveLength(1)
  expect((await unauthenticated.getData('/large')).data).toHaveLength(100_000)

  // The cluster's own login may still create znodes anywhere.
  expect(await clusterClient.create('/of-the-cluster', 'x')).toBe('/of-the-cluster')
  // Anybody may create them under /catenary. Without a secret, the coordinator cannot distinguish a data
  // server from any other client.
  await clusterClient.ensurePath('/catenary')
  expect(await unauthenticated.create('/catenary/server', 'x')).toBe('/catenary/server')

  await unauthenticated.delete('/large')
  expect(await unauthenticated.create('/one-more', null)).toBe('/one-more')
})

test('ACLs count towards the memory of the tree, and cannot grow in a full tree', async () => {
  const { clientOf } = await start({ treeBytesMax: 10_000 })
  const [unauthenticated, clusterClient] = [clientOf(), clientOf(CLUSTER_LOGIN)]
  const refused = { code: 'QUOTA_EXCEEDED' }
  const longId = { scheme: 'digest', id: `${'x'.repeat(10_000)}:hash` }
  // One such ACL fills the tree.
  const largeAcl = [...OPEN_ACL, { perms: ACL_PERMISSION_BITS.read, id: longId }]
  for (const path of ['/a', '/b']) await unauthenticated.create(path, null)
  await unauthenticated.setAcl('/a', largeAcl)
  await expect(unauthenticated.setAcl('/b', largeAcl)).rejects.toMatchObject(refused)

  // A shorter ACL frees the memory, and so does a deletion.
  await clusterClient.setAcl('/a', OPEN_ACL)
  await unauthenticated.create('/c', null, { acl: largeAcl })
  await expect(unauthenticated.create('/d', null)).rejects.toMatchObject(refused)
  await unauthenticated.delete('/c')
  expect(await unauthenticated.create('/d', null)).toBe('/d')
})

test('at the limit of sessions, a process of the cluster still gets one', async () => {
  const sessionsMax = 5
  const { ensemble, clientOf } = await start({ sessionsMax })
  // These sessions outlive their connections, and so use up the limit.
  const abandoned: RawClient[] = []
  for (let n = 0; n < sessionsMax; n++) abandoned.push(await ensemble.connect(1, { timeoutMs: 40_000 }))
  for (const client of abandoned) await client.hangUp()
  await expect(RawClient.connect(ensemble.addressOf(1))).rejects.toThrow(Disconnected)
  expect(await clientOf(CLUSTER_LOGIN).exists('/')).not.toBeNull()

  // There is now one session too many. Once two have ended, an unauthenticated client gets one again.
  for (const { session } of abandoned.slice(0, 2)) {
    const resumed = await ensemble.connect(1, { session })
    await resumed.close()
  }
  const lateClient = await ensemble.connect(1)
  expect((await lateClient.ping()).err).toBe(ZK_ERRORS.Ok)
})
