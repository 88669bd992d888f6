/**
 * The cluster of OPERATIONS.md, with all defaults, except that it also takes Redis connections without TLS. Each
 * node has its own network namespace, so this needs root. The calling file must call `useNodes`.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { LocalNode } from '../../server/node/local/local-node.ts'
import { LocalNodes } from '../../server/node/local/local-nodes.ts'
import { DEFAULT_NODE_PORTS } from '../../server/node/node-directory.ts'
import { NamespaceNetwork, type UndoFault } from '../torture/network.ts'
import { closeAfterTest, directory, PROGRAM, passwordOf, root } from './nodes.ts'
import { RedisWire } from './redis-wire.ts'

export const NODE_NAMES = ['a', 'b', 'c']
export const REDIS_PORT = DEFAULT_NODE_PORTS['redis-port']
const WAIT_OPTIONS = { timeout: 120_000, interval: 100 }

/** `cut` leaves the node its clients, and `unplug` cuts those off, too. */
export type NodeFault = 'kill' | 'freeze' | 'cut' | 'unplug'

export class ThreeNodes extends LocalNodes {
  readonly #network: NamespaceNetwork

  private constructor(network: NamespaceNetwork) {
    const nodes = NODE_NAMES.map((name) => {
      const path = join(root, name)
      const moreOptions = ['--tls-names=catenary.test']
      const options = { path, logFile: `${path}.log`, entry: PROGRAM, ports: DEFAULT_NODE_PORTS, moreOptions }
      return new LocalNode({ ...options, ...network.site(name) })
    })
    super({ directory: root, entry: PROGRAM, nodes })
    this.#network = network
  }

  static async start(): Promise<ThreeNodes> {
    const network = await NamespaceNetwork.open(NODE_NAMES)
    onTestFinished(() => network.close())
    const nodes = new ThreeNodes(network)
    closeAfterTest({ close: () => nodes.kill() })
    await nodes.found(nodes.nodes, [['settings', '--plain-redis', 'on']])
    return nodes
  }

  /** Returns the node `a`, `b` or `c`. */
  at(name: string): LocalNode {
    return this.nodes[NODE_NAMES.indexOf(name)] ?? expect.unreachable(`there is no node ${name}`)
  }

  async addUser(name: string, password: string, grants: readonly string[]): Promise<void> {
    const file = join(root, 'a', `${name}.txt`)
    writeFileSync(file, password)
    await this.command('user', 'add', name, ...grants, '--password-file', file)
  }

  hostOf(name: string): string {
    return this.#network.site(name).host
  }

  /** Returns the node that a sentinel names for this process. */
  async master(sentinel = 'a'): Promise<string> {
    return this.namedIn(
      await (await this.connect(sentinel)).ask('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster'),
    )
  }

  /**
   * Returns the code below a text of docs/using/REDIS.md, with the addresses of this cluster. `first` is 10.0.0.1.
   */
  example(below: string, first: string): string {
    const page = readFileSync(join(import.meta.dirname, '../../docs/using/REDIS.md'), 'utf8')
    const [, code = ''] = /```\w+\n(.*?)```/s.exec(page.slice(page.indexOf(below))) ?? []
    const names = [first, ...NODE_NAMES.filter((name) => name !== first)]
    return code
      .replace(/10\.0\.0\.(\d)/g, (_, number) => this.hostOf(names[number - 1] ?? ''))
      .replaceAll('ca.pem', directory('a').caFile)
  }

  /** Returns the node whose address is in this text. */
  namedIn(text: string): string {
    const host = /\d+\.\d+\.\d+\.\d+/.exec(text)?.[0]
    return NODE_NAMES.find((name) => this.hostOf(name) === host) ?? ''
  }

  get warnings(): string {
    const log = (name: string) => readFileSync(this.at(name).options.logFile, 'utf8')
    return NODE_NAMES.flatMap(
      (name) =>
        log(name)
          .match(/^(warning|error): .*/gm)
          ?.map((line) => `${name}: ${line}`) ?? [],
    ).join('\n')
  }

  async connect(name: string, user = 'admin', password = passwordOf('admin')): Promise<RedisWire> {
    const wire = await RedisWire.open(REDIS_PORT, this.hostOf(name))
    onTestFinished(() => wire.close())
    expect(await wire.ask('AUTH', user, password)).toBe('+OK\r\n')
    return wire
  }

  /** Returns the chain as a node sees it. */
  async chainAt(name: string) {
    const { epoch, members = [] } = (await this.at(name).status())?.replicas[0] ?? {}
    return { epoch, members }
  }

  /** Waits until these nodes, and no others, serve. */
  async untilServing(names: readonly string[]): Promise<void> {
    const serving = async (name: string) =>
      (await this.chainAt(name)).members.filter((member) => member.serving).length
    await expect
      .poll(() => Promise.all(names.map(serving)), WAIT_OPTIONS)
      .toEqual(names.map(() => names.length))
  }

  /** Lets a fault hit a node. @returns a function that ends it, and waits until the node serves again. */
  async hit(name: string, fault: NodeFault): Promise<UndoFault> {
    const undos: (() => unknown)[] = []
    const node = this.at(name)
    if (fault === 'kill') {
      await node.kill()
      undos.push(() => node.start())
    } else if (fault === 'freeze') {
      node.signal('SIGSTOP')
      undos.push(() => node.signal('SIGCONT'))
    } else
      for (const other of [
        ...NODE_NAMES.filter((each) => each !== name),
        ...(fault === 'unplug' ? ['clients'] : []),
      ])
        undos.push(await this.#network.cut(name, other), await this.#network.cut(other, name))
    return async () => {
      for (const undo of undos) await undo()
      await this.untilServing(NODE_NAMES)
    }
  }
}
