/** The faults of the demo. Each one ends when the cluster is complete again. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../client/index.ts'
import type { LocalCluster } from '../../launcher/local-cluster.ts'
import { throttleProcess } from '../../sim/local-cluster/throttle-process.ts'
import { flipBitInStore } from './flip-bit.ts'

export interface DemoFault {
  /** Says what happens, in a few words. */
  readonly what: string
  /** Injects the fault, and repairs it. It may return a sentence about what the cluster did. */
  suffer(): Promise<string | undefined>
}

const SERVER_DOWN_MS = 1000
/** This is longer than leases and sessions last, so the servers really go on without coordinators. */
const COORDINATORS_DOWN_MS = 4000
const SLOWER_TIMES = 20
const RUN_MS = 10
/** The demo goes on after this time, even if the slow member is still in the chain. */
const REMOVED_WITHIN_MS = 20_000
/** A repair takes seconds. This only ends a demo that is stuck. */
const REPAIRED_WITHIN_MS = 600_000
const BALANCE = 'balance=1000'
/**
 * The value in which a bit flips is padded to this size. LMDB then gives it pages of its own, which other
 * writes do not move, and no server keeps it in its cache.
 */
const BALANCE_BYTES = 32 * 1024

/** Chooses one fault after another, each from the chain as the fault before has left it. */
export async function* generateDemoFaults(cluster: LocalCluster, client: Client): AsyncGenerator<DemoFault> {
  const memberAt = async (position: number) => {
    const member = (await cluster.chain())?.members.at(position)
    if (member === undefined) throw new Error(`the chain is incomplete; logs are in ${cluster.logDirectory}`)
    return member.server
  }
  for (const [role, position] of Object.entries({ tail: -1, head: 0 })) {
    const name = await memberAt(position)
    yield { what: `kill -9 the ${role}, ${name}`, suffer: () => kill(cluster, [name], SERVER_DOWN_MS) }
  }
  const coordinators = cluster.coordinators.map(({ name }) => name)
  yield { what: 'kill -9 all coordinators', suffer: () => kill(cluster, coordinators, COORDINATORS_DOWN_MS) }
  const [witness, slow] = [await memberAt(0), await memberAt(1)]
  yield {
    what: `make ${slow} ${SLOWER_TIMES} times slower`,
    suffer: () => throttle(cluster, { slow, witness }),
  }
  const damaged = await memberAt(1)
  yield { what: `flip a bit on ${damaged}'s disk`, suffer: () => flipBit(cluster, damaged, client) }
}

/** Flips a bit of a value in a member's file, and reads that key until the member has repaired it. */
async function flipBit(cluster: LocalCluster, name: string, client: Client): Promise<string> {
  const store = join(cluster.dataDirectory(name), 'chains', 'c0')
  await client.put('balance', BALANCE.padEnd(BALANCE_BYTES))
  const isRepaired = async () => {
    const read = (await client.get('balance'))?.text().trimEnd()
    if (read !== BALANCE) throw new Error(`${BALANCE} was read as ${read}`)
    return (await cluster.serverStatus(name))?.damage?.repairs === 1
  }
  const wasFlipped = await becomes(async () => flipBitInStore(store, BALANCE, BALANCE.indexOf('1')), 60_000)
  if (!wasFlipped || !(await becomes(isRepaired, REPAIRED_WITHIN_MS)))
    throw new Error(`${name} was not repaired; logs are in ${cluster.logDirectory}`)
  await cluster.untilWhole()
  return `Its ${BALANCE} became 9000, which nobody read. ${name} got that row from another server.`
}

async function kill(cluster: LocalCluster, names: readonly string[], downMs: number): Promise<undefined> {
  await Promise.all(names.map((name) => cluster.process(name).kill()))
  await sleep(downMs)
  for (const name of names) cluster.process(name).start()
  if (!(await becomes(async () => (await cluster.manager()) !== null, 60_000)))
    throw new Error(`the coordinators did not come back; logs are in ${cluster.logDirectory}`)
  await cluster.untilWhole()
}

/** Slows a member down until the coordinators have removed it from the chain, as `witness` reports it. */
async function throttle(
  cluster: LocalCluster,
  { slow, witness }: { slow: string; witness: string },
): Promise<string> {
  const { pid } = cluster.process(slow)
  if (pid === null) throw new Error(`${slow} has stopped; logs are in ${cluster.logDirectory}`)
  const isOut = async () => {
    const [chain] = (await cluster.serverStatus(witness))?.configurations ?? []
    return chain?.members.every(({ server }) => server !== slow) ?? false
  }
  const startedMs = performance.now()
  const cure = throttleProcess(pid, { times: SLOWER_TIMES, runMs: RUN_MS })
  const wasRemoved = await becomes(isOut, REMOVED_WITHIN_MS).finally(cure)
  const seconds = Math.round((performance.now() - startedMs) / 1000)
  await cluster.untilWhole()
  return wasRemoved
    ? `The coordinators removed ${slow} after ${seconds} s, and took it back when it had recovered.`
    : `The coordinators kept ${slow} for all ${seconds} s. They do that if the others are slow, too.`
}

async function becomes(condition: () => Promise<boolean>, timeoutMs: number): Promise<boolean> {
  for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; await sleep(50))
    if (await condition()) return true
  return false
}
