/** Runs a cluster of nodes as child processes with default settings, and runs operator commands on it. */
import { execFile } from 'node:child_process'
import { appendFileSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readTrimmedFile } from '../node-directory.ts'
import { LocalNode } from './local-node.ts'
import { inheritedVariables } from './local-process.ts'
import {
  DEFAULT_WAIT_TIMEOUT_MS,
  findFreeNodePorts,
  LocalStore,
  type LocalStoreOptions,
  POLL_MS,
} from './local-store.ts'

/** The passwords of the first users, and the CA in PEM. */
interface Logins {
  readonly admin: string
  readonly app: string
  readonly ca: string
}

const ERROR_OUTPUT_CHARS_MAX = 1500

/** A command of `catenary` has failed. `output` is all that it has printed. */
export class CommandError extends Error {
  readonly output: string

  constructor(message: string, output: string) {
    super(`${message}: ${output.slice(-ERROR_OUTPUT_CHARS_MAX)}`)
    this.output = output
  }
}

export class LocalNodes<Node extends LocalNode = LocalNode> extends LocalStore<Node, LocalStoreOptions> {
  readonly nodes: readonly Node[]
  /** A copy of the logins, because they are only in the first node's directory, which a test may delete. */
  #logins: Logins | null = null

  constructor({ nodes, ...options }: LocalStoreOptions & { readonly nodes: readonly Node[] }) {
    super(options, { processes: nodes, servers: nodes, coordinators: nodes })
    this.nodes = nodes
  }

  /**
   * Founds a cluster on these empty nodes, and resolves when all have joined. They join one at a time, so
   * the first becomes n1, the second n2, and so on.
   * @param settings - commands that run before the second node joins.
   */
  async found(
    nodes: readonly Node[] = this.nodes,
    settings: readonly (readonly string[])[] = [],
  ): Promise<void> {
    const [first, ...others] = nodes
    if (first === undefined) throw new Error('a cluster needs a node')
    const token = tokenIn(await this.#runAt(first, ['node', 'init', ...first.addressArgs]))
    this.#logins = null // those of an earlier cluster are no longer valid
    first.start()
    await this.untilSynced([first])
    this.#logins = this.#readLogins()
    for (const args of settings) await this.command(...args)
    for (const node of others) {
      node.start('--join', token)
      await this.until(
        'a node has its number',
        () => node.directory.hasNode && node.directory.state.number !== null,
      )
    }
    await this.untilSynced(nodes)
  }

  get logins(): Logins {
    return this.#logins ?? this.#readLogins()
  }

  #readLogins(): Logins {
    const { directory } = this.nodes[0] as Node
    const passwordOf = (user: 'admin' | 'app') => readTrimmedFile(directory.passwordFile(user)) ?? ''
    return { admin: passwordOf('admin'), app: passwordOf('app'), ca: readFileSync(directory.caFile, 'utf8') }
  }

  /** The options for `connect`, as the user `app`. */
  get connectOptions() {
    const { app: password, ca } = this.logins
    return { servers: this.nodes.map((node) => node.addressOf('port')), user: 'app', password, tls: { ca } }
  }

  /** @throws if no node has this name. */
  node(name: string): Node {
    const found = this.nodes.find((node) => node.directory.hasNode && node.name === name)
    if (found === undefined) throw new Error(`no node is named ${name}`)
    return found
  }

  get #running(): Node[] {
    return this.nodes.filter(({ isRunning }) => isRunning)
  }

  /**
   * Runs a command of `catenary` as the admin.
   * @returns its output.
   * @throws unless it ends with status 0.
   */
  command(...args: string[]): Promise<string> {
    const servers = this.#running.map((node) => node.addressOf('port'))
    return this.#run([], this.options.entry, args, `catenarys://admin:${this.logins.admin}@${servers}`)
  }

  async newToken(at: Node): Promise<string> {
    return tokenIn(await this.#runAt(at, ['node', 'token', '--data', at.options.path]))
  }

  /** Runs a command on a node's host, with that node's build and without a login. */
  #runAt({ options, entry }: Node, args: readonly string[]): Promise<string> {
    return this.#run(options.launcher ?? [], entry, args)
  }

  /**
   * Runs a command, and appends it with its output to `operator.log`.
   * @param url - the cluster's URL with a login, which the command gets as `CATENARY_URL`.
   */
  #run(launcher: readonly string[], entry: string, args: readonly string[], url?: string): Promise<string> {
    const { directory, signal, waitTimeoutMs: timeout = DEFAULT_WAIT_TIMEOUT_MS } = this.options
    const [program = '', ...rest] = [...launcher, process.execPath, entry, ...args]
    // `XDG_CONFIG_HOME` keeps the command away from the configuration of the user who runs it.
    const env = { ...inheritedVariables(), XDG_CONFIG_HOME: directory, CATENARY_URL: url }
    const line = `catenary ${args.join(' ')}`
    const startTime = new Date().toISOString()
    return new Promise((resolve, reject) => {
      execFile(program, rest, { timeout, signal, env }, (error, stdout, stderr) => {
        const output = stdout + stderr
        const record = `${startTime} $ ${line}\n${output}\n`
        appendFileSync(join(directory, 'operator.log'), record, { mode: 0o600 })
        if (error === null) resolve(output)
        else reject(new CommandError(`${line} ended with ${error.code ?? error.signal}`, output))
      })
    })
  }

  /** Waits until these nodes have caught up, as a rolling update does. */
  untilSynced(nodes: readonly Node[] = this.nodes): Promise<void> {
    const check = async () => {
      for (const node of nodes) {
        const reason = await node.whyUnsynced()
        if (reason !== null)
          throw new Error(`a node has not caught up: ${reason}. See ${node.options.logFile}`)
      }
    }
    return this.repeat(check, { everyMs: POLL_MS })
  }

  /** Waits until all running nodes have caught up, and each chain has `members` members that serve. */
  override async untilWhole(options: { members?: number; timeoutMs?: number } = {}): Promise<void> {
    await super.untilWhole(options)
    await this.untilSynced(this.#running)
  }

  /** Returns the members of the first chain, the head first. */
  async members(): Promise<Node[]> {
    return (await this.chains())[0]?.members.map(({ server }) => this.node(server)) ?? []
  }
}

/** Returns the join token that a command has printed. */
const tokenIn = (output: string): string => /cat1_\S+/.exec(output)?.[0] ?? ''

/**
 * Founds a cluster on 127.0.0.1, with the directories `n1`, `n2` and so on. The caller must `kill` it.
 *
 * @param options.moreOptionsOf - returns further options for the node with this name.
 * @param options.settings - commands that run while the cluster has one node.
 */
export async function startLocalNodes(options: {
  readonly directory: string
  readonly entry: string
  readonly count: number
  readonly moreOptionsOf?: (name: string) => readonly string[]
  readonly settings?: readonly (readonly string[])[]
  readonly signal?: AbortSignal | undefined
}): Promise<LocalNodes> {
  const { directory, entry } = options
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const nodes = (await findFreeNodePorts(options.count)).map((ports, i) => {
    const path = join(directory, `n${i + 1}`)
    const moreOptions = options.moreOptionsOf?.(`n${i + 1}`) ?? []
    return new LocalNode({ path, logFile: `${path}.log`, entry, host: '127.0.0.1', ports, moreOptions })
  })
  const cluster = new LocalNodes({ directory, entry, nodes, signal: options.signal })
  await cluster.found(nodes, options.settings).catch(async (error: unknown) => {
    await cluster.kill()
    throw error
  })
  return cluster
}
