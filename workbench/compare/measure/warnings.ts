/** Warns before a run that its machines may distort the result, so that nobody waits for a useless run. */
import type { Experiment } from '../description/experiment.ts'

/** Other programs disturb a run if they use more than this share of the cores. */
const BUSY_SHARE_MAX = 0.15

/** Returns a warning if other programs keep a machine busy, and otherwise none. */
export function warningsOfBusyMachine(machine: { name: string; cores: number; busyCores: number }): string[] {
  const { name, cores, busyCores } = machine
  if (busyCores <= BUSY_SHARE_MAX * cores) return []
  return [
    `other programs or virtual machines use ${busyCores.toFixed(1)} of the ${cores} cores of ${name}. The control will probably fail, and few winners will be named.`,
  ]
}

/** Returns a warning if replicas that run on this machine must compete for its cores, and otherwise none. */
export function warningsOfSharedCores({ points }: Experiment, cores: number): string[] {
  const crowded = points.filter(({ replicas, cpuPercent, network, loop }) => {
    const isSaturating =
      loop.type === 'closed' && loop.outstanding > 1 && Object.keys(network.bandwidths).length === 0
    const neededCores = (replicas * (cpuPercent ?? 100)) / 100 + 1 // one more for the load generator
    return (isSaturating || cpuPercent !== null) && neededCores > cores
  })
  if (crowded.length === 0) return []
  return [
    `at ${crowded.length} of ${points.length} points, the replicas and the load generator may need more than the ${cores} cores of this machine. Spreading the work then gains nothing. --cpu gives each replica an equal share, and --host a machine of its own.`,
  ]
}
