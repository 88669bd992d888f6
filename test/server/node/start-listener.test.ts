/** The start listener answers on the http port while a node is starting, from a thread of its own. */
import { spawnSync } from 'node:child_process'
import { createServer } from 'node:net'
import { expect, test } from 'vitest'
import { findFreePorts } from '../../../server/node/process/free-ports.ts'
import { openStartListener } from '../../../server/node/process/start-listener.ts'
import { listen } from '../../../transport/listen.ts'

test('health checks are answered while the event loop is blocked, and the port is free afterwards', async () => {
  const [port = 0] = await findFreePorts(1)
  const address = { host: '127.0.0.1', port }
  const listener = openStartListener(address)
  const script = `
    const ask = (path) =>
      fetch('http://127.0.0.1:${port}' + path).then(({ status }) => status, () => 'no answer')
    while ((await ask('/healthz')) === 'no answer') {} // wait until the listener is up
    const statuses = {}
    for (const path of ['/healthz', '/readyz', '/syncedz', '/kv/a', '/status'])
      statuses[path] = await ask(path)
    console.log(JSON.stringify(statuses))`
  // `spawnSync` blocks the event loop of this process while the child sends its requests.
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { timeout: 60_000 })
  await listener.close()
  expect(JSON.parse(String(stdout))).toEqual({
    '/healthz': 200,
    '/readyz': 503,
    '/syncedz': 503,
    '/kv/a': 503,
    '/status': 'no answer', // the connection is closed, which makes the `catenary` commands retry
  })

  // The real listener can now take the port.
  const server = createServer()
  await listen(server, address, () => {})
  expect(server.address()).toMatchObject({ port })
  server.close()
})
