/** Tests the default deployment: real nodes with TLS and logins. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { startLocalNodes } from '../../server/node/local/local-nodes.ts'
import { builtEntry } from '../support/cluster.ts'

test('the head’s node is killed beside a writer, and returns: no increment is lost or done twice', async () => {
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
  let count = 0
  // Increments and checks the counter until `done` settles, and ten times from then on.
  const countUntil = async (done: Promise<unknown>) => {
    let isDone = false
    const ended = done.finally(() => {
      isDone = true
    })
    for (let more = 10; more > 0; more -= Number(isDone)) {
      await client.increment('count')
      expect((await client.get('count'))?.text()).toBe(`${++count}`)
    }
    await ended
  }

  await countUntil(Promise.resolve())
  const [head] = await cluster.members()
  // A node has two processes: the data server and the coordinator.
  expect(head?.pids).toHaveLength(2)
  await countUntil(Promise.resolve(head?.kill()))
  expect((await cluster.members()).map(({ name }) => name)).not.toContain(head?.name)
  head?.start()
  await cluster.untilWhole()
  await countUntil(Promise.resolve())
  // A node that says that it has caught up has a coordinator that has, too.
  expect(await head?.page('coordinator-http-port', '/syncedz')).toBe('ok\n')
})
