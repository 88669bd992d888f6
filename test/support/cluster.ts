/**
 * Clusters of real processes for tests. They run the built program, their logs are checked for violations,
 * and their files are removed after a success.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync, statfsSync, statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CoordinatorClient, coordinator } from '../../client/coordinator/client.ts'
import { type Client, type ConnectOptions, connect } from '../../client/index.ts'
import { clusterMemberCredentials } from '../../runtime/security/link-authentication.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import {
  type LocalCluster,
  type LocalClusterOptions,
  startLocalCluster,
} from '../../server/node/local/local-cluster.ts'

const ROOT = join(import.meta.dirname, '..', '..')
const ENTRY = join(ROOT, 'dist', 'cli', 'main.js')
/** The last file that the compiler writes in a build. */
const STAMP = join(ROOT, 'dist', '.tsbuildinfo')
/** The output folder of the client's `npm pack`. It contains no source files. */
const CLIENT_PACKAGE = join(ROOT, 'client', 'dist')
/** The timeout of a whole cluster test. It only catches a hang: some take minutes on a busy machine. */
export const STORY_TIMEOUT_MS = 600_000
/**
 * A session timeout that is long enough for a busy machine. A new manager waits this long before it drops a
 * member or moves a slot.
 */
const SESSION_MS = 8_000
/** The session timeout for servers that a test overloads on purpose. */
export const LONG_SESSION_MS = 30_000
const ADVICE = 'run `node scripts/build-if-needed.mjs`, or `npm test`, which builds first'

/**
 * Finds the program to start. @throws if dist/ is missing or older than the sources, because the tests would
 * then run old code.
 */
export function builtEntry(): string {
  if (!existsSync(ENTRY) || !existsSync(STAMP)) throw new Error(`there is no dist/ to test: ${ADVICE}`)
  const builtMs = statSync(STAMP).mtimeMs
  const config = JSON.parse(readFileSync(join(ROOT, 'tsconfig.build.json'), 'utf8')) as { include: string[] }
  const newer = config.include.flatMap(filesBelow).find((path) => statSync(path).mtimeMs > builtMs)
  if (newer !== undefined) throw new Error(`${newer} is newer than dist/: ${ADVICE}`)
  return ENTRY
}

function filesBelow(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true, recursive: true })
    .filter((file) => file.isFile() && file.name.endsWith('.ts'))
    .map((file) => join(file.parentPath, file.name))
    .filter((path) => !path.startsWith(CLIENT_PACKAGE))
}

/**
 * Prefers a file system in memory. On one disk, the large values of one test would delay the syncs of all
 * other clusters for seconds.
 */
function quickDirectory(): string {
  const { bavail = 0, bsize = 0 } = existsSync('/dev/shm') ? statfsSync('/dev/shm') : {}
  return bavail * bsize > 8 * 2 ** 30 ? '/dev/shm' : tmpdir()
}

/** A cluster, and the clients that a test has opened to it. */
export interface TestCluster {
  readonly cluster: LocalCluster
  /**
   * Opens a client. If the cluster has a secret and `options` name no user, the client authenticates with
   * that secret, as the cluster's own processes do.
   */
  connect(options?: Partial<ConnectOptions>): Promise<Client>
  /** Opens a session with the cluster's coordinators. */
  coordinator(): CoordinatorClient
  /** Stops all clients and processes. If the test has failed, it keeps the directory and prints its path. */
  close(outcome: { failed: boolean }): Promise<void>
}

export async function startTestCluster(
  options: Omit<LocalClusterOptions, 'directory' | 'entry'> = {},
): Promise<TestCluster> {
  const entry = builtEntry()
  const directory = mkdtempSync(join(quickDirectory(), 'catenary-cluster-'))
  // A process on a busy machine may stand still for a while. It must not be dropped sooner than its session.
  const { sessionTimeoutMs = SESSION_MS, silenceMs = sessionTimeoutMs } = options
  const cluster = await startLocalCluster({ ...options, sessionTimeoutMs, silenceMs, directory, entry })
  const { secret } = cluster
  const open: { close(): Promise<void> }[] = []
  return {
    cluster,
    async connect(more = {}) {
      const { transport = 'tcp' } = options
      const client = await connect({
        servers: cluster.clientServers,
        transport,
        timeoutMs: 60_000,
        connectTimeoutMs: 60_000,
        ...(secret !== null && transport === 'tcp' && clusterMemberCredentials(secret)),
        ...more,
      })
      open.push(client)
      return client
    },
    coordinator() {
      const client = coordinator({ servers: cluster.coordinatorAddresses, ...deriveZnodeAuthAndAcl(secret) })
      open.push(client)
      return client
    },
    async close({ failed }) {
      await Promise.all(open.map((client) => client.close()))
      await cluster.kill()
      if (failed) console.error(`kept for a look: ${directory}`)
      else await rm(directory, { recursive: true, force: true })
    },
  }
}

/**
 * Runs a test on a new cluster. No process may report a bug meanwhile.
 *
 * @example
 * test('a tail dies', () => withCluster({}, async ({ cluster, connect }) => { ... }))
 */
export async function withCluster(
  options: Omit<LocalClusterOptions, 'directory' | 'entry'>,
  story: (cluster: TestCluster) => Promise<void>,
): Promise<void> {
  const test = await startTestCluster(options)
  let failed = true
  try {
    await story(test)
    checkLogs(test.cluster)
    failed = false
  } finally {
    await test.close({ failed })
  }
}

/**
 * @throws if a process reported a bug, or printed anything except log lines, such as a stack trace or a
 * Node.js warning.
 */
export function checkLogs(cluster: LocalCluster): void {
  for (const { name, output } of cluster.processes) {
    const lines = output.split('\n').filter((line) => line !== '')
    const bad = lines.find((line) => !line.startsWith('{"level":') || line.startsWith('{"level":60'))
    if (bad !== undefined) throw new Error(`${name} stumbled; its log says:\n${bad}`)
  }
}

/** Polls until a condition holds. */
export async function until(
  what: string,
  holds: () => Promise<boolean> | boolean,
  timeoutMs = 90_000,
): Promise<void> {
  const deadline = performance.now() + timeoutMs
  while (!(await holds())) {
    if (performance.now() > deadline) throw new Error(`not after ${timeoutMs} ms: ${what}`)
    await sleep(50)
  }
}

/** Members of a chain, head first, by the newest configuration that a running server knows. */
export async function membersOf(cluster: LocalCluster, chain = 'c0'): Promise<string[]> {
  return (await cluster.chain(chain))?.members.map((member) => member.server) ?? []
}

export type Position = 'head' | 'middle' | 'tail'

/**
 * Waits until the chain is complete, and returns the member at a position. On a busy machine, a session may
 * just have expired.
 */
export async function memberAt(cluster: LocalCluster, position: Position): Promise<string> {
  await cluster.untilWhole()
  const members = await membersOf(cluster)
  const found = { head: members[0], middle: members[1], tail: members.at(-1) }[position]
  if (found === undefined) throw new Error('the chain has no members')
  return found
}

/** Waits until the server has been removed from the chain. */
export function untilDropped(cluster: LocalCluster, server: string, chain = 'c0'): Promise<void> {
  return until(`${server} is dropped from ${chain}`, async () => {
    const members = await membersOf(cluster, chain)
    return members.length > 0 && !members.includes(server)
  })
}

export const ms = (value: number) => `${Math.round(value)} ms`
