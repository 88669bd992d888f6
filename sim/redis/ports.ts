import type { RedisListenerRuntime } from '../../redis/listener/ports.ts'
import { SimIncarnationTimersAndLinks, type SimProcessAndNetwork } from '../control/session-platform.ts'

const FACTS = {
  pid: 1,
  os: 'simulator',
  executable: '',
  uptimeSeconds: 0,
  residentBytes: 0,
  heapUsedBytes: 0,
  heapBytes: 0,
  userCpuSeconds: 0,
  systemCpuSeconds: 0,
}

/**
 * Creates the simulated interfaces to the outside ("ports") that the Redis listener uses. They work until the
 * process crashes.
 */
export function createSimRedisListenerRuntime(site: SimProcessAndNetwork): RedisListenerRuntime {
  const { process } = site
  const incarnation = new SimIncarnationTimersAndLinks(site)
  const rng = process.rng.fork(`redis ${process.incarnation}`)
  return {
    timers: incarnation.timers,
    wallMs: () => process.wallMs(),
    nextIteration: (run) => void incarnation.timers.after(0, run),
    rng,
    randomBytes: (count) => Uint8Array.from({ length: count }, () => rng.below(256)),
    processFacts: () => FACTS,
  }
}
