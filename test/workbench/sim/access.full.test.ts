import { expect, test } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { encodeTreeSnapshot } from '../../../coordinator/znodes/snapshot.ts'
import type { ZnodeTree } from '../../../coordinator/znodes/tree.ts'
import type { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { Ensemble, type Session } from './ensemble.ts'

const PACE_MS = 20
const FAULT_US = 1_000_000
const COUNT_MAX = 6
const TTL_MS = 300
const HERS = [{ perms: 31, id: { scheme: 'auth', id: '' } }]
const QUOTA = '/zookeeper/quota/app'

/** Answers that a client must not get. */
type Wrongs = string[]

function keepDoing(
  session: Session,
  thing: (client: CoordinatorClient) => Promise<unknown>,
  onError: (error: unknown) => void = () => {},
): void {
  session.begin(
    () => thing(session.client),
    (end) => {
      if ('error' in end) onError(end.error)
      if (session.client.state === 'expired') session.client.renew()
      session.process.timers.after(PACE_MS, () => keepDoing(session, thing, onError))
    },
  )
}

/** Runs the user ann. All her requests for her own znodes must succeed, on every member and connection. */
function beAnn(session: Session, rng: Rng, wrongs: Wrongs): void {
  let count = 0
  const act = (client: CoordinatorClient): Promise<unknown> => {
    const draw = rng.below(5)
    if (draw === 0) count += 1
    if (draw === 0) return client.create(`/ann/n${count}`, 'x', { acl: HERS })
    if (draw === 1) return client.setAcl('/ann', HERS)
    if (draw === 2) return client.getData('/ann')
    return draw === 3 ? client.setData('/ann', 'y') : client.getChildren('/ann')
  }
  keepDoing(session, act, (error) => {
    if (isCoordinatorError(error, 'NO_AUTH')) wrongs.push(`ann: ${error.message}`)
  })
}

/** Runs the user bob, who tries to use ann's znodes. All these requests must be refused. */
function beBob(session: Session, rng: Rng, wrongs: Wrongs): void {
  const act = async (client: CoordinatorClient): Promise<void> => {
    const draw = rng.below(4)
    if (draw === 0) await client.getData('/ann')
    else if (draw === 1) await client.setData('/ann', 'bob')
    else if (draw === 2) await client.create('/ann/bob', null)
    else await client.multi([{ type: 'setData', path: '/ann', data: 'bob' }])
    wrongs.push(`bob could: ${draw}`)
  }
  keepDoing(session, act)
}

/** Fills a quota, and creates znodes that are deleted automatically. */
function beAnybody(session: Session, rng: Rng): void {
  let count = 0
  keepDoing(session, (client) => {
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

function disturb(ensemble: Ensemble, rng: Rng): void {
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
  ensemble.scheduler.after(FAULT_US / 2, () => {
    ensemble.heal()
    for (const each of ensemble.members) if (!ensemble.processOf(each).alive) ensemble.at(each).start()
  })
}

const treeOf = (ensemble: Ensemble, name: string): ZnodeTree => {
  const { member } = ensemble.at(name)
  if (member === null) throw new Error(`${name} is down`)
  return member.tree
}
const below = ({ nodes }: ZnodeTree, path: string) =>
  [...nodes.keys()].filter((other) => other.startsWith(path))

test.each([1, 2, 3])('ACLs, quotas and lifetimes hold whatever happens: seed %i', async (seed) => {
  const ensemble = new Ensemble(seed, { settings: { snapshotEntries: 40, containerCheckMs: 100 } })
  await ensemble.elected()
  const rng = ensemble.rng.fork('access')
  const ann = ensemble.session('ann')
  await ann.ask((client) => client.addAuth('digest', 'ann:1'))
  await ann.ask((client) => client.create('/ann', 'x', { acl: HERS }))
  await ann.ask((client) => client.create('/app', null))
  await ann.ask((client) => client.create(QUOTA, null))
  const limits = `count=1,bytes=1=;countHardLimit=${COUNT_MAX}`
  await ann.ask((client) => client.create(`${QUOTA}/zookeeper_limits`, limits))
  await ann.ask((client) => client.create(`${QUOTA}/zookeeper_stats`, ''))
  const bob = ensemble.session('bob')
  await bob.ask((client) => client.addAuth('digest', 'bob:1'))
  await bob.ask((client) => client.sync('/'))

  const wrongs: Wrongs = []
  beAnn(ann, rng, wrongs)
  beBob(bob, rng, wrongs)
  const others = [ensemble.session('one'), ensemble.session('two')]
  for (const other of others) beAnybody(other, rng)
  let fullest = 0
  for (let faults = 8; faults > 0; faults -= 1) {
    disturb(ensemble, rng)
    await ensemble.scheduler.runUntil(ensemble.scheduler.nowUs + FAULT_US, () => {
      for (const { member } of ensemble.coordinators.values())
        fullest = Math.max(
          fullest,
          member === null ? 0 : 1 + (member.tree.nodes.get('/app')?.children.size ?? 0),
        )
      return ensemble.bugs.length > 0
    })
  }
  for (const { process } of [ann, bob, ...others]) process.crash('done')
  await ensemble.seconds(12) // sessions and TTLs expire

  expect(ensemble.bugs).toEqual([])
  expect(wrongs).toEqual([])
  expect(fullest).toBe(COUNT_MAX)
  const trees = ensemble.members.map((name) => treeOf(ensemble, name))
  const [tree] = trees
  if (tree === undefined) throw new Error('no members')
  for (const other of trees) expect(encodeTreeSnapshot(other)).toEqual(encodeTreeSnapshot(tree))
  expect(below(tree, '/ann/').length).toBeGreaterThan(0)
  // A container that never had a child is kept for another five minutes.
  const left = [...below(tree, '/box-'), ...below(tree, '/ttl-')]
  expect(left.filter((path) => tree.nodes.get(path)?.createCount !== 0 || path.startsWith('/ttl-'))).toEqual(
    [],
  )
  const stats = new TextDecoder().decode(tree.nodes.get(`${QUOTA}/zookeeper_stats`)?.data ?? undefined)
  expect(stats).toBe(`count=${1 + below(tree, '/app/').length},bytes=${below(tree, '/app/').length}`)
})
