/** Tests real load processes. They run the built code of compare/load (`npm test` builds first). */
import { afterAll, describe, expect, test } from 'vitest'
import { LoadProcesses } from '../../compare/load/run-load-process.ts'
import { startFakeServer } from './fake-server.ts'
import { loadTask } from './fake-target.ts'

const processes = new LoadProcesses()
afterAll(() => processes.end())

describe('a load process', () => {
  test('measures, and says when its span begins', async () => {
    const { spec: target } = await startFakeServer(1)
    let spans = 0
    const result = await processes.run(loadTask({ target, bucketMs: 50 }), { onSpan: () => spans++ })
    expect(spans).toBe(1)
    expect(result.errors).toBe(0)
    expect(result.all.count).toBeGreaterThan(10)
    expect(result.clientCpuSeconds).toBeGreaterThan(0)
    expect(result.timeline?.length).toBe(4)
  })

  test('nobody there is a failure in words', async () => {
    await expect(processes.run(loadTask())).rejects.toThrow('ECONNREFUSED')
  })

  test('the signal ends it', async () => {
    const { spec: target } = await startFakeServer(1)
    const stop = new AbortController()
    const running = processes.run(loadTask({ target, measureMs: 60_000 }), {
      signal: stop.signal,
      onSpan: () => stop.abort(new Error('enough')),
    })
    await expect(running).rejects.toThrow('enough')
    await expect(processes.run(loadTask({ target }), { signal: stop.signal })).rejects.toThrow('enough')
  })
})
