/** Tests `catenary compare --host`, with a network namespace in place of each machine. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { readFileOrEmpty } from '../../../workbench/compare/process-cpu.ts'
import { parseResults } from '../../../workbench/compare/results-file.ts'
import { buildOutputPath } from '../../../workbench/compare/systems/built-files.ts'
import { NamespaceNetwork } from '../../torture/network.ts'

const NAMES = ['m1', 'm2', 'm3']
const SHORT_RUN_FLAGS = ['--starts', '1', '--rounds', '1', '--warm-up', '0.5', '--records', '100']
const LONG_TIMEOUT = { timeout: 240_000 }

let network: NamespaceNetwork
beforeAll(async () => {
  network = await NamespaceNetwork.open(NAMES)
})
afterAll(() => network?.close())

/**
 * Starts `catenary compare` with the three hosts. It writes its results into `folder`, and the hosts keep
 * their data there too. `ended` also checks that no process and no data is left on the hosts.
 */
function compare(...args: string[]) {
  // The space and the quote must survive the shells on the way.
  const folder = mkdtempSync(join(tmpdir(), "the hosts' data-"))
  // Like `ssh`, the command prefix of each host passes on no environment variables except PATH.
  const hosts = NAMES.map((name) => network.site(name)).flatMap(({ host, launcher }) => [
    '--host',
    `${host}=${launcher.join(' ')} env -i PATH="$PATH"`,
  ])
  const child = spawn(process.execPath, [
    buildOutputPath('cli/main.js'),
    'compare',
    ...SHORT_RUN_FLAGS,
    '--out',
    folder,
    ...hosts,
    ...args,
  ])
  onTestFinished(() => {
    child.kill('SIGKILL')
    rmSync(folder, { recursive: true })
  })

  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (bytes) => {
      output += bytes
    })

  /** Returns the processes other than the command itself that have the folder in their arguments. */
  const processes = () =>
    readdirSync('/proc')
      .filter((pid) => /^\d+$/.test(pid) && Number(pid) !== child.pid)
      .map((pid) => readFileOrEmpty(`/proc/${pid}/cmdline`))
      .filter((commandLine) => commandLine.includes(folder))
  const hostData = () => readdirSync(folder).filter((name) => name.startsWith('host-'))
  const ended = once(child, 'close').then(async ([status]) => {
    await vi.waitFor(() => expect([...processes(), ...hostData()]).toEqual([]), { timeout: 20_000 })
    return { status, output }
  })
  return { child, folder, processes, ended }
}

test(
  'the replicas run on their hosts, one is killed there, and the report says where they ran',
  LONG_TIMEOUT,
  async () => {
    const { folder, ended } = compare(
      '--protocols',
      'craq,raft-lease',
      '--rate',
      '200',
      '--kill',
      'n1@500ms',
      '--seconds',
      '6',
    )
    const { status, output } = await ended
    expect(status, output).toBe(0)
    expect(output).toContain(`with each replica on a host of its own: ${network.site('m1').host} (`)
    const { slices } = parseResults(readFileSync(join(folder, 'experiment.results.json'), 'utf8'))
    // There is one slice for each protocol, and one for the control, which repeats the first protocol.
    expect(slices).toHaveLength(3)
    for (const { events, errors, cpuUs } of slices) {
      // Only n2 and n3 are left. Either may be the new leader of Raft.
      expect(events.at(-1)?.what).toMatch(/the members were n[23], n[23],/)
      // The CPU time of a replica on another host is unknown.
      expect({ errors, cpuUs }).toEqual({ errors: 0, cpuUs: null })
    }
  },
)

test.each(['SIGINT', 'SIGKILL'] as const)(
  'after %s, nothing is left on the hosts',
  LONG_TIMEOUT,
  async (signal) => {
    const { child, processes, ended } = compare('--protocols', 'craq', '--reads', '50', '--seconds', '600')
    // The cluster's processes have a host's data folder (`host-...`) in their arguments. Leave out
    // host-process.js, which only starts them.
    const clusterProcesses = () =>
      processes().filter(
        (commandLine) => commandLine.includes('/host-') && !commandLine.includes('host-process'),
      )
    // The cluster has a coordinator and three data servers.
    await vi.waitFor(() => expect(clusterProcesses()).toHaveLength(4), { timeout: 120_000, interval: 200 })
    child.kill(signal)
    // The status 130 is the convention for an exit after SIGINT. A killed process has no status.
    expect((await ended).status).toBe(signal === 'SIGINT' ? 130 : null)
  },
)

test('a host whose command prefix fails is reported, with the exit status 2', LONG_TIMEOUT, async () => {
  const { status, output } = await compare('--reads', '50', '--host', '10.0.0.4=no-such-ssh m4').ended
  expect(status).toBe(2)
  expect(output).toMatch(/host: 10.0.0.4 \(no-such-ssh m4\) could not run .*not found/s)
})
