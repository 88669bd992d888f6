/**
 * Helpers for writing the conditions of a guided run's stops. A `names` argument is a list of names separated
 * by spaces.
 */
import type { Stop, StopCondition } from '../board/stop.ts'
import {
  type ClientOperationView,
  type ReplicaView,
  remainingLeaseFraction,
  type SimulatedClusterView,
} from '../board/view.ts'

export const createStop = (stop: Pick<Stop, 'sentence' | 'when'> & Partial<Stop>): Stop => ({
  highlights: [],
  claims: [],
  ...stop,
})

export const negateCondition =
  (condition: StopCondition): StopCondition =>
  (view, verdict) =>
    !condition(view, verdict)

export const allConditionsHold =
  (...conditions: readonly StopCondition[]): StopCondition =>
  (view, verdict) =>
    conditions.every((condition) => condition(view, verdict))

const serverOf = ({ servers }: SimulatedClusterView, wanted: string) =>
  servers.find(({ name }) => name === wanted)

/** True if each named server has a replica that satisfies the predicate. */
export const replicasSatisfy =
  (names: string, predicate: (replica: ReplicaView) => boolean): StopCondition =>
  (view) =>
    names.split(' ').every((name) => serverOf(view, name)?.replicas.some(predicate))

/** True if each named server has a replica with these field values. */
export const replicasHaveFields = (names: string, fields: Partial<ReplicaView>): StopCondition =>
  replicasSatisfy(names, (replica) =>
    (Object.keys(fields) as (keyof ReplicaView)[]).every((field) => replica[field] === fields[field]),
  )

/**
 * True if each named server has exactly these versions of a key. `wanted` lists their values and states,
 * newest first: `B dirty, A clean`. It is empty if the key is absent.
 */
export const replicasHaveKeyVersions = (names: string, wanted: string, key = 'x'): StopCondition =>
  replicasSatisfy(names, ({ keys }) => {
    const versions = keys.find((each) => each.key === key)?.versions ?? []
    return versions.map(({ value, state }) => `${value} ${state}`).join(', ') === wanted
  })

export const processesAreDown =
  (names: string): StopCondition =>
  ({ servers, coordinators }) =>
    names
      .split(' ')
      .every((wanted) =>
        [...servers, ...coordinators].some(({ name, state }) => name === wanted && state === 'crashed'),
      )

export const serversHaveLease =
  (names: string): StopCondition =>
  (view) =>
    names
      .split(' ')
      .every((name) => remainingLeaseFraction(serverOf(view, name)?.lease ?? null, view.atMs) > 0)

/** True if the newest configuration of a chain has exactly these members, head first. */
export const chainHasMembers =
  (names: string): StopCondition =>
  ({ configs }) =>
    configs.some(({ members }) => members.map(({ server }) => server).join(' ') === names)

/** True if a message with these words in its label is in flight in the given direction, such as `n2>n1`. */
export const messageIsInFlight =
  (direction: string, words: string): StopCondition =>
  ({ messages }) =>
    messages.some(
      ({ from, to, label, routine }) => !routine && `${from}>${to}` === direction && label.includes(words),
    )

/** True if a direction, such as `n1>n2`, has this fault. A link that is cut does not count as slow. */
export const linkHasFault =
  (direction: string, fault: 'cut' | 'slow'): StopCondition =>
  ({ links }) =>
    links.some(({ from, to, cut }) => `${from}>${to}` === direction && cut === (fault === 'cut'))

/** True if a client has an operation with exactly this text, and it satisfies the predicate. */
const operationSatisfies =
  (text: string, predicate: (operation: ClientOperationView) => boolean): StopCondition =>
  ({ clients }) =>
    clients.some(({ operations }) => operations.some((each) => each.text === text && predicate(each)))

/** True if an operation such as `put x=2` is in the given state. */
export const operationHasState = (text: string, wanted: ClientOperationView['state']): StopCondition =>
  operationSatisfies(text, ({ state }) => state === wanted)

/** True if a read has returned this value. Its answer has the form `B (version 7)`. */
export const operationReturnedValue = (text: string, value: string): StopCondition =>
  operationSatisfies(text, ({ state, answer }) => state === 'ok' && answer?.split(' ')[0] === value)

export const operationLatencyInRange = (
  text: string,
  [minMs, maxMs]: readonly [number, number],
): StopCondition =>
  operationSatisfies(
    text,
    ({ calledMs, returnedMs }) =>
      returnedMs !== null && returnedMs - calledMs >= minMs && returnedMs - calledMs <= maxMs,
  )

export const isLinearizable: StopCondition = (_, { conclusion }) => conclusion === 'linearizable'

/** True if the checker marks exactly these operations as contradictory. */
export const checkerBlamesOperations =
  (...texts: readonly string[]): StopCondition =>
  (view, verdict) =>
    verdict.culprits.length === texts.length &&
    texts.every((text) => operationSatisfies(text, ({ id }) => verdict.culprits.includes(id))(view, verdict))

export const violatesInvariant =
  (name: string): StopCondition =>
  (_, { violations }) =>
    violations.some(({ invariant }) => invariant === name)
