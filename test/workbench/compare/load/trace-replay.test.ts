/** Tests the replay of a trace in virtual time, against a store whose writes take 100 ms and reads 1 ms. */
import { expect, test } from 'vitest'
import { createLoadRunner } from '../../../../workbench/compare/load/create-load-runner.ts'
import { ycsbKeyName } from '../../../../workbench/compare/workload/fnv-hash.ts'
import { VirtualTimeScheduler } from '../../../../workbench/sim/kernel/scheduler.ts'
import { shortLoad } from './short-load.ts'

const KEYS = [0, 1].map(ycsbKeyName)
const read = (atMs, change = {}) => ({
  atMs,
  isWrite: false,
  key: 0,
  sender: 1,
  origin: 0,
  bytes: 0,
  ...change,
})
const write = (atMs, change = {}) => read(atMs, { isWrite: true, ...change })

/** Returns the figures, and texts such as `10 client1 update 0`: the time, the client, the type and the key. */
function replay(requests, { speed = 1, outstandingMax = 100, writeMs = 100 } = {}) {
  const scheduler = new VirtualTimeScheduler()
  const now = () => scheduler.nowUs / 1000
  const after = (ms, act) => void scheduler.after(Math.ceil(ms * 1000), act)
  const sent = []
  const valueBytes = []
  const targets = ['client1', 'client2'].map((name) => ({
    submit({ type, key, value }, done) {
      sent.push(`${now()} ${name} ${type} ${KEYS.indexOf(key)}`)
      if (value !== undefined) valueBytes.push(value.length)
      after(type === 'read' ? 1 : writeMs, () => done(null))
    },
  }))
  const summary = { window: { keyCount: KEYS.length } }
  const load = shortLoad({
    loop: { type: 'open', perSecond: 1, outstandingMax },
    leadInMs: 150,
    measureMs: 50 / speed,
    replay: { summary, requests, speed, clientByOrigin: [0, 1], keepsSizes: true },
  })
  const runner = createLoadRunner(load, targets, { now, after })
  const issue = () => {
    runner.issueDue()
    if (Number.isFinite(runner.nextDueMs)) after(runner.nextDueMs - now(), issue)
  }
  runner.start()
  issue()
  for (let ms = 0; ms < 10_000 && !runner.isDrained; ms += 10) scheduler.runFor(10_000)
  expect(runner.isDrained).toBe(true)
  return { sent, valueBytes, figures: runner.finish() }
}

test('requests are sent at their recorded times, in the order of the file, by the client of their origin', () => {
  const requests = [write(0, { bytes: 7 }), read(0, { key: 1 }), write(40, { origin: 1 })]
  const { sent, valueBytes, figures } = replay(requests)
  expect(sent).toEqual(['0 client1 update 0', '0 client1 read 1', '40 client2 update 0'])
  expect(valueBytes).toEqual([7, 10])
  // The writes end after the window, but in time. So 3 requests were served in 50 ms.
  expect(figures).toMatchObject({ perSecond: 60, writes: { count: 2, meanUs: 100_000 } })
  expect(replay(requests, { speed: 10 }).sent.at(-1)).toBe('4 client2 update 0')
})

test('a read waits for the last write of its own client and key, and that wait is not its latency', () => {
  const { sent, figures } = replay([
    write(0),
    write(5),
    read(10),
    read(20, { sender: 2 }),
    read(30, { key: 1 }),
  ])
  expect(sent.slice(2)).toEqual(['20 client1 read 0', '30 client1 read 1', '105 client1 read 0'])
  expect(figures.reads).toMatchObject({ count: 3, maxUs: 1000 })
})

test('without clients, no read waits', () => {
  expect(replay([write(0, { sender: null }), read(10, { sender: null })]).sent[1]).toBe('10 client1 read 0')
})

test('a wait for room counts as latency, and holds no read back', () => {
  const { sent, figures } = replay([write(0), write(10), read(20, { key: 1 })], { outstandingMax: 1 })
  expect(sent).toEqual(['0 client1 update 0', '20 client1 read 1', '100 client1 update 0'])
  expect(figures.writes.maxUs).toBe(190_000)
})

test('requests without an answer count with their wait', () => {
  const { figures } = replay([write(0), read(10)], { writeMs: 60_000 })
  expect(figures).toMatchObject({ perSecond: 0, all: { count: 2 } })
  expect(figures.reads.p50Us).toBeGreaterThan(2e6)
})
