/** The faults of the demo. Each one ends when the cluster has fully recovered. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../client/index.ts'
import { type LocalNode, signalIfAlive } from '../../server/node/local/local-node.ts'
import type { LocalNodes } from '../../server/node/local/local-nodes.ts'
import { throttleProcess } from '../../workbench/sim/local-cluster/throttle-process.ts'
import { flipBitInStore } from './flip-bit.ts'

export interface DemoFault {
  /** Says what happens, in a few words. */
  readonly label: string
  /** Injects the fault, and repairs it. It may return a sentence about what the cluster did. */
  injectAndRepair(): Promise<string | undefined>
}

// Positions in the chain, for `Array.at`.
const HEAD = 0
const MIDDLE = 1
const TAIL = -1

const NODE_DOWN_MS = 1000
/** The freeze outlasts leases and sessions, so that the servers really go on without coordinators. */
const COORDINATORS_FROZEN_MS = 4000
const SLOWDOWN_FACTOR = 20
/** The slow member runs for this long between two of its pauses. */
const THROTTLED_RUN_MS = 10
/** The demo goes on after this time, even if the slow member is still in the chain. */
const REMOVED_WITHIN_MS = 20_000
/** A repair takes seconds. This limit only ends a demo that is stuck. */
const REPAIRED_WITHIN_MS = 600_000
/** Longest wait for a value to reach the store's file, which happens some time after it is acknowledged. */
const STORED_WITHIN_MS = 60_000
const POLL_EVERY_MS = 50
/** The value in which a bit flips. The demo searches the store's file for this text. */
const BALANCE = 'balance=1000'
/**
 * The value in which a bit flips is padded to this size. LMDB then gives it pages of its own, which other
 * writes do not move, and no server keeps it in its table.
 */
const BALANCE_BYTES = 32 * 1024

/** Chooses one fault after another, each only when it is due, because faults reorder the chain. */
export async function* generateDemoFaults(cluster: LocalNodes, client: Client): AsyncGenerator<DemoFault> {
  const memberAt = async (position: number) => {
    const member = (await cluster.members()).at(position)
    if (member === undefined)
      throw new Error(`the chain is incomplete; logs are in ${cluster.options.directory}`)
    return member
  }
  for (const [role, position] of Object.entries({ tail: TAIL, head: HEAD })) {
    const node = await memberAt(position)
    yield { label: `kill -9 the ${role}, ${node.name}`, injectAndRepair: () => killAndRestart(cluster, node) }
  }
  yield { label: 'freeze all coordinators', injectAndRepair: () => freezeCoordinators(cluster) }
  const head = await memberAt(HEAD)
  const slow = await memberAt(MIDDLE)
  yield {
    label: `make ${slow.name} ${SLOWDOWN_FACTOR} times slower`,
    injectAndRepair: () => throttle(cluster, { slow, head }),
  }
  const damaged = await memberAt(MIDDLE)
  yield {
    label: `flip a bit on ${damaged.name}'s disk`,
    injectAndRepair: () => flipBit(cluster, damaged, client),
  }
}

/** Flips a bit of a value in a member's file, and reads that key until the member has repaired it. */
async function flipBit(cluster: LocalNodes, node: LocalNode, client: Client): Promise<string> {
  const storePath = join(node.directory.serverPath, 'chains', 'c0') // the demo has only this chain
  await client.put('balance', BALANCE.padEnd(BALANCE_BYTES))
  const isRepaired = async () => {
    const read = (await client.get('balance'))?.text().trimEnd()
    if (read !== BALANCE) throw new Error(`${BALANCE} was read as ${read}`)
    return ((await node.status())?.damage?.repairs ?? 0) > 0
  }
  const wasFlipped = await becomesTrue(
    async () => flipBitInStore(storePath, BALANCE, BALANCE.indexOf('1')),
    STORED_WITHIN_MS,
  )
  if (!wasFlipped)
    throw new Error(`${node.name} never stored ${BALANCE}; logs are in ${cluster.options.directory}`)
  if (!(await becomesTrue(isRepaired, REPAIRED_WITHIN_MS)))
    throw new Error(`${node.name} was not repaired; logs are in ${cluster.options.directory}`)
  await cluster.untilWhole()
  return `Its ${BALANCE} became 9000, which nobody read. ${node.name} got that row from another node.`
}

/** Kills the data server and the coordinator of a node, and starts the node again a moment later. */
async function killAndRestart(cluster: LocalNodes, node: LocalNode): Promise<undefined> {
  await node.kill()
  await sleep(NODE_DOWN_MS)
  node.start()
  await cluster.untilWhole()
}

/** Freezes all coordinators for a while. If they were killed, their nodes would restart them at once. */
async function freezeCoordinators(cluster: LocalNodes): Promise<undefined> {
  const pids = cluster.nodes.flatMap(({ coordinatorPid }) => coordinatorPid ?? [])
  const thaw = () => {
    for (const pid of pids) signalIfAlive(pid, 'SIGCONT')
  }
  process.once('exit', thaw) // a frozen coordinator would not notice that its node has ended
  for (const pid of pids) signalIfAlive(pid, 'SIGSTOP')
  await sleep(COORDINATORS_FROZEN_MS)
  thaw()
  process.off('exit', thaw)
  const hasManager = async () =>
    (await cluster.findCoordinator(({ manager }) => manager?.leads === true)) !== null
  await cluster.until('the coordinators have a manager', hasManager)
  await cluster.untilWhole()
}

/** Slows a member down until the coordinators have removed it from the chain, as `head` reports it. */
async function throttle(
  cluster: LocalNodes,
  { slow, head }: Record<'slow' | 'head', LocalNode>,
): Promise<string> {
  const { pid, name } = slow
  if (pid === null) throw new Error(`${name} has stopped; logs are in ${cluster.options.directory}`)
  const isRemoved = async () => {
    const [chain] = (await head.status())?.configurations ?? []
    return chain?.members.every(({ server }) => server !== name) ?? false
  }
  const startedMs = performance.now()
  const stopThrottling = throttleProcess(pid, { times: SLOWDOWN_FACTOR, runMs: THROTTLED_RUN_MS })
  const wasRemoved = await becomesTrue(isRemoved, REMOVED_WITHIN_MS).finally(stopThrottling)
  const seconds = Math.round((performance.now() - startedMs) / 1000)
  await cluster.untilWhole()
  return wasRemoved
    ? `The coordinators removed ${name} after ${seconds} s, and took it back when it had recovered.`
    : `The coordinators kept ${name} for all ${seconds} s. They do that if the others are slow, too.`
}

/** Polls `condition`, and returns whether it became true within `timeoutMs`. */
async function becomesTrue(condition: () => Promise<boolean>, timeoutMs: number): Promise<boolean> {
  const endMs = performance.now() + timeoutMs
  while (performance.now() < endMs) {
    if (await condition()) return true
    await sleep(POLL_EVERY_MS)
  }
  return false
}
