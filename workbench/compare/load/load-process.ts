/**
 * The process of a load generator. The parent sends one request at a time. The connections and the operation
 * generator are reused for as long as the requests name the same clients and the same workload.
 */
import { asError } from '../../../runtime/as-error.ts'
import { Rng } from '../../sim/kernel/rng.ts'
import { WorkloadOperationGenerator } from '../workload/operation-generator.ts'
import { insertInitialRecords } from './initial-records.ts'
import type { LoadSpec, WorkloadSpec } from './load-spec.ts'
import { openLoadTarget } from './open-target.ts'
import { type LoadResult, runLoad } from './run-load.ts'
import type { LoadTarget, LoadTargetSpec } from './target.ts'

export type LoadProcessRequest =
  | { readonly type: 'fill'; readonly clients: readonly LoadTargetSpec[]; readonly workload: WorkloadSpec }
  | { readonly type: 'run'; readonly clients: readonly LoadTargetSpec[]; readonly load: LoadSpec }

export type LoadProcessReply =
  /** The measurement has begun, or has ended. */
  | { readonly type: 'began' | 'ended' }
  /** The result is null after a `fill` request. */
  | { readonly type: 'done'; readonly result: LoadResult | null }
  | { readonly type: 'failed'; readonly message: string }

/** A failure to send means that the parent has gone, and then this process exits. */
const sendToParent = (message: LoadProcessReply) =>
  void process.send?.(message, undefined, undefined, () => {})

let connected = { key: '', targets: [] as readonly LoadTarget[] }
let cachedGenerator: { key: string; generator: WorkloadOperationGenerator } | null = null

async function disconnect(): Promise<void> {
  await Promise.all(connected.targets.map((target) => target.close()))
  connected = { key: '', targets: [] }
}

async function connectTo(clients: readonly LoadTargetSpec[]): Promise<readonly LoadTarget[]> {
  const key = JSON.stringify(clients)
  if (connected.key !== key) {
    await disconnect()
    connected = { key, targets: await Promise.all(clients.map((client) => openLoadTarget(client))) }
  }
  return connected.targets
}

/** The seed counts only for the first load of a workload. Later loads continue its sequence. */
function operationGeneratorFor({ workload, seed }: LoadSpec): WorkloadOperationGenerator {
  const key = JSON.stringify(workload)
  if (cachedGenerator?.key !== key)
    cachedGenerator = { key, generator: new WorkloadOperationGenerator(workload, new Rng(seed)) }
  return cachedGenerator.generator
}

async function handleRequest(request: LoadProcessRequest): Promise<LoadResult | null> {
  const targets = await connectTo(request.clients)
  if (request.type === 'fill') {
    const [target] = targets
    if (target !== undefined) await insertInitialRecords(target, request.workload)
    return null
  }
  const result = await runLoad(request.load, targets, {
    generator: operationGeneratorFor(request.load),
    onBegin: () => sendToParent({ type: 'began' }),
    onEnd: () => sendToParent({ type: 'ended' }),
  })
  // Clients that stayed connected would retry their unanswered requests during the next slice.
  if (result.unanswered > 0) await disconnect()
  return result
}

process.once('disconnect', () => process.exit(0))
process.on('SIGINT', () => {}) // Ctrl-C reaches all processes; this one is ended by its parent
process.on('message', (request: LoadProcessRequest) => {
  handleRequest(request).then(
    (result) => sendToParent({ type: 'done', result }),
    (error: unknown) => sendToParent({ type: 'failed', message: asError(error).message }),
  )
})
