import type { Contender } from '../description/contenders.ts'
import type { ReplicaFault } from '../description/faults.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { placeReplicas } from '../formulas/placement.ts'
import { dirtyShareBetween } from '../load/dirty-share.ts'
import type { LoadGenerator } from '../load/load-generator.ts'
import type { LoadSpec } from '../load/load-spec.ts'
import { busyShareBetween, type MachineCpuTimes, readMachineCpuTimes } from '../machine.ts'
import { readLiveThreadsTotalCpuUs } from '../process-cpu.ts'
import type { TimeSliceResult } from '../results.ts'
import type { BenchmarkDeployment } from './deployment.ts'

/** A contender, or the control, with its running system and its own load generator. */
export interface MeasuredSide {
  readonly contender: Contender
  readonly deployment: BenchmarkDeployment
  readonly generator: LoadGenerator
}

type SliceMeasurement = Omit<TimeSliceResult, 'contender' | 'isControl' | 'point' | 'start' | 'round'> & {
  readonly firstError: string | null
}

/**
 * Applies the conditions of a point, with the placement of this side, and measures one slice. If the members
 * or the leader have changed without a fault, the servers had the links of their old positions. The slice is
 * then measured once more, and its events say so.
 *
 * @throws if the system cannot be reached, refuses every request, or has lost a member for good.
 */
export async function measureTimeSlice(
  side: MeasuredSide,
  givenPoint: MeasurementPoint,
  load: LoadSpec,
): Promise<SliceMeasurement> {
  const { deployment } = side
  const point = placeReplicas(side.contender, givenPoint)
  await deployment.setConditions(point)
  const hasFaults = point.faults.length > 0
  if (point.faults.some(({ type }) => type === 'slow')) await deployment.system.demoteSlowMembers?.()

  // A fault damages the cluster, so a slice with faults gets only the final try.
  const firstTry = hasFaults ? null : await runOnce(side, point, load)
  const changeBefore = await deployment.memberChange()
  if (firstTry !== null && changeBefore === null) return { ...firstTry, events: [] }

  if (changeBefore !== null) await deployment.findPositions()
  const finalTry = await runOnce(side, point, load)
  const changeAfter = await deployment.memberChange()
  if (changeAfter !== null && !hasFaults) await deployment.findPositions()

  const events = [
    ...(changeBefore === null ? [] : [{ atMs: 0, what: `Before this slice, ${changeBefore}.` }]),
    ...(changeAfter === null ? [] : [{ atMs: load.measureMs, what: `At the end, ${changeAfter}.` }]),
  ]
  return { ...finalTry, events }
}

/** Runs the load once, inflicts the point's faults during it, and measures the CPU time that it costs. */
async function runOnce(
  { contender, deployment, generator }: MeasuredSide,
  point: MeasurementPoint,
  load: LoadSpec,
): Promise<Omit<SliceMeasurement, 'events'>> {
  const relayPid = deployment.system.relay?.pid
  const timers: NodeJS.Timeout[] = []
  const samples: CpuSample[] = []
  let faultError: unknown = null
  const inflict = (fault: ReplicaFault) => {
    try {
      deployment.inflict(fault)
    } catch (error) {
      faultError = error
    }
  }

  // A slice with a timeline has faults, and gets no share of dirty reads.
  const statuses = async () => (load.hasTimeline ? [] : ((await deployment.system.replicaStatuses?.()) ?? []))
  const statusesBefore = await statuses()
  const cpuBefore = deployment.cpuUs()
  const coordinatorCpuBeforeUs = deployment.coordinatorCpuUs()
  const result = await generator
    .run(deployment.clients(contender, point), load, {
      onBegin() {
        for (const fault of point.faults) timers.push(setTimeout(() => inflict(fault), fault.atMs))
        samples.push(sampleCpu(relayPid))
      },
      onEnd: () => samples.push(sampleCpu(relayPid)),
    })
    .finally(() => {
      for (const timer of timers) clearTimeout(timer)
    })
  if (faultError !== null) throw faultError

  const { figures, succeeded, firstError, cpuShare } = result
  if (point.faults.length === 0) {
    if (succeeded === 0 && firstError !== null) throw new Error(`every request failed: ${firstError}`)
    await deployment.waitUntilIdle()
  }
  // The CPU time covers all requests from the lead-in to the last answer, and the work that they left behind.
  const cpuUs = deployment
    .cpuUs()
    ?.map((us, i) => roundToHundredths((us - (cpuBefore?.[i] ?? 0)) / succeeded))
  const coordinatorCpuUs = roundToHundredths(
    (deployment.coordinatorCpuUs() - coordinatorCpuBeforeUs) / succeeded,
  )
  const isCpuKnown = cpuUs !== undefined && cpuBefore !== null && succeeded > 0
  return {
    ...figures,
    ...dirtyShareBetween(statusesBefore, await statuses()),
    firstError,
    ...(isCpuKnown ? { cpuUs, coordinatorCpuUs } : { cpuUs: null }),
    clientCpuShare: roundToHundredths(cpuShare),
    ...cpuSharesBetween(samples),
  }
}

interface CpuSample extends MachineCpuTimes {
  readonly atMs: number
  readonly relayUs: number | null
}

function sampleCpu(relayPid: number | undefined): CpuSample {
  return {
    atMs: performance.now(),
    ...readMachineCpuTimes(),
    relayUs: relayPid === undefined ? null : readLiveThreadsTotalCpuUs(relayPid),
  }
}

function cpuSharesBetween([from, to]: readonly CpuSample[]): Pick<
  TimeSliceResult,
  'machineCpuShare' | 'relayCpuShare'
> {
  if (from === undefined || to === undefined) return { machineCpuShare: null }
  const busyShare = busyShareBetween(from, to)
  const machineCpuShare = busyShare === null ? null : roundToHundredths(busyShare)
  if (from.relayUs === null || to.relayUs === null) return { machineCpuShare }
  return {
    machineCpuShare,
    relayCpuShare: roundToHundredths((to.relayUs - from.relayUs) / 1000 / (to.atMs - from.atMs)),
  }
}

const roundToHundredths = (value: number) => Math.round(value * 100) / 100
