/**
 * A server with a bad row is away during a scrub (docs/internals/scrub.md). damaged-rows.full.test.ts
 * runs these stories, and the mutants of workbench/sim/broken/scrub-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import { asChainId, asKey } from '../../../../protocol/ids.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { stopClientsAndRunFinalChecks } from '../../../../workbench/sim/finish.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { scrubAllChains } from '../../../../workbench/sim/scrub.ts'

const C0 = asChainId('c0')

/** Fills a chain of three, and crashes its tail. `restart` brings it back with a bad row. */
async function crashTailWithBadRow(servers: number, how: 'stale' | 'missing') {
  const cluster = new SimCluster({ rng: new Rng(1), shape: { coordinators: 1, servers, znodeClients: 0 } })
  const waitUntil = async (what: string, holds: () => boolean) =>
    assert.ok(await cluster.until(holds, 20), cluster.failure?.what ?? `timed out waiting for: ${what}`)
  assert.ok(await cluster.begin())
  await cluster.runForSeconds(1)
  await stopClientsAndRunFinalChecks(cluster)
  const tail = cluster.members().at(-1) ?? assert.fail('the chain has no tail')
  const store = tail.stores.get(C0) ?? assert.fail('the tail has no store')
  const rows = store.scan({ prefix: asKey(''), after: null, limit: 100 })
  const { key } = rows.findLast(({ expiresAtWallMs }) => expiresAtWallMs === 0) ?? assert.fail('no row')
  await cluster.runForSeconds(2) // the store is flushed, so that no replay of the log mends the row
  tail.crash()
  await waitUntil('the tail is dropped', () => !cluster.members().includes(tail))
  // A crash undoes a simulated bad row, so the row is changed after the start.
  const restart = () => {
    tail.boot()
    store.tamperWithRow(key, how)
  }
  return { cluster, tail, waitUntil, restart }
}

export const SCRUB_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  async 'a member that was down during a scrub is compared when it returns, also by a new head'() {
    const { cluster, tail, waitUntil, restart } = await crashTailWithBadRow(3, 'stale')
    const [head, middle] = cluster.members()
    assert.ok(head?.server && middle)
    head.server.scrubs.order = 'now'
    await waitUntil('the scrub ends', () => middle.stores.get(C0)?.meta.scrub?.isRunning === false)
    head.crash()
    await waitUntil('the head is dropped', () => !cluster.members().includes(head))
    head.boot()
    await waitUntil('two members serve', () => head.hosted(C0)?.status.serving === true)
    restart()
    await waitUntil('the tail is rebuilt', () => tail.server?.damage.status.repairs === 1)
  },

  async 'an operator decides a tie by marking one member as damaged, which is then rebuilt'() {
    for (const { servers, wrongIndex } of [
      { servers: 2, wrongIndex: 0 },
      { servers: 3, wrongIndex: 1 },
    ]) {
      const shape = { coordinators: 1, servers, replicationFactor: 2, clients: 1, znodeClients: 0 }
      const cluster = new SimCluster({ rng: new Rng(1), shape })
      assert.ok(await cluster.begin())
      await cluster.runForSeconds(0.5)
      await stopClientsAndRunFinalChecks(cluster)
      const wrong = cluster.members()[wrongIndex] ?? assert.fail('no member')
      const store = wrong.stores.get(C0) ?? assert.fail('no store')
      const rows = wrong.hosted(C0)?.store.scan({ prefix: asKey(''), after: null, limit: 100 })
      const row = rows?.findLast(({ expiresAtWallMs }) => expiresAtWallMs === 0) ?? assert.fail('no row')
      store.wasTamperedWith = true
      store.putSnapshotItem({ ...row, value: Uint8Array.of(255) })
      await scrubAllChains(cluster) // neither value has a majority, so both members refuse the key
      const refusedKeys = () => cluster.members().map((member) => member.hosted(C0)?.status.refusedKeys ?? 0)
      assert.deepEqual(refusedKeys(), [1, 1])
      // Damage that the server finds by itself does not decide the tie, not even after a restart.
      wrong.server?.damage.report(C0, 'a key fails its checksum')
      wrong.crash()
      await cluster.runForSeconds(1)
      wrong.boot()
      await cluster.runForSeconds(10)
      // A spare replaces the damaged server, which sets its store aside. Without a spare, it keeps the store.
      const hasSpare = servers === 3
      assert.deepEqual(refusedKeys(), hasSpare ? [1, 1] : [1])
      const causes = wrong.damage.listAside().map(({ cause }) => cause)
      assert.deepEqual(causes, hasSpare ? ['diverged'] : [])
      assert.ok(hasSpare || wrong.hosted(C0)?.store.get(row.key))

      // The operator's mark does decide the tie.
      wrong.server?.environment.damage?.mark(C0, 'the operator knows it')
      wrong.crash()
      await cluster.runForSeconds(1)
      wrong.boot()
      const isRepaired = () => cluster.isWhole && refusedKeys().join() === '0,0'
      assert.ok(await cluster.until(isRepaired, 30), cluster.failure?.what ?? 'the key is still refused')
      for (const member of cluster.members())
        assert.deepEqual([...(member.hosted(C0)?.store.get(row.key)?.value ?? [])], [...row.value])
    }
  },

  async 'a server that a spare has replaced checks its own rows in a scrub'() {
    const { cluster, tail, waitUntil, restart } = await crashTailWithBadRow(4, 'missing')
    await waitUntil('the spare serves', () => cluster.isWhole)
    restart()
    await scrubAllChains(cluster)
    await waitUntil('the server finds its damage', () => tail.server?.damage.status.found === 1)
    assert.ok(!cluster.members().includes(tail))
  },
}
