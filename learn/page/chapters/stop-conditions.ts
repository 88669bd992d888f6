/**
 * Helpers for writing the conditions at which a scenario pauses (its stops). A `names` argument is a list of
 * names separated by spaces.
 */
import type { TutorialStop, ViewPredicate } from '../board/stop.ts'
import {
  type BoardView,
  type OperationView,
  type ReplicaView,
  remainingLeaseFraction,
} from '../board/view.ts'

export const stopWhen = (
  say: string,
  look: string,
  when: ViewPredicate,
  ...claims: readonly ViewPredicate[]
): TutorialStop => ({
  say,
  look: look.split(' '),
  when,
  claims,
})

export const not =
  (fact: ViewPredicate): ViewPredicate =>
  (view, verdict) =>
    !fact(view, verdict)

export const allHold =
  (...facts: readonly ViewPredicate[]): ViewPredicate =>
  (view, verdict) =>
    facts.every((fact) => fact(view, verdict))

const serverOf = ({ servers }: BoardView, wanted: string) => servers.find(({ name }) => name === wanted)

export const replicasSatisfy =
  (names: string, isSo: (replica: ReplicaView) => boolean): ViewPredicate =>
  (view) =>
    names.split(' ').every((name) => serverOf(view, name)?.replicas.some(isSo))

/** True if the named replicas have these field values. */
export const replicasMatch = (names: string, fields: Partial<ReplicaView>): ViewPredicate =>
  replicasSatisfy(names, (replica) =>
    (Object.keys(fields) as (keyof ReplicaView)[]).every((field) => replica[field] === fields[field]),
  )

/** True if the named replicas have exactly these versions of a key, newest first: `2 dirty, 1 clean`. */
export const hasVersions = (names: string, wanted: string, key = 'x'): ViewPredicate =>
  replicasSatisfy(names, ({ keys }) => {
    const versions = keys.find((each) => each.key === key)?.versions ?? []
    return versions.map(({ value, state }) => `${value} ${state}`).join(', ') === wanted
  })

export const isDown =
  (names: string): ViewPredicate =>
  ({ servers, coordinators }) =>
    names
      .split(' ')
      .every((wanted) =>
        [...servers, ...coordinators].some(({ name, state }) => name === wanted && state === 'crashed'),
      )

export const hasLease =
  (names: string): ViewPredicate =>
  (view) =>
    names
      .split(' ')
      .every((name) => remainingLeaseFraction(serverOf(view, name)?.lease ?? null, view.atMs) > 0)

/** True if the newest configuration of a chain has exactly these members, head first. */
export const chainIs =
  (names: string): ViewPredicate =>
  ({ configs }) =>
    configs.some(({ members }) => members.map(({ server }) => server).join(' ') === names)

/** True if a message with these words in its label is in flight in the given direction, such as `n2>n1`. */
export const isInFlight =
  (way: string, words: string): ViewPredicate =>
  ({ messages }) =>
    messages.some(
      ({ from, to, label, routine }) => !routine && `${from}>${to}` === way && label.includes(words),
    )

export const linkHasFault =
  (way: string, fault: 'cut' | 'slow'): ViewPredicate =>
  ({ links }) =>
    links.some(({ from, to, cut }) => `${from}>${to}` === way && cut === (fault === 'cut'))

const operation =
  (text: string, isSo: (operation: OperationView) => boolean): ViewPredicate =>
  ({ clients }) =>
    clients.some(({ operations }) => operations.some((each) => each.text === text && isSo(each)))

/** True if an operation such as `put x=2` is in the given state. */
export const operationIs = (text: string, wanted: OperationView['state']): ViewPredicate =>
  operation(text, ({ state }) => state === wanted)

export const operationReturned = (text: string, value: string): ViewPredicate =>
  operation(text, ({ state, answer }) => state === 'ok' && answer?.split(' ')[0] === value)

export const operationTookMs = (text: string, [leastMs, mostMs]: readonly [number, number]): ViewPredicate =>
  operation(
    text,
    ({ calledMs, returnedMs }) =>
      returnedMs !== null && returnedMs - calledMs >= leastMs && returnedMs - calledMs <= mostMs,
  )

export const isLinearizable: ViewPredicate = (_, { conclusion }) => conclusion === 'linearizable'

/** True if the checker marks exactly these operations as contradictory. */
export const operationsContradict =
  (...texts: readonly string[]): ViewPredicate =>
  (view, verdict) =>
    verdict.culprits.length === texts.length &&
    texts.every((text) => operation(text, ({ id }) => verdict.culprits.includes(id))(view, verdict))

export const violatesInvariant =
  (name: string): ViewPredicate =>
  (_, { violations }) =>
    violations.some(({ invariant }) => invariant === name)
