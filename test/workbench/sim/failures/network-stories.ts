/**
 * Short, deterministic runs on a network that goes silent. networks.full.test.ts runs them, and some mutants
 * of workbench/sim/broken/health-rules.ts must fail them.
 */

import assert from 'node:assert/strict'
import type { Failure, ReadResult, WriteResult } from '../../../../protocol/commands.ts'
import { asChainId, asKey, asMillis } from '../../../../protocol/ids.ts'
import { whyServerNotReady } from '../../../../server/data/status/readiness.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { createClusterFaults } from '../../../../workbench/sim/cluster-faults.ts'
import { findRaftLeader } from '../../../../workbench/sim/faults/targets.ts'
import { checkKvClientHistory, stopClientsAndRunFinalChecks } from '../../../../workbench/sim/finish.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

type Server = SimCluster['servers'][number]
type Named = Pick<Server, 'name'>

/** Starts a chain of three and a spare, and runs them for a while. Without clients, the chain is idle. */
async function begin({ clients }: { clients: number }) {
  const shape = { coordinators: 3, servers: 4, clients, thinkMs: [50, 200] } as const
  const cluster = new SimCluster({ rng: new Rng(1), shape })
  assert.ok(await cluster.begin())
  await cluster.runForSeconds(4)
  const [head, middle, tail] = cluster.members()
  const spare = cluster.servers.find((server) => !cluster.members().includes(server))
  assert.ok(head !== undefined && middle !== undefined && tail !== undefined && spare !== undefined)
  return { cluster, head, middle, tail, spare }
}

function cutBetween(cluster: SimCluster, some: readonly Named[], others: readonly Named[]): void {
  for (const one of some)
    for (const { name } of others.filter((other) => other.name !== one.name)) {
      cluster.network.cut(one.name, name)
      cluster.network.cut(name, one.name)
    }
}

const whyNotReady = ({ server }: Server) => (server === null ? 'down' : whyServerNotReady(server.status()))

/** Reads or writes at a server as its Redis listener does. The result's `answer` is set later. */
function sendRequest({ server, disk }: Server, type: 'get' | 'put') {
  const request = { answer: 'none' }
  const done = (result: ReadResult | WriteResult | Failure) => {
    request.answer = result.type === 'failure' ? result.code : 'ok'
  }
  const [chain, key, expiry] = [asChainId('c0'), asKey('k'), { type: 'set', atWallMs: asMillis(0) }] as const
  disk.process.run(() => {
    server?.tellTime()
    if (type === 'get') server?.local.read(chain, { type, keys: [key] }, done)
    else server?.local.write(chain, { type, key, value: Uint8Array.of(1), expiry, condition: null }, done)
  })
  return request
}

/** Lets time pass, and checks all the while that these servers are ready. */
async function mustStayReady(
  cluster: SimCluster,
  servers: readonly Server[],
  seconds: number,
): Promise<void> {
  const reasons = () => servers.flatMap((server) => whyNotReady(server) ?? [])
  await cluster.until(() => reasons().length > 0, seconds)
  assert.deepEqual(reasons(), [])
}

async function mustRecover(cluster: SimCluster): Promise<void> {
  const hasRecovered = () =>
    cluster.isWhole && cluster.servers.every((server) => whyNotReady(server) === null)
  assert.ok(
    await cluster.until(hasRecovered, 20),
    cluster.failure?.what ?? cluster.servers.map(whyNotReady).join(),
  )
  await stopClientsAndRunFinalChecks(cluster)
  checkKvClientHistory(cluster)
  assert.equal(cluster.failure?.what, undefined)
}

export const NETWORK_STORIES = {
  async 'a server that is cut off says so within 3 s, and fails its pending requests'() {
    for (const clients of [0, 2])
      for (const role of ['head', 'tail', 'spare'] as const) {
        const { cluster, [role]: isolated } = await begin({ clients })
        cutBetween(cluster, [isolated], [...cluster.servers, ...cluster.coordinators])
        await cluster.runForSeconds(0.5)
        const isBusyHead = role === 'head' && clients > 0
        const requests = isBusyHead ? [sendRequest(isolated, 'get'), sendRequest(isolated, 'put')] : []
        const others = cluster.servers.filter((server) => server !== isolated)
        await mustStayReady(cluster, others, 2.5)
        assert.match(whyNotReady(isolated) ?? `the ${role} is ready`, /is cut off: it reaches neither/)
        assert.equal(isolated.server?.status().pendingRequests, 0)
        // The read fails with a definite error. The write may have happened, so its error is indefinite.
        if (isBusyHead) assert.deepEqual(requests, [{ answer: 'OVERLOADED' }, { answer: 'CONNECTION_LOST' }])
        await mustStayReady(cluster, others, 3)
        cluster.heal()
        await mustRecover(cluster)
      }
  },

  async 'a tail that has lost only its link to the head reports that it is cut off from the head'() {
    const { cluster, head, middle, tail, spare } = await begin({ clients: 2 })
    cutBetween(cluster, [tail], [head])
    await mustStayReady(cluster, [head, middle, spare], 4)
    assert.equal(whyNotReady(tail), `${tail.name} is cut off: it does not reach ${head.name}`)
    cluster.heal()
    await mustRecover(cluster)
  },

  async 'servers that have lost only the coordinators stay ready'() {
    const { cluster, head, tail } = await begin({ clients: 2 })
    cutBetween(cluster, cluster.servers, cluster.coordinators)
    await mustStayReady(cluster, cluster.servers, 15)
    const requests = [sendRequest(tail, 'get'), sendRequest(head, 'put')]
    await cluster.runForSeconds(1)
    assert.deepEqual(requests, [{ answer: 'ok' }, { answer: 'ok' }])
  },

  async 'the others stay ready when the head is cut off together with the leader of the coordinators'() {
    const { cluster, head, middle, tail, spare } = await begin({ clients: 2 })
    const leader = findRaftLeader(createClusterFaults(cluster).view)
    assert.ok(leader !== null)
    cutBetween(cluster, [head, { name: leader }], [...cluster.servers, ...cluster.coordinators])
    await mustStayReady(cluster, [middle, tail, spare], 15)
  },

  async 'a request that gets no answer fails after 10 s'() {
    const { cluster, head } = await begin({ clients: 0 })
    for (const { disk } of cluster.servers) disk.hang()
    const request = sendRequest(head, 'put')
    await cluster.runForSeconds(9)
    assert.equal(request.answer, 'none')
    await cluster.runForSeconds(2)
    assert.equal(request.answer, 'CONNECTION_LOST')
  },

  async 'forgotten connections, which the network has dropped silently, are dialled again'() {
    const { cluster } = await begin({ clients: 2 })
    cluster.network.forgetConnections(() => true)
    await cluster.runForSeconds(1)
    const log = cluster.observer.chains.committed('c0')
    const { last } = log
    assert.ok(
      await cluster.until(() => log.last > last + 10, 10),
      cluster.failure?.what ?? 'no write commits',
    )
    await mustRecover(cluster)
  },
}
