/**
 * Makes a chain go on from a *survivor* that lacks acknowledged writes (docs/operating/OUTAGES.md).
 * 1. The survivor dies or is cut off, or its files are copied. Clients restart, so that their new sessions
 *    are among the entries that will be lost.
 * 2. The chain goes on. Then all other servers die, and the survivor returns.
 * 3. An operator resets the chain to the survivor. If that got its old files back, it goes on alone by itself.
 * 4. The clients have kept running, and the other servers return.
 */
import { findMember } from '../../../protocol/chain-config.ts'
import type { SimCluster } from '../cluster.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'
import type { Fault } from './plan.ts'
import type { ScenarioTools } from './set-back-node.ts'

/** The operator looks at the chain, and repeats its order, this often. */
const POLL_MS = 500
/** The other servers return after this many polls, even if the survivor does not serve. */
const POLLS_MAX = 40
/** Healing waits this long after the other servers have returned, so that clients work on the new chain. */
const AFTERMATH_MS = 1_000

export type ResetFault = Extract<Fault, { type: 'override' }>

export interface ResetTools extends ScenarioTools {
  /** Cuts a server off from all processes but the clients. */
  cutOff(name: string, forMs: number): void
  onEnd(): void
}

export function beginReset(cluster: SimCluster, tools: ResetTools, fault: ResetFault): void {
  const { chain, absentMs, downMs } = fault
  const serving = cluster.config(chain)?.members.filter((member) => member.serving) ?? []
  const name = serving[fault.survivor % serving.length]?.server
  if (name === undefined || serving.length < 2) return tools.onEnd()
  const survivor = cluster.server(name)
  // Old files would set the survivor's other chains back, too.
  const misses = fault.misses === 'old-files' && cluster.chains.length > 1 ? 'crash' : fault.misses
  const oldFiles = misses === 'old-files' ? survivor.copyFiles() : null
  if (misses === 'crash') tools.crash(name, absentMs)
  if (misses === 'cut') tools.cutOff(name, absentMs)
  for (const { process } of cluster.clients.slice(1)) tools.crash(process.name, 1)
  tools.delayHealing(absentMs + POLL_MS)

  const keepOthersDown = (ms: number): void => {
    for (const other of cluster.servers) if (other !== survivor) tools.crash(other.name, ms)
    tools.delayHealing(ms + AFTERMATH_MS)
  }
  const poll = (left: number): void => {
    const config = cluster.config(chain)
    if (config === null || left === 0 || servesAlone(cluster, chain, survivor)) {
      keepOthersDown(downMs)
      return tools.after(downMs + AFTERMATH_MS, () => tools.onEnd())
    }
    keepOthersDown(POLL_MS + 1)
    // The survivor may have served and crashed since the last poll. This order then resets the chain again.
    cluster.observer.onResetOrdered(chain)
    if (oldFiles === null) cluster.operator.reset(config, name)
    tools.after(POLL_MS, () => poll(left - 1))
  }
  tools.after(absentMs - 1, () => {
    if (oldFiles !== null) {
      tools.crash(name, 1)
      oldFiles.machine()
      cluster.observer.onWiped(name)
    }
    cluster.observer.onResetOrdered(chain)
    poll(POLLS_MAX)
  })
}

function servesAlone(cluster: SimCluster, chain: string, { id, replicas }: SimDataServer): boolean {
  const config = cluster.config(chain)
  const replica = config && replicas?.get(config.chain)
  return config?.members.length === 1 && findMember(config, id) !== null && replica?.serving === true
}
