/**
 * Runs the replicas of an experiment on other machines. Each host has an address, and a command prefix that
 * runs a program there. It needs the same build of Catenary at the same path. No agent has to run on it.
 */
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import type { ProcessHost } from '../../../server/node/local/local-cluster.ts'
import type { Experiment } from '../description/experiment.ts'
import { ExperimentError } from '../description/experiment-error.ts'
import { digestOfBuild } from '../systems/built-files.ts'
import { type HostReport, type HostRequest, hostProgramPath, spawnOnHost } from './remote-command.ts'

export interface RemoteHost {
  /** The address at which the load generator and the other hosts reach it. */
  readonly address: string
  /** The command that runs a program on the host, such as `ssh m1`. */
  readonly prefix: string
}

export interface RemoteHosts {
  /** The first host also runs the coordinator. */
  readonly list: readonly RemoteHost[]
  /** The absolute path of the folder in which each host keeps its data. */
  readonly folder: string
}

/** The settings that need the relay, or signals and control groups on this machine. */
const LOCAL_ONLY_SETTINGS = [
  'cpu',
  'delay',
  'bandwidth',
  'regions',
  'placement',
  'link',
  'disk',
  'slow',
] as const
const ANSWER_TIMEOUT_MS = 30_000
/** The JSON of a `HostReport` begins with this text, because `machine` is its first field. */
const REPORT_START = '{"machine"'
/** The most characters of a host's error output that we quote in a message. */
const QUOTED_ERROR_LENGTH_MAX = 600
/** Matches `ADDRESS=COMMAND`. An IPv6 address may be in brackets. */
const ADDRESS_AND_PREFIX = /^\[?(\w[\w.:-]*|::[\w:]*)\]?=\s*(\S.*)$/

/**
 * Parses texts such as `10.0.0.1=ssh m1`.
 *
 * @throws {ExperimentError} a text is malformed, or an address is named twice.
 */
export function parseRemoteHosts(texts: readonly string[]): RemoteHost[] {
  const hosts = texts.map((one) => {
    const [, address, prefix] = ADDRESS_AND_PREFIX.exec(one) ?? []
    if (address === undefined || prefix === undefined)
      throw new ExperimentError(`host: write "${one}" as ADDRESS=COMMAND, such as '10.0.0.1=ssh m1'`)
    return { address, prefix }
  })
  const repeated = hosts.find(({ address }, i) => hosts.findIndex((other) => other.address === address) < i)
  if (repeated !== undefined) throw new ExperimentError(`host: ${repeated.address} is named twice`)
  return hosts
}

/**
 * @throws {ExperimentError} the experiment needs more hosts, or something that works only on this machine.
 */
export function checkExperimentFitsHosts(experiment: Experiment, hosts: readonly RemoteHost[]): void {
  const { costs, cases, contenders, points } = experiment
  const isSimulated = costs !== null
  if (isSimulated) throw new ExperimentError('simulate: a simulation runs here; leave --host out')
  const setting =
    experiment.description.latencies === undefined
      ? LOCAL_ONLY_SETTINGS.find((name) => cases.some(({ settings }) => settings[name] !== undefined))
      : 'latencies'
  if (setting !== undefined)
    throw new ExperimentError(
      `${setting}: with --host, the machines and links cannot be changed; leave this out`,
    )
  // Third-party stores (kind `peer`) and NATS can be started only on this machine.
  const localOnly = contenders.find((one) => one.kind === 'peer' || one.deployed === 'nats')
  if (localOnly !== undefined)
    throw new ExperimentError(`protocols: ${localOnly.name} cannot be started with --host`)
  const replicas = Math.max(...points.map((point) => point.replicas))
  if (replicas > hosts.length)
    throw new ExperimentError(
      `host: each of the ${replicas} replicas needs a host, but ${hosts.length} are given`,
    )
}

/**
 * Runs a program on the host, and returns the host's description.
 *
 * @throws {ExperimentError} the prefix fails or hangs, or the host has a different build of Catenary.
 */
export async function inspectHost({ address, prefix }: RemoteHost, folder: string): Promise<HostReport> {
  const child = spawnOnHost(prefix, { type: 'describe', folder })
  child.stdin.end()
  const answer = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  const timeout = once(AbortSignal.timeout(ANSWER_TIMEOUT_MS), 'abort').then(() => null)
  const result = await Promise.race([answer, timeout])
  child.kill('SIGKILL')
  const failure = (why: string) => new ExperimentError(`host: ${address} (${prefix}) ${why}`)
  if (result === null)
    throw failure(`gave no answer in ${ANSWER_TIMEOUT_MS / 1000} s; it must not ask for a password`)
  const [output, errors, [status]] = result
  if (status === null) throw failure('was killed by a signal before it answered')

  // A login may print a greeting before the report.
  const line = output.trim().split('\n').at(-1) ?? ''
  if (status !== 0 || !line.startsWith(REPORT_START)) {
    const quoted = errors.trim().slice(0, QUOTED_ERROR_LENGTH_MAX) || 'it printed nothing'
    throw failure(`could not run ${hostProgramPath()} with Node.js: ${quoted}`)
  }
  const report: HostReport = JSON.parse(line)
  if (report.build !== digestOfBuild()) throw failure('has another build of Catenary; copy this one there')
  return report
}

/**
 * Tells a local cluster how to start its processes: `n1` and the coordinator on the first host, and so on.
 */
export const placeOnHosts =
  ({ list, folder }: RemoteHosts, env: Readonly<Record<string, string>>) =>
  (name: string): ProcessHost => {
    // The coordinator's name does not match, so it gets the first host.
    const hostNumber = Number(/^n(\d+)$/.exec(name)?.[1] ?? 1)
    const host = list[hostNumber - 1]
    if (host === undefined) throw new RangeError(`${name} has no host`)
    // The servers have no secret, and would otherwise refuse to listen on any address but loopback.
    const request: HostRequest = {
      type: 'forward',
      prefix: host.prefix,
      folder,
      env: { ...env, CATENARY_INSECURE: 'true' },
    }
    return { host: host.address, launcher: [process.execPath, hostProgramPath(), JSON.stringify(request)] }
  }
