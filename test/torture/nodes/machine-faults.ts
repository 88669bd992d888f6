/** The faults of the long run. Each function inflicts one, lets it last, and ends it. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { flipBitInStore } from '../../../cli/demo/flip-bit.ts'
import type { Rng } from '../../../sim/kernel/rng.ts'
import { lastLogSegment } from '../../support/torn-log.ts'
import type { BootIds } from '../boot-ids.ts'
import type { PartitionDirection } from '../faults.ts'
import { type NamespaceNetwork, type UndoFault, undoAll } from '../network.ts'
import type { Backups } from './backups.ts'
import { LASTING_KEY_COUNT, lastingText } from './lasting-keys.ts'
import type { Machine } from './machine.ts'
import type { NodeCluster } from './node-cluster.ts'

/** The cluster and its surroundings, on which all faults of a run work. */
export interface FaultTargets {
  readonly cluster: NodeCluster
  readonly network: NamespaceNetwork
  readonly bootIds: BootIds
  /** The addresses that the name server knows, by machine. */
  readonly addresses: Map<string, string>
  readonly backups: Backups
  /** The program of the next release. */
  readonly nextRelease: string
}

export interface FaultContext extends FaultTargets {
  readonly rng: Rng
  /** The machines that the fault hits: one, or all. */
  readonly victims: readonly [Machine, ...Machine[]]
  /** A machine that no fault of this round hits, unless one hits all. */
  readonly bystander: Machine
  /** Waits for as long as the fault is to last. */
  last(): Promise<void>
  /** Runs an operator's action. Only beside another fault may it fail, and it is then repeated. */
  operate<Result>(action: () => Promise<Result>): Promise<Result>
  /** Undoes something only after the cluster and its clients have recovered. */
  undoLater(undo: UndoFault): void
}

export interface MachineFault {
  /** `processes`: the victim's server starts anew. `files`: its files are damaged or lost, too. */
  readonly harms: 'nothing' | 'processes' | 'files'
  /** Whether the fault hits one machine, sometimes all of them, or no particular one. */
  readonly hits: 'one' | 'one-or-all' | 'none'
  run(context: FaultContext): Promise<void>
}

export const MACHINE_FAULTS = {
  kill: { harms: 'processes', hits: 'one-or-all', run: kill },
  pause: { harms: 'nothing', hits: 'one-or-all', run: pause },
  'power-cut': { harms: 'processes', hits: 'one-or-all', run: cutPower },
  'flipped-bit': { harms: 'files', hits: 'one', run: flipBit },
  'disk-full': { harms: 'processes', hits: 'one', run: fillDisk },
  'forgotten-connections': { harms: 'nothing', hits: 'none', run: forgetConnections },
  'dead-name': { harms: 'processes', hits: 'one', run: killWithName },
  partition: { harms: 'nothing', hits: 'one', run: partition },
  'replaced-machine': { harms: 'files', hits: 'one', run: replace },
  'slot-move': { harms: 'nothing', hits: 'none', run: moveSlots },
  compaction: { harms: 'nothing', hits: 'none', run: compact },
  backup: { harms: 'nothing', hits: 'none', run: ({ backups, operate }) => operate(() => backups.take()) },
  upgrade: { harms: 'processes', hits: 'one', run: upgrade },
} as const satisfies Record<string, MachineFault>

export type MachineFaultKind = keyof typeof MACHINE_FAULTS

async function kill({ victims, last }: FaultContext): Promise<void> {
  await Promise.all(victims.map((victim) => victim.kill()))
  await last()
  for (const victim of victims) victim.start()
}

async function pause({ victims, last }: FaultContext): Promise<void> {
  await Promise.all(victims.map((victim) => victim.signal('SIGSTOP')))
  await last().finally(() => Promise.all(victims.map((victim) => victim.signal('SIGCONT'))))
}

/** Cuts the links before it kills the processes, so that nobody is told that a connection has ended. */
async function powerOff({ victims, cluster, network, bootIds, rng }: FaultContext): Promise<UndoFault> {
  const others = cluster.machines.filter((machine) => !victims.includes(machine)).map(({ name }) => name)
  const cuts = await Promise.all(
    victims.map(({ name }) => network.cutOff(name, [...others, 'clients'], 'both')),
  )
  await Promise.all(victims.map((victim) => victim.kill()))
  for (const { name, disk } of victims) {
    await disk.cutPower(rng)
    bootIds.reboot(name)
  }
  return undoAll(cuts)
}

async function cutPower(context: FaultContext): Promise<void> {
  const connect = await powerOff(context)
  await context.last()
  await connect()
  for (const victim of context.victims) victim.start()
}

/** Flips a bit in a row while the node runs, or in its log while it is down. */
async function flipBit({ victims: [victim], cluster, rng, last }: FaultContext): Promise<void> {
  const { serverPath } = victim.directory
  const { replicas } = await cluster.serverStatus(victim).catch(() => ({ replicas: [] }))
  const stores = replicas
    .filter(({ serving }) => serving)
    .map(({ chain }) => join(serverPath, 'chains', chain))
  const text = lastingText(rng.below(LASTING_KEY_COUNT))
  if (rng.chance(0.6) && stores.some((store) => flipBitInStore(store, text, 0))) {
    await last()
    // Nobody reads that row. The daily scrub would find it, so this one stands for it. It ends with status 1
    // as long as it finds something.
    await cluster.repeat(() => cluster.command('scrub'))
    return
  }
  await victim.kill()
  const file = lastLogSegment(serverPath)
  const bytes = readFileSync(file)
  const offset = rng.below(bytes.length)
  bytes.writeUInt8(bytes.readUInt8(offset) ^ (1 << rng.below(8)), offset)
  writeFileSync(file, bytes, { flag: 'r+', flush: true })
  await last()
  victim.start()
}

/** Another program takes all room, including the node's reserve, and gives it back. */
async function fillDisk({ victims: [{ disk }], last }: FaultContext): Promise<void> {
  await disk.fill()
  await last()
  disk.free()
}

async function forgetConnections({ network, last, undoLater }: FaultContext): Promise<void> {
  undoLater(await network.forgetConnections())
  await last()
}

/** A node dies, and all lookups of its name hang until it is back. */
async function killWithName(context: FaultContext): Promise<void> {
  const [{ name, address }] = context.victims
  context.addresses.delete(name)
  await kill(context)
  context.addresses.set(name, address)
}

async function partition({ victims: [victim], cluster, network, rng, last }: FaultContext): Promise<void> {
  const peers = cluster.machines.filter((machine) => machine !== victim).map(({ name }) => name)
  const others = rng.pick([peers, [rng.pick(peers)], [...peers, 'clients'], ['clients']])
  const heal = await network.cutOff(victim.name, others, rng.pick<PartitionDirection>(['both', 'in', 'out']))
  await last()
  await heal()
}

/** A machine is lost for good. The operator removes its node, and lets a new one join at the same address. */
async function replace(context: FaultContext): Promise<void> {
  const { victims, bystander, cluster, last, operate } = context
  const [victim] = victims
  const { node } = victim
  const connect = await powerOff(context)
  victim.erase()
  await last()
  await operate(() => cluster.command('node', 'remove', node))
  await connect()
  await operate(async () => {
    victim.start('--join', await cluster.newToken(bystander))
    await cluster.repeat(async () => victim.pid === null || cluster.requireSynced(victim))
    if (victim.pid === null) throw new Error(`the new node of ${victim.name} has not joined`)
  })
}

/** Adds a second chain, moves some slots between the two, or goes back to one. */
async function moveSlots({ cluster, bystander, rng, operate }: FaultContext): Promise<void> {
  const { configurations } = await operate(() => cluster.serverStatus(bystander))
  const chains = configurations.filter(({ slots }) => slots.length > 0)
  const first = rng.below(12_000)
  const words =
    chains.length === 1 || rng.chance(0.5)
      ? ['scale', '--chains', chains.length === 1 ? '2' : '1']
      : ['slots', 'move', `${first}-${first + 2000}`, '--to', rng.pick(chains).chain]
  await operate(() => cluster.command(...words, '--wait'))
}

async function compact({ cluster, operate }: FaultContext): Promise<void> {
  await operate(() => cluster.command('compact'))
}

/** One step of a rolling upgrade to a release with new fields. The clients keep the old release. */
async function upgrade({ victims: [victim], nextRelease }: FaultContext): Promise<void> {
  const status = await victim.stop()
  if (status !== 0) throw new Error(`${victim.name} has stopped with status ${status}`)
  victim.entry = nextRelease
  victim.start()
}
