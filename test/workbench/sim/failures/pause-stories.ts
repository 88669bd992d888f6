/**
 * Short, deterministic runs in which a server is paused while Redis clients wait for it. networks.full.test.ts
 * runs them, and some mutants of workbench/sim/broken/health-rules.ts must fail them.
 */

import assert from 'node:assert/strict'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { SimRedisClientConnection } from '../../../../workbench/sim/redis/connection.ts'
import { SIM_REDIS_PORT } from '../../../../workbench/sim/redis/listener.ts'
import { createRedisExtensionFactory } from '../../../../workbench/sim/redis/redis-workload.ts'
import type { RespReply } from '../../../../workbench/sim/redis/resp.ts'
import { LANES_PER_HTTP_LANE } from '../../../../workbench/sim/redis/store.ts'

type Process = SimCluster['servers'][number]['process']

const PAUSES = [
  { begin: (process: Process) => process.pause(), end: (process: Process) => process.resume() },
  { begin: (process: Process) => process.suspend(), end: (process: Process) => process.wake() },
]

/** Starts the chain n1 -> n2 -> n3 and the spare n4. All are Redis proxies. */
async function begin() {
  const extend = createRedisExtensionFactory(() => true)
  const cluster = new SimCluster({ rng: new Rng(1), shape: { servers: 4, clients: 0 }, extend })
  assert.ok(await cluster.begin())
  await cluster.runForSeconds(2)
  const process = cluster.addProcess('redis-client')
  process.start(() => {})
  const connect = (server: string) =>
    new SimRedisClientConnection(
      { process, network: cluster.network },
      { address: `${server}:${SIM_REDIS_PORT}`, replyTimeoutMs: () => null, onSent: () => {} },
    )
  const ask = async (connection: SimRedisClientConnection, ...words: string[]) => {
    const replies: (RespReply | null)[] = []
    connection.send(words, (reply) => replies.push(reply))
    await cluster.until(() => replies.length > 0, 20)
    return replies[0]
  }
  return { cluster, connect, ask }
}

export const PAUSE_STORIES = {
  async 'a server that wakes undoes no newer write, and closes its Redis connections'() {
    for (const pause of PAUSES)
      for (const name of ['n1', 'n2', 'n3', 'n4']) {
        const { cluster, connect, ask } = await begin()
        const [other, open] = [connect(name === 'n2' ? 'n3' : 'n2'), connect(name)]
        assert.equal(await ask(open, 'SET', 'k', 'none'), '+OK')
        pause.begin(cluster.server(name).process)
        open.send(['SET', 'k', 'granted'])
        // The server will accept these connections only after it has noticed the pause.
        await cluster.runForSeconds(1)
        const queued = [connect(name), connect(name)] as const
        for (const words of [['MULTI'], ['SET', 'k', 'granted'], ['EXEC']]) queued[0].send(words)
        queued[1].send(['EVAL', "redis.call('SET', KEYS[1], 'granted')", '1', 'k'])
        await cluster.runForSeconds(4)
        assert.equal(await ask(other, 'SET', 'k', 'revoked'), '+OK')

        pause.end(cluster.server(name).process)
        await cluster.runForSeconds(5)
        assert.equal(await ask(other, 'GET', 'k'), '$revoked', name)
        assert.ok(![open, ...queued].some(({ isOpen }) => isOpen), name)
        assert.equal(await ask(connect(name), 'SET', 'k', 'new'), '+OK', name)
        assert.equal(cluster.failure?.what, undefined)
      }
  },

  async 'a forwarded write is not sent again after a pause, and ends as UNCERTAIN'() {
    for (const pause of PAUSES) {
      const { cluster, connect, ask } = await begin()
      const [other, open] = [connect('n2'), connect('n4')]
      assert.equal(await ask(open, 'SET', 'k', 'none'), '+OK')
      // The head never reads the write, so the proxy would send it to the next head.
      cluster.server('n1').process.pause()
      const replies: (RespReply | null)[] = []
      open.send(['SET', 'k', 'granted'], (reply) => replies.push(reply))
      await cluster.runForSeconds(0.1)
      pause.begin(cluster.server('n4').process)
      cluster.server('n1').crash()
      await cluster.runForSeconds(4)
      assert.equal(await ask(other, 'SET', 'k', 'revoked'), '+OK')

      pause.end(cluster.server('n4').process)
      await cluster.runForSeconds(5)
      assert.equal(await ask(other, 'GET', 'k'), '$revoked')
      assert.match(String(replies), /^-UNCERTAIN n4 was paused/)
    }
  },

  async 'a write that goes the way of HTTP outlasts a failover, but not a pause of its server'() {
    const { cluster, connect, ask } = await begin()
    for (let i = 1; i < LANES_PER_HTTP_LANE; i++) assert.equal(await ask(connect('n2'), 'PING'), '+PONG')
    const [http, other] = [connect('n2'), connect('n3')]
    assert.equal(await ask(http, 'INCR', 'k'), ':1')
    cluster.server('n1').crash()
    assert.equal(await ask(http, 'INCR', 'k'), ':2')

    // n2 is the head now, and would take its own forwarder's write.
    cluster.server('n2').process.pause()
    http.send(['SET', 'k', 'granted'])
    await cluster.runForSeconds(8)
    assert.equal(await ask(other, 'SET', 'k', 'revoked'), '+OK')
    cluster.server('n2').process.resume()
    await cluster.runForSeconds(5)
    assert.equal(await ask(other, 'GET', 'k'), '$revoked')
  },

  async 'a busy server keeps its Redis connections, although it gets only a tenth of a core'() {
    const { cluster, connect, ask } = await begin()
    const open = connect('n4')
    assert.equal(await ask(open, 'SET', 'k', 'one'), '+OK')
    const { process } = cluster.server('n4')
    // One step needs 300 ms of CPU time, and waits for the CPU nine times as long.
    process.run(() => process.occupy(300_000))
    process.pause()
    await cluster.runForSeconds(3)
    process.resume()
    assert.equal(await ask(open, 'SET', 'k', 'two'), '+OK')
  },
}
