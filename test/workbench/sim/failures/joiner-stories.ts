/**
 * A member restarts while another server gets a long copy (docs/internals/manager.md). joiners.full.test.ts
 * runs these stories, and some mutants of workbench/sim/broken/health-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import { asChainId, asKey, asMillis } from '../../../../protocol/ids.ts'
import { slotOfKey } from '../../../../protocol/slots.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import type { SimDataServer } from '../../../../workbench/sim/server/sim-data-server.ts'

const C0 = asChainId('c0')
const ROWS = 400
/** The one-way delay of a link on which a copy takes long. */
const SLOW_LINK_US = 40_000

/** Fills a chain of three, crashes its tail, and lets a new server copy a part of the rows, one at a time. */
async function beginLongCopy() {
  const cluster = new SimCluster({
    rng: new Rng(1),
    shape: {
      coordinators: 1,
      servers: 3,
      clients: 1,
      znodeClients: 0,
      thinkMs: [200, 400],
      retainedBytesMax: 2_000,
    },
  })
  const waitUntil = async (what: string, holds: () => boolean, seconds = 10) =>
    assert.ok(await cluster.until(holds, seconds), cluster.failure?.what ?? `timed out waiting for: ${what}`)
  assert.ok(await cluster.begin())
  let written = 0
  for (let row = 0; row < ROWS; row++) {
    const [key, value] = [asKey(`row-${row}`), new Uint8Array(100)]
    const expiry = { type: 'set', atWallMs: asMillis(0) } as const
    const command = { type: 'put', key, value, expiry, condition: null } as const
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    cluster.clients[0]?.submit(
      { type: 'write', destination, command, timeoutMs: 10_000, bytes: value.length },
      { done: () => written++, failed: assert.ifError },
    )
  }
  await waitUntil('the rows are written', () => written === ROWS)
  await cluster.runForSeconds(2)
  const [, middle, tail] = cluster.members()
  assert.ok(middle && tail)
  const joiner = cluster.addServer()
  for (const { name } of cluster.members()) {
    cluster.network.delay(name, joiner.name, SLOW_LINK_US)
    cluster.network.delay(joiner.name, name, SLOW_LINK_US)
  }
  joiner.boot()
  await cluster.runForSeconds(2)
  tail.crash()
  const copiedUpTo = () => joiner.stores.get(C0)?.meta.snapshotProgress?.rightUpTo ?? ''
  await waitUntil('a part is copied', () => copiedUpTo().startsWith('row-1'), 20)
  const serves = ({ name }: SimDataServer) =>
    cluster.config(C0)?.members.some((one) => one.server === name && one.serving && !one.leaving) === true
  return { cluster, middle, tail, joiner, waitUntil, serves, copiedUpTo }
}

export const JOINER_STORIES = {
  async 'a restarted member serves before a long copy ends, and that copy then goes on'() {
    const { cluster, middle, joiner, waitUntil, serves, copiedUpTo } = await beginLongCopy()
    middle.stop()
    await waitUntil('one member is left', () => cluster.members().length === 1)
    await cluster.runForSeconds(1)
    const before = copiedUpTo()
    middle.boot()
    await waitUntil('the member serves again', () => serves(middle), 3)
    const paused = copiedUpTo()
    await waitUntil('the copy goes on', () => copiedUpTo() !== paused)
    assert.ok(before !== '' && copiedUpTo() > before, 'the copy has begun anew')
    await waitUntil('the joiner serves', () => serves(joiner), 90)
  },

  async 'a member that returns takes its place back from a spare that is copying'() {
    const { cluster, tail, joiner, waitUntil, serves, copiedUpTo } = await beginLongCopy()
    tail.boot()
    await waitUntil('the member serves again', () => serves(tail), 5)
    await cluster.runForSeconds(2)
    assert.ok(cluster.isWhole && !serves(joiner))
    assert.notEqual(copiedUpTo(), '', 'the spare has lost its partial copy')
  },

  async 'a server that crashes whenever it joins does not starve the joiner'() {
    const { cluster, tail, joiner, serves } = await beginLongCopy()
    let crashes = 0
    let crashedIncarnation = 0
    /** Returns the incarnation in which the old tail is joining, or 0 if it is not the joiner. */
    const joiningIncarnation = () => {
      const joining = cluster.config(C0)?.joining
      return joining?.server === tail.name ? joining.incarnation : 0
    }
    // The old tail's links are so slow that it never catches up before its crash.
    for (const { name } of cluster.members()) cluster.network.delay(name, tail.name, SLOW_LINK_US)
    for (; crashes < 10; crashes++) {
      tail.boot()
      for (let ms = 0; ms < 90_000 && joiningIncarnation() <= crashedIncarnation && !serves(joiner); ms += 10)
        await cluster.runForSeconds(0.01)
      if (joiningIncarnation() <= crashedIncarnation) break
      crashedIncarnation = joiningIncarnation()
      tail.crash()
    }
    assert.ok(crashes > 2 && serves(joiner), `the server has joined ${crashes} times`)
  },
}
