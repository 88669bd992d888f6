/**
 * Helpers for writing the conditions at which a scenario pauses (its stops). A `names` argument is a list of
 * names separated by spaces.
 */
import type { Fact, Stop } from '../board/stop.ts'
import { type BoardView, leaseFraction, type OperationView, type ReplicaView } from '../board/view.ts'

export const stop = (say: string, look: string, when: Fact, ...claims: readonly Fact[]): Stop => ({
  say,
  look: look.split(' '),
  when,
  claims,
})

export const not =
  (fact: Fact): Fact =>
  (view, verdict) =>
    !fact(view, verdict)

export const all =
  (...facts: readonly Fact[]): Fact =>
  (view, verdict) =>
    facts.every((fact) => fact(view, verdict))

const serverOf = ({ servers }: BoardView, wanted: string) => servers.find(({ name }) => name === wanted)

export const replicas =
  (names: string, isSo: (replica: ReplicaView) => boolean): Fact =>
  (view) =>
    names.split(' ').every((name) => serverOf(view, name)?.replicas.some(isSo))

/** True if the named replicas have these field values. */
export const is = (names: string, fields: Partial<ReplicaView>): Fact =>
  replicas(names, (replica) =>
    (Object.keys(fields) as (keyof ReplicaView)[]).every((field) => replica[field] === fields[field]),
  )

/** True if the named replicas have exactly these versions of a key, newest first: `2 dirty, 1 clean`. */
export const has = (names: string, wanted: string, key = 'x'): Fact =>
  replicas(names, ({ keys }) => {
    const versions = keys.find((each) => each.key === key)?.versions ?? []
    return versions.map(({ value, state }) => `${value} ${state}`).join(', ') === wanted
  })

export const isDown =
  (names: string): Fact =>
  ({ servers, coordinators }) =>
    names
      .split(' ')
      .every((wanted) =>
        [...servers, ...coordinators].some(({ name, state }) => name === wanted && state === 'crashed'),
      )

export const hasLease =
  (names: string): Fact =>
  (view) =>
    names.split(' ').every((name) => leaseFraction(serverOf(view, name)?.lease ?? null, view.atMs) > 0)

/** True if the newest configuration of a chain has exactly these members, head first. */
export const chainIs =
  (names: string): Fact =>
  ({ configs }) =>
    configs.some(({ members }) => members.map(({ server }) => server).join(' ') === names)

/** True if a message with these words in its label is in flight in the given direction, such as `n2>n1`. */
export const travels =
  (way: string, words: string): Fact =>
  ({ messages }) =>
    messages.some(
      ({ from, to, label, routine }) => !routine && `${from}>${to}` === way && label.includes(words),
    )

export const linkIs =
  (way: string, fault: 'cut' | 'slow'): Fact =>
  ({ links }) =>
    links.some(({ from, to, cut }) => `${from}>${to}` === way && cut === (fault === 'cut'))

const operation =
  (text: string, isSo: (operation: OperationView) => boolean): Fact =>
  ({ clients }) =>
    clients.some(({ operations }) => operations.some((each) => each.text === text && isSo(each)))

/** True if an operation such as `put x=2` is in the given state. */
export const op = (text: string, wanted: OperationView['state']): Fact =>
  operation(text, ({ state }) => state === wanted)

export const returned = (text: string, value: string): Fact =>
  operation(text, ({ state, answer }) => state === 'ok' && answer?.split(' ')[0] === value)

export const took = (text: string, [leastMs, mostMs]: readonly [number, number]): Fact =>
  operation(
    text,
    ({ calledMs, returnedMs }) =>
      returnedMs !== null && returnedMs - calledMs >= leastMs && returnedMs - calledMs <= mostMs,
  )

export const isLinearizable: Fact = (_, { conclusion }) => conclusion === 'linearizable'

/** True if the checker marks exactly these operations as contradictory. */
export const contradict =
  (...texts: readonly string[]): Fact =>
  (view, verdict) =>
    verdict.culprits.length === texts.length &&
    texts.every((text) => operation(text, ({ id }) => verdict.culprits.includes(id))(view, verdict))

export const breaks =
  (name: string): Fact =>
  (_, { violations }) =>
    violations.some(({ invariant }) => invariant === name)
