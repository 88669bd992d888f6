/**
 * The cluster of the README, with all defaults, except that it also takes Redis connections without TLS. Each
 * node has its own network namespace, so this needs root. The calling file must call `useNodes`.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { NamespaceNetwork, type UndoFault } from '../torture/network.ts'
import {
  command,
  directory,
  httpPage,
  init,
  node,
  passwordOf,
  REDUNDANT,
  type Run,
  root,
  tokenOf,
} from './nodes.ts'
import { RedisWire } from './redis-wire.ts'

export const NODE_NAMES = ['a', 'b', 'c']
export const REDIS_PORT = 6379
const PATIENCE = { timeout: 120_000, interval: 100 }

/** `cut` leaves the node its clients, and `unplug` cuts those off, too. */
export type NodeFault = 'kill' | 'freeze' | 'cut' | 'unplug'

interface ChainStatus {
  readonly epoch: number
  readonly members: readonly { readonly server: string; readonly serving: boolean }[]
}

export class ThreeNodes {
  readonly #network: NamespaceNetwork
  readonly #runs = new Map<string, Run>()

  private constructor(network: NamespaceNetwork) {
    this.#network = network
  }

  static async start(): Promise<ThreeNodes> {
    const network = await NamespaceNetwork.open(NODE_NAMES)
    onTestFinished(() => network.close())
    const nodes = new ThreeNodes(network)
    expect(await init('a', ...nodes.#place('a')).status).toBe(0)
    await nodes.#start('a').says('is ready')
    const join = await tokenOf('a')
    await Promise.all(['b', 'c'].map((name) => nodes.#start(name, { join }).says(REDUNDANT)))
    await nodes.command('settings --plain-redis on')
    return nodes
  }

  #place(name: string, more = {}) {
    const { host, launcher } = this.#network.site(name)
    return [
      { host, 'redis-port': REDIS_PORT, 'http-port': 8001, ...more },
      `set -- ${launcher.join(' ')} "$@"`,
    ] as const
  }

  #start(name: string, more = {}): Run {
    const run = node(name, ...this.#place(name, { 'tls-names': 'catenary.test', ...more }))
    this.#runs.set(name, run)
    return run
  }

  async command(words: string): Promise<void> {
    expect(await command(words, NODE_NAMES)).toMatchObject({ status: 0 })
  }

  async addUser(name: string, password: string, grants: readonly string[]): Promise<void> {
    const file = join(root, 'a', `${name}.txt`)
    writeFileSync(file, password)
    await this.command(['user add', name, ...grants, '--password-file', file].join(' '))
  }

  hostOf(name: string): string {
    return this.#network.site(name).host
  }

  /** Returns the node that the sentinels name for this process. */
  async master(): Promise<string> {
    return this.namedIn(
      await (await this.connect('a')).ask('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster'),
    )
  }

  /**
   * Returns the code below a text of docs/REDIS.md, with the addresses of this cluster. `first` is 10.0.0.1.
   */
  example(below: string, first: string): string {
    const page = readFileSync(join(import.meta.dirname, '../../docs/REDIS.md'), 'utf8')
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

  /** The processes of a node: its own, and that of its coordinator. */
  pidsOf(name: string): number[] {
    const { pid } = JSON.parse(readFileSync(join(directory(name).coordinatorPath, 'lock'), 'utf8'))
    return [this.#runs.get(name)?.child.pid, pid]
  }

  get warnings(): string {
    return [...this.#runs]
      .flatMap(
        ([name, run]) => run.output.match(/^(warning|error): .*/gm)?.map((line) => `${name}: ${line}`) ?? [],
      )
      .join('\n')
  }

  async connect(name: string, user = 'admin', password = passwordOf('admin')): Promise<RedisWire> {
    const wire = await RedisWire.open(REDIS_PORT, this.hostOf(name))
    onTestFinished(() => wire.close())
    expect(await wire.ask('AUTH', user, password)).toBe('+OK\r\n')
    return wire
  }

  /** Returns the chain as a node sees it. */
  async chainAt(name: string): Promise<ChainStatus> {
    const { epoch, members } = JSON.parse(await httpPage(name, 'http-port', '/status')).replicas[0]
    return { epoch, members }
  }

  /** Waits until these nodes, and no others, serve. */
  async untilServing(names: readonly string[]): Promise<void> {
    const serving = async (name: string) =>
      (await this.chainAt(name)).members.filter((member) => member.serving).length
    await expect.poll(() => Promise.all(names.map(serving)), PATIENCE).toEqual(names.map(() => names.length))
  }

  /** Lets a fault hit a node. @returns a function that ends it, and waits until the node serves again. */
  async hit(name: string, fault: NodeFault): Promise<UndoFault> {
    const undos: (() => unknown)[] = []
    const pids = this.pidsOf(name)
    if (fault === 'kill') {
      for (const pid of pids) process.kill(pid, 'SIGKILL')
      undos.push(() => this.#start(name).says('is ready'))
    } else if (fault === 'freeze') {
      for (const pid of pids) process.kill(pid, 'SIGSTOP')
      // A process that is still stopped after a failed test would never end.
      const thaw = () => spawnSync('kill', ['-CONT', ...pids.splice(0).map(String)])
      undos.push(thaw)
      onTestFinished(() => void thaw())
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
