/**
 * Short, deterministic runs in which a chain was down as a whole, and one member has lost files. Each shows
 * one rule of docs/internals/failover.md. restore.full.test.ts runs them, and the mutants of
 * workbench/sim/broken/restore-rules.ts must fail them. The observer fails a run in which a serving member
 * lacks an acknowledged write.
 */
import assert from 'node:assert/strict'
import { CLIENT_TICK_MS } from '../../../../client/core/limits.ts'
import { awaitsSecondMember, toServerIds } from '../../../../protocol/chain-config.ts'
import { asChainId, asKey, asMillis } from '../../../../protocol/ids.ts'
import type { ReplicationProtocolName } from '../../../../protocol/replication.ts'
import { slotOfKey } from '../../../../protocol/slots.ts'
import { SimClient } from '../../../../workbench/sim/client/sim-client.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import type { SimDataServer } from '../../../../workbench/sim/server/sim-data-server.ts'

const C0 = asChainId('c0')
/** Each story begins with this many acknowledged puts. Every put writes a new key. */
const FIRST_PUTS = 20

function submitPut(client: SimClient, name: string, done: () => void): void {
  const key = asKey(name)
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const
  const command = { type: 'put', key, value: Uint8Array.of(1), expiry, condition: null } as const
  const destination = { type: 'slot', slot: slotOfKey(key) } as const
  client.submit(
    { type: 'write', command, destination, timeoutMs: 5000, bytes: 64 },
    { done, failed: () => {} },
  )
}

/**
 * A chain of three without a spare. After an outage, the first member that returns waits `aloneAfterMs` for
 * the others.
 */
class Story {
  readonly cluster: SimCluster
  #clientCount = 0
  acknowledged = 0

  constructor(replication: ReplicationProtocolName, aloneAfterMs: number | 'never') {
    const shape = {
      coordinators: 1,
      servers: 3,
      replicationFactor: 3,
      clients: 0,
      znodeClients: 0,
      replication,
    }
    this.cluster = new SimCluster({ rng: new Rng(1), shape, aloneAfterMs })
  }

  async waitUntil(what: string, holds: () => boolean): Promise<void> {
    assert.ok(
      await this.cluster.until(holds, 20),
      this.cluster.failure?.what ?? `timed out waiting for: ${what}`,
    )
  }

  /** Sends puts from a new client, which dies after `waitsSeconds` so that it repeats none. */
  async put(
    count: number,
    { waitsSeconds = 0.2, prefix = `key ${this.#clientCount + 1}` } = {},
  ): Promise<void> {
    const { cluster } = this
    const client = new SimClient({
      network: cluster.network,
      process: cluster.addProcess(`writer-${++this.#clientCount}`),
      servers: cluster.servers.filter(({ process }) => process.alive).map(({ name }) => name),
      exactlyOnce: false,
      caches: false,
      lostRecalls: 0,
      codec: false,
      tickMs: CLIENT_TICK_MS,
    })
    client.boot()
    client.process.run(() => {
      for (let i = 0; i < count; i++) submitPut(client, `${prefix} ${i}`, () => this.acknowledged++)
    })
    await cluster.runForSeconds(waitsSeconds)
    client.process.crash('stop')
  }

  /** Kills all servers, and waits until the manager knows it. */
  async outage(): Promise<void> {
    for (const server of this.cluster.servers) server.crash()
    await this.cluster.runForSeconds(5)
  }

  /** Waits until these servers serve the chain, and checks that each has a key per acknowledged write. */
  async waitUntilServing(...servers: SimDataServer[]): Promise<void> {
    const allServe = () => servers.every((server) => server.hosted(C0)?.status.serving)
    const isSettled = () => this.cluster.config(C0)?.members.every(({ serving }) => serving) === true
    await this.waitUntil(`${servers.map(({ name }) => name)} serve`, () => allServe() && isSettled())
    await this.cluster.runForSeconds(0.5)
    assert.equal(this.cluster.failure?.what, undefined)
    for (const server of servers) assert.ok((server.hosted(C0)?.keyCount ?? 0) >= this.acknowledged)
  }

  /** Restarts two servers that cannot reach each other. Returns first the one that restores the chain. */
  async restartSeparated(a: SimDataServer, b: SimDataServer): Promise<[SimDataServer, SimDataServer]> {
    this.cluster.cut(a.name, b.name)
    a.boot()
    b.boot()
    await this.waitUntil('one is chosen', () => this.cluster.config(C0)?.lastMembers !== undefined)
    await this.cluster.runForSeconds(1)
    return this.cluster.members()[0] === a ? [a, b] : [b, a]
  }

  /** Gives the head `count` entries that no other member gets, and kills it. */
  async strandEntries(head: SimDataServer, count: number): Promise<void> {
    for (const { name } of this.cluster.servers) if (name !== head.name) this.cluster.cut(head.name, name)
    await this.put(count)
    head.crash()
    await this.waitUntil('the head is dropped', () => !this.cluster.members().includes(head))
    await this.cluster.runForSeconds(0.5)
    this.cluster.heal() // not earlier, or what the head has sent could still arrive
  }
}

export async function begin(replication: ReplicationProtocolName, aloneAfterMs: number | 'never' = 'never') {
  const story = new Story(replication, aloneAfterMs)
  assert.ok(await story.cluster.begin())
  await story.cluster.runForSeconds(1) // the first handshakes may have to be repeated
  await story.put(FIRST_PUTS)
  assert.equal(story.acknowledged, FIRST_PUTS)
  const [head, middle, tail] = story.cluster.members()
  assert.ok(head !== undefined && middle !== undefined && tail !== undefined)
  return { story, cluster: story.cluster, head, middle, tail }
}

export const restoreStories = (replication: ReplicationProtocolName) => ({
  async 'a member whose log was cut short returns first, and waits for a second one'() {
    const { story, cluster, head, middle, tail } = await begin(replication, 12_000)
    await story.outage()
    middle.damageLog((log) => log.cutLogShort(0.3, 'lost'))
    middle.boot()
    await cluster.runForSeconds(10)
    assert.equal(middle.hosted(C0)?.status.serving, false)
    tail.boot()
    await story.waitUntilServing(middle, tail)
    head.boot()
    await story.waitUntilServing(head, middle, tail)
  },

  async 'an empty member counts as the second member, if the third does not return in time'() {
    const { story, cluster, head, middle } = await begin(replication, 6_000)
    await story.outage()
    const epoch = cluster.config(C0)?.epoch
    head.wipe()
    head.boot()
    middle.boot()
    await cluster.runForSeconds(5)
    assert.equal(cluster.config(C0)?.epoch, epoch, 'the chain has not waited for the third')
    await story.waitUntilServing(head, middle)
  },

  async 'an old copy with a longer log loses to a member whose last entry has a higher epoch'() {
    const { story, head, middle, tail } = await begin(replication, 6_000)
    await story.strandEntries(head, 10)
    const putBack = head.copyFiles()
    await story.put(2)
    assert.equal(story.acknowledged, FIRST_PUTS + 2)
    head.boot()
    await story.waitUntilServing(head, middle, tail)
    await story.outage()
    putBack.machine()
    head.boot()
    tail.boot()
    await story.waitUntilServing(head, tail)
    assert.equal(head.hosted(C0)?.keyCount, FIRST_PUTS + 2)
  },

  async 'a server that was dropped before the outage does not count as the second member'() {
    const { story, cluster, head, middle, tail } = await begin(replication)
    await story.strandEntries(head, 0)
    const putBack = tail.copyFiles()
    await story.put(2)
    await story.outage()
    putBack.machine()
    head.boot()
    tail.boot()
    await cluster.runForSeconds(10)
    assert.equal(cluster.config(C0)?.lastMembers, undefined, 'a member was chosen')
    middle.boot()
    await story.waitUntilServing(head, middle, tail)
  },

  async 'a short log does not win because its server became a member last'() {
    const { story, head, middle, tail } = await begin(replication, 6_000)
    await story.strandEntries(head, 0)
    head.boot()
    await story.waitUntilServing(head, middle, tail)
    const putBack = head.copyFiles()
    await story.put(2)
    await story.outage()
    putBack.machine()
    head.boot()
    middle.boot()
    await story.waitUntilServing(head, middle)
  },

  async 'a joiner with writes that the chain lacks keeps them aside, and stays out while it has no room'() {
    const { story, cluster, head, middle, tail } = await begin(replication, 2_000)
    const putBack = middle.copyFiles()
    await story.put(5)
    await story.outage()
    putBack.machine()
    // The middle has now lost five writes, and will restore the chain without them. The other two must replay
    // their logs while the observers still know those writes. The pause keeps them from registering yet.
    for (const server of [head, tail]) {
      server.boot()
      server.process.pause()
    }
    cluster.observer.onResetOrdered(C0)
    cluster.groupObserver?.committed(C0).forgetAbove(FIRST_PUTS)
    story.acknowledged = FIRST_PUTS
    middle.boot()
    await story.waitUntilServing(middle)
    await story.put(10) // the chain's log is now longer than the joiners'
    const tailFiles = tail.server?.environment.damage ?? {}
    Object.assign(tailFiles, { setAside: () => null }) // as if its disk had no room
    for (const { process } of [head, tail]) process.resume()
    await story.waitUntilServing(middle, head)
    const reasons = () => JSON.stringify([...cluster.managers.values()].map((one) => one.status().waiting))
    await story.waitUntil('the manager says why the tail stays out', () =>
      reasons().includes('no room on its disk'),
    )
    assert.equal(tail.hosted(C0)?.held?.last, FIRST_PUTS + 5)
    Reflect.deleteProperty(tailFiles, 'setAside')
    await story.waitUntilServing(head, middle, tail)
    const causes = [head, middle, tail].map(({ damage }) => damage.listAside().map(({ cause }) => cause))
    assert.deepEqual(causes, [['diverged'], [], ['diverged']])
  },

  async 'the chosen member commits nothing until a second one serves, and the others can still restore'() {
    const { story, cluster, head, middle, tail } = await begin(replication)
    await story.outage()
    const [chosen, other] = await story.restartSeparated(head, middle)
    const before = chosen.hosted(C0)?.held
    assert.ok((before?.lastEpoch ?? 0) > 1, 'its last entry is not of its new epoch')
    await story.put(1)
    assert.equal(story.acknowledged, FIRST_PUTS)
    assert.deepEqual(chosen.hosted(C0)?.held, before)
    assert.ok((before?.commit ?? 0) < (before?.last ?? 0))
    await story.outage()
    chosen.wipe()
    cluster.heal()
    for (const server of [other, tail]) server.boot()
    await story.waitUntilServing(other, tail)
  },

  async 'a chosen member that finds damage is replaced by the other one'() {
    const { story, cluster, head, middle } = await begin(replication, 6_000)
    await story.outage()
    const [chosen, other] = await story.restartSeparated(head, middle)
    chosen.process.run(() => chosen.server?.damage.report(C0, 'a bad row'))
    await story.waitUntil('the other one is chosen', () => cluster.members()[0] === other)
    const config = cluster.config(C0)
    assert.ok(config !== null && awaitsSecondMember(config))
  },

  async 'a joiner keeps the acknowledged entries that it does not know to be committed'() {
    const { story, cluster, head, middle, tail } = await begin(replication)
    // The next writes commit at the tail, but their acks do not reach the head.
    for (const { name } of [middle, tail]) cluster.network.cut(name, head.name)
    await story.put(3)
    const shared = tail.hosted(C0)?.held?.last ?? 0
    await story.strandEntries(head, 2)
    await story.put(3)
    head.boot()
    const { commit = 0, last = 0 } = head.hosted(C0)?.held ?? {}
    assert.ok(commit < shared && shared < last, `commit ${commit}, shared ${shared}, last ${last}`)
    const truncatedTo = () =>
      head.logRecords.flatMap(({ record }) => (record.type === 'truncate' ? record.to.seq : []))
    await story.waitUntil('the old head drops entries', () => truncatedTo().length > 0)
    assert.deepEqual(truncatedTo(), [shared])
    await story.waitUntilServing(head, middle, tail)
  },

  async 'the only member that returns goes on alone when the wait is over'() {
    const { story, cluster, tail } = await begin(replication, 6_000)
    await story.outage()
    await cluster.runForSeconds(5) // the wait does not begin before a member is back
    tail.boot()
    await cluster.runForSeconds(5)
    assert.equal(tail.hosted(C0)?.status.serving, false)
    await story.waitUntilServing(tail)
  },

  async 'a new chain begins although all its members lost their sessions before they heard of it'() {
    const story = new Story(replication, 'never')
    const { cluster } = story
    cluster.boot()
    // The steps are so short that no server has read the configuration when its link is cut.
    for (let step = 0; step < 100_000 && cluster.config(C0) === null; step++)
      await cluster.runForSeconds(0.0001)
    for (const server of cluster.servers)
      for (const coordinator of cluster.coordinators) cluster.cut(server.name, coordinator.name)
    await cluster.runForSeconds(8)
    for (const server of cluster.servers)
      assert.ok(!server.hosted(C0), `${server.name} has heard of the chain`)
    cluster.heal()
    await story.waitUntilServing(...cluster.servers)
  },

  async 'three emptied members do not begin the chain anew'() {
    const { story, cluster } = await begin(replication, 6_000)
    await story.outage()
    const epoch = cluster.config(C0)?.epoch
    for (const server of cluster.servers) {
      server.wipe()
      server.boot()
    }
    await cluster.runForSeconds(10)
    assert.equal(cluster.config(C0)?.epoch, epoch)
  },

  async 'a member that was only paused goes on alone, without waiting for a second one'() {
    const { story, cluster, head, middle, tail } = await begin(replication)
    head.process.pause()
    middle.crash()
    tail.crash()
    await cluster.runForSeconds(8)
    head.process.resume()
    await story.waitUntil(
      'the head is the only member',
      () => toServerIds(cluster.config(C0)?.members ?? []).join() === head.name,
    )
    await story.waitUntilServing(head)
  },
})

export const SET_BACK_STORIES = {
  async 'a client keeps running while its only server is set back, and its next write is kept'() {
    // Nobody notices this loss, so the run has no observer.
    const cluster = new SimCluster({
      rng: new Rng(1),
      shape: { servers: 1, replicationFactor: 1, sharedUser: true },
      measured: { demoteSlow: false, onCommitted() {} },
    })
    const server = cluster.server('n1')
    const [first, second] = cluster.clients
    assert.ok(first !== undefined && second !== undefined)
    const put = async (client: SimClient, name: string) => {
      let isAcknowledged = false
      client.process.run(() => submitPut(client, name, () => (isAcknowledged = true)))
      await cluster.runForSeconds(1)
      assert.ok(isAcknowledged, `the put of "${name}" has failed`)
      assert.ok(server.stores.get(C0)?.get(asKey(name)), `"${name}" is acknowledged, and absent`)
    }
    cluster.boot()
    await cluster.runForSeconds(5)
    const putBack = server.copyFiles()
    // Both clients open their sessions after a start from the same files, and so at the same seq.
    for (const client of [first, second]) {
      server.crash()
      putBack.machine()
      server.boot()
      await cluster.runForSeconds(10)
      client.boot()
      await put(client, `of ${client.process.name}`)
    }
    await put(second, 'with the request number that comes next')
    await put(first, 'of the client that kept running')
  },
}
