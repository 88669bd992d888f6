import { resolve } from 'node:path'
import { describe, expect, test } from 'vitest'
import { formatVerdictLines } from '../../cli/check/verdict-text.ts'
import { formatInjectedFaults, replayCommandLineForRun } from '../../cli/sim/one-seed.ts'
import {
  cliInvocationCommand,
  formatSimulationFailure,
  replayCommandLine,
} from '../../cli/sim/replay-command.ts'
import { checkLinearizability } from '../../workbench/sim/checker/check.ts'
import type { HistoryOperation } from '../../workbench/sim/checker/operations.ts'

/** A key of the largest size, 4,096 bytes. */
const LONG_KEY = `{18}a${'.'.repeat(4091)}`

test('the command that repeats a seed starts the same program', () => {
  // The argument is the path with which the program was started.
  expect(cliInvocationCommand('/usr/lib/node_modules/.bin/catenary')).toBe('npx catenary')
  expect(cliInvocationCommand(resolve('dist/cli/main.js'))).toBe('node dist/cli/main.js')
  expect(cliInvocationCommand('/some where/cli/main.js')).toBe("node '/some where/cli/main.js'")
  expect(cliInvocationCommand('/mutant/cli/bundle-entry.js')).toBe('node /mutant/cli/bundle-entry.js')
})

test('the command that repeats a seed has the options of the run', () => {
  expect(replayCommandLine(7, { profile: 'slots' })).toMatch(/ sim --seed 7 --profile slots$/)
  expect(replayCommandLine(7, { faults: ['crash'], clients: 8 })).toMatch(
    / sim --seed 7 --faults crash --clients 8$/,
  )
})

describe('the command that repeats a failed run', () => {
  /** Returns that command for seed 1. `out` is the folder in which the run has saved its plan of faults. */
  const commandAfter = (flags: Partial<Parameters<typeof replayCommandLineForRun>[1]>) =>
    replayCommandLineForRun(1, { options: {}, planFile: null, shrink: false, out: 'failure', ...flags })

  test('names only the seed if the seed has chosen the faults', () => {
    expect(commandAfter({})).toMatch(/ sim --seed 1$/)
  })

  test('names the plan that the run was given', () => {
    expect(commandAfter({ planFile: 'a.json' })).toMatch(/ sim --seed 1 --plan a.json$/)
  })

  test('names the saved plan if the run has shrunk its faults', () => {
    expect(commandAfter({ shrink: true })).toMatch(/ sim --seed 1 --plan failure\/plan.json$/)
  })

  test('shrinks again if the shrunk plan was not saved', () => {
    expect(commandAfter({ shrink: true, out: null })).toMatch(/ --seed 1 --shrink --out failure$/)
  })
})

test('only faults that happened are listed, at their times in the trace', () => {
  const outageAt = (atMs: number) =>
    ({ kind: 'crash', atMs, fault: { type: 'coordinator-outage', downMs: 5 } }) as const
  const plan = { actions: [outageAt(1_000), outageAt(2_000), outageAt(3_000)] } as never
  // The plan's times count from 3.5 s of the trace, so its first fault happens at 4.5 s.
  expect(formatInjectedFaults({ plan, faultsDone: 1, faultsFromSeconds: 3.5 })).toEqual([
    '  faults: 1 (2 more were planned for after the failure)',
    '    4.500 s: coordinator-outage downMs=5',
  ])
})

test('a failure has its virtual time, and long keys are cut', () => {
  const failure = { kind: 'stuck', what: `no answer for ${LONG_KEY}`, details: '', atSeconds: 7.5 } as const
  const text = formatSimulationFailure(failure)
  expect(text).toMatch(
    /^stuck at 7\.500000 s of virtual time: no answer for \{18\}a\.+…\(4096 characters\)…\.+$/,
  )
  expect(text.length, 'only a short part of the key is left').toBeLessThan(150)
})

test('keys that were not checked are counted, not shown as wrong', () => {
  /** Returns a read that begins at the time `id`, and ends before the next one begins. */
  const read = (id: number, key: string, value: string | null): HistoryOperation =>
    ({
      id,
      process: 'p',
      input: { f: 'get', key },
      output: { found: value === null ? null : { value, version: 1 } },
      call: id,
      return: id + 0.5,
    }) as never
  // Each key is one part of the history. The read of the long key is wrong, so the checker stops there,
  // before it reaches the longer part of `b`.
  const readsOfB = Array.from({ length: 9 }, (_, i) => read(i + 2, 'b', null))
  const verdict = checkLinearizability([read(1, LONG_KEY, 'never written'), ...readsOfB], {
    model: 'key-value',
  })

  const nilReads = null
  const seconds = 0
  const text = formatVerdictLines('file', verdict, nilReads, seconds).join('\n')
  expect(text).toContain('1 other part: not checked, because another part is not linearizable')
  expect(text).not.toContain('key "b"')
  expect(text.length, 'the long key is cut').toBeLessThan(1_000)
})
