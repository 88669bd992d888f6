/** The faults of the torture. Each function inflicts one, lets it last, and ends it. */

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { flipBitInStore } from '../../cli/demo/flip-bit.ts'
import { connect } from '../../client/connect.ts'
import { signalIfAlive } from '../../server/node/local/local-node.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'
import { lastLogSegment } from '../support/torn-log.ts'
import type { Backups } from './backups.ts'
import { LASTING_KEY_COUNT, lastingText } from './lasting-keys.ts'
import type { Machine, Machines } from './machine.ts'
import type { PartitionDirection } from './network.ts'
import { type UndoFault, undoAll } from './network.ts'
import type { Testbed } from './testbed.ts'

/** The cluster and its surroundings, on which all faults of a run work. */
export interface FaultTargets extends Pick<Testbed, 'network' | 'addresses' | 'disks' | 'bootIds'> {
  readonly cluster: Machines
  readonly backups: Backups
  /** The program of this build, to which nodes are upgraded. */
  readonly entry: string
}

export interface FaultContext extends FaultTargets {
  readonly rng: Rng
  /** The machines that the fault hits: one, or all. */
  readonly victims: readonly [Machine, ...Machine[]]
  /** A machine that no fault of this round hits, unless one hits all. */
  readonly bystander: Machine
  /** A machine whose processes no fault may restart. */
  readonly steady: Machine | null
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
  /** Set if the fault already takes all that the cluster survives without a reset. No second one joins it. */
  readonly isAlone?: true
  /** The capability that the testbed must have. */
  readonly needs?: 'network' | 'disks'
  run(context: FaultContext): Promise<void>
}

const FAULTS = {
  kill: { harms: 'processes', hits: 'one-or-all', run: kill },
  'kill-coordinator': { harms: 'processes', hits: 'one-or-all', run: killCoordinators },
  pause: { harms: 'nothing', hits: 'one-or-all', run: pause },
  'power-cut': { harms: 'processes', hits: 'one-or-all', needs: 'disks', run: cutPower },
  'flipped-bit': { harms: 'files', hits: 'one', run: flipBit },
  'damaged-coordinator': { harms: 'files', hits: 'one', run: damageCoordinator },
  'emptied-coordinator': { harms: 'files', hits: 'one', run: emptyCoordinator },
  'disk-full': { harms: 'processes', hits: 'one', needs: 'disks', run: fillDisk },
  'forgotten-connections': { harms: 'nothing', hits: 'none', needs: 'network', run: forgetConnections },
  'dead-name': { harms: 'processes', hits: 'one', needs: 'network', run: killWithName },
  partition: { harms: 'nothing', hits: 'one', needs: 'network', run: partition },
  'slow-link': { harms: 'nothing', hits: 'one', needs: 'network', run: slowLink },
  'replaced-machine': { harms: 'files', hits: 'one', run: replace },
  // It chooses its two machines itself, because both must be members.
  'disk-lost-in-absence': { harms: 'files', hits: 'none', isAlone: true, run: loseDiskInAbsence },
  // It changes the number of members, so it must not meet `scale`.
  'long-absence': { harms: 'files', hits: 'one', run: stayAway },
  // This may leave one copy, so no other fault may harm files meanwhile.
  scale: { harms: 'files', hits: 'none', run: scaleMembers },
  'slot-move': { harms: 'nothing', hits: 'none', run: moveSlots },
  'kill-manager': { harms: 'nothing', hits: 'none', run: killManagerInMove },
  rebalance: { harms: 'nothing', hits: 'none', run: (context) => order(context, 'rebalance', '--wait') },
  compaction: { harms: 'nothing', hits: 'none', run: (context) => order(context, 'compact') },
  backup: { harms: 'nothing', hits: 'none', run: ({ backups, operate }) => operate(() => backups.take()) },
  upgrade: { harms: 'processes', hits: 'one', run: upgrade },
} as const satisfies Record<string, MachineFault>

export type MachineFaultKind = keyof typeof FAULTS
export const MACHINE_FAULTS: Readonly<Record<MachineFaultKind, MachineFault>> = FAULTS
export const FAULT_KINDS = Object.keys(FAULTS) as MachineFaultKind[]

/** A server keeps 64 MiB of writes in memory. On the torture's disks, its log has about 80 MiB more. */
const MISSED_MIB = [70, 220] as const
const MISSED_VALUES_IN_MIB = 16

async function kill({ victims, last }: FaultContext): Promise<void> {
  await Promise.all(victims.map((victim) => victim.kill()))
  await last()
  for (const victim of victims) victim.start()
}

/** The nodes start their coordinators again by themselves. */
async function killCoordinators({ victims, last }: FaultContext): Promise<void> {
  for (const { coordinatorPid } of victims)
    if (coordinatorPid !== null) signalIfAlive(coordinatorPid, 'SIGKILL')
  await last()
}

/** Stops both processes of the victims, or only those of one kind. */
async function pause({ victims, rng, last }: FaultContext): Promise<void> {
  const kinds = rng.pick([
    ['pid', 'coordinatorPid'],
    ['pid', 'coordinatorPid'],
    ['pid'],
    ['coordinatorPid'],
  ] as const)
  const pids = victims.flatMap((victim) => kinds.flatMap((kind) => victim[kind] ?? []))
  for (const pid of pids) signalIfAlive(pid, 'SIGSTOP')
  await last().finally(() => pids.map((pid) => signalIfAlive(pid, 'SIGCONT')))
}

/** Cuts the links before it kills the processes, so that nobody is told that a connection has ended. */
async function powerOff({
  victims,
  cluster,
  network,
  disks,
  bootIds,
  rng,
}: FaultContext): Promise<UndoFault> {
  const others = cluster.nodes.filter((machine) => !victims.includes(machine)).map(({ label }) => label)
  const cuts = victims.flatMap(({ label }) => network?.cutOff(label, [...others, 'clients'], 'both') ?? [])
  const undo = undoAll(await Promise.all(cuts))
  await Promise.all(victims.map((victim) => victim.kill()))
  for (const { label } of victims) {
    await disks.get(label)?.cutPower(rng)
    bootIds?.reboot(label)
  }
  return undo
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
  const { replicas } = (await victim.status()) ?? { replicas: [] }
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
  flipBitInFile(lastLogSegment(serverPath), rng)
  await last()
  victim.start()
}

/** Flips a bit among the first records in the log of a killed coordinator. Its node then replaces it. */
async function damageCoordinator({ victims: [victim], rng, last }: FaultContext): Promise<void> {
  await victim.kill()
  if (victim.hasCoordinator) flipBitInFile(lastLogSegment(victim.directory.coordinatorPath), rng, 1000)
  await last()
  victim.start()
}

async function emptyCoordinator({ victims: [victim], last }: FaultContext): Promise<void> {
  await victim.kill()
  const { coordinatorPath } = victim.directory
  for (const name of victim.hasCoordinator ? readdirSync(coordinatorPath) : [])
    rmSync(join(coordinatorPath, name), { recursive: true })
  await last()
  victim.start()
}

/** A member misses many writes. All nodes are members meanwhile, so that no spare takes its place. */
async function stayAway(context: FaultContext): Promise<void> {
  const { victims, cluster, rng } = context
  const everywhere = ['scale', '--replicas', `${cluster.nodes.length}`, '--wait']
  await order(context, ...everywhere)
  await victims[0].kill()
  const client = await cluster.repeat(() => connect(cluster.connectOptions))
  const keys = Array.from({ length: MISSED_VALUES_IN_MIB }, (_, i) => `missed:${i}`)
  try {
    for (let left = rng.between(...MISSED_MIB); left > 0; left--) {
      const value = `${left}`.padEnd(1024 ** 2 / keys.length, '.')
      await cluster.repeat(() => Promise.all(keys.map((key) => client.put(key, value))))
    }
  } finally {
    await client.close()
  }
  victims[0].start()
  await cluster.repeat(() => cluster.command(...everywhere))
  await order(context, 'scale', '--replicas', '3', '--wait')
}

function flipBitInFile(file: string, rng: Rng, bytesMax = Number.POSITIVE_INFINITY): void {
  const bytes = readFileSync(file)
  const offset = rng.below(Math.min(bytes.length, bytesMax))
  bytes.writeUInt8(bytes.readUInt8(offset) ^ (1 << rng.below(8)), offset)
  writeFileSync(file, bytes, { flag: 'r+', flush: true })
}

/** Another program takes all room, including the node's reserve, and gives it back. */
async function fillDisk({ victims: [{ label }], disks, last }: FaultContext): Promise<void> {
  await disks.get(label)?.fill()
  await last()
  disks.get(label)?.free()
}

async function forgetConnections({ network, last, undoLater }: FaultContext): Promise<void> {
  if (network !== null) undoLater(await network.forgetConnections())
  await last()
}

/** A node dies, and all lookups of its name hang until it is back. */
async function killWithName(context: FaultContext): Promise<void> {
  const [{ label, options }] = context.victims
  context.addresses.delete(label)
  await kill(context)
  context.addresses.set(label, options.address ?? '')
}

async function partition({ victims: [victim], cluster, network, rng, last }: FaultContext): Promise<void> {
  const peers = cluster.nodes.filter((machine) => machine !== victim).map(({ label }) => label)
  const others = rng.pick([peers, [rng.pick(peers)], [...peers, 'clients'], ['clients']])
  const heal = await network?.cutOff(
    victim.label,
    others,
    rng.pick<PartitionDirection>(['both', 'in', 'out']),
  )
  await last()
  await heal?.()
}

async function slowLink({ victims: [{ label }], network, last }: FaultContext): Promise<void> {
  const heal = await network?.slow(label)
  await last()
  await heal?.()
}

/** A machine is lost for good. The operator removes its node, and lets a new one join at the same address. */
async function replace(context: FaultContext): Promise<void> {
  const { victims, bystander, cluster, last, operate } = context
  const [victim] = victims
  const { name } = victim
  const connect = await powerOff(context)
  victim.erase()
  await last()
  await operate(() => cluster.command('node', 'remove', name))
  await connect()
  await operate(async () => {
    victim.start('--join', await cluster.newToken(bystander))
    await cluster.until(
      'a new node has joined',
      async () => victim.pid === null || !(await victim.whyUnsynced()),
    )
    if (victim.pid === null) throw new Error(`the new node of ${victim.label} has not joined`)
  })
}

/** One member is out. Then another loses its machine for good, and only after that the first returns. */
async function loseDiskInAbsence(context: FaultContext): Promise<void> {
  const { cluster, steady, rng, last } = context
  const [absent, lost] = await cluster.repeat(async () => {
    const names = rng.pick(await cluster.chains()).members.map(({ server }) => server)
    const members = cluster.nodes.filter((machine) => machine !== steady && names.includes(machine.name))
    if (members.length < 2) throw new Error('the chain has too few members')
    return rng.shuffled(members)
  })
  await absent.kill()
  await last()
  await replace({
    ...context,
    victims: [lost],
    bystander: absent,
    last: () => last().then(() => absent.start()),
    // The two may have had most of the coordinators, so the operator must wait for the one that returns.
    operate: (action) => cluster.repeat(action),
  })
}

async function order({ cluster, operate }: FaultContext, ...words: string[]): Promise<void> {
  await operate(() => cluster.command(...words))
}

async function scaleMembers(context: FaultContext): Promise<void> {
  await order(context, 'scale', '--replicas', `${context.rng.pick([1, 2, 4])}`, '--yes')
  await context.last()
  await order(context, 'scale', '--replicas', '3', '--wait')
}

/** Adds a second chain, moves some slots between the two, or goes back to one. */
async function moveSlots(context: FaultContext): Promise<void> {
  const { cluster, rng, operate } = context
  const findOwners = () =>
    cluster.repeat(async () => {
      const owners = (await cluster.chains()).filter(({ slots }) => slots.length > 0)
      if (owners.length === 0) throw new Error('no node names the chains')
      return owners
    })
  const hasOneChain = (await findOwners()).length === 1
  const first = rng.below(12_000)
  if (hasOneChain || rng.chance(0.5))
    return order(context, 'scale', '--chains', hasOneChain ? '2' : '1', '--wait')
  // Each try picks its chain anew, because the round's other fault may remove one.
  await operate(async () => {
    const { chain } = rng.pick(await findOwners())
    await cluster.command('slots', 'move', `${first}-${first + 2000}`, '--to', chain, '--wait')
  })
}

/** Kills the coordinator with the manager as soon as slots move. The operator's command may be using it. */
async function killManagerInMove(context: FaultContext): Promise<void> {
  const { cluster, steady } = context
  const host = await cluster.findCoordinator(({ manager }) => manager?.leads === true)
  let hasEnded = false
  const killInMove = async () => {
    while (!hasEnded && !(await cluster.chains()).some(({ moving }) => moving !== undefined)) await sleep(5)
    if (host !== steady && host?.coordinatorPid) signalIfAlive(host.coordinatorPid, 'SIGKILL')
  }
  const move = moveSlots({ ...context, operate: (action) => cluster.repeat(action) }).finally(() => {
    hasEnded = true
  })
  await Promise.all([move, killInMove()])
}

/** One step of the rolling upgrade to this build. */
async function upgrade({ victims: [victim], entry }: FaultContext): Promise<void> {
  const status = await victim.stop()
  if (status !== 0) throw new Error(`${victim.label} has stopped with status ${status}`)
  victim.entry = entry
  victim.start()
}
