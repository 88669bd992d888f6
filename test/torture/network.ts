/**
 * Gives every process its own network namespace. A router connects the namespaces and can drop packets. As in
 * a real partition, the processes get no error: connections stay open, and TCP retransmits until the
 * partition ends or the sender gives up. This needs root, `ip`, `nsenter`, and `tc` for slow links.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import type { ProcessHost } from '../../server/node/local/local-cluster.ts'
import { runSystemCommand } from './system-command.ts'

/** Addresses that are reserved for tests of networks (RFC 2544). */
const PREFIX = '198.18'
const NAMESPACES = '/run/netns'
const PROCESSES_MAX = 60
/** Our rules must come before the one that looks up the routes, which has the priority 32,766. */
const PRIORITIES = 32_765
/** Matches the names of our namespaces. The number is the pid of the process that created the namespace. */
const NAME = /^catenary-(\d+)-/

const ip = (...args: string[]) => runSystemCommand('ip', args)

/** `in`: packets to the victim vanish. `out`: packets from it vanish. */
export type PartitionDirection = 'both' | 'in' | 'out'

/** Undoes a change. Calling it more than once does no harm. */
export type UndoFault = () => Promise<void>

export const undoAll =
  (undos: readonly UndoFault[]): UndoFault =>
  async () => {
    for (const undo of undos) await undo()
  }

export class NamespaceNetwork {
  readonly #id = process.pid
  readonly #subnet: number
  readonly #names: readonly string[]
  /** The addresses that `assign` has given, by the name of the process. */
  readonly #assigned = new Map<string, string>()
  #ruleCount = 0
  readonly #cleanUp = () => this.#remove()

  private constructor(names: readonly string[], subnet: number) {
    this.#names = names
    this.#subnet = subnet
  }

  /**
   * Creates a network namespace for each process, and the router between them.
   *
   * @param names - names of the processes. The calling process has the name `clients`.
   * @throws if this machine does not allow that. The message has the reason.
   */
  static async open(names: readonly string[]): Promise<NamespaceNetwork> {
    if (process.platform !== 'linux') throw new Error('network namespaces are Linux')
    if (process.getuid?.() !== 0) throw new Error('only root may make network namespaces')
    if (names.length > PROCESSES_MAX)
      throw new Error(`at most ${PROCESSES_MAX} processes have networks of their own`)
    removeAbandoned()
    const routes = await ip('route', 'show')
    const taken = new Set(routes.split('\n').map((line) => line.split('/')[0]))
    const subnet = Array.from({ length: 256 }, (_, i) => (process.pid + i) % 256).find(
      (number) => !taken.has(`${PREFIX}.${number}.0`),
    )
    if (subnet === undefined) throw new Error(`all networks below ${PREFIX}.0.0/16 are in use`)
    const network = new NamespaceNetwork(names, subnet)
    process.on('exit', network.#cleanUp)
    try {
      await network.#build()
      await runSystemCommand('nsenter', ['--version'])
      return network
    } catch (error) {
      network.close()
      throw error
    }
  }

  get #hub(): string {
    return this.#namespace('router')
  }

  get #uplink(): string {
    return `catenary${this.#id}`
  }

  #namespace(name: string): string {
    return `catenary-${this.#id}-${name}`
  }

  /**
   * Each process has a block of four addresses: the router gets the first usable one, and the process the
   * second. The first block belongs to the clients.
   */
  #address(index: number, side: 'router' | 'own'): string {
    return `${PREFIX}.${this.#subnet}.${4 * (index + 1) + (side === 'router' ? 1 : 2)}`
  }

  #addressOf(name: string): string {
    return (
      this.#assigned.get(name) ?? this.#address(name === 'clients' ? -1 : this.#names.indexOf(name), 'own')
    )
  }

  async #build(): Promise<void> {
    const hub = this.#hub
    await ip('netns', 'add', hub)
    await ip('netns', 'exec', hub, 'sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward')
    await ip('link', 'add', this.#uplink, 'type', 'veth', 'peer', 'name', 'clients', 'netns', hub)
    await ip('-n', hub, 'addr', 'add', `${this.#address(-1, 'router')}/30`, 'dev', 'clients')
    await ip('-n', hub, 'link', 'set', 'clients', 'up')
    await ip('addr', 'add', `${this.#address(-1, 'own')}/30`, 'dev', this.#uplink)
    await ip('link', 'set', this.#uplink, 'up')
    await ip('route', 'add', `${PREFIX}.${this.#subnet}.0/24`, 'via', this.#address(-1, 'router'))
    for (const [index, name] of this.#names.entries()) await this.#join(index, name)
  }

  async #join(index: number, name: string): Promise<void> {
    const hub = this.#hub
    const own = this.#namespace(name)
    const router = this.#address(index, 'router')
    await ip('netns', 'add', own)
    await ip('-n', hub, 'link', 'add', `v${index}`, 'type', 'veth', 'peer', 'name', 'net', 'netns', own)
    await ip('-n', hub, 'addr', 'add', `${router}/30`, 'dev', `v${index}`)
    await ip('-n', hub, 'link', 'set', `v${index}`, 'up')
    await ip('-n', own, 'addr', 'add', `${this.#address(index, 'own')}/30`, 'dev', 'net')
    await ip('-n', own, 'link', 'set', 'net', 'up')
    await ip('-n', own, 'link', 'set', 'lo', 'up')
    await ip('-n', own, 'route', 'add', 'default', 'via', router)
  }

  /**
   * Returns the address of a process, and the command that starts it in its network namespace. The command is
   * `nsenter`, because `ip netns exec` would also create a mount namespace, which would keep every disk
   * mounted during a power cut.
   */
  site(name: string): ProcessHost {
    const launcher = ['nsenter', `--net=${NAMESPACES}/${this.#namespace(name)}`]
    return { host: this.#addressOf(name), launcher }
  }

  /**
   * Gives a process another address, which it uses for all its connections. The other namespaces can reach
   * that address, but the calling process cannot. So any address will do, even one that this machine uses.
   */
  async assign(name: string, address: string): Promise<void> {
    const own = this.#namespace(name)
    const router = this.#address(this.#names.indexOf(name), 'router')
    await ip('-n', own, 'addr', 'add', `${address}/32`, 'dev', 'net')
    await ip('-n', own, 'route', 'replace', 'default', 'via', router, 'src', address)
    await ip('-n', this.#hub, 'route', 'add', `${address}/32`, 'via', this.#addressOf(name))
    this.#assigned.set(name, address)
  }

  /**
   * From now on packets from one process to the other vanish in the router. The other direction stays open.
   */
  cut(from: string, to: string): Promise<UndoFault> {
    return this.#drop([`from ${this.#addressOf(from)} to ${this.#addressOf(to)}`])
  }

  /**
   * Lets the router drop the packets that match. Each rule has its own priority, because `ip rule del` would
   * otherwise delete any rule with these addresses, also a narrower one of another fault.
   */
  async #drop(selectors: readonly string[]): Promise<UndoFault> {
    const rules = selectors.map((one) => `priority ${1 + (this.#ruleCount++ % PRIORITIES)} ${one} blackhole`)
    const change = (verb: 'add' | 'del') => {
      const commands = rules.map((rule) => `rule ${verb} ${rule}\n`).join('')
      return runSystemCommand('ip', ['-n', this.#hub, '-batch', '-'], commands)
    }
    await change('add')
    return once(() => change('del'))
  }

  /** Cuts the links between a victim and the others, in one direction or both. */
  async cutOff(victim: string, others: readonly string[], way: PartitionDirection): Promise<UndoFault> {
    const undos: UndoFault[] = []
    for (const other of others) {
      if (way !== 'out') undos.push(await this.cut(other, victim))
      if (way !== 'in') undos.push(await this.cut(victim, other))
    }
    return undoAll(undos)
  }

  /** Lets the router drop the packets of all open connections from now on. New connections pass. */
  async forgetConnections(): Promise<UndoFault> {
    const selectors: string[] = []
    for (const name of this.#names) {
      const sockets = await ip('netns', 'exec', this.#namespace(name), 'ss', '-tnH', 'state', 'established')
      for (const [, own, ownPort, other, otherPort] of sockets.matchAll(/([\d.]+):(\d+) +([\d.]+):(\d+)/g))
        selectors.push(`from ${own} to ${other} ipproto tcp sport ${ownPort} dport ${otherPort}`)
    }
    return this.#drop(selectors)
  }

  /** Sends a signal to all processes in the namespace of `name`. @returns their number. */
  async signal(name: string, signal: NodeJS.Signals): Promise<number> {
    const pids = (await ip('netns', 'pids', this.#namespace(name))).match(/\d+/g) ?? []
    for (const pid of pids) {
      try {
        process.kill(Number(pid), signal)
      } catch (error) {
        // The process may just have ended.
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    }
    return pids.length
  }

  /**
   * Slows packets to a process down: with a delay if the kernel has netem, otherwise with a bandwidth limit
   * (tbf).
   */
  async slow(name: string): Promise<UndoFault> {
    const device = ['-n', this.#hub, 'qdisc', 'add', 'dev', `v${this.#names.indexOf(name)}`, 'root']
    try {
      await runSystemCommand('tc', [...device, 'netem', 'delay', '100ms', '80ms', 'loss', '1%'])
    } catch {
      await runSystemCommand('tc', [...device, 'tbf', 'rate', '128kbit', 'burst', '4kb', 'latency', '800ms'])
    }
    return once(() =>
      runSystemCommand('tc', [
        '-n',
        this.#hub,
        'qdisc',
        'del',
        'dev',
        `v${this.#names.indexOf(name)}`,
        'root',
      ]),
    )
  }

  /** Removes all namespaces. Processes that still run in them lose their network. */
  close(): void {
    process.off('exit', this.#cleanUp)
    this.#remove()
  }

  /** This is synchronous, because it also runs when the process exits. */
  #remove(): void {
    spawnSync('ip', ['link', 'del', this.#uplink])
    for (const name of [...this.#names, 'router']) spawnSync('ip', ['netns', 'del', this.#namespace(name)])
  }
}

function once(act: () => Promise<unknown>): UndoFault {
  let acting: Promise<unknown> | null = null
  return async () => {
    acting ??= act()
    await acting
  }
}

/** Removes the namespaces that a killed torture run has left behind. */
function removeAbandoned(): void {
  if (!existsSync(NAMESPACES)) return
  for (const name of readdirSync(NAMESPACES)) {
    const owner = NAME.exec(name)?.[1]
    if (owner !== undefined && !existsSync(`/proc/${owner}`)) spawnSync('ip', ['netns', 'del', name])
  }
}
