import type { Contender } from '../description/contenders.ts'
import type { MeasurementPoint } from '../description/experiment.ts'
import type { ReplicaFault } from '../description/faults.ts'
import { dirtyShareBetween } from '../load/dirty-share.ts'
import type { LoadGenerator } from '../load/load-generator.ts'
import type { LoadSpec } from '../load/load-spec.ts'
import { busyShareBetween, type MachineCpuTimes, readMachineCpuTimes } from '../machine.ts'
import { readLiveThreadsTotalCpuUs } from '../process-cpu.ts'
import type { TimeSliceResult } from '../results.ts'
import type { BenchmarkDeployment } from './deployment.ts'

export interface SystemWithLoadGenerator {
  readonly contender: Contender
  readonly deployment: BenchmarkDeployment
  readonly generator: LoadGenerator
}

type SliceMeasurement = Omit<TimeSliceResult, 'contender' | 'isControl' | 'point' | 'start' | 'round'> & {
  readonly firstError: string | null
}

/**
 * Measures one slice. If the members or the leader have changed without a fault, the links were those of
 * other positions. The slice is then taken once more, and its events say so.
 *
 * @throws if the system cannot be reached, refuses every request, or has lost a member for good.
 */
export async function measureTimeSlice(
  side: SystemWithLoadGenerator,
  point: MeasurementPoint,
  load: LoadSpec,
): Promise<SliceMeasurement> {
  const { deployment } = side
  const hasFaults = point.faults.length > 0
  if (point.faults.some(({ type }) => type === 'slow')) await deployment.system.demoteSlowMembers?.()

  const first = hasFaults ? null : await runOnce(side, point, load)
  const before = await deployment.change()
  if (first !== null && before === null) return { ...first, events: [] }

  if (before !== null) await deployment.findPositions()
  const measured = await runOnce(side, point, load)
  const after = await deployment.change()
  if (after !== null && !hasFaults) await deployment.findPositions()

  const events = [
    ...(before === null ? [] : [{ atMs: 0, what: `Before this slice, ${before}.` }]),
    ...(after === null ? [] : [{ atMs: load.measureMs, what: `At the end, ${after}.` }]),
  ]
  return { ...measured, events }
}

async function runOnce(
  { contender, deployment, generator }: SystemWithLoadGenerator,
  point: MeasurementPoint,
  load: LoadSpec,
): Promise<Omit<SliceMeasurement, 'events'>> {
  const relayPid = deployment.system.links?.pid
  const timers: NodeJS.Timeout[] = []
  const samples: Sample[] = []
  let failure: unknown = null
  const inflict = (fault: ReplicaFault) => {
    try {
      deployment.inflict(fault)
    } catch (error) {
      failure = error
    }
  }

  const statuses = async () => (load.hasTimeline ? [] : ((await deployment.system.replicaStatuses?.()) ?? []))
  const before = await statuses()
  const cpuBefore = deployment.cpuUs()
  const result = await generator
    .run(deployment.clients(contender, point), load, {
      onBegin() {
        for (const fault of point.faults) timers.push(setTimeout(() => inflict(fault), fault.atMs))
        samples.push(sample(relayPid))
      },
      onEnd: () => samples.push(sample(relayPid)),
    })
    .finally(() => {
      for (const timer of timers) clearTimeout(timer)
    })
  if (failure !== null) throw failure

  const { figures, succeeded, firstError, cpuShare } = result
  if (point.faults.length === 0) {
    if (succeeded === 0 && firstError !== null) throw new Error(`every request failed: ${firstError}`)
    await deployment.settle()
  }
  // The CPU time covers all requests from the lead-in to the last answer, and the work that they left behind.
  const cpuUs = deployment.cpuUs()?.map((us, i) => rounded((us - (cpuBefore?.[i] ?? 0)) / succeeded))
  return {
    ...figures,
    ...dirtyShareBetween(before, await statuses()),
    firstError,
    cpuUs: cpuUs === undefined || cpuBefore === null || succeeded === 0 ? null : cpuUs,
    clientCpuShare: rounded(cpuShare),
    ...sharesOf(samples),
  }
}

interface Sample extends MachineCpuTimes {
  readonly atMs: number
  readonly relayUs: number | null
}

function sample(relayPid: number | undefined): Sample {
  return {
    atMs: performance.now(),
    ...readMachineCpuTimes(),
    relayUs: relayPid === undefined ? null : readLiveThreadsTotalCpuUs(relayPid),
  }
}

function sharesOf([from, to]: readonly Sample[]): Pick<TimeSliceResult, 'machineCpuShare' | 'relayCpuShare'> {
  if (from === undefined || to === undefined) return { machineCpuShare: null }
  const busyShare = busyShareBetween(from, to)
  const machineCpuShare = busyShare === null ? null : rounded(busyShare)
  if (from.relayUs === null || to.relayUs === null) return { machineCpuShare }
  return {
    machineCpuShare,
    relayCpuShare: rounded((to.relayUs - from.relayUs) / 1000 / (to.atMs - from.atMs)),
  }
}

const rounded = (value: number) => Math.round(value * 100) / 100
