/** Runs `catenary node` as real processes, on loopback and free ports. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { pino } from 'pino'
import { afterEach, beforeEach, expect } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { LocalProcess } from '../../server/node/local/local-process.ts'
import { makeJoinToken } from '../../server/node/make-token.ts'
import type { NodePorts } from '../../server/node/node-directory.ts'
import { NODE_PORT_OPTION_NAMES, NodeDirectory, readTrimmedFile } from '../../server/node/node-directory.ts'
import { claimPort } from '../../server/node/process/free-ports.ts'
import { readEnsembleAndRoster } from '../../server/node/roster.ts'
import { withTemporarySession } from '../../server/node/sessions.ts'
import { buildBasicAuthHeader } from '../../transport/basic-authorization.ts'
import { httpGet } from '../../transport/http-get.ts'
import { sessionOfNode } from './node-session.ts'

export const PROGRAM = join(import.meta.dirname, '../../dist/cli/main.js')
export const REDUNDANT = 'Any one node may fail'

export let root = ''
let runs: Run[] = []
let opened: { close(): Promise<void> }[] = []

/** Gives each test of the calling file an empty folder, and ends its processes and clients afterwards. */
export function useNodes(): void {
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'catenary-nodes-'))
  })
  afterEach(async () => {
    for (const each of opened.reverse()) await each.close()
    await Promise.all(runs.map((run) => run.kill()))
    // A coordinator ends when it has noticed the end of its node.
    await expect.poll(() => readdirSync(root).filter(isCoordinatorRunning)).toEqual([])
    rmSync(root, { recursive: true })
    runs = []
    opened = []
  })
}

/** Closes something before the test's folder is removed. The newest is closed first. */
export const closeAfterTest = (each: (typeof opened)[number]): void => void opened.push(each)

/** A process that is stopped while it starts leaves its lock behind. */
export function isCoordinatorRunning(name: string): boolean {
  const lock = join(root, name, 'coordinator', 'lock')
  try {
    return process.kill(JSON.parse(readFileSync(lock, 'utf8')).pid, 0)
  } catch {
    return false
  }
}

/**
 * Takes over the ports that a node has chosen. Its own claim ends with its process, and another test could
 * get them before its next start.
 */
function keepPortsOf(path: string): void {
  try {
    for (const port of Object.values(new NodeDirectory(path).state.ports)) void claimPort(port)
  } catch {
    // The directory has no node, or the test has damaged it.
  }
}

/** One run of the program. */
export class Run extends LocalProcess {
  readonly status: Promise<number | null>

  /** @param setup - commands of a shell, which then becomes the program. */
  constructor(args: readonly string[], setup = ':', program = PROGRAM) {
    const launcher = ['sh', '-c', `${setup}; exec "$@"`, 'sh']
    super({ entry: program, args, launcher, env: { XDG_CONFIG_HOME: root } })
    this.start()
    this.status = this.exited
    const path = args.find((arg) => arg.startsWith('--data='))?.slice('--data='.length)
    if (path !== undefined) this.child.once('exit', () => keepPortsOf(path))
    runs.push(this)
  }

  says(text: string): Promise<void> {
    return expect.poll(() => this.output, { timeout: 120_000 }).toContain(text)
  }

  end(signal: NodeJS.Signals): Promise<number | null> {
    this.signal(signal)
    return this.status
  }
}

export const directory = (name: string) => new NodeDirectory(join(root, name))
export const files = (name: string) =>
  readdirSync(join(root, name), { recursive: true }).map((file) => {
    return [file, statSync(join(root, name, String(file))).mtimeMs]
  })

type Options = Readonly<Record<string, string | number>>

/** The options that `more` lacks are 127.0.0.1 and free ports. */
export function flagsOf(name: string, more: Options): string[] {
  const ports = Object.fromEntries(NODE_PORT_OPTION_NAMES.map((port) => [port, 0]))
  const options = { data: join(root, name), host: '127.0.0.1', ...ports, ...more }
  return Object.entries(options).map(([option, value]) => `--${option}=${value}`)
}

export const node = (name: string, more: Options = {}, setup?: string): Run =>
  new Run(['node', ...flagsOf(name, more)], setup)

export const init = (name: string, more: Options = {}, setup?: string): Run =>
  new Run(['node', 'init', ...flagsOf(name, more)], setup)

export const move = (name: string, more: Options): Run => new Run(['node', 'move', ...flagsOf(name, more)])

/** Founds a cluster, and starts its first node. Resolves when that is ready. */
export async function found(name: string, more: Options = {}): Promise<Run> {
  const founding = init(name, more)
  expect(await founding.status, founding.output).toBe(0)
  const run = node(name, more)
  await run.says('is ready')
  return run
}

export const tokenOf = (name: string, ttlMs?: number): Promise<string> =>
  makeJoinToken(directory(name), pino({ level: 'silent' }), ttlMs)

/** The first node of a test's cluster is `a`. */
export const passwordOf = (user: 'admin' | 'app'): string =>
  readTrimmedFile(directory('a').passwordFile(user)) ?? ''

export const caOf = (name: string) => ({ ca: readFileSync(directory(name).caFile, 'utf8') })

/** Reads a page of a node's http port, as the user `admin`. */
export function httpPage(name: string, port: keyof NodePorts, path: string): Promise<string> {
  const { host, ports } = directory(name).state
  const authorization = buildBasicAuthHeader({ user: 'admin', password: passwordOf('admin') })
  return new Promise((resolve, reject) => {
    httpGet({ host, port: ports[port], path, authorization, tls: caOf(name) }, (response) =>
      resolve(text(response)),
    ).on('error', reject)
  })
}

export const addressOf = (name: string): string =>
  `${directory(name).state.host}:${directory(name).state.ports.port}`

/** Runs a command with the cluster's secret, through these nodes. The secret's file turns TLS on. */
export async function command(words: string, through: readonly string[]) {
  const url = `catenary://${through.map(addressOf).join(',')}`
  const secret = directory(through[0] ?? '').secretFile
  const run = new Run([...words.split(' '), '--url', url, '--secret-file', secret])
  return { status: await run.status, output: run.output }
}

export async function clientOf(names: readonly string[], tls: { ca?: string } = {}): Promise<Client> {
  const servers = names.map(addressOf)
  const client = await connect({
    servers,
    user: 'admin',
    password: passwordOf('admin'),
    timeoutMs: 60_000,
    connectTimeoutMs: 60_000,
    tls,
  })
  closeAfterTest(client)
  return client
}

export const sessionAt = (name: string) => sessionOfNode(directory(name))
export const rolesAt = async (name: string) =>
  (await withTemporarySession(sessionAt(name), readEnsembleAndRoster))?.config.rows.map(
    ({ number, role }) => `${number} ${role}`,
  )

export async function refused(run: Run, message: string, status = 1): Promise<void> {
  expect({ status: await run.status, output: run.output }).toEqual({
    status,
    output: expect.stringContaining(message),
  })
}
