/** Tests how a torture run records its history of operations, checks it, and measures the cost of faults. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { asChainId } from '../../protocol/ids.ts'
import { parseHistoryInAnyFormat } from '../../workbench/sim/checker/formats/parse-history.ts'
import type { HistoryEvent } from '../../workbench/sim/checker/operations.ts'
import { eventsToOperations, HistoryRecorder } from '../../workbench/sim/client/history-recorder.ts'
import { WorkloadKeyGroupPool } from '../../workbench/sim/client/key-groups.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { writeHistoryFile } from '../../workbench/sim/write-history.ts'
import { checkHistory, failedOrUnknownPartitions } from './checker.ts'
import { computeFaultImpact } from './fault-impact.ts'
import { eventsForOperations, writeVerdictPage } from './history-file.ts'
import { RecordingClient } from './recording-client.ts'

const STOPPED_CLOCK = { nowUs: 7 }

const verdictOf = (events: readonly HistoryEvent[]) =>
  checkHistory(events, { signal: new AbortController().signal, progress: () => {} })

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'catenary-history-'))
})
afterEach(() => rmSync(directory, { recursive: true }))

describe('the recorder', () => {
  test('gives every event a time of its own, in the order in which events were seen', () => {
    const recorder = new HistoryRecorder(STOPPED_CLOCK)
    const operationCount = 1000
    for (let i = 0; i < operationCount; i++)
      recorder.ok(recorder.invoke('a', { f: 'get', key: 'x' }), { found: null })
    const times = recorder.events.map(({ time }) => time)
    // The clock stands still, and each operation has two events: its invocation and its end.
    expect(new Set(times).size).toBe(2 * operationCount)
    expect(times).toEqual([...times].sort((a, b) => a - b))
  })

  test('leaves out failed operations, and keeps unanswered ones open', () => {
    const recorder = new HistoryRecorder(STOPPED_CLOCK)
    const invokePut = (processName: string, value: string) =>
      recorder.invoke(processName, { f: 'put', key: 'x', value })
    const refused = invokePut('refused', '0')
    const timedOut = invokePut('timed out', '1')
    invokePut('still waiting', '2')
    recorder.fail(refused, 'OVERLOADED')
    // As in Jepsen, `info` records an unknown outcome.
    recorder.info(timedOut, 'TIMEOUT')
    expect(eventsToOperations(recorder.events)).toMatchObject([
      { process: 'timed out', return: Number.POSITIVE_INFINITY },
      { process: 'still waiting', return: Number.POSITIVE_INFINITY },
    ])
  })

  test('gets each try of a repeated write, and the checker lets an unanswered try take effect late', async () => {
    const history = new HistoryRecorder(STOPPED_CLOCK)
    const perform = vi.fn(async () => {
      void client.stop()
      return {}
    })
    perform.mockRejectedValueOnce(new Error('NO_REPLY'))
    const driver = {
      repeatsWrites: true,
      isReady: () => true,
      draw: () => ({ input: { f: 'put', key: 'x', value: 'granted' } as const }),
      perform,
      isDefinite: () => false,
      close: async () => {},
    }
    const groups = new WorkloadKeyGroupPool([asChainId('c0')])
    const client = new RecordingClient('a', driver, { history, groups, rng: new Rng(1), pauseMsMax: 0 })
    client.start()
    await expect.poll(() => history.counts).toEqual({ ok: 1, failed: 0, unknown: 1 })
    expect(client.repeatCount).toBe(1)

    const revokeAndReadGranted = () => {
      history.ok(history.invoke('b', { f: 'put', key: 'x', value: 'revoked' }), {})
      history.ok(history.invoke('b', { f: 'get', key: 'x' }), { found: { value: 'granted' } })
      return verdictOf(history.events)
    }
    expect((await revokeAndReadGranted()).conclusion).toBe('linearizable')
    // Only one try was unanswered.
    expect((await revokeAndReadGranted()).conclusion).toBe('not-linearizable')
  })

  test('gives events that survive being written to a history file and parsed again', () => {
    const recorder = new HistoryRecorder(STOPPED_CLOCK)
    recorder.ok(recorder.invoke('a', { f: 'put', key: 'x', value: '1' }), { version: 4 })
    recorder.ok(recorder.invoke('a', { f: 'multi-get', keys: ['{g}a', '{g}b'] }), { values: [null, null] })
    recorder.info(recorder.invoke('b', { f: 'increment', key: 'x', by: 2 }), 'TIMEOUT')
    const file = join(directory, 'history.ndjson')
    writeHistoryFile(file, recorder.events, { seed: 7 })
    const history = parseHistoryInAnyFormat(readFileSync(file, 'utf8'))
    expect(history.model, 'the default of `writeHistoryFile`').toBe('transactions')
    expect(history.about).toEqual({ seed: 7 })
    expect(history.operations).toHaveLength(3)
  })
})

describe('the verdict', () => {
  test('accepts a linearizable history, and checks each group of keys separately', async () => {
    const recorder = new HistoryRecorder(STOPPED_CLOCK)
    recorder.ok(recorder.invoke('a', { f: 'put', key: 'x', value: '1' }), { version: 4 })
    recorder.ok(recorder.invoke('b', { f: 'get', key: 'x' }), { found: { value: '1', version: 4 } })
    recorder.ok(recorder.invoke('b', { f: 'multi-get', keys: ['{g}a', '{g}b'] }), { values: [null, null] })
    const verdict = await verdictOf(recorder.events)
    expect(verdict).toMatchObject({ conclusion: 'linearizable', operations: 3 })
    expect(verdict.parts.map(({ name }) => name)).toEqual(['x', '{g}a, {g}b'])
    expect(failedOrUnknownPartitions(verdict)).toEqual([])
  })

  test('finds a stale read, and writes a page with the command that repeats the run', async () => {
    const recorder = new HistoryRecorder(STOPPED_CLOCK)
    recorder.ok(recorder.invoke('a', { f: 'put', key: 'x', value: '1' }), { version: 4 })
    recorder.ok(recorder.invoke('b', { f: 'get', key: 'x' }), { found: null }) // stale: it misses the put
    recorder.ok(recorder.invoke('b', { f: 'get', key: 'y' }), { found: null })
    const verdict = await verdictOf(recorder.events)
    const [failed, ...others] = failedOrUnknownPartitions(verdict)
    expect(failed?.name).toBe('x')
    expect(others).toEqual([])
    // The put and the get of x have two events each.
    expect(eventsForOperations(recorder.events, failed?.operations ?? [])).toHaveLength(4)
    writeVerdictPage(join(directory, 'page.html'), verdict, { command: 'torture --seed 7' })
    expect(readFileSync(join(directory, 'page.html'), 'utf8')).toContain('torture --seed 7')
  })
})

describe('the impact of a fault', () => {
  test('counts the operations that end during the fault, and the whole of each stall that overlaps it', () => {
    const succeeded = (
      f: 'get' | 'put',
      { op, fromUs, toUs }: { op: number; fromUs: number; toUs: number },
    ): HistoryEvent[] => [
      {
        type: 'invoke',
        op,
        process: 'a',
        time: fromUs,
        input: f === 'get' ? { f, key: 'x' } : { f, key: 'x', value: '1' },
      },
      { type: 'ok', op, time: toUs, output: f === 'get' ? { found: null } : { version: op } },
    ]
    const events: HistoryEvent[] = [
      ...succeeded('get', { op: 1, fromUs: 0, toUs: 1000 }),
      ...succeeded('get', { op: 2, fromUs: 1000, toUs: 9000 }),
      ...succeeded('put', { op: 3, fromUs: 0, toUs: 5000 }),
      { type: 'invoke', op: 4, process: 'b', time: 0, input: { f: 'delete', key: 'x' } },
      { type: 'info', op: 4, time: 5500, reason: 'TIMEOUT' },
    ]
    const fault = { kind: 'kill', what: '', fromUs: 4000, toUs: 6000 } as const
    const [kill, wholeRun] = computeFaultImpact(events, [fault], { fromUs: 0, toUs: 10_000 })
    expect(kill).toEqual({
      kind: 'kill',
      count: 1, // the number of faults
      ok: 1, // operation 3
      failed: 0,
      indefinite: 1, // operation 4
      readStallMs: 8, // no read ends between 1 ms and 9 ms
      writeStallMs: 5, // the only successful write ends at 5 ms, in a run of 10 ms
    })
    expect(wholeRun).toMatchObject({ kind: 'all', count: 1, ok: 3, indefinite: 1 })
  })
})
