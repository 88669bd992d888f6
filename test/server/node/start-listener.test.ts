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
    const ask = (path) => fetch('http://127.0.0.1:${port}/' + path).then(({ status }) => status, () => 'none')
    while ((await ask('healthz')) === 'none');
    console.log(await ask('healthz'), await ask('readyz'), await ask('syncedz'), await ask('kv/a'), await ask('status'))`
  // `spawnSync` blocks the event loop of this process while the child sends its requests.
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { timeout: 60_000 })
  expect(String(stdout)).toBe('200 503 503 503 none\n')
  await listener.close()
  const server = createServer()
  await listen(server, address, () => {})
  server.close()
})
