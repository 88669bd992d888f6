/**
 * Simulates four clients while coordinators crash and links break. `ann` owns znodes with an ACL, and `bob`
 * tries to use them. `one` and `two` fill the quota of /app, and create znodes with a time to live (TTL) and
 * containers, which are deleted after their last child.
 */
import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import type { ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import { ACL_PERMISSION_BITS } from '../../../protocol/zookeeper/ops.ts'
import type { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { Ensemble, type Session } from './ensemble.ts'

const REQUEST_PAUSE_MS = 20
const FAULT_COUNT = 8
const FAULT_INTERVAL_US = 1_000_000
const QUOTA_ZNODES_MAX = 6
const TTL_MS = 300
/** Grants all permissions to the authenticated user who sets this ACL, and none to others. */
const CREATOR_ONLY_ACL = [{ perms: ACL_PERMISSION_BITS.all, id: { scheme: 'auth', id: '' } }]
const QUOTA_PATH = '/zookeeper/quota/app'

/** Describes each request that was wrongly allowed or wrongly refused. */
type AclViolations = string[]

/** Runs `sendRequest` in a loop, and renews the session whenever it has expired. */
function repeatRequest(
  session: Session,
  sendRequest: (client: CoordinatorClient) => Promise<unknown>,
  onError: (error: unknown) => void = () => {},
): void {
  session.begin(
    () => sendRequest(session.client),
    (end) => {
      if ('error' in end) onError(end.error)
      if (session.client.state === 'expired') session.client.renew()
      session.process.timers.after(REQUEST_PAUSE_MS, () => repeatRequest(session, sendRequest, onError))
    },
  )
}

/** Runs the user ann. No member may deny her access to her own znodes, on any connection. */
function runOwner(session: Session, rng: Rng, violations: AclViolations): void {
  let count = 0
  const sendRequest = (client: CoordinatorClient): Promise<unknown> => {
    const request = rng.pick<() => Promise<unknown>>([
      () => {
        count += 1
        return client.create(`/ann/n${count}`, 'x', { acl: CREATOR_ONLY_ACL })
      },
      () => client.setAcl('/ann', CREATOR_ONLY_ACL),
      () => client.getData('/ann'),
      () => client.setData('/ann', 'y'),
      () => client.getChildren('/ann'),
    ])
    return request()
  }
  repeatRequest(session, sendRequest, (error) => {
    if (isCoordinatorError(error, 'NO_AUTH')) violations.push(`ann: ${error.message}`)
  })
}

/** Runs the user bob, who tries to use ann's znodes. Returns a growing count of his refused requests. */
function runIntruder(session: Session, rng: Rng, violations: AclViolations): { refusedCount: number } {
  const intruder = { refusedCount: 0 }
  const sendRequest = async (client: CoordinatorClient): Promise<void> => {
    const operation = rng.pick(['read', 'write', 'create', 'multi'] as const)
    if (operation === 'read') await client.getData('/ann')
    else if (operation === 'write') await client.setData('/ann', 'bob')
    else if (operation === 'create') await client.create('/ann/bob', null)
    else await client.multi([{ type: 'setData', path: '/ann', data: 'bob' }])
    violations.push(`bob could: ${operation}`)
  }
  repeatRequest(session, sendRequest, (error) => {
    if (isCoordinatorError(error, 'NO_AUTH')) intruder.refusedCount++
  })
  return intruder
}

/** Fills a quota, and creates znodes that are deleted automatically. */
function runQuotaAndExpiryClient(session: Session, rng: Rng): void {
  let count = 0
  repeatRequest(session, (client) => {
    count += 1
    const name = `${session.process.name}-${count}`
    const kind = rng.pick(['ephemeral', 'persistent', 'container', 'in-container', 'ttl', 'delete'] as const)
    if (kind === 'ephemeral' || kind === 'persistent')
      return client.create(`/app/${name}`, 'x', { ephemeral: kind === 'ephemeral' })
    if (kind === 'container') return client.create(`/box-${rng.below(3)}`, null, { container: true })
    if (kind === 'in-container') return client.create(`/box-${rng.below(3)}/${name}`, null, { ttlMs: TTL_MS })
    if (kind === 'ttl') return client.create(`/ttl-${name}`, null, { ttlMs: TTL_MS })
    return client.getChildren('/app').then(([first]) => client.delete(`/app/${first}`))
  })
}

/** Injects a fault. After half an interval, it heals all links and restarts the crashed members. */
function injectRandomFault(ensemble: Ensemble, rng: Rng): void {
  const name = rng.pick(ensemble.members)
  const process = ensemble.processOf(name)
  const clientName = rng.pick(['ann', 'bob', 'one'])
  switch (rng.pick(['crash', 'isolate', 'power-cut', 'break-link'] as const)) {
    case 'crash':
      if (process.alive) process.crash()
      break
    case 'isolate':
      ensemble.isolate(name)
      break
    case 'power-cut':
      for (const each of ensemble.members) ensemble.processOf(each).crash('power cut')
      break
    case 'break-link':
      ensemble.network.break(clientName, name)
  }
  ensemble.scheduler.after(FAULT_INTERVAL_US / 2, () => {
    ensemble.heal()
    for (const each of ensemble.members) if (!ensemble.processOf(each).alive) ensemble.at(each).start()
  })
}

const treeOf = (ensemble: Ensemble, name: string): ZnodeTree => {
  const { member } = ensemble.at(name)
  if (member === null) throw new Error(`${name} is down`)
  return member.tree
}
const pathsWithPrefix = ({ nodes }: ZnodeTree, prefix: string) =>
  [...nodes.keys()].filter((path) => path.startsWith(prefix))

async function createAppWithQuota(session: Session): Promise<void> {
  await session.ask((client) => client.create('/app', null))
  await session.ask((client) => client.create(QUOTA_PATH, null))
  // In ZooKeeper's format, the soft limits come before `=;`. Only the hard limit refuses writes.
  const limits = `count=1,bytes=1=;countHardLimit=${QUOTA_ZNODES_MAX}`
  await session.ask((client) => client.create(`${QUOTA_PATH}/zookeeper_limits`, limits))
  await session.ask((client) => client.create(`${QUOTA_PATH}/zookeeper_stats`, ''))
}

/**
 * Injects one fault after another. Returns the highest use of the quota that any member has had, and whether
 * a member had a TTL znode after one of the faults.
 */
async function runFaults(ensemble: Ensemble, rng: Rng) {
  let hasSeenTtlZnode = false
  let peakZnodeCount = 0
  const recordPeak = () => {
    for (const { member } of ensemble.coordinators.values()) {
      if (member === null) continue
      const childCount = member.tree.nodes.get('/app')?.children.size ?? 0
      peakZnodeCount = Math.max(peakZnodeCount, 1 + childCount) // the quota counts /app itself
    }
  }
  for (let i = 0; i < FAULT_COUNT; i++) {
    injectRandomFault(ensemble, rng)
    await ensemble.scheduler.runUntil(ensemble.scheduler.nowUs + FAULT_INTERVAL_US, () => {
      recordPeak()
      return ensemble.bugs.length > 0
    })
    hasSeenTtlZnode ||= ensemble.trees.some((tree) => pathsWithPrefix(tree, '/ttl-').length > 0)
  }
  return { peakZnodeCount, hasSeenTtlZnode }
}

function expectExpiredZnodesGone(tree: ZnodeTree): void {
  // All TTL znodes and all containers must be gone. The exception is a container that never had a child
  // (its `createCount` is 0), which is kept for another five minutes.
  const usedContainers = pathsWithPrefix(tree, '/box-').filter(
    (path) => tree.nodes.get(path)?.createCount !== 0,
  )
  expect(usedContainers).toEqual([])
  expect(pathsWithPrefix(tree, '/ttl-')).toEqual([])
}

function expectQuotaStatsMatchTree(tree: ZnodeTree): void {
  const childCount = pathsWithPrefix(tree, '/app/').length
  const stats = new TextDecoder().decode(tree.nodes.get(`${QUOTA_PATH}/zookeeper_stats`)?.data ?? undefined)
  // The count includes /app, which has no data. Each child holds one byte.
  expect(stats).toBe(`count=${1 + childCount},bytes=${childCount}`)
}

test.each([1, 2, 3])('ACLs, quotas and TTLs hold under crashes and partitions: seed %i', async (seed) => {
  const ensemble = new Ensemble(seed, { settings: { snapshotEntries: 40, containerCheckMs: 100 } })
  await ensemble.elected()
  const rng = ensemble.rng.fork('access')
  const ann = ensemble.session('ann')
  await ann.ask((client) => client.addAuth('digest', 'ann:1'))
  await ann.ask((client) => client.create('/ann', 'x', { acl: CREATOR_ONLY_ACL }))
  await createAppWithQuota(ann)
  const bob = ensemble.session('bob')
  await bob.ask((client) => client.addAuth('digest', 'bob:1'))
  await bob.ask((client) => client.sync('/')) // so that his coordinator has /ann

  const violations: AclViolations = []
  runOwner(ann, rng, violations)
  const intruder = runIntruder(bob, rng, violations)
  const quotaClients = [ensemble.session('one'), ensemble.session('two')]
  for (const session of quotaClients) runQuotaAndExpiryClient(session, rng)
  const { peakZnodeCount, hasSeenTtlZnode } = await runFaults(ensemble, rng)
  for (const { process } of [ann, bob, ...quotaClients]) process.crash('done')
  await ensemble.runForSeconds(12) // sessions and TTLs expire

  expect(ensemble.bugs).toEqual([])
  expect(violations).toEqual([])
  expect(intruder.refusedCount).toBeGreaterThan(0)
  expect(peakZnodeCount, 'the quota is reached, and never exceeded').toBe(QUOTA_ZNODES_MAX)
  const trees = ensemble.members.map((name) => treeOf(ensemble, name))
  const [tree] = trees
  if (tree === undefined) throw new Error('no members')
  for (const other of trees) expect(encodeTreeSnapshot(other)).toEqual(encodeTreeSnapshot(tree))
  expect(pathsWithPrefix(tree, '/ann/').length, 'znodes that ann has created').toBeGreaterThan(0)
  expect(hasSeenTtlZnode).toBe(true)
  expectExpiredZnodesGone(tree)
  expectQuotaStatsMatchTree(tree)
})
