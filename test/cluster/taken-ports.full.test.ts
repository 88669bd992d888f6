/** Starts commands while another process has one of their ports. */
import { existsSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { listen } from '../../transport/listen.ts'
import { directory, files, init, node, Run, refused, root, useNodes } from '../support/nodes.ts'

useNodes()

const LAB_DEFAULT_PORT = 8300

test('a node names the process that has its port, and changes no data', async () => {
  // Node `a` is founded with a port, but not started. `catenary dev` then takes that port.
  const [port = 0] = await findFreePorts(1)
  expect(await init('a', { port }).status).toBe(0)
  const dev = new Run(['dev', '--data', join(root, 'dev'), '--port', String(port)])
  await dev.says('is ready')
  const holder = process.platform === 'linux' ? `process ${dev.child.pid} (catenary dev)` : 'another process'
  const message = `127.0.0.1:${port} is in use by ${holder}`

  // Neither `node init` nor the start of `a` writes anything, apart from the lock file of `a`.
  await refused(init('new', { port }), message)
  expect(existsSync(join(root, 'new'))).toBe(false)
  const nodeFiles = () => files('a').filter(([name]) => name !== 'lock')
  const before = nodeFiles()
  await refused(node('a'), message)
  expect(nodeFiles()).toEqual(before)

  // The node starts on another port, as the message advises, and stores that port.
  const [freePort = 0] = await findFreePorts(1)
  await node('a', { port: freePort }).says('is ready')
  expect(directory('a').state.ports.port).toBe(freePort)
})

test('catenary lab avoids its default port if that is taken, but refuses a taken --port', async () => {
  // If `listen` fails, another program has already taken the port, which is all that the test needs.
  const server = createServer()
  await listen(server, { host: '127.0.0.1', port: LAB_DEFAULT_PORT }, () => {}).catch(() => {})
  onTestFinished(() => void server.close())
  const lab = new Run(['lab'])
  await lab.says('The page is served')
  const { port } = new URL(/^http:\S+/m.exec(lab.output)?.[0] ?? '')
  expect(Number(port)).not.toBe(LAB_DEFAULT_PORT)

  // The first lab now has that port.
  await refused(new Run(['lab', '--port', port]), `port ${port} is taken`)
})
