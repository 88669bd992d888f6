/**
 * Tests what a stream of `/changes` tells an EventSource when its server fails. The first test runs two
 * scripts of docs/using/HTTP.md in Chromium.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { type ErrorCode, StoreError } from '../../../protocol/errors.ts'
import { openGuardedHttpServer } from '../../../runtime/http/guard.ts'
import { gatewayOverClient } from '../../../server/http/gateway.ts'
import { KeyApi } from '../../../server/http/key-api.ts'
import { type DevStore, startDevStore } from '../../../server/node/local/dev-store.ts'
import { findFreePorts } from '../../../server/node/process/free-ports.ts'
import { openStartListener } from '../../../server/node/process/start-listener.ts'
import { startBrowser } from '../../support/browser.ts'
import { exampleBelow } from '../../support/examples.ts'

const DOCUMENT = 'docs/using/HTTP.md'
const host = '127.0.0.1'
const directory = mkdtempSync(join(tmpdir(), 'catenary-event-source-'))
let store: DevStore
let client: Client

const connectToStore = () => connect(`catenary://${host}:${store.ports.native}`, { timeoutMs: 60_000 })

beforeAll(async () => {
  store = await startDevStore({ directory, logger: pino({ level: 'silent' }) })
  client = await connectToStore()
})

afterAll(async () => {
  await client.close()
  await store.stop()
  rmSync(directory, { recursive: true })
})

/** Serves the keys, and an empty page at any other path. With `failure`, each request for keys fails. */
async function serveKeys(
  port: number,
  { failure, connect = connectToStore }: { failure?: ErrorCode; connect?: () => Promise<Client> } = {},
) {
  const keys = new KeyApi({
    gateway: gatewayOverClient(connect),
    onFault: (error) => expect.fail(String(error)),
  })
  const logIn = async () => {
    if (failure !== undefined) throw new StoreError(failure, 'the test has caused this')
    return UNRESTRICTED_PRINCIPAL
  }
  const listener = await openGuardedHttpServer(
    { host, port, isProtected: () => false },
    (request, response, target) => {
      if (keys.serves(target.path)) void keys.answer(request, response, target, logIn)
      else response.writeHead(200, { 'content-type': 'text/html' }).end()
    },
  )
  const close = () => keys.close().then(listener.close)
  onTestFinished(close)
  return { close, keys }
}

async function openPage(port: number) {
  const browser = await startBrowser()
  onTestFinished(() => browser.close())
  const page = await browser.newPage()
  const printed: string[] = []
  page.on('console', (message) => printed.push(message.text()))
  await page.goto(`http://${host}:${port}/`)
  return {
    printed,
    runExampleBelow: (text: string) =>
      page.evaluate(`(async () => {${exampleBelow(text, DOCUMENT).code}})()`),
    untilPrinted: (line: string) => expect.poll(() => printed, { timeout: 60_000 }).toContain(line),
  }
}

test('an EventSource misses nothing during transient failures, and gives up at a lasting one', async () => {
  const [port = 0] = await findFreePorts(1)
  const first = await serveKeys(port)
  const { printed, runExampleBelow, untilPrinted } = await openPage(port)

  // The first script follows the prefix `todo:`. It prints each change, and the code of each failure.
  await runExampleBelow('This script follows')
  await untilPrinted('following')
  // The second script sets `todo:1` to milk, reads and prints that value, and deletes the key.
  await runExampleBelow('need only `fetch`')
  await untilPrinted('milk')
  await untilPrinted('todo:1 is deleted')

  // The server stops, and the page does not hear of the next write.
  await first.close()
  await client.put('todo:2', 'bread')

  // The port now answers as that of a starting server does. Then two servers fail in other transient ways.
  const starting = openStartListener({ host, port })
  await untilPrinted('NOT_SERVING').finally(starting.close)
  for (const failure of ['OVERLOADED', 'TIMEOUT'] as const) {
    const failing = await serveKeys(port, { failure })
    await untilPrinted(failure)
    await failing.close()
  }

  // A working server sends the write that the page has missed, and repeats no other.
  const recovered = await serveKeys(port)
  await untilPrinted('todo:2 is bread')
  expect(printed.filter((line) => line.startsWith('todo:'))).toEqual([
    'todo:1 is milk',
    'todo:1 is deleted',
    'todo:2 is bread',
  ])
  await recovered.close()

  // A missing grant is a lasting failure. The first script prints this line when its EventSource is closed.
  await serveKeys(port, { failure: 'FORBIDDEN' })
  await untilPrinted('ended for good')
}, 300_000)

test('a stream that is still opening when its server stops gets the failure NOT_SERVING as an event', async () => {
  const [port = 0] = await findFreePorts(1)
  // The first request makes the key API connect to the store. The API is closed just before that returns.
  const connectAndStop = async (): Promise<Client> => {
    const connected = await connectToStore()
    void server.keys.close()
    return connected
  }
  const server = await serveKeys(port, { connect: connectAndStop })
  const response = await fetch(`http://${host}:${port}/changes`, { headers: { accept: 'text/event-stream' } })
  expect(response.status).toBe(200)
  expect(await response.text()).toContain('"code":"NOT_SERVING"')
})
