/**
 * Short, deterministic runs in which only one member is fit to serve. last-fit-member.full.test.ts runs them,
 * and some mutants of workbench/sim/broken/health-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import { toServerIds } from '../../../../protocol/chain-config.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../../workbench/sim/finish.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

/** Starts a chain without a spare, and lets its clients work for a second. */
async function begin(servers: number) {
  const cluster = new SimCluster({
    rng: new Rng(1),
    aloneAfterMs: 1_000,
    shape: { coordinators: 1, servers, replicationFactor: servers, clients: 2, thinkMs: [50, 200] },
  })
  assert.ok(await cluster.begin())
  await cluster.runForSeconds(1)
  const [head, tail = head] = cluster.members()
  assert.ok(head !== undefined && tail !== undefined)
  return { cluster, head, tail }
}

/** Checks that `server` soon forms the chain alone, commits writes, and has lost none. */
async function assertServesAlone(cluster: SimCluster, server: string): Promise<void> {
  const isAlone = () => toServerIds(cluster.config('c0')?.members ?? []).join() === server
  assert.ok(await cluster.until(isAlone, 5), cluster.failure?.what ?? `${server} is not the only member`)
  const log = cluster.observer.chains.committed('c0')
  const { last } = log
  assert.ok(await cluster.until(() => log.last > last, 5), cluster.failure?.what ?? 'no write commits')
  await stopClientsAndRunFinalChecks(cluster)
  checkKvClientHistory(cluster)
  assert.equal(cluster.failure?.what, undefined)
}

export const LAST_FIT_MEMBER_STORIES = {
  async 'the only member stays while its disk hangs'() {
    const { cluster, head } = await begin(1)
    head.disk.hang()
    await cluster.runForSeconds(4)
    head.disk.release()
    await assertServesAlone(cluster, head.name)
  },

  async 'a member whose disk hangs leaves soon, even if the chain has only two members'() {
    const { cluster, head, tail } = await begin(2)
    tail.disk.hang()
    await cluster.runForSeconds(4)
    assert.deepEqual(toServerIds(cluster.config('c0')?.members ?? []), [head.name])
    await assertServesAlone(cluster, head.name)
  },

  async 'a frozen head leaves, and not the member that accuses it'() {
    const { cluster, head, tail } = await begin(2)
    cluster.process(head.name)?.pause()
    assert.ok(await cluster.until(() => cluster.config('c0')?.epoch !== 1, 2))
    await cluster.runForSeconds(1)
    assert.equal(cluster.config('c0')?.epoch, 3, 'one epoch marks the head, and the next one drops it')
    await assertServesAlone(cluster, tail.name)
  },

  async 'a drained member stays if the disk of the other one hangs'() {
    const { cluster, head, tail } = await begin(2)
    tail.disk.hang()
    cluster.operator.drain(head.name)
    await assertServesAlone(cluster, head.name)
  },

  async 'a restarted member takes over if the disk of the other one hangs'() {
    const { cluster, head, tail } = await begin(2)
    tail.disk.hang()
    cluster.process(head.name)?.crash()
    await cluster.runForSeconds(8)
    cluster.start(head.name)
    await assertServesAlone(cluster, head.name)
  },

  async 'a dropped member does not return through an old copy of the coordinators'() {
    const { cluster, head, tail } = await begin(2)
    const { coordinators, observer, operator } = cluster
    const spare = cluster.addServer()
    spare.boot()
    await cluster.runForSeconds(1)
    const copyRestorers = coordinators.map((one) => one.copy())
    const keptEntryCount = observer.raft.committed.length
    operator.drain(spare.name)
    await cluster.runForSeconds(0.2)
    operator.drain(tail.name)
    await cluster.runForSeconds(2)
    const newest = cluster.config('c0')
    assert.deepEqual(toServerIds(newest?.members ?? []), [head.name])

    for (const one of coordinators) cluster.process(one.name)?.crash()
    for (const one of coordinators) one.wipe()
    for (const restoreCopy of copyRestorers) restoreCopy()
    observer.coordinatorsSetBack(keptEntryCount, () => newest)
    await cluster.runForSeconds(5)
    // The servers are slow to reconnect. Meanwhile the operator orders two changes. If the manager made them,
    // it would reuse the numbers of the epochs that the coordinators have lost.
    for (const { name } of cluster.servers) cluster.process(name)?.pause()
    for (const one of coordinators) cluster.start(one.name)
    const isChanged = () => (cluster.config('c0')?.epoch ?? 0) > 1
    const isManaged = () => [...cluster.managers.values()].some((manager) => manager.status().leads)
    assert.ok(await cluster.until(isManaged, 5))
    operator.scale(3)
    await cluster.until(isChanged, 1)
    operator.drain(spare.name)
    await cluster.runForSeconds(0.5)
    for (const { name } of [tail, spare]) cluster.process(name)?.resume()
    await cluster.runForSeconds(4)
    cluster.process(head.name)?.resume()
    assert.equal(cluster.failure?.what, undefined)
    assert.ok(!isChanged(), 'the manager has changed the chain of an old copy')

    operator.scale(2)
    operator.recover(cluster.servers)
    assert.ok(await cluster.until(isChanged, 40), cluster.failure?.what ?? 'the operator recovers nothing')
    for (const { name } of [tail, spare]) operator.undrain(name)
    await stopClientsAndRunFinalChecks(cluster)
    checkKvClientHistory(cluster)
    assert.equal(cluster.failure?.what, undefined)
  },
}
