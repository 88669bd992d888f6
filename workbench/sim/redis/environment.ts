import type { RedisListenerEnvironment } from '../../../server/redis/listener/environment.ts'
import { SimIncarnation, type SimProcessAndNetwork } from '../control/session-environment.ts'

const PROCESS_FACTS = {
  pid: 1,
  os: 'simulator',
  executable: '',
  uptimeSeconds: 0,
  residentBytes: 0,
  heapUsedBytes: 0,
  machineMemoryBytes: 0,
  userCpuSeconds: 0,
  systemCpuSeconds: 0,
}

/** Creates the simulated environment of the Redis listener, for the present incarnation of a process. */
export function createSimRedisListenerEnvironment(
  processAndNetwork: SimProcessAndNetwork,
): RedisListenerEnvironment {
  const { process } = processAndNetwork
  const incarnation = new SimIncarnation(processAndNetwork)
  const rng = process.rng.fork(`redis ${process.incarnation}`)
  return {
    timers: incarnation.timers,
    wallMs: () => process.wallMs(),
    nextIteration: (run) => void incarnation.timers.after(0, run),
    rng,
    randomBytes: (count) => Uint8Array.from({ length: count }, () => rng.below(256)),
    processFacts: () => PROCESS_FACTS,
  }
}
