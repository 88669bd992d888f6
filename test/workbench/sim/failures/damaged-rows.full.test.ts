/**
 * Tests how simulated servers repair damaged rows and logs (docs/internals/damage.md), and how a scrub finds
 * damage. A server *marks* a chain whose store is damaged, and *sets* the old files *aside* during a rebuild.
 */

import { describe, expect, test } from 'vitest'
import { DamagedRowError } from '../../../../chain/store/clean-store.ts'
import { changeClusterOptions } from '../../../../coordinator/manager-process/cluster-znode.ts'
import { asChainId, asKey, asMillis, asSeq } from '../../../../protocol/ids.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { openSimCoordinatorSession } from '../../../../workbench/sim/control/sim-session.ts'
import { stopClientsAndRunFinalChecks } from '../../../../workbench/sim/finish.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import type { SimDataServer } from '../../../../workbench/sim/server/sim-data-server.ts'
import { Bench, POSITIONS, type Position } from './bench.ts'
import { OUTVOTED_STORIES } from './outvoted-stories.ts'
import { begin as beginRestoreStory } from './restore-stories.ts'
import { SCRUB_STORIES } from './scrub-stories.ts'

const C0 = asChainId('c0')
/** A member that is down for this long is replaced by the spare. */
const DOWN_UNTIL_REPLACED_MS = 8_000

/** Waits until `holds`. It checks more often than `cluster.until`, because a rebuild is very short. */
async function waitUntilByMillisecond(bench: Bench, holds: () => boolean): Promise<void> {
  for (let ms = 0; ms < 10_000 && !holds(); ms++) await bench.runForSeconds(0.001)
  expect(holds()).toBe(true)
}

/** Makes all rows of a member unreadable, and waits until it has noticed that. */
async function damageMember(bench: Bench, position: Position): Promise<SimDataServer> {
  const { name } = bench.at(position)
  const victim = bench.cluster.servers.find((server) => server.name === name) ?? expect.fail(name)
  // Without a fault, this only starts the clock for the bench's measurements.
  bench.inject()
  victim.stores.get(C0)?.damageRow('file')
  await waitUntilByMillisecond(bench, () => victim.damage.marks().has(C0))
  return victim
}

function crash(bench: Bench, { name }: SimDataServer, { downMs }: { downMs: number }): void {
  bench.inject({ type: 'crash', targets: [{ role: 'process', name }], downMs: [downMs] })
}

/** Waits until the chain is whole again, and checks that no trace of the damage is left. */
async function expectRepaired({ cluster }: Bench, victim: SimDataServer): Promise<void> {
  expect(await cluster.until(() => victim.damage.marks().size === 0 && cluster.isWhole, 20)).toBe(true)
  expect(victim.damage.listAside()).toEqual([])
  expect(victim.stores.get(C0)?.damage ?? null).toBeNull()
}

describe.each([
  ...POSITIONS.map((position) => ['craq', position] as const),
  ['primary-backup', 'head'] as const,
])('%s: a damaged %s', (replication, position) => {
  test('sets its store aside until it is rebuilt, and clients wait less than a second', async () => {
    const bench = await Bench.begin({ shape: { servers: 3, replication } })
    const victim = await damageMember(bench, position)
    await waitUntilByMillisecond(bench, () =>
      victim.damage.listAside().some(({ cause }) => cause === 'damaged'),
    )
    await expectRepaired(bench, victim)
    await bench.runForSeconds(1)
    expect(bench.dropped).toEqual([victim.name])
    expect(victim.server?.damage.status.repairs).toBe(1)
    const slowestReadMs = bench.latenciesMs('read', /* fromMs */ 0).at(-1)
    expect(slowestReadMs).toBeLessThan(1_000)
    expect(bench.longestStallMs).toBeLessThan(1_000)
    await bench.check()
  })
})

test('a member that dies during its rebuild still knows of its damage, and begins again', async () => {
  const bench = await Bench.begin({ shape: { servers: 3 } })
  const victim = await damageMember(bench, 'tail')
  await waitUntilByMillisecond(bench, () => victim.damage.listAside().length > 0)
  crash(bench, victim, { downMs: 500 })
  expect(victim.damage.marks().has(C0)).toBe(true)
  await expectRepaired(bench, victim)
  expect(victim.server?.damage.status.repairs).toBe(1)
  await bench.check()
})

test('a rebuild begins again if the new store is damaged, too', async () => {
  const bench = await Bench.begin({ shape: { servers: 3 } })
  const victim = await damageMember(bench, 'tail')
  await waitUntilByMillisecond(bench, () => victim.damage.listAside().length > 0)
  const store = victim.stores.get(C0) ?? expect.fail('no store')
  store.damageRow('file')
  // The server notices the damage only when it reads a row.
  victim.process.run(() => expect(() => store.get(asKey('any'))).toThrow(DamagedRowError))
  await expectRepaired(bench, victim)
  expect(victim.server?.damage.status).toMatchObject({ found: 2, repairs: 1 })
  await bench.check()
})

test('a damaged server deletes its data if a spare has replaced it', async () => {
  const bench = await Bench.begin()
  const victim = await damageMember(bench, 'tail')
  crash(bench, victim, { downMs: DOWN_UNTIL_REPLACED_MS })
  await expectRepaired(bench, victim)
  expect(bench.cluster.members()).not.toContain(victim)
  expect(victim.stores.get(C0)?.keyCount ?? 0).toBe(0)
  await bench.check()
})

test('a replaced server deletes its data if its chain wants fewer members than the default', async () => {
  const bench = await Bench.begin()
  const { cluster } = bench
  const process = cluster.addProcess('admin')
  process.start(() => {
    const session = openSimCoordinatorSession(
      { process, network: cluster.network },
      { servers: cluster.coordinatorNames, sessionTimeoutMs: 4000 },
    )
    // The chain keeps its three members, but the default for other chains becomes four.
    void changeClusterOptions(session, () => ({ replicationFactor: 4, chainReplicas: { [C0]: 3 } }))
  })
  const knowsNewDefault = ({ savedState }: SimDataServer) => savedState.options?.replicationFactor === 4
  expect(await cluster.until(() => cluster.servers.every(knowsNewDefault), 10)).toBe(true)

  const victim = await damageMember(bench, 'tail')
  crash(bench, victim, { downMs: DOWN_UNTIL_REPLACED_MS })
  expect(await cluster.until(() => victim.damage.marks().size === 0, 20)).toBe(true)
  expect(cluster.members()).toHaveLength(3)
  expect(cluster.members()).not.toContain(victim)
  expect(victim.stores.get(C0)?.keyCount ?? 0).toBe(0)
})

/** Returns one of the keys that `beginRestoreStory` writes to its chain of three, which has no spare. */
const storyKey = (index: number) => asKey(`key 1 ${index}`)

/** Damages the value of one such key, and lets the server read it. */
function damageValue(server: SimDataServer, index: number): void {
  const [store, key] = [server.stores.get(C0), storyKey(index)]
  store?.damageRow('item', key)
  server.process.run(() => expect(() => store?.get(key)).toThrow(DamagedRowError))
}

test('three members that know of three different damaged values restore their chain, and heal', async () => {
  const { story, cluster, head, middle, tail } = await beginRestoreStory('craq')
  const servers = [head, middle, tail]
  await cluster.runForSeconds(6) // the stores write their rows

  // Cut all links, so that no member can fetch a sound copy of its row before the outage.
  cluster.cut(head.name, middle.name)
  cluster.cut(head.name, tail.name)
  cluster.cut(middle.name, tail.name)
  for (const [index, server] of servers.entries()) damageValue(server, index)
  await cluster.runForSeconds(0.2)
  await story.outage()
  for (const { stores } of servers) expect(stores.get(C0)?.meta.damagedRows).toHaveLength(1)

  cluster.heal()
  for (const server of servers) server.boot()
  await story.waitUntilServing(...servers)
  for (const { stores, damage } of servers) {
    expect(stores.get(C0)?.damage).toBeNull()
    expect(damage.marks().size).toBe(0)
    expect(damage.listAside()).toEqual([])
  }
})

test('a restorer whose damaged value holds up a copy gets that row when a sound member returns', async () => {
  // The restorer is the server from whose data the chain restarts after an outage; here it is the head.
  // It waits this long for the other members.
  const restoreAloneAfterMs = 6_000
  const { story, cluster, head, middle, tail } = await beginRestoreStory('craq', restoreAloneAfterMs)
  await cluster.runForSeconds(6) // the stores write their rows
  await story.outage()
  head.stores.get(C0)?.damageRow('item', storyKey(3))
  middle.wipe()
  head.boot()
  middle.boot()
  // Retain no log entries, so that the wiped server needs a copy of the store.
  head.server?.hosted(C0)?.retain?.(0)
  await story.waitUntil('the copy reaches the damaged row', () => head.hosted(C0)?.status.damagedRows === 1)
  tail.boot()
  await story.waitUntilServing(head, middle, tail)
  expect(head.stores.get(C0)?.damage).toBeNull()
  expect(head.damage.marks().size).toBe(0)
})

// Each story is a short simulation that throws if one rule of the scrub is broken.
test.each(Object.entries({ ...SCRUB_STORIES, ...OUTVOTED_STORIES }))('%s', (_, story) => story())

test('a spare deletes its damaged log by itself', async () => {
  const { cluster } = await Bench.begin({ shape: { coordinators: 1 } })
  const spare = cluster.servers.find((one) => !cluster.members().includes(one)) ?? expect.fail('no spare')
  spare.crash()
  // The log is deleted, but its extent file is kept, from which the server can tell that a log is missing.
  spare.damageLog((log) => log.deleteLog('kept'))
  spare.boot()
  expect(spare.damage.listAside().map(({ cause }) => cause)).toEqual(['log'])
  expect(spare.damage.marks().size).toBe(0)
  expect(await cluster.until(() => spare.damage.listAside().length === 0, 5)).toBe(true)
})

// Hermes is left out: a restarted member gets a new copy, so it has no scrub to continue.
test.each(['craq', 'raft', 'abd'] as const)(
  'a scrub of %s continues after all servers restart',
  async (replication) => {
    const shape = { replication, coordinators: 1, servers: 3, znodeClients: 0 }
    const cluster = new SimCluster({ rng: new Rng(1), shape: { ...shape, scrubsOften: true } })
    expect(await cluster.begin()).toBe(true)
    await cluster.runForSeconds(1)
    await stopClientsAndRunFinalChecks(cluster)

    // Add enough rows that the restart can fall in the middle of a scrub.
    const rowCount = 800
    const store = cluster.members()[0]?.stores.get(C0) ?? expect.fail('there is no store')
    const item = { value: new Uint8Array(1), version: asSeq(1), expiresAtWallMs: asMillis(0) }
    for (const { stores } of cluster.servers)
      for (let i = 0; i < rowCount; i++)
        stores.get(C0)?.putSnapshotItem({ ...item, key: asKey(`scrubbed ${i}`) })
    expect(await cluster.until(() => (store.meta.scrub?.rows ?? 0) > rowCount / 2, 20)).toBe(true)

    const { beganAtWallMs } = store.meta.scrub ?? {}
    for (const server of cluster.servers) server.crash()
    for (const server of cluster.servers) server.boot()
    expect(store.meta.scrub).toMatchObject({ beganAtWallMs, isRunning: true })
    expect(await cluster.until(() => store.meta.scrub?.isRunning === false, 30)).toBe(true)
    expect(store.meta.scrub?.beganAtWallMs).toBe(beganAtWallMs)
  },
)
