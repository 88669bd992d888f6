/**
 * Tests the lab server over HTTP. Each event of its stream has a snapshot of the cluster, and new lines of
 * the story, which lists the cluster's changes in words.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { connect as connectTcp } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, test } from 'vitest'
import {
  type LabServerOptions,
  type RunningLabServer,
  startLabServer,
} from '../../../../../workbench/console/lab-server.ts'
import type { LiveStreamEvent } from '../../../../../workbench/console/snapshot.ts'
import { ClusterStatusPoller } from '../../../../../workbench/console/status-poller.ts'
import { coordinatorStatus, fakeProcess, serverStatus } from '../../../console/fake-cluster.ts'

const cleanups: (() => Promise<void> | void)[] = []
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
})

async function startLab(options: Partial<LabServerOptions>): Promise<RunningLabServer> {
  const pageDirectory = mkdtempSync(join(tmpdir(), 'lab-page-'))
  writeFileSync(join(pageDirectory, 'index.html'), '<title>the page</title>')
  const lab = await startLabServer({ port: 0, pageDirectory, everyMs: 20, ...options })
  cleanups.push(() => rmSync(pageDirectory, { recursive: true }))
  cleanups.push(() => lab.close())
  return lab
}

/** Starts the chain c0 with n1, n2 and n3 in epoch 3, and one coordinator, which leads term 2. */
async function startFakeCluster() {
  const processes = {
    n1: await fakeProcess(serverStatus('n1')),
    n2: await fakeProcess(serverStatus('n2')),
    n3: await fakeProcess(serverStatus('n3')),
    'coordinator-1': await fakeProcess(coordinatorStatus('coordinator-1')),
  }
  for (const one of Object.values(processes)) cleanups.push(() => one.kill())
  return { ...processes, addresses: Object.values(processes).map(({ address }) => address) }
}

const EVENTS_MAX = 500
const DATA_PREFIX = 'data: '

/** Reads the stream until an event satisfies `wanted`. */
async function waitForEvent(
  lab: RunningLabServer,
  wanted: (event: LiveStreamEvent) => boolean,
): Promise<LiveStreamEvent> {
  const controller = new AbortController()
  const response = await fetch(`http://127.0.0.1:${lab.port}/live/events`, { signal: controller.signal })
  const reader = (response.body as ReadableStream<Uint8Array<ArrayBuffer>>)
    .pipeThrough(new TextDecoderStream())
    .getReader()
  let incompleteMessage = ''
  let eventCount = 0
  try {
    while (eventCount < EVENTS_MAX) {
      const { value, done } = await reader.read()
      if (done) break
      const messages = (incompleteMessage + value).split('\n\n')
      incompleteMessage = messages.pop() ?? ''
      for (const message of messages) {
        if (!message.startsWith(DATA_PREFIX)) continue
        eventCount++
        const event = JSON.parse(message.slice(DATA_PREFIX.length)) as LiveStreamEvent
        if (wanted(event)) return event
      }
    }
    throw new Error('the stream ended, or had no matching event')
  } finally {
    controller.abort()
  }
}

const nextEvent = (lab: RunningLabServer) => waitForEvent(lab, () => true)

/** Returns the HTTP status of a request with this Host header, which `fetch` does not let us set. */
function statusWithHost(port: number, host: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const sent = request({ host: '127.0.0.1', port, path: '/', headers: { host } }, (response) => {
      response.resume()
      resolve(response.statusCode ?? 0)
    })
    sent.on('error', reject).end()
  })
}

describe('the page', () => {
  test('is served, but paths outside its folder and other methods are refused', async () => {
    const { port, url } = await startLab({})
    expect(await (await fetch(url)).text()).toContain('the page')
    for (const path of ['/..%2f..%2fetc/passwd', '/%2e%2e/package.json', '//etc/passwd', '/nothing'])
      expect((await fetch(`http://127.0.0.1:${port}${path}`)).status, path).toBe(404)
    expect((await fetch(url, { method: 'DELETE' })).status).toBe(405)
  })

  test('is not served under a foreign host name that resolves to this machine', async () => {
    const { port } = await startLab({})
    expect(await statusWithHost(port, 'evil.example')).toBe(403)
    expect(await statusWithHost(port, `localhost:${port}`)).toBe(200)
  })

  test('says how to build it if it is not built', async () => {
    const { url } = await startLab({ pageDirectory: join(tmpdir(), 'there-is-no-such-page') })
    const response = await fetch(url)
    expect(response.status).toBe(503)
    expect(await response.text()).toContain('npm run build')
  })

  test('is still served after a malformed request', async () => {
    const { port, url } = await startLab({})
    await new Promise<void>((resolve) => {
      const socket = connectTcp(port, '127.0.0.1', () => socket.end('\0\xff garbage \r\n\r\n'))
      socket.on('close', () => resolve()).on('error', () => {})
      socket.resume()
    })
    expect((await fetch(url)).status).toBe(200)
  })
})

describe('a cluster', () => {
  test('is shown with its servers, its coordinators and the story of its events', async () => {
    const { addresses } = await startFakeCluster()
    const lab = await startLab({ watch: { addresses } })
    const { snapshot, story, controls } = await nextEvent(lab)
    expect(snapshot.servers.map(({ name, replicas }) => [name, replicas[0]?.role])).toEqual([
      ['n1', 'head'],
      ['n2', 'middle'],
      ['n3', 'tail'],
    ])
    expect(snapshot.coordinators).toMatchObject([{ name: 'coordinator-1', role: 'leader', term: 2 }])
    expect(story.map(({ text }) => text)).toEqual([
      'c0 is n1, n2, n3, epoch 3',
      'coordinator-1 leads the coordinators, term 2',
    ])
    expect(controls).toBeNull()
  })

  test('shows a dead server as silent, and the story reports the consequences', async () => {
    const { addresses, n1, n2, n3 } = await startFakeCluster()
    const lab = await startLab({ watch: { addresses } })
    await nextEvent(lab)

    await n2.kill()
    const dead = await waitForEvent(lab, ({ snapshot }) =>
      snapshot.servers.some(({ name, answers }) => name === 'n2' && !answers),
    )
    expect(dead.snapshot.servers, 'n2 is still listed').toHaveLength(3)

    n1.status = serverStatus('n1', { epoch: 4, members: ['n1', 'n3'] })
    n3.status = serverStatus('n3', { epoch: 4, members: ['n1', 'n3'] })
    await waitForEvent(lab, ({ snapshot }) => snapshot.chains[0]?.epoch === 4)
    const { story } = await nextEvent(lab)
    // A new stream begins with the whole story. Its first two lines describe the healthy cluster.
    expect(story.slice(2).map(({ text }) => text)).toEqual([
      'n2 no longer answers',
      'n2 was dropped; c0 is now n1, n3 at epoch 4',
    ])
  })

  test('shows a hanging process as late at first, and as silent after three missed polls', async () => {
    const { 'coordinator-1': coordinator } = await startFakeCluster()
    const poller = new ClusterStatusPoller({ addresses: [coordinator.address] })
    await expect.poll(async () => (await poller.poll()).snapshot.coordinators).toHaveLength(1)
    coordinator.hangs = true
    const late = await poller.poll()
    expect(late.snapshot.coordinators).toMatchObject([{ answers: true, isLate: true, role: 'leader' }])
    expect(late.story.filter(({ kind }) => kind === 'bad')).toEqual([])
    expect((await poller.poll()).story, 'after the second missed poll').toEqual([])
    const silent = await poller.poll()
    expect(silent.story.map(({ text }) => text)).toContain('coordinator-1 no longer answers')
  })

  test('shows processes that are absent or send a malformed status as unidentified', async () => {
    const wrongTypes = await fakeProcess({ server: 7, replicas: 'many' })
    const malformedReplicas = await fakeProcess({
      server: 'n9',
      replicas: [null, 5, { chain: {}, members: [1] }],
    })
    const gone = await fakeProcess({})
    await gone.kill()
    cleanups.push(
      () => wrongTypes.kill(),
      () => malformedReplicas.kill(),
    )
    const lab = await startLab({
      watch: {
        addresses: [wrongTypes.address, malformedReplicas.address, gone.address],
        names: new Map([[gone.address, 'n3']]),
      },
    })
    const { snapshot } = await nextEvent(lab)
    expect(snapshot.unidentified).toMatchObject([
      { address: wrongTypes.address, answers: false },
      { address: malformedReplicas.address, answers: false },
      { address: gone.address, answers: false, name: 'n3' },
    ])
    expect(snapshot.servers).toEqual([])
  })
})

describe('buttons', () => {
  const controlCalls: string[] = []
  let busy: string | null = null
  const controls = {
    busy: () => busy,
    processes: () => [{ name: 'n1', runs: true }],
    kill: async (name: string) => void controlCalls.push(`kill ${name}`),
    restart: async (name: string) => void controlCalls.push(`restart ${name}`),
  }
  const post = (lab: RunningLabServer, body: unknown) =>
    fetch(`http://127.0.0.1:${lab.port}/live/act`, {
      method: 'POST',
      body: typeof body === 'string' ? body : JSON.stringify(body),
    })

  test('kill and restart the processes that were started here, and bad requests are refused', async () => {
    const { addresses } = await startFakeCluster()
    const lab = await startLab({ watch: { addresses }, controls })
    const token = (await nextEvent(lab)).controls?.token
    expect((await post(lab, { token, process: 'n1', do: 'kill' })).status).toBe(204)
    expect((await post(lab, { token, process: 'n1', do: 'restart' })).status).toBe(204)
    expect(controlCalls).toEqual(['kill n1', 'restart n1'])

    const killN1 = { token, process: 'n1', do: 'kill' }
    const badRequests = [
      { flaw: 'a wrong token', status: 403, body: { ...killN1, token: 'x' } },
      { flaw: 'a process that was not started here', status: 404, body: { ...killN1, process: 'n2' } },
      { flaw: 'an unknown action', status: 400, body: { ...killN1, do: 'format' } },
      { flaw: 'broken JSON', status: 400, body: '{' },
      { flaw: 'JSON that is not an object', status: 400, body: 'null' },
      { flaw: 'too long a body', status: 400, body: { ...killN1, padding: 'x'.repeat(5000) } },
    ]
    for (const { flaw, status, body } of badRequests)
      expect((await post(lab, body)).status, flaw).toBe(status)

    busy = 'a process is restarting'
    expect((await post(lab, killN1)).status, 'while the controls are busy').toBe(409)
    expect(controlCalls, 'no refused request had an effect').toEqual(['kill n1', 'restart n1'])
    expect((await fetch(`http://127.0.0.1:${lab.port}/live/act`)).status, 'a GET').toBe(405)
  })

  test('are refused for a cluster that was started elsewhere', async () => {
    const lab = await startLab({})
    const response = await post(lab, { token: '', process: 'n1', do: 'kill' })
    expect(response.status).toBe(403)
    expect(await response.text()).toContain('not started here')
  })
})
