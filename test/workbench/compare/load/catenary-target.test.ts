import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../../../client/client.ts'
import { ClientEngine } from '../../../../client/engine.ts'
import { openLoadTarget } from '../../../../workbench/compare/load/open-target.ts'
import type { SingleRequestLoadOperation } from '../../../../workbench/compare/load/target.ts'
import { submitAll } from '../third-party-kit.ts'
import { startFakeServer } from './fake-server.ts'

/** Opens a load target at a fake server. `heard` collects the requests that the server receives. */
async function openTarget({
  chainCount = 1,
  answer,
}: {
  chainCount?: number
  answer?: Parameters<typeof startFakeServer>[1]
} = {}) {
  const { heard, spec } = await startFakeServer(chainCount, answer)
  const target = await openLoadTarget(spec)
  onTestFinished(() => target.close())
  return { heard, target }
}

const read = (key: string): SingleRequestLoadOperation => ({ type: 'read', key })
const update = (key: string): SingleRequestLoadOperation => ({
  type: 'update',
  key,
  value: new Uint8Array(3),
})

// `submitAll` returns the error of each operation, or null if it has succeeded.
describe('a load on the store', () => {
  test('uses the real client, so writes are numbered in a session of their chain', async () => {
    const { heard, target } = await openTarget()
    expect(await submitAll(target, [update('a'), update('b'), read('a')])).toEqual([null, null, null])
    const writes = heard.flatMap((message) => (message.type === 'write' ? [message] : []))
    expect(writes.map(({ command }) => command.type)).toEqual(['open-session', 'put', 'put'])
    // The request that opens the session has no number yet.
    expect(writes.map(({ identity }) => identity?.requestNumber)).toEqual([undefined, 1, 2])
  })

  // On the fast path, the client sends a read without submitting it to its `ClientEngine`.
  test.each(['spread', 'nearest', 'head', 'tail'] as const)(
    'calls the public `get`, and each read takes the fast path with the policy %s',
    async (readPolicy) => {
      const { spec } = await startFakeServer(1)
      const target = await openLoadTarget({ ...spec, reads: readPolicy })
      onTestFinished(() => target.close())
      const get = vi.spyOn(Client.prototype, 'get')
      const submitToEngine = vi.spyOn(ClientEngine.prototype, 'submit')
      onTestFinished(() => void vi.restoreAllMocks())

      const operations = Array.from({ length: 64 }, (_, i) => read(`user${i}`))
      expect(await submitAll(target, operations)).toEqual(operations.map(() => null))
      expect(get).toHaveBeenCalledTimes(operations.length)
      expect(submitToEngine).toHaveBeenCalledTimes(0)

      // A write has no fast path, so it shows that the spy sees the other path.
      await submitAll(target, [update('a')])
      expect(submitToEngine).toHaveBeenCalledTimes(1)
    },
  )

  test('spreads its keys over the chains', async () => {
    const { heard, target } = await openTarget({ chainCount: 2 })
    const keys = Array.from({ length: 20 }, (_, i) => `user${i}`)
    const errors = await submitAll(target, [...keys.map(read), ...keys.map(update)])
    expect(errors.filter((error) => error !== null)).toEqual([])
    expect(new Set(heard.map(({ chain }) => chain))).toEqual(new Set(['c0', 'c1']))
  })

  test('sends a scan to every chain', async () => {
    const { heard, target } = await openTarget({ chainCount: 2 })
    expect(await submitAll(target, [{ type: 'scan', key: 'user5', limit: 3 }])).toEqual([null])
    const scans = heard.filter(({ command }) => command.type === 'scan')
    expect(scans.map(({ chain }) => chain).sort()).toEqual(['c0', 'c1'])
    // `after` is exclusive, so the scan starts after a key just below `user5`.
    expect(scans[0]?.command).toEqual({ type: 'scan', prefix: '', after: 'user4\xff', limit: 3, lastMove: 0 })
  })

  test('reports a refused request as an error', async () => {
    const failure = { type: 'failure', code: 'BAD_ARGUMENT', message: 'the server says no' } as const
    const { target } = await openTarget({
      answer: ({ call }) => ({ type: 'failed', call, failure, map: null }),
    })
    expect(await submitAll(target, [read('a')])).toEqual([expect.stringContaining(failure.message)])
  })
})
