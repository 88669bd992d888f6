/** Tests a client of our own library that sends no requests for a while. */
import { execFile } from 'node:child_process'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { startStore } from '../../server/node/local/testing.ts'
import {
  builtEntry,
  membersOf,
  STORY_TIMEOUT_MS,
  type TestCluster,
  until,
  withCluster,
} from '../support/cluster.ts'
import { startNatsServer } from '../support/nats-server.ts'
import { Operator } from '../support/runbook.ts'

const OPTIONS = { servers: 2, replication: 1, coordinators: 1, sessionTimeoutMs: 4_000 }

/** Replaces the only server that a client knows, and checks that the client still finds its key. */
async function replaceOnlyServer({ cluster, connect }: TestCluster): Promise<void> {
  const [original = ''] = await membersOf(cluster)
  const spare = cluster.process(original === 'n1' ? 'n2' : 'n1')
  // Restart the chain's only server while the spare is down. The server then does not know the spare, and so
  // cannot tell the client about it.
  await spare.stop()
  await cluster.process(original).stop()
  cluster.process(original).start()
  await cluster.untilWhole()
  const indexOfOriginal = cluster.servers.findIndex(({ name }) => name === original)
  const client = await connect({ servers: [cluster.clientServers[indexOfOriginal] ?? ''] })
  await client.put('k', 'before')
  expect((await client.status()).map(({ server }) => server)).toEqual([original])

  // The client sends no request while the chain moves to the spare, and the original stops.
  spare.start()
  await until('the spare runs', async () => (await cluster.serverStatus(spare.name))?.admitted === true)
  await new Operator(cluster).type(`catenary chain drain ${original}`)
  await cluster.process(original).stop()
  expect((await client.get('k'))?.text()).toBe('before')
}

test('over TCP, an idle client finds the replacement of its only server', { timeout: STORY_TIMEOUT_MS }, () =>
  withCluster(OPTIONS, replaceOnlyServer),
)

test('over NATS, an idle client finds the replacement of its only server', {
  timeout: STORY_TIMEOUT_MS,
}, async () => {
  const nats = await startNatsServer()
  try {
    await withCluster({ transport: nats.url, ...OPTIONS }, replaceOnlyServer)
  } finally {
    await nats.dispose()
  }
})

test('the connection of an idle client does not keep a process from exiting', {
  timeout: STORY_TIMEOUT_MS,
}, async () => {
  const store = await startStore()
  onTestFinished(store.stop)
  // The script never closes its client. It must exit by itself when its timer has fired.
  const script = `
      const { connect } = await import(process.argv[1])
      await connect(process.argv[2])
      setTimeout(() => console.log('done'), 2000)`
  const clientModule = join(dirname(builtEntry()), '..', 'client', 'index.js')
  const args = ['--input-type=module', '--eval', script, clientModule, store.url]
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 60_000 })
  expect(stdout).toBe('done\n')
})
