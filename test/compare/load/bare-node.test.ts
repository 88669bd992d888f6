import { mkdtempSync, rmSync, statSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { insertAll } from '../../../compare/load/load-records.ts'
import { runLoad } from '../../../compare/load/run-load.ts'
import type { Target, WireOperation } from '../../../compare/load/target.ts'
import { ycsb } from '../../../compare/workload/workloads.ts'
import { runBareServer } from '../../bench/bare-node/bare-server.ts'
import { listenBare } from '../../bench/bare-node/bare-socket.ts'
import { openBare } from '../../bench/bare-node/bare-target.ts'
import { shortLoad } from './short-load.ts'

const ask = (target: Target, operation: WireOperation) =>
  new Promise<string | null>((resolve) => target.submit(operation, resolve))

describe.each(['fixed', 'fields'] as const)('a bare server in %s', (codec) => {
  test('answers what is asked of it, values of every size', async () => {
    const target = await openBare({
      port: await runBareServer({ codec, port: 0, next: null, file: null }),
      codec,
    })
    for (const bytes of [0, 1, 1000, 100_000, 1_000_000]) {
      const key = `k${bytes}`.padEnd(60, 'é')
      expect(await ask(target, { type: 'insert', key, value: new Uint8Array(bytes) })).toBeNull()
      expect(await ask(target, { type: 'read', key })).toBeNull()
    }
    expect(await ask(target, { type: 'read', key: 'nothing' })).toBeNull()
    expect(await ask(target, { type: 'scan', key: 'a', limit: 3 })).toBe('a bare yardstick knows no scan')
    await target.close()
    expect(await ask(target, { type: 'read', key: 'a' })).toContain('closed')
  })

  test('holds a load, loaded first', async () => {
    const spec = {
      port: await runBareServer({ codec, port: 0, next: null, file: null }),
      codec,
    } as const
    const workload = ycsb('A', { recordCount: 300, valueBytes: 100 })
    const target = await openBare(spec)
    await insertAll(target, workload)
    const { figures: result } = await runLoad(shortLoad({ workload }), [target])
    await target.close()
    expect(result.errors).toBe(0)
    expect(result.all?.count).toBeGreaterThan(100)
  })
})

describe.each(['fixed', 'fields'] as const)('a bare relay in %s', (codec) => {
  test.each([false, true])('acknowledges each write once all have it (on a disk: %s)', async (onDisk) => {
    const folder = mkdtempSync(join(tmpdir(), 'catenary-relay-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    let next: number | null = null
    for (const name of ['tail', 'middle', 'head'])
      next = await runBareServer({ codec, port: 0, next, file: onDisk ? join(folder, name) : null })
    const spec = { port: next ?? 0, codec } as const
    const workload = { ...ycsb('A', { recordCount: 50, valueBytes: 20_000 }), shares: { update: 1 } }
    const target = await openBare(spec)
    const { figures: result } = await runLoad(shortLoad({ workload }), [target])
    await target.close()
    expect(result.errors).toBe(0)
    expect(result.all?.count).toBeGreaterThan(0)
    if (onDisk) {
      const sizes = ['head', 'middle', 'tail'].map((name) => statSync(join(folder, name)).size)
      expect(sizes[0]).toBeGreaterThanOrEqual((result.all?.count ?? 0) * 20_000)
      expect(new Set(sizes).size).toBe(1)
    }
  })
})

test('a server that goes away in the middle of a run gives a clear error', async () => {
  const sockets: Socket[] = []
  const { port, server } = await listenBare(() => () => setTimeout(() => sockets[0]?.destroy(), 100))
  server.on('connection', (socket) => sockets.push(socket))
  const spec = { port, codec: 'fixed' } as const
  const target = await openBare(spec)
  const { firstError } = await runLoad(shortLoad(), [target])
  expect(firstError).toBe('the bare process: the connection was closed')
  server.close()
  await expect(openBare(spec)).rejects.toThrow('ECONNREFUSED')
})

test('loading gives up with the last error, and at the signal', async () => {
  const workload = ycsb('A', { recordCount: 10, valueBytes: 10 })
  const failing: Target = {
    submit: (_, done) => setImmediate(() => done('no room')),
    close: async () => {},
  }
  await expect(insertAll(failing, workload)).rejects.toThrow('was refused 20 times; the last time: no room')
  const silent: Target = { submit() {}, close: async () => {} }
  const stop = new AbortController()
  const loading = insertAll(silent, workload, stop.signal)
  stop.abort(new Error('enough'))
  await expect(loading).rejects.toThrow('enough')
})
