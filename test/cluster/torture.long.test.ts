/** Runs the torture test (test/torture), a program that injects faults into a cluster, for short times. */
import { execFile, spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { parseHistoryInAnyFormat } from '../../workbench/sim/checker/formats/parse-history.ts'
import { type Ended, eachOf } from '../cli/run-catenary.ts'
import { builtEntry, until } from '../support/cluster.ts'

/** The exit status of the torture test after a signal has ended it. */
const INTERRUPTED_STATUS = 130
const USAGE_ERROR_STATUS = 2

const root = mkdtempSync(join(tmpdir(), 'catenary-torture-test-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))

const program = () => join(dirname(builtEntry()), '..', 'test', 'torture', 'main.js')

const torture = (words: readonly string[]) =>
  new Promise<Ended>((resolve) => {
    const child = execFile(process.execPath, [program(), ...words], (_, stdout, stderr) =>
      resolve({ status: child.exitCode, stdout, stderr }),
    )
  })

/** Returns the command lines of all processes that name this directory. */
function processesOf(directory: string): string[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  return pids.flatMap((pid) => {
    try {
      const line = readFileSync(`/proc/${pid}/cmdline`, 'utf8')
      return line.includes(directory) ? [line.replaceAll('\0', ' ')] : []
    } catch {
      return [] // the process has exited meanwhile
    }
  })
}

describe('the torture test', () => {
  test('kills or pauses real processes, and finds that the history is linearizable', async () => {
    const out = join(root, 'out')
    const words = '--minutes 0.4 --seed 1 --faults kill,pause --clients 4'.split(' ')
    const { status, stdout, stderr } = await torture([...words, '--out', out])
    expect(stderr).toBe('')
    expect(stdout).toMatch(/(kill|pause) of /)
    expect(stdout).toMatch(/│ all +│/) // the row of the report that covers the whole run
    expect(stdout).toContain('Verdict: linearizable, and back to full strength.')
    expect(status).toBe(0)
    const { model, operations } = parseHistoryInAnyFormat(readFileSync(join(out, 'history.ndjson'), 'utf8'))
    expect(model).toBe('transactions')
    // An almost empty history would be linearizable, too.
    expect(operations.length).toBeGreaterThan(500)
  })

  test('runs the fault kill-manager, with ioredis among the clients', async () => {
    const out = join(root, 'kill-manager')
    const words = '--minutes 0.2 --seed 3 --clients 4 --redis cluster --faults kill-manager'.split(' ')
    const { status, stdout } = await torture([...words, '--out', out])
    expect(status, stdout).toBe(0)
    expect(stdout).toMatch(/│ kill-manager +│/)
    const { operations } = parseHistoryInAnyFormat(readFileSync(join(out, 'history.ndjson'), 'utf8'))
    // In a history, the field `process` names the client. Some operation of ioredis must have an output.
    const answeredClients = operations.filter(({ output }) => output !== null).map(({ process }) => process)
    expect(answeredClients.some((client) => `${client}`.startsWith('ioredis'))).toBe(true)
  })

  test('ends at SIGTERM, and leaves no process and no file behind', async () => {
    const temporary = mkdtempSync(join(root, 'tmp-'))
    const child = spawn(
      process.execPath,
      [program(), '--minutes', '5', '--seed', '2', '--faults', 'kill,pause'],
      {
        env: { ...process.env, TMPDIR: temporary },
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    )
    let output = ''
    child.stdout.on('data', (chunk) => {
      output += chunk
    })
    const ended = new Promise<number | null>((resolve) => child.once('exit', resolve))
    await until('the cluster is up', () => / are up at /.test(output), 180_000)
    // The cluster has at least three coordinators and three servers.
    expect(processesOf(temporary).length).toBeGreaterThanOrEqual(6)

    child.kill('SIGTERM')
    expect(await ended).toBe(INTERRUPTED_STATUS)
    await until('every process has ended', () => processesOf(temporary).length === 0)
    expect(readdirSync(temporary)).toEqual([])
  })

  test('refuses invalid options by name', async () => {
    const invalidOptions: [words: string[], complaint: string][] = [
      [['--faults', 'kill,flood'], '--faults: "flood" is none of kill, kill-coordinator, pause, power-cut'],
      [['--minutes', '0'], '--minutes: use a number from 0.1 to 10000; not 0'],
      [['--minutes', 'long'], '--minutes: use a number from 0.1 to 10000; the given value is not a number'],
      [['--seed=-1'], '--seed: use a whole number from 0 to 4294967295; not -1'],
      [['--seed', '1.5'], '--seed: use a whole number from 0 to 4294967295; not 1.5'],
      [['--clients', '0'], '--clients: use a whole number from 1 to 64; not 0'],
      [['--redis', 'proxy'], '--redis: "proxy" is none of sentinel, cluster'],
      [['--flood'], "Unknown option '--flood'"],
    ]
    await eachOf(invalidOptions, async ([words, complaint]) => {
      const { status, stdout, stderr } = await torture(words)
      expect(stderr).toContain(complaint)
      expect({ status, stdout }).toEqual({ status: USAGE_ERROR_STATUS, stdout: '' })
    })
  })
})
