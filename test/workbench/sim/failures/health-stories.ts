/**
 * Short, deterministic runs with servers that stall, slow members and wrong clocks. health-stories.full.test.ts
 * runs them, and some mutants of workbench/sim/broken/health-rules.ts must fail them.
 */

import assert from 'node:assert/strict'
import { CLIENT_TICK_MS } from '../../../../client/core/limits.ts'
import type { ChainConfig } from '../../../../protocol/chain-config.ts'
import { asChainId, asKey, asMillis } from '../../../../protocol/ids.ts'
import { slotOfKey } from '../../../../protocol/slots.ts'
import { SimClient } from '../../../../workbench/sim/client/sim-client.ts'
import { SimCluster, type SimClusterOptions } from '../../../../workbench/sim/cluster.ts'
import { createClusterFaults } from '../../../../workbench/sim/cluster-faults.ts'
import { FAULT_FREE_ENVIRONMENT, type SimClusterShape } from '../../../../workbench/sim/cluster-shape.ts'
import { Nemesis } from '../../../../workbench/sim/faults/nemesis.ts'
import type { Fault } from '../../../../workbench/sim/faults/plan.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../../workbench/sim/finish.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { checkLiveness } from '../../../../workbench/sim/liveness.ts'
import { createRedisExtensionFactory } from '../../../../workbench/sim/redis/redis-workload.ts'

const DAY_MS = 86_400_000
const YEAR_MS = 365 * DAY_MS
const KEY = asKey('session')
/** A fault of this length outlasts every story. */
const FOR_EVER_MS = 3_600_000
/** A disk counts as full if only this share of its reserve is free. */
const FREE_RESERVE_SHARE = 0.9

/** Starts the chain n1 -> n2 -> n3, with a key that has 30 days to live. */
async function begin(shape: Partial<SimClusterShape> = {}, options: Pick<SimClusterOptions, 'extend'> = {}) {
  const cluster = new SimCluster({
    rng: new Rng(1),
    shape: { clients: 2, thinkMs: [50, 200], ...shape },
    ...options,
  })
  assert.ok(await cluster.begin())
  await putKey(cluster)
  await cluster.runForSeconds(2)
  const configs: ChainConfig[] = []
  const { chains } = cluster.observer
  const onConfig = chains.onConfig.bind(chains)
  chains.onConfig = (before, config) => {
    configs.push(config)
    onConfig(before, config)
  }
  const plan = {
    seed: 1,
    durationMs: 0,
    clients: 0,
    kinds: [],
    environment: FAULT_FREE_ENVIRONMENT,
    actions: [],
  }
  const nemesis = new Nemesis(createClusterFaults(cluster), plan)
  const serving = () =>
    (cluster.config('c0')?.members ?? []).flatMap((one) => (one.serving ? one.server : [])).join(' ')
  return {
    cluster,
    /** The configurations since the start of the story. */
    configs,
    inject: (fault: Fault) => nemesis.do({ kind: 'crash', atMs: 0, fault }),
    /** Waits until the serving members, from head to tail and joined by spaces, match the pattern. */
    async waitForMembers(members: RegExp, withinSeconds: number) {
      const isMatch = await cluster.until(() => members.test(serving()), withinSeconds)
      assert.ok(isMatch, cluster.failure?.what ?? `the chain is ${serving()}, and not ${members}`)
    },
  }
}

async function putKey(cluster: SimCluster): Promise<void> {
  const client = new SimClient({
    network: cluster.network,
    process: cluster.addProcess('key-client'),
    servers: cluster.servers.map(({ name }) => name),
    exactlyOnce: true,
    caches: false,
    lostRecalls: 0,
    codec: false,
    tickMs: CLIENT_TICK_MS,
  })
  const expiry = { type: 'span', ms: asMillis(30 * DAY_MS) } as const
  const command = { type: 'put', key: KEY, value: Uint8Array.of(1), expiry, condition: null } as const
  const destination = { type: 'slot', slot: slotOfKey(KEY) } as const
  let isDone = false
  const done = () => {
    isDone = true
  }
  client.boot()
  client.process.run(() =>
    client.submit(
      { type: 'write', command, destination, timeoutMs: 5_000, bytes: 64 },
      { done, failed() {} },
    ),
  )
  assert.ok(await cluster.until(() => isDone, 5))
}

/** Checks that the key and all acknowledged writes are still there. */
async function assertNoDataLost(cluster: SimCluster): Promise<void> {
  await stopClientsAndRunFinalChecks(cluster)
  checkKvClientHistory(cluster)
  assert.equal(cluster.failure?.what, undefined)
  for (const server of cluster.members())
    assert.ok(server.hosted(asChainId('c0'))?.store.get(KEY), `the key has vanished from ${server.name}`)
}

const processNamed = (name: string) => ({ role: 'process', name }) as const

function assertNeverActsAsHead(configs: readonly ChainConfig[], server: string): void {
  const config = configs.find(({ members, yielding }) => members[0]?.server === server && !yielding)
  assert.ok(config === undefined, `${server} takes writes in epoch ${config?.epoch}`)
}

export const PROBATION_STORIES = {
  async 'servers that stall again and again return at once to a chain with one copy'() {
    const { cluster, inject, waitForMembers } = await begin()
    inject({
      type: 'stalls',
      targets: [processNamed('n2'), processNamed('n3')],
      pauseMs: 3_000,
      runMs: 500,
      times: 4,
    })
    await cluster.runForSeconds(15.5)
    await waitForMembers(/n\d n\d/, 2)
    await waitForMembers(/n\d n\d n\d/, 13)
    await assertNoDataLost(cluster)
  },
}

export const HEALTH_STORIES = {
  async 'two slow members do not prevent each other from being replaced by an idle spare'() {
    const { cluster, inject, waitForMembers } = await begin({ servers: 4 })
    const slow = [
      { target: processNamed('n2'), extraMs: 150 },
      { target: processNamed('n3'), extraMs: 400 },
    ]
    inject({ type: 'slow-pair', slow, forMs: FOR_EVER_MS })
    await waitForMembers(/^n1 n4$/, 30)
    await assertNoDataLost(cluster)
  },

  async 'a member gets slow, and then a disk fills: the slow one returns, so that the chain takes writes'() {
    const { cluster, inject, waitForMembers } = await begin({ segmentBytes: 4096 })
    inject({ type: 'slow-sync', target: processNamed('n2'), extraMs: 300, forMs: FOR_EVER_MS })
    await waitForMembers(/^n1 n3$/, 10)
    cluster.server('n3').disk.fill(FREE_RESERVE_SHARE)
    await waitForMembers(/^n1 n2$/, 20)
    await assertNoDataLost(cluster)
  },

  async 'a full member of a chain of two is replaced, and the liveness check passes'() {
    const { cluster, waitForMembers } = await begin({ replicationFactor: 2, segmentBytes: 4096 })
    cluster.server('n2').disk.fill(FREE_RESERVE_SHARE)
    await checkLiveness(cluster)
    assert.equal(cluster.failure?.what, undefined)
    await waitForMembers(/^n1 n3$/, 1)
    await assertNoDataLost(cluster)
  },

  async 'the clock of the head jumps by a year: it yields once, and no key expires'() {
    for (const [servers, ms] of [
      [3, YEAR_MS],
      [3, -YEAR_MS],
      [2, YEAR_MS],
    ] as const) {
      const { cluster, configs, inject, waitForMembers } = await begin({
        servers,
        replicationFactor: servers,
      })
      inject({ type: 'wall-jump', target: processNamed('n1'), ms })
      await waitForMembers(/^n2 .*n1$/, 2)
      await cluster.runForSeconds(3)
      inject({ type: 'wall-jump', target: processNamed('n1'), ms: -ms })
      await cluster.runForSeconds(3)
      assert.equal(configs.length, 2, 'one epoch makes the head yield, and the next one rotates the chain')
      await assertNoDataLost(cluster)
    }
  },

  async 'a failover passes over a member whose clock is wrong, and keeps its copy'() {
    const { cluster, configs, inject, waitForMembers } = await begin()
    inject({ type: 'wall-jump', target: processNamed('n2'), ms: YEAR_MS })
    await cluster.runForSeconds(2)
    cluster.server('n1').crash()
    await waitForMembers(/^n3 n2$/, 3)
    await cluster.runForSeconds(5)
    assertNeverActsAsHead(configs, 'n2')
    assert.ok(configs.every(({ members }) => members.length >= 2))
    await assertNoDataLost(cluster)
  },

  async 'a move of the head passes over a member whose clock is wrong, and is not made to that member'() {
    const { cluster, configs, inject, waitForMembers } = await begin()
    inject({ type: 'wall-jump', target: processNamed('n2'), ms: YEAR_MS })
    await cluster.runForSeconds(2)
    cluster.operator.moveHead('c0', 'n2')
    await cluster.runForSeconds(2)
    assert.equal(configs.length, 0)
    cluster.operator.moveHead('c0', 'n3')
    await waitForMembers(/^n3 n1 n2$/, 3)
    assertNeverActsAsHead(configs, 'n2')
    await assertNoDataLost(cluster)
  },

  async 'one of two servers restarts with a wrong clock, and expires no key when it is left alone'() {
    const { cluster, inject, waitForMembers } = await begin({ servers: 2, replicationFactor: 2 })
    cluster.server('n1').crash()
    inject({ type: 'wall-jump', target: processNamed('n1'), ms: YEAR_MS })
    await waitForMembers(/^n2$/, 5)
    cluster.start('n1')
    await waitForMembers(/^n2 n1$/, 10)
    await cluster.runForSeconds(1)
    cluster.server('n2').crash()
    await waitForMembers(/^n1$/, 10)
    await cluster.runForSeconds(5)
    await assertNoDataLost(cluster)
  },

  async 'a machine is suspended while the renewal of its lease is on the way back, and gets no lease from it'() {
    const { cluster } = await begin({ thinkMs: [5, 50] })
    const { process, server } = cluster.server('n2')
    // The last reply to a renewal has the content of the lease's znode.
    const isOnTheWayBack = () =>
      cluster.network
        .messagesInFlight()
        .some(
          ({ to, payload }) =>
            to === 'n2' && payload instanceof Uint8Array && Buffer.from(payload).includes('{"ms":'),
        )
    await cluster.scheduler.runUntil(cluster.scheduler.nowUs + 5e6, isOnTheWayBack)
    assert.ok(isOnTheWayBack())
    process.suspend()
    await cluster.runForSeconds(0.4)
    process.wake()
    await cluster.runForSeconds(0.000_1) // This is too short for another renewal.
    assert.equal(server?.replicas.statuses[0]?.isLeaseValid, false, 'the old renewal has given a lease')
    await assertNoDataLost(cluster)
  },

  async 'a server loses its session and has no room for a new incarnation: it reports a failed disk'() {
    // The story uses a spare, because a member's other writes would find the full disk first.
    const { cluster } = await begin({ servers: 4 })
    const spare = cluster.server('n4')
    spare.process.pause()
    await cluster.runForSeconds(5)
    spare.disk.full = true
    spare.process.resume()
    await cluster.runForSeconds(5)
    await assertNoDataLost(cluster)
    assert.ok(spare.server?.storageError, 'the server does not report its disk')
  },

  async 'work that lasts longer than a session gets no member dropped'() {
    const { cluster, configs } = await begin({}, { extend: createRedisExtensionFactory(() => false) })
    const { process, server } = cluster.server('n2')
    // A script reports its work in this way.
    process.run(() => {
      for (let ms = 0; ms < 1.5 * cluster.shape.sessionTimeoutMs; ms++) {
        process.occupy(1_000)
        server?.work.advance(1_000)
      }
    })
    await cluster.runForSeconds(6)
    assert.equal(configs.length, 0, 'the chain has changed')
    await assertNoDataLost(cluster)
  },

  async 'all clocks jump together, and the head stays'() {
    const { cluster, configs, inject } = await begin()
    for (const { name } of cluster.servers)
      inject({ type: 'wall-jump', target: processNamed(name), ms: DAY_MS })
    await cluster.runForSeconds(3)
    assert.equal(configs.length, 0)
    assert.ok(cluster.servers.every(({ server }) => server?.health.wallClock.offsetMs === 0))
    await assertNoDataLost(cluster)
  },
}
