/**
 * Runs three coordinators as real processes, without data servers. Its clients can tell which member they are
 * connected to.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { createNodePlatform } from '../../client/coordinator/node-platform.ts'
import type { SessionPlatform } from '../../client/coordinator/platform.ts'
import { openCoordinatorClient } from '../../client/coordinator/session-client.ts'
import { type LocalCluster, prepareLocalCluster } from '../../server/node/local/local-cluster.ts'
import { builtEntry, checkLogs, until } from './cluster.ts'

export interface Coordinators {
  readonly cluster: LocalCluster
  readonly addresses: readonly string[]
  /** @param options.first - the member to dial first. */
  client(options?: { first?: string; sessionTimeoutMs?: number }): LocatedClient
  leader(): Promise<string>
  follower(): Promise<string>
  /** Kills a member with SIGKILL, and restarts it on the same data once another member leads. */
  killAndRestart(name: string): Promise<void>
  untilServing(): Promise<void>
}

export interface LocatedClient {
  readonly client: CoordinatorClient
  /** Returns the member that the client connected to last. */
  member(): string
}

/**
 * @param options.joining - the names of further coordinators. They are not members yet. The story starts each
 *   of them, and adds it to the ensemble.
 */
export async function withCoordinators(
  story: (coordinators: Coordinators) => Promise<void>,
  { joining = [] }: { readonly joining?: readonly string[] } = {},
): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-coordinators-'))
  const cluster = await prepareLocalCluster({ directory, entry: builtEntry(), servers: 0, joining })
  const founders = cluster.coordinators.filter(({ name }) => !joining.includes(name))
  const clients: CoordinatorClient[] = []
  const nameOfPort = new Map(cluster.coordinators.map(({ name }) => [cluster.port(name), name]))

  const leader = async () => {
    let found: string | null = null
    await until('somebody leads', async () => {
      found = await cluster.leader()
      return found !== null
    })
    return found ?? ''
  }
  const serves = async (name: string) => {
    const status = await cluster.coordinatorStatus(name)
    return status !== null && status.leader !== null
  }
  const coordinators: Coordinators = {
    cluster,
    addresses: cluster.coordinatorAddresses,
    client({ first, sessionTimeoutMs = 4000 } = {}) {
      const servers = [...cluster.coordinatorAddresses]
      if (first !== undefined) servers.unshift(...servers.splice(servers.indexOf(cluster.address(first)), 1))
      let dialed = 0
      const platform: SessionPlatform = {
        ...createNodePlatform(null),
        random: () => (first === undefined ? Math.random() : 0),
        dial: (address, events) => {
          dialed = address.port
          return createNodePlatform(null).dial(address, events)
        },
      }
      const client = openCoordinatorClient({ servers, sessionTimeoutMs }, platform)
      clients.push(client)
      return { client, member: () => nameOfPort.get(dialed) ?? '' }
    },
    leader,
    async follower() {
      const leads = await leader()
      return cluster.coordinators.find(({ name }) => name !== leads)?.name ?? ''
    },
    async killAndRestart(name) {
      const process = cluster.process(name)
      await process.kill()
      await leader()
      process.start()
    },
    untilServing: () =>
      until('every member serves', async () =>
        (await Promise.all(founders.map(({ name }) => serves(name)))).every(Boolean),
      ),
  }
  let failed = true
  try {
    for (const process of founders) process.start()
    await coordinators.untilServing()
    await story(coordinators)
    checkLogs(cluster)
    failed = false
  } finally {
    await Promise.all(clients.map((client) => client.close()))
    await cluster.kill()
    if (failed) console.error(`kept for a look: ${directory}`)
    else await rm(directory, { recursive: true, force: true })
  }
}

/**
 * Runs a program that uses the ensemble and may ask for a kill. When the program prints `kill leader` or
 * `kill follower`, that member is killed, and then a line is sent to the program's standard input. `stop
 * NAME` kills that member without a restart.
 *
 * @returns the program's exit status and output.
 */
export async function runWithKills(
  coordinators: Coordinators,
  command: { readonly program: string; readonly args: readonly string[]; readonly env?: NodeJS.ProcessEnv },
): Promise<{ code: number | null; output: string }> {
  const child = spawn(command.program, command.args, { env: { ...process.env, ...command.env } })
  let output = ''
  let line = ''
  child.stderr.on('data', (chunk: Buffer) => {
    output += chunk.toString()
  })
  const failures: unknown[] = []
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString()
    const lines = (line + chunk.toString()).split('\n')
    line = lines.pop() ?? ''
    for (const words of lines) {
      const [, part] = /^(?:kill (?=leader|follower)|stop (?=coordinator-))(\S+)$/.exec(words) ?? []
      if (part !== undefined)
        obey(coordinators, part, child).catch((error: unknown) => {
          failures.push(error)
          child.kill('SIGKILL')
        })
    }
  })
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', resolve)
  })
  if (failures.length > 0) throw failures[0]
  return { code, output }
}

async function obey(coordinators: Coordinators, part: string, child: ChildProcess): Promise<void> {
  const isFound = part === 'leader' || part === 'follower'
  const name = isFound ? await coordinators[part]() : part
  if (isFound) await coordinators.killAndRestart(name)
  else await coordinators.cluster.process(name).kill()
  child.stdin?.write(`${name}\n`)
}
