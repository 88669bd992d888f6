/** Tests the default deployment: real nodes with TLS and logins. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { builtEntry } from '../support/cluster.ts'

/** Increments one key, and checks its value after each increment. */
class CheckedCounter {
  readonly #client: Client
  #expected = 0

  constructor(client: Client) {
    this.#client = client
  }

  async incrementTenTimes(): Promise<void> {
    for (let i = 0; i < 10; i++) await this.#increment()
  }

  async incrementDuring(work: Promise<unknown>): Promise<void> {
    let isDone = false
    const ended = work.finally(() => {
      isDone = true
    })
    while (!isDone) await this.#increment()
    await ended
  }

  async #increment(): Promise<void> {
    await this.#client.increment('count')
    this.#expected++
    expect((await this.#client.get('count'))?.text()).toBe(`${this.#expected}`)
  }
}

test('no increment is lost or applied twice when the head’s node is killed and returns', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-nodes-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))
  const cluster = await startLocalNodes({ directory, entry: builtEntry(), count: 3 })
  onTestFinished(() => cluster.kill())
  await cluster.untilWhole()
  await using client = await connect({
    ...cluster.connectOptions,
    timeoutMs: 120_000,
    connectTimeoutMs: 60_000,
  })
  const counter = new CheckedCounter(client)
  await counter.incrementTenTimes()

  const [head] = await cluster.members()
  if (head === undefined) throw new Error('the chain has no members')
  // A node has two processes: the data server and the coordinator.
  expect(head.pids).toHaveLength(2)
  await counter.incrementDuring(head.kill())
  await counter.incrementTenTimes()
  expect((await cluster.members()).map(({ name }) => name)).not.toContain(head.name)

  head.start()
  await cluster.untilWhole()
  await counter.incrementTenTimes()
  // The node has caught up, so its coordinator must have caught up, too.
  expect(await head.page('coordinator-http-port', '/syncedz')).toBe('ok\n')
})
