/** Tests the filling of a store with its first records, and the load that follows, on fake targets. */
import { expect, test } from 'vitest'
import { insertInitialRecords } from '../../../../workbench/compare/load/initial-records.ts'
import { runLoad } from '../../../../workbench/compare/load/run-load.ts'
import type { LoadTarget } from '../../../../workbench/compare/load/target.ts'
import { ycsbWorkload } from '../../../../workbench/compare/workload/workloads.ts'
import { shortLoad } from './short-load.ts'

test('a load uses only the records that were inserted before it', async () => {
  const keys = new Set<string>()
  const target: LoadTarget = {
    // Every request for a key that has not been inserted fails.
    submit({ type, key }, done) {
      if (type === 'insert') keys.add(key)
      setImmediate(() => done(keys.has(key) ? null : `${key} is missing`))
    },
    close: async () => {},
  }
  const workload = ycsbWorkload('A', { recordCount: 300, valueBytes: 100 })
  await insertInitialRecords(target, workload)
  expect(keys.size).toBe(300)
  const { figures } = await runLoad(shortLoad({ workload }), [target])
  expect(figures.errors).toBe(0)
  expect(figures.all?.count, 'the load has made many requests').toBeGreaterThan(100)
})

test('a load reports the first error of a target that fails from its tenth request on', async () => {
  let count = 0
  const target: LoadTarget = {
    submit(_, done) {
      const error = ++count < 10 ? null : `error ${count}`
      setImmediate(() => done(error))
    },
    close: async () => {},
  }
  expect((await runLoad(shortLoad(), [target])).firstError).toBe('error 10')
})

const ONE_RECORD = ycsbWorkload('A', { recordCount: 1, valueBytes: 10 })

test('inserting gives up after 20 refusals, and names the last error', async () => {
  let refusals = 0
  const failing: LoadTarget = {
    submit: (_, done) => setImmediate(() => done(`error ${++refusals}`)),
    close: async () => {},
  }
  await expect(insertInitialRecords(failing, ONE_RECORD)).rejects.toThrow(
    'was refused 20 times; the last time: error 20',
  )
})

test('inserting stops when its signal aborts, although the target never answers', async () => {
  const silent: LoadTarget = { submit() {}, close: async () => {} }
  const stop = new AbortController()
  const inserting = insertInitialRecords(silent, ONE_RECORD, stop.signal)
  stop.abort(new Error('enough'))
  await expect(inserting).rejects.toThrow('enough')
})
