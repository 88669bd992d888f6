/** The faults of the demo. Each one ends when the cluster is complete again. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { LocalCluster } from '../../launcher/local-cluster.ts'
import { throttleProcess } from '../../sim/local-cluster/throttle-process.ts'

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

/** Chooses one fault after another, each from the chain as the fault before has left it. */
export async function* generateDemoFaults(cluster: LocalCluster): AsyncGenerator<DemoFault> {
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
    ? `The coordinators removed ${slow} after ${seconds} s, and took it back when it was well.`
    : `The coordinators kept ${slow} for all ${seconds} s. They do that if the others are slow, too.`
}

async function becomes(condition: () => Promise<boolean>, timeoutMs: number): Promise<boolean> {
  for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; await sleep(50))
    if (await condition()) return true
  return false
}
