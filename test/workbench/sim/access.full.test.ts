/** Simulates clients that use ACLs, a quota and expiring znodes while coordinators crash and links break. */
import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import type { ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import type { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { Ensemble, type Session } from './ensemble.ts'

const REQUEST_PAUSE_MS = 20
const FAULT_INTERVAL_US = 1_000_000
const QUOTA_ZNODES_MAX = 6
const TTL_MS = 300
/** Grants all five permission bits (31) to the authenticated user who sets this ACL, and none to others. */
const CREATOR_ONLY_ACL = [{ perms: 31, id: { scheme: 'auth', id: '' } }]
const QUOTA_PATH = '/zookeeper/quota/app'

/** Answers that a client must not get. */
type AclViolations = string[]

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

/** Runs the user ann. All her requests for her own znodes must succeed, on every member and connection. */
function runOwner(session: Session, rng: Rng, violations: AclViolations): void {
  let count = 0
  const act = (client: CoordinatorClient): Promise<unknown> => {
    const draw = rng.below(5)
    if (draw === 0) count += 1
    if (draw === 0) return client.create(`/ann/n${count}`, 'x', { acl: CREATOR_ONLY_ACL })
    if (draw === 1) return client.setAcl('/ann', CREATOR_ONLY_ACL)
    if (draw === 2) return client.getData('/ann')
    return draw === 3 ? client.setData('/ann', 'y') : client.getChildren('/ann')
  }
  repeatRequest(session, act, (error) => {
    if (isCoordinatorError(error, 'NO_AUTH')) violations.push(`ann: ${error.message}`)
  })
}

/** Runs the user bob, who tries to use ann's znodes. All these requests must be refused. */
function runIntruder(session: Session, rng: Rng, violations: AclViolations): void {
  const act = async (client: CoordinatorClient): Promise<void> => {
    const draw = rng.below(4)
    if (draw === 0) await client.getData('/ann')
    else if (draw === 1) await client.setData('/ann', 'bob')
    else if (draw === 2) await client.create('/ann/bob', null)
    else await client.multi([{ type: 'setData', path: '/ann', data: 'bob' }])
    violations.push(`bob could: ${draw}`)
  }
  repeatRequest(session, act)
}

/** Fills a quota, and creates znodes that are deleted automatically. */
function runQuotaAndExpiryClient(session: Session, rng: Rng): void {
  let count = 0
  repeatRequest(session, (client) => {
    count += 1
    const name = `${session.process.name}-${count}`
    const draw = rng.below(6)
    if (draw < 2) return client.create(`/app/${name}`, 'x', { ephemeral: draw === 0 })
    if (draw === 2) return client.create(`/box-${rng.below(3)}`, null, { container: true })
    if (draw === 3) return client.create(`/box-${rng.below(3)}/${name}`, null, { ttlMs: TTL_MS })
    if (draw === 4) return client.create(`/ttl-${name}`, null, { ttlMs: TTL_MS })
    return client.getChildren('/app').then(([first]) => client.delete(`/app/${first}`))
  })
}

function injectRandomFault(ensemble: Ensemble, rng: Rng): void {
  const name = rng.pick(ensemble.members)
  const process = ensemble.processOf(name)
  const client = rng.pick(['ann', 'bob', 'one'])
  switch (rng.below(4)) {
    case 0:
      if (process.alive) process.crash()
      break
    case 1:
      ensemble.isolate(name)
      break
    case 2:
      for (const each of ensemble.members) ensemble.processOf(each).crash('power cut')
      break
    default:
      ensemble.network.break(client, name)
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
const pathsWithPrefix = ({ nodes }: ZnodeTree, path: string) =>
  [...nodes.keys()].filter((other) => other.startsWith(path))

test.each([1, 2, 3])('ACLs, quotas and TTLs hold under crashes and partitions: seed %i', async (seed) => {
  const ensemble = new Ensemble(seed, { settings: { snapshotEntries: 40, containerCheckMs: 100 } })
  await ensemble.elected()
  const rng = ensemble.rng.fork('access')
  const ann = ensemble.session('ann')
  await ann.ask((client) => client.addAuth('digest', 'ann:1'))
  await ann.ask((client) => client.create('/ann', 'x', { acl: CREATOR_ONLY_ACL }))
  await ann.ask((client) => client.create('/app', null))
  await ann.ask((client) => client.create(QUOTA_PATH, null))
  // This is ZooKeeper's quota format, in which `=;` ends the soft limits. Only the hard limit refuses writes.
  const limits = `count=1,bytes=1=;countHardLimit=${QUOTA_ZNODES_MAX}`
  await ann.ask((client) => client.create(`${QUOTA_PATH}/zookeeper_limits`, limits))
  await ann.ask((client) => client.create(`${QUOTA_PATH}/zookeeper_stats`, ''))
  const bob = ensemble.session('bob')
  await bob.ask((client) => client.addAuth('digest', 'bob:1'))
  await bob.ask((client) => client.sync('/'))

  const violations: AclViolations = []
  runOwner(ann, rng, violations)
  runIntruder(bob, rng, violations)
  const others = [ensemble.session('one'), ensemble.session('two')]
  for (const other of others) runQuotaAndExpiryClient(other, rng)
  let peakZnodeCount = 0
  for (let faults = 8; faults > 0; faults -= 1) {
    injectRandomFault(ensemble, rng)
    await ensemble.scheduler.runUntil(ensemble.scheduler.nowUs + FAULT_INTERVAL_US, () => {
      // The quota counts /app itself (1) and its children.
      for (const { member } of ensemble.coordinators.values())
        peakZnodeCount = Math.max(
          peakZnodeCount,
          member === null ? 0 : 1 + (member.tree.nodes.get('/app')?.children.size ?? 0),
        )
      return ensemble.bugs.length > 0
    })
  }
  for (const { process } of [ann, bob, ...others]) process.crash('done')
  await ensemble.seconds(12) // sessions and TTLs expire

  expect(ensemble.bugs).toEqual([])
  expect(violations).toEqual([])
  expect(peakZnodeCount).toBe(QUOTA_ZNODES_MAX)
  const trees = ensemble.members.map((name) => treeOf(ensemble, name))
  const [tree] = trees
  if (tree === undefined) throw new Error('no members')
  for (const other of trees) expect(encodeTreeSnapshot(other)).toEqual(encodeTreeSnapshot(tree))
  expect(pathsWithPrefix(tree, '/ann/').length).toBeGreaterThan(0)
  // All TTL znodes and all containers must be gone. The exception is a container that never had a child
  // (its `createCount` is 0), which is kept for another five minutes.
  const remainingPaths = [...pathsWithPrefix(tree, '/box-'), ...pathsWithPrefix(tree, '/ttl-')]
  expect(
    remainingPaths.filter((path) => tree.nodes.get(path)?.createCount !== 0 || path.startsWith('/ttl-')),
  ).toEqual([])
  const stats = new TextDecoder().decode(tree.nodes.get(`${QUOTA_PATH}/zookeeper_stats`)?.data ?? undefined)
  // The count includes /app, which has no data. Each child holds one byte.
  expect(stats).toBe(
    `count=${1 + pathsWithPrefix(tree, '/app/').length},bytes=${pathsWithPrefix(tree, '/app/').length}`,
  )
})
