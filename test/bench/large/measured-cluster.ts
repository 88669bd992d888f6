/** Three nodes with TLS and logins in one directory, which a later run can use again. */

import { randomInt } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../client/index.ts'
import type { HostedReplicaStatus } from '../../../protocol/status.ts'
import { LocalNodes } from '../../../server/node/local/local-nodes.ts'
import type { ControlGroups } from '../../../workbench/compare/control-groups.ts'
import { MeasuredNode } from './measured-node.ts'
import { Rows, type RowsSpec } from './rows.ts'

/** All nodes and their clients share one machine. With these settings, that evicts no member. */
export const SETTINGS = ['--silence-timeout', '3000', '--session-timeout', '6000', '--demote-slow', 'off']
const POLL_MS = 200
const CLIENT_TIMEOUT_MS = 120_000
/** A step is given up if it takes longer than this, plus a second for each MB and for each 5,000 rows. */
const WAIT_TIMEOUT_MS = 120_000

/** The content of `measured.json`. */
interface SavedCluster {
  /** The first three bytes of the nodes' loopback addresses. */
  readonly network: string
  readonly rows: RowsSpec
  isLoaded: boolean
  /** The bytes that the last uninterrupted join has moved. */
  joinBytes: number | null
  /** The number of the rows' changes that the backup has. */
  backupChanges: number | null
}

export interface ClusterOptions {
  readonly directory: string
  /** A checkout that has been built. */
  readonly build: string
  /** The rows of a new cluster. One that exists keeps its own. */
  readonly rows: RowsSpec
  readonly memory: { readonly groups: ControlGroups; readonly bytes: number } | null
}

export function limitMemory(groups: ControlGroups, name: string, bytes: number): void {
  groups.write(name, groups.version === 1 ? 'memory.limit_in_bytes' : 'memory.max', bytes)
}

export class MeasuredCluster {
  readonly options: ClusterOptions
  readonly saved: SavedCluster
  readonly rows: Rows
  readonly nodes: readonly [MeasuredNode, MeasuredNode, MeasuredNode]
  /** The node that restarts, is away, and joins. */
  readonly third: MeasuredNode
  readonly backupFile: string
  readonly #operator: LocalNodes<MeasuredNode>
  readonly #savedFile: string

  constructor(options: ClusterOptions) {
    const { directory, build, rows, memory } = options
    mkdirSync(directory, { recursive: true })
    this.options = options
    const entry = resolve(build, 'dist/cli/main.js')
    this.#savedFile = join(directory, 'measured.json')
    this.backupFile = join(directory, 'backup')
    const network = `127.${randomInt(1, 255)}.${randomInt(255)}`
    this.saved = existsSync(this.#savedFile)
      ? JSON.parse(readFileSync(this.#savedFile, 'utf8'))
      : { network, rows, isLoaded: false, joinBytes: null, backupChanges: null }
    this.rows = new Rows(this.saved.rows)
    const node = (number: number) => {
      const [name, host] = [`node${number}`, `${this.saved.network}.${number}`]
      if (memory !== null) limitMemory(memory.groups, name, memory.bytes)
      const groupFile = memory?.groups.pathOf(name, 'cgroup.procs') ?? null
      return new MeasuredNode({ path: join(directory, name), host, entry, groupFile })
    }
    this.nodes = [node(1), node(2), node(3)]
    this.third = this.nodes[2]
    this.#operator = new LocalNodes({
      directory,
      entry,
      nodes: this.nodes,
      waitTimeoutMs: this.#waitTimeoutMs,
    })
  }

  save(): void {
    writeFileSync(this.#savedFile, JSON.stringify(this.saved))
  }

  get #firstTwo(): MeasuredNode[] {
    return this.nodes.slice(0, 2)
  }

  /** Deletes all nodes, and founds a cluster of the first two. */
  async found(): Promise<void> {
    await this.end('kill')
    for (const { options } of this.nodes) await rm(options.path, { recursive: true, force: true })
    await this.#operator.found(this.#firstTwo, [['settings', ...SETTINGS]])
    await this.untilServing(this.#firstTwo)
  }

  newToken(): Promise<string> {
    return this.#operator.newToken(this.nodes[0])
  }

  /** Starts all nodes, lets the third join if it has not, and waits until all serve. */
  async makeWhole(): Promise<void> {
    for (const node of this.nodes) if (node.directory.hasNode) node.start()
    if (!this.third.isRunning) {
      await this.untilServing(this.#firstTwo)
      this.third.start('--join', await this.newToken())
    }
    await this.untilServing()
    await this.#operator.untilSynced()
  }

  /** Removes the third node for good, so that a new one can join. */
  async removeThird(): Promise<void> {
    const { third } = this
    for (const node of this.#firstTwo) node.start()
    await third.end('stop')
    await this.untilServing(this.#firstTwo)
    if (third.directory.hasNode)
      await this.command(['node', 'remove', third.name, '--yes', '--timeout', '60s'])
    await rm(third.options.path, { recursive: true, force: true })
  }

  /**
   * Deletes the old part of the log at the first two nodes, as a filling disk would. To push it out with
   * writes would take as long as loading the store again.
   */
  async dropRetainedLog(): Promise<void> {
    const folders = this.#firstTwo.map(({ options }) => join(options.path, 'server/wal-retained'))
    if (!folders.some(existsSync)) return
    await Promise.all(this.#firstTwo.map((node) => node.end('stop')))
    for (const folder of folders) await rm(folder, { recursive: true, force: true })
    for (const node of this.#firstTwo) node.start()
    await this.untilServing(this.#firstTwo)
  }

  async end(how: 'stop' | 'kill'): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.end(how)))
  }

  connect(): Promise<Client> {
    const { admin: password, ca } = this.#operator.logins
    return connect({
      servers: this.nodes.filter(({ isRunning }) => isRunning).map((node) => node.addressOf('port')),
      user: 'admin',
      password,
      tls: { ca },
      timeoutMs: CLIENT_TIMEOUT_MS,
      connectTimeoutMs: CLIENT_TIMEOUT_MS,
    })
  }

  async withClient<Result>(work: (client: Client) => Promise<Result>): Promise<Result> {
    const client = await this.connect()
    return work(client).finally(() => client.close())
  }

  /** Runs a command of `catenary` as the admin. @returns its output. @throws unless it ends with status 0. */
  command(words: readonly string[]): Promise<string> {
    return this.#operator.command(...words)
  }

  get #waitTimeoutMs(): number {
    return Math.ceil(WAIT_TIMEOUT_MS + this.rows.bytes / 1000 + this.rows.spec.count / 5)
  }

  async replicaAt(node: MeasuredNode): Promise<HostedReplicaStatus | null> {
    return (await node.status())?.replicas[0] ?? null
  }

  /** Waits until these nodes, and no others, are the chain, and none of them is marked as damaged. */
  untilServing(nodes: readonly MeasuredNode[] = this.nodes): Promise<void> {
    return this.until(`${nodes.length} nodes serve`, async () => {
      // The last node is the one that is awaited, so the others are seldom asked.
      for (const node of nodes.toReversed()) {
        const status = await node.status()
        const { serving = false, members = [] } = status?.replicas[0] ?? {}
        if (!serving || members.length !== nodes.length || status?.damage?.marks.length) return false
        if (members.some((member) => !member.serving || member.leaving)) return false
      }
      return true
    })
  }

  /** Waits until the stores have written nearly everything, so that one step does not pay for another. */
  async untilWritten(): Promise<void> {
    for (const node of this.nodes)
      await this.until('the stores are written', async () => {
        const { storeBacklogBytes = 0 } = (await this.replicaAt(node)) ?? {}
        return storeBacklogBytes < 200_000
      })
  }

  /** @throws if that takes too long, or a node dies meanwhile. */
  async until(
    what: string,
    holds: () => Promise<boolean>,
    waitTimeoutMs = this.#waitTimeoutMs,
  ): Promise<void> {
    for (const endMs = performance.now() + waitTimeoutMs; !(await holds()); await sleep(POLL_MS)) {
      const dead = this.nodes.find(({ hasDied }) => hasDied)
      if (dead !== undefined)
        throw new Error(`a node has died, perhaps for its memory: see ${dead.options.logFile}`)
      if (performance.now() > endMs) throw new Error(`waited in vain until ${what}`)
    }
  }
}
