import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import type { RunningSystem } from '../../compare/system.ts'
import { etcd } from '../../compare/systems/etcd.ts'
import { mustBeThere, withFolder } from '../compare/peer-kit.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'
import { catenary, startCatenary } from './run-catenary.ts'

const PATIENCE = { timeout: 60_000, interval: 50 }

let solo: SoloServer
let client: Client
let env: Record<string, string>
let running: RunningSystem
let address: string
let ended: () => void
let folder: Promise<void>

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  const server = `127.0.0.1:${solo.server.address?.port}`
  env = { CATENARY_SERVERS: server }
  client = await connect({ servers: [server] })
  await mustBeThere(etcd)
  await new Promise<void>((resolve, reject) => {
    folder = withFolder(async (directory) => {
      running = await etcd.start({ directory, durability: 'durable', replicas: 1 })
      resolve()
      await new Promise<void>((end) => {
        ended = end
      })
      await running.stop()
    })
    folder.catch(reject)
  })
  const target = running.variants[0]?.target
  if (target?.kind !== 'etcd') throw new Error('no address')
  address = target.endpoints[0] ?? ''
})

beforeEach(async () => {
  await ask('kv/deleterange', { key: 'AA==', range_end: 'AA==' })
})

afterAll(async () => {
  ended?.()
  await folder
  await client?.close()
  await solo?.close()
})

const base64 = (bytes: string | Buffer) => Buffer.from(bytes).toString('base64')

async function ask(method: string, request: object): Promise<Record<string, string>> {
  const response = await fetch(`http://${address}/v3/${method}`, {
    method: 'POST',
    body: JSON.stringify(request),
  })
  expect(response.ok).toBe(true)
  return (await response.json()) as Record<string, string>
}

const put = (key: string | Buffer, value: string | Buffer, lease?: string) =>
  ask('kv/put', { key: base64(key), value: base64(value), ...(lease !== undefined && { lease }) })

test('import copies all pages of keys, any bytes, and what is left of a lease', async () => {
  const puts = Array.from({ length: 1100 }, (_, i) => ({
    request_put: { key: base64(`/registry/${i}`), value: base64(`${i}`) },
  }))
  // A transaction of etcd has at most 128 operations.
  while (puts.length > 0) await ask('kv/txn', { success: puts.splice(0, 100) })
  await put(Buffer.from([0xff, 0]), Buffer.from([1, 0xfe]))
  await put('empty', '')
  const { ID } = await ask('lease/grant', { TTL: 1000 })
  await put('leased', 'x', ID)
  await put('k'.repeat(70_000), 'its name is too long')

  const result = await catenary(['import', `etcd://${address}`], { env })
  expect(result.stderr).toContain('its name has 70000 bytes')
  expect(result.status).toBe(1)
  let count = 0
  for await (const _ of client.scan({ prefix: '/registry/' })) count++
  expect(count).toBe(1100)
  expect((await client.get('/registry/1099'))?.text()).toBe('1099')
  expect(Buffer.from((await client.get(Buffer.from([0xff, 0])))?.value ?? '')).toEqual(Buffer.from([1, 0xfe]))
  expect((await client.get('empty'))?.value.length).toBe(0)
  const leftMs = Number((await client.get('leased'))?.expiresAt) - Date.now()
  expect(leftMs).toBeGreaterThan(900_000)
  expect(leftMs).toBeLessThanOrEqual(1_000_000)
})

test('--follow copies changes until Ctrl-C', async () => {
  await put('a', 'old')
  await put('b', 'old')
  const command = startCatenary(['import', `etcd://${address}`, '--follow'], { env })
  await vi.waitFor(async () => expect((await client.get('b'))?.text()).toBe('old'), PATIENCE)
  await put('a', 'new')
  await ask('kv/deleterange', { key: base64('b') })
  await vi.waitFor(async () => {
    expect((await client.get('a'))?.text()).toBe('new')
    expect(await client.get('b')).toBeNull()
  }, PATIENCE)
  command.interrupt()
  expect(await command.ended).toMatchObject({ status: 0 })
})

test('nobody there: it says where it asked', async () => {
  const result = await catenary(['import', 'etcd://127.0.0.1:65533'], { env })
  expect(result).toMatchObject({ status: 1 })
  expect(result.stderr).toContain('http://127.0.0.1:65533/v3: connect ECONNREFUSED')
})
