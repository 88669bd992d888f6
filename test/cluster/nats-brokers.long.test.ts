/**
 * Tests whole clusters on realistic NATS brokers: one of three brokers dies, messages are lost or delayed,
 * and clients need a password.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import type { Client } from '../../client/index.ts'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { memberAt, ms, STORY_TIMEOUT_MS, until, untilDropped, withCluster } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'
import { startNatsProxy } from '../support/nats-proxy.ts'
import { startNatsServer } from '../support/nats-server.ts'

const PASSWORD = 'of-the-cluster'
const TEST_OPTIONS = { timeout: STORY_TIMEOUT_MS }
/**
 * The longest allowed time without a completed read, or without a completed write. It is generous because
 * the machine may be busy. The measured stalls are printed.
 */
const STALL_MAX_MS = 10_000
/** The lossy proxy must lose at least this many messages, or its test shows nothing. */
const LOST_MESSAGES_MIN = 5

/** Watches the keys that `ClusterLoad` writes under `own/`. Collects `seq key` for each change, in order. */
function watchWritersKeys(client: Client): string[] {
  const seen: string[] = []
  const pump = async () => {
    for await (const { seq, key } of client.watch('own/', { fromSeq: 1 })) seen.push(`${seq} ${key}`)
  }
  pump().catch((error: { code?: string }) => {
    if (error.code !== 'CLOSED') throw error
  })
  return seen
}

/** Starts a cluster of brokers that require a password. `transport` is the URL that our processes use. */
async function startThreeBrokers() {
  const folder = mkdtempSync(join(tmpdir(), 'catenary-nats-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const passwordFile = join(folder, 'password')
  writeFileSync(passwordFile, `${PASSWORD}\n`)
  const config = join(folder, 'nats.conf')
  writeFileSync(config, `authorization { user: catenary, password: "${PASSWORD}" }\n`)

  const ports = await findFreePorts(3)
  const routes = ports.map((port) => `nats://127.0.0.1:${port}`).join(',')
  const brokers = await Promise.all(
    ports.map((port) => {
      const args = [
        '-c',
        config,
        '--cluster_name',
        'test-brokers',
        '--cluster',
        `nats://127.0.0.1:${port}`,
        '--routes',
        routes,
      ]
      return startNatsServer({ args })
    }),
  )
  onTestFinished(async () => void (await Promise.all(brokers.map((broker) => broker.dispose()))))
  const hosts = brokers.map(({ url }) => url.replace('nats://', '')).join(',')
  const transport = `nats://${hosts}?user=catenary&password=${passwordFile}`
  return { brokers, transport }
}

test('nothing is lost when one of three brokers dies under load and returns', TEST_OPTIONS, async () => {
  const { brokers, transport } = await startThreeBrokers()
  await withCluster({ coordinators: 1, transport, sessionTimeoutMs: 2000 }, async (testing) => {
    const { cluster } = testing
    const load = await ClusterLoad.start(testing)
    const seen = watchWritersKeys(await testing.connect())
    await load.progress()
    // `load.cut` ends a period of measurement. It prints its longest stalls, and returns them in ms.
    load.cut('undisturbed')

    const [first] = brokers
    await first?.stop()
    await load.progress()
    const { reads, writes } = load.cut('one of three brokers killed')
    expect(Math.max(reads, writes)).toBeLessThan(STALL_MAX_MS)

    await first?.start()
    await load.progress()
    load.cut('the broker has returned')

    // The tail dies, too, because the watch may be served by it.
    const tail = await memberAt(cluster, 'tail')
    await cluster.process(tail).kill()
    await untilDropped(cluster, tail)
    await load.progress()
    load.cut(`the tail ${tail} killed`)

    cluster.process(tail).start()
    await cluster.untilWhole()
    await load.verify()
    expect(load.errors).toEqual([])

    // The watch has delivered every acknowledged write, once and in order. A key's version is the seq of
    // the write.
    const acknowledged = [...load.acknowledged].map(([key, { version }]) => `${version} ${key}`)
    await until('the watch has delivered every write', () => {
      const distinct = new Set(seen)
      return acknowledged.every((change) => distinct.has(change))
    })
    expect(seen, 'no change is delivered twice').toEqual([...new Set(seen)])
    const seqs = seen.map((change) => Number.parseInt(change, 10))
    expect(seqs).toEqual([...seqs].sort((a, b) => a - b))

    const isPasswordLogged = cluster.processes.some(({ output }) => output.includes(PASSWORD))
    expect(isPasswordLogged, 'a log shows the password').toBe(false)
  })
})

test('no acknowledged write is lost when NATS messages are lost or late', TEST_OPTIONS, async () => {
  const broker = await startNatsServer()
  const rng = new Rng(7)
  const proxy = await startNatsProxy(broker.url, () => rng.fraction())
  onTestFinished(async () => {
    await proxy.close()
    await broker.dispose()
  })
  await withCluster({ coordinators: 1, transport: proxy.url, sessionTimeoutMs: 3000 }, async (testing) => {
    const { cluster } = testing
    const load = await ClusterLoad.start(testing)
    await load.progress()
    load.cut('undisturbed')

    proxy.delayMs = 10
    proxy.loss = 0.01
    await load.progress()
    // The number of messages depends on timing, so go on until some are lost.
    for (let round = 0; round < 20 && proxy.lost < LOST_MESSAGES_MIN; round++) await load.progress()
    expect(proxy.lost, 'some messages are lost').toBeGreaterThanOrEqual(LOST_MESSAGES_MIN)
    await load.progress()
    const { reads, writes } = load.cut(`one message in a hundred lost, each up to ${ms(proxy.delayMs)} late`)
    expect(Math.max(reads, writes)).toBeLessThan(STALL_MAX_MS)

    proxy.loss = 0
    proxy.delayMs = 0
    proxy.cut() // breaks every connection
    await load.progress()
    load.cut('every connection to the broker cut at once')
    await cluster.untilWhole()
    await load.verify()
    expect(load.errors).toEqual([])
  })
})
