/**
 * Short, deterministic runs in which a chain of three is left with a lone member. The mutants of
 * workbench/sim/broken/lone-member-rules.ts must fail them. The observer fails a run in which an acknowledged
 * write is absent, or a version is used twice.
 */
import assert from 'node:assert/strict'
import { asChainId, asKey } from '../../../../protocol/ids.ts'
import { begin } from './restore-stories.ts'

const C0 = asChainId('c0')

/** Leaves the head alone with three writes that no other member has. Its partners are down. */
async function leaveHeadAlone({ partners }: { partners: 1 | 2 }) {
  const begun = await begin('craq')
  const { story, cluster, head, middle, tail } = begun
  tail.crash()
  if (partners === 1) await story.waitUntil('the tail is dropped', () => cluster.members().length === 2)
  middle.crash()
  const { acknowledged } = story
  await story.put(3, { waitsSeconds: 5 })
  assert.deepEqual(cluster.members(), [head])
  assert.equal(cluster.config(C0)?.lone?.partners.length, partners)
  assert.equal(head.hosted(C0)?.keyCount, acknowledged + 3, 'the writes that were under way have committed')
  assert.equal(story.acknowledged, acknowledged)
  return begun
}

export const LONE_STORIES = {
  async 'a lone member acknowledges no write until a second member serves'() {
    const { story, head, tail } = await leaveHeadAlone({ partners: 1 })
    const { acknowledged } = story
    await story.put(5)
    assert.equal(story.acknowledged, acknowledged)
    tail.boot()
    await story.waitUntilServing(head, tail)
    await story.put(5)
    assert.equal(story.acknowledged, acknowledged + 5)
  },

  async 'a lone member that returns with old files waits for its partner, and the versions jump'() {
    const { story, cluster, head, middle } = await begin('craq')
    const putBack = head.copyFiles()
    await story.put(5)
    for (const other of cluster.servers) if (other !== head) other.crash()
    await story.put(3, { waitsSeconds: 5 })
    head.crash()
    putBack.machine()
    cluster.atlas.onFilesLost(head)
    head.boot()
    await cluster.runForSeconds(10)
    assert.equal(head.hosted(C0)?.status.serving, false)
    for (const other of cluster.servers) if (other !== head) other.boot()
    await story.waitUntilServing(head, middle)
    await story.put(1)
    await story.waitUntilServing(head, middle)
    assert.ok(cluster.config(C0)?.versionFloor !== undefined)
  },

  async 'a crashed partner does not count as back while its session lasts'() {
    const { story, cluster, head, middle, tail } = await begin('craq')
    const putBack = head.copyFiles()
    await story.put(5)
    for (const other of [middle, tail]) other.crash()
    await story.put(1, { waitsSeconds: 0.5 })
    assert.deepEqual(cluster.members(), [head])
    head.crash()
    putBack.machine()
    cluster.atlas.onFilesLost(head)
    head.boot()
    await cluster.runForSeconds(10)
    assert.equal(cluster.config(C0)?.lastMembers, undefined, 'no member has been chosen')
    for (const other of [middle, tail]) other.boot()
    await story.waitUntilServing(head, middle, tail)
    assert.equal(head.hosted(C0)?.keyCount, story.acknowledged)
  },

  async 'two partners wait for the lone member, whose restart loses nothing'() {
    const { story, cluster, head, middle, tail } = await leaveHeadAlone({ partners: 2 })
    await story.outage()
    for (const server of [middle, tail]) server.boot()
    await cluster.runForSeconds(10)
    assert.deepEqual(cluster.members(), [head])
    head.boot()
    await story.waitUntilServing(head, middle, tail)
    assert.equal(tail.hosted(C0)?.keyCount, story.acknowledged + 3)
    assert.equal(cluster.config(C0)?.versionFloor, undefined)
  },

  async 'a reset to the partner keeps all acknowledged writes if the lone member never returns'() {
    const { story, cluster, middle } = await leaveHeadAlone({ partners: 1 })
    await story.outage()
    middle.boot()
    await cluster.runForSeconds(5)
    const config = cluster.config(C0)
    assert.ok(config !== null)
    cluster.observer.onResetOrdered(C0)
    cluster.operator.reset(config, middle.name)
    await story.waitUntilServing(middle)
    assert.equal(middle.hosted(C0)?.keyCount, story.acknowledged)
  },

  async 'a lone member that returns with a damaged value goes on after a reset and a put of that key'() {
    const { story, cluster, head, middle } = await leaveHeadAlone({ partners: 1 })
    await cluster.runForSeconds(6) // the store writes its rows
    await story.outage()
    head.stores.get(C0)?.damageRow('item', asKey('key 1 0'))
    middle.wipe()
    head.boot()
    middle.boot()
    head.hosted(C0)?.retain?.(0) // so that the partner needs a copy of the store
    await story.waitUntil('the copy reaches the damaged row', () => head.hosted(C0)?.status.lostRows === 1)
    await cluster.runForSeconds(10)
    assert.equal(head.hosted(C0)?.status.serving, false)
    const config = cluster.config(C0)
    assert.ok(config !== null)
    cluster.observer.onResetOrdered(C0)
    cluster.operator.reset(config, head.name)
    await story.waitUntil('the head serves', () => head.hosted(C0)?.status.serving === true)
    const { acknowledged } = story
    await story.put(1, { prefix: 'key 1', waitsSeconds: 2 })
    assert.equal(story.acknowledged, acknowledged + 1)
    await story.waitUntilServing(head, middle)
    assert.equal(middle.hosted(C0)?.keyCount, acknowledged + 3)
  },

  async 'no slots move to a lone member'() {
    const { cluster, story } = await begin('craq')
    cluster.operator.scaleChains(2)
    await story.waitUntil(
      'the slots are shared out',
      () => cluster.chains.length === 2 && cluster.areSlotMovesDone,
    )
    const [lone, ...others] = cluster.members()
    for (const server of others) server.crash()
    await story.waitUntil('both chains have a lone member', () =>
      cluster.chains.every((chain) => cluster.config(chain)?.lone?.server === lone?.id),
    )
    const slots = cluster.config(C0)?.slots
    cluster.operator.moveSlots('c1', slots ?? [])
    await cluster.runForSeconds(5)
    assert.deepEqual(cluster.config(C0)?.slots, slots)
    assert.equal(cluster.config(C0)?.moving?.handover, undefined)
    for (const server of others) server.boot()
    assert.ok(await cluster.until(() => cluster.config(C0)?.slots.length === 0, 120))
  },
}
