/**
 * Generates the random test runs for labs 1 to 3. A seed chooses every move, such as a request, a delivery
 * or a crash, so the same seed gives the same run.
 */
import { Rng } from '../../sim/kernel/rng.ts'
import type { LabNumber } from './contract.ts'
import type { GradedPropertyId } from './properties.ts'
import type { RunnableSubmission } from './protocol.ts'
import type { GraderMove, PropertyViolation, TestRunRecord } from './run-record.ts'
import { StudentCluster } from './student-cluster.ts'

/** The sizes of the runs, in client requests. Small runs give failures that are easy to read. */
const REQUEST_COUNTS = [1, 2, 3, 4, 6, 8, 12]
const OPEN_REQUESTS_MAX = 3
/** One in this many runs uses several keys. The others use one key, so that more requests conflict. */
const SEVERAL_KEYS_ONE_IN = 4
/** One in this many requests may go to a replica that does not have to serve it. */
const ANY_REPLICA_ONE_IN = 4
/** The chance that a link is slow during one epoch. Links from the manager carry the configurations. */
const SLOW_LINK_PERCENT = { config: 65, message: 15 }
/** A slow link may deliver in only one in this many steps. */
const SLOW_LINK_DELIVERY_ONE_IN = 20
/**
 * The grader shrinks a failed run by removing needless steps, but only if the run has at most this many. The
 * time to shrink a run grows with the square of its length.
 */
const SHRINKABLE_STEPS_MAX = 100

/** Returns one function for each run, smallest runs first. Each run has a seed of its own. */
export const createChainTestRunners = (
  submission: RunnableSubmission,
  runsPerSize: number,
): (() => Promise<TestRunRecord>)[] =>
  REQUEST_COUNTS.flatMap((requestCount, i) =>
    Array.from(
      { length: runsPerSize },
      (_, run) => () =>
        runRandomChainTest(submission, { seed: run * REQUEST_COUNTS.length + i + 1, requestCount }),
    ),
  )

export async function runRandomChainTest(
  submission: RunnableSubmission,
  { seed, requestCount }: { readonly seed: number; readonly requestCount: number },
): Promise<TestRunRecord> {
  const cluster = new StudentCluster(submission)
  const { record, clients } = cluster
  const pickMove = createMovePicker(cluster, new Rng(seed), { lab: submission.lab, requestCount })
  const runUntilQuietFrom = async (first: GraderMove | undefined) => {
    for (let move = first; move !== undefined && !record.isBroken; move = pickMove())
      await cluster.makeMove(move)
  }
  await cluster.start()
  await runUntilQuietFrom(pickMove())

  // At the end, check that the chain still works: read every key, then write one key and read it again. These
  // requests are sent one at a time.
  const servableRequests = (type: GraderMove['type']) =>
    cluster.possibleRequests.filter((move) => move.type === type && cluster.mustServe(move))
  const gets = servableRequests('get')
  for (const move of [...gets, servableRequests('put').at(-1), gets.at(-1)]) await runUntilQuietFrom(move)
  // The run is complete if the last put and get were answered, and the put reached the get's replica.
  const [put, get] = clients.requests.slice(-2)
  record.isComplete =
    !record.isBroken &&
    put?.state === 'answered' &&
    get?.state === 'answered' &&
    cluster.replica(get.at).log.includes(put.id)
  return record
}

/** Returns a function that chooses the next move at random. It returns undefined when the run is over. */
function createMovePicker(
  cluster: StudentCluster,
  rng: Rng,
  { lab, requestCount }: { readonly lab: LabNumber; readonly requestCount: number },
): () => GraderMove | undefined {
  const { clients } = cluster
  const oneOf = <Item>(items: readonly Item[]) => (items.length === 0 ? undefined : rng.pick(items))
  const isOnTime = createRandomDelays(rng)
  const hasOneKey = rng.below(SEVERAL_KEYS_ONE_IN) > 0

  const pickRequest = () => {
    const type = oneOf(['put', 'get'])
    const goesToAnyReplica = rng.below(ANY_REPLICA_ONE_IN) === 0
    const fitting = cluster.possibleRequests.filter(
      (move) => move.type === type && (goesToAnyReplica || cluster.mustServe(move)),
    )
    return oneOf(fitting.filter((move) => !hasOneKey || ('key' in move && move.key === 'x')))
  }

  return (): GraderMove | undefined => {
    const { arrivals, changes, config } = cluster
    // In lab 3, the first epoch allows a quarter of the requests, and each later one another half. Otherwise
    // all requests could finish before the chain is reconfigured.
    const requestsMax = lab === 3 ? (requestCount * (config.epoch - 0.5)) / 2 : requestCount
    const choices = [
      ...arrivals.filter((move) => isOnTime(move, config.epoch)),
      ...(clients.requests.length < requestsMax && clients.open.length < OPEN_REQUESTS_MAX
        ? [pickRequest()]
        : []),
      ...['crash', 'join'].flatMap((type) => oneOf(changes.filter((move) => move.type === type)) ?? []),
    ]
    return oneOf(choices) ?? oneOf(arrivals)
  }
}

/**
 * Slows some links down for one epoch, and delays the new configuration for most replicas. Many bugs appear
 * only when a whole write completes while one message is delayed.
 *
 * @returns a function that tells whether a message or configuration may arrive now.
 */
function createRandomDelays(rng: Rng): (move: GraderMove, epoch: number) => boolean {
  const isSlow = new Map<string, boolean>()
  return (move, epoch) => {
    const link = `${epoch} ${move.at} ${move.type === 'deliver' ? move.from : 'manager'}`
    const slowPercent = move.type === 'config' ? SLOW_LINK_PERCENT.config : SLOW_LINK_PERCENT.message
    if (!isSlow.has(link)) isSlow.set(link, rng.below(100) < slowPercent)
    return !isSlow.get(link) || rng.below(SLOW_LINK_DELIVERY_ONE_IN) === 0
  }
}

/** Shrinks a failed run: removes every move that is not needed to violate the property. */
export async function shrinkFailedRun(
  submission: RunnableSubmission,
  property: GradedPropertyId,
  found: PropertyViolation,
): Promise<PropertyViolation> {
  if (found.steps.length > SHRINKABLE_STEPS_MAX) return found
  let shortest = found
  // The first step starts the run, and the last one violates the property, so neither can be omitted.
  for (let omittedStep = found.steps.length - 2; omittedStep > 0; omittedStep--) {
    const cluster = new StudentCluster(submission)
    await cluster.start()
    for (const { move } of shortest.steps.toSpliced(omittedStep, 1)) await cluster.repeat(move)
    if (cluster.record.endsGrading) break
    shortest = cluster.record.violations.get(property) ?? shortest
  }
  return shortest
}
